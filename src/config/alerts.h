/* The settings for notifications (doc/monitoring.md). */
#ifndef CONFIG_ALERTS_H
#define CONFIG_ALERTS_H

#include <stddef.h>
#include <stdint.h>

/* The numbers are part of the cluster protocol. */
enum alert_severity { ALERT_INFO, ALERT_WARNING, ALERT_CRITICAL, ALERT_SEVERITIES };

enum alert_service { ALERT_WEBHOOK, ALERT_DISCORD, ALERT_TELEGRAM, ALERT_WHATSAPP };

enum { CONFIG_ALERT_TARGETS_MAX = 8 };

struct config_alert_target {
	enum alert_service type;
	const char *name; /* identifies the target across the cluster */
	enum alert_severity min_severity;
	const char *url, *token;	   /* secrets; `token` may be NULL */
	const char *url_file, *token_file; /* may be NULL */
	const char *ca;			   /* NULL: the system's trust store */
	const char *chat_id;		   /* Telegram */
	const char *phone_number_id, *to, *template_name, *language; /* WhatsApp */
	const char *
		unusable; /* the files that did not load, and why; if set, the secrets may be NULL */
	uint64_t stamp;	  /* config_alert_stamp() before the files were read */
};

enum { CONFIG_ALERTS_DOWN_FOR_MS = 120000 }; /* the default */

struct config_alerts {
	uint64_t down_for_ms, up_for_ms;
	const struct config_alert_target *targets;
	size_t n_targets; /* 0 without an `alerts` group */
};

/* Hashes the current metadata of the target's files. It may block. */
uint64_t config_alert_stamp(const struct config_alert_target *t);

/* Return the words that the configuration uses. */
const char *alert_severity_name(enum alert_severity severity);
const char *alert_service_name(enum alert_service service);

#endif
