/* The settings of the `log` group. */
#ifndef LOG_SETTINGS_H
#define LOG_SETTINGS_H

enum config_log_level {
	LOG_LEVEL_DEBUG,
	LOG_LEVEL_INFO,
	LOG_LEVEL_NOTICE,
	LOG_LEVEL_WARNING,
	LOG_LEVEL_ERROR
};
enum config_log_format { LOG_FORMAT_TEXT, LOG_FORMAT_JSON };
enum config_access_format {
	ACCESS_FORMAT_UNSET, /* `format` applies */
	ACCESS_FORMAT_TEXT,
	ACCESS_FORMAT_JSON,
	ACCESS_FORMAT_COMBINED
};

struct config_log {
	const char *target; /* "stderr", "syslog" or a path */
	enum config_log_level level;
	enum config_log_format format;
	const char *access; /* "off", "stderr", "syslog" or a path */
	enum config_access_format access_format;
};

#endif
