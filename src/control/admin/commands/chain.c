/* `get chain`: gives `aegisctl certs export` a host's certificate, and the file that has its key. */
#include "control/admin/commands/commands.h"

#include "base/hostname.h"
#include "control/core/json.h"
#include "control/security/acme/acme.h"
#include "control/security/certs/certificates.h"

#include <stdio.h>

#define USAGE "Usage: get chain <name> [rsa|ecdsa]"

/* RSA comes first, because every client accepts it. Returns a placeholder only if there is nothing else. */
static const struct cert *find(const struct command *cmd, const char *name, const char *type)
{
	static const char *const types[] = {[CERT_RSA] = "rsa", [CERT_ECDSA] = "ecdsa"};
	const struct cert *placeholder = NULL;

	for (size_t i = 0; i < cmd->deps->process->config->n_listeners; i++) {
		const struct certs *certs = certificates_of(cmd->deps->certificates, i);

		for (int kind = 0; certs && certs_cover(certs, span_str(name)) && kind < CERT_KINDS;
			kind++) {
			const struct cert *cert =
				certs_for(certs, span_str(name), (enum cert_kind)kind);

			if (cert && cert->origin == CERT_PLACEHOLDER)
				placeholder = cert;
			else if (cert && (!type[0] || text_eq(type, types[kind])))
				return cert;
		}
	}
	return placeholder;
}

static void write_chain(struct command *cmd, const struct cert *cert)
{
	char *pem = cert_pem(cert, false), key_file[PATH_MAX];

	if (cert->origin == CERT_ACME)
		snprintf(key_file, sizeof(key_file), "%s/" ACME_FILE,
			cmd->deps->process->config->state_dir);
	else
		snprintf(key_file, sizeof(key_file), "%s",
			cert->key_path ? cert->key_path : cert->path);
	if (!pem)
		command_error(cmd, "Out of memory.");
	else if (cmd->json)
		command_json(cmd,
			json_pack("{s:s,s:o,s:b,s:s?}", "pem", pem, "key_file",
				json_escaped(key_file), "automatic", cert->origin == CERT_ACME,
				"trouble", cert_trouble(cert, (int64_t)(log_wall_us() / 1000000))));
	else
		textbuf_str(cmd->out, pem);
	free(pem);
}

static void run_chain(struct command *cmd)
{
	const char *given = cmd->args[2], *type = cmd->args[3];
	size_t star = text_starts(given, "*.") ? 2 : 0;
	char name[HOSTNAME_SIZE + 2] = "*.";
	const struct cert *cert;

	if (hostname_normalize(span_str(given + star), name + star) <= 0 ||
		(type[0] && !text_eq(type, "rsa") && !text_eq(type, "ecdsa")))
		return command_error(cmd, USAGE);
	cert = find(cmd, name, type);
	if (!cert)
		command_error(cmd,
			"No %s%scertificate of this node covers %s. \"show certs\" lists them.",
			type, type[0] ? " " : "", name);
	else if (cert->origin == CERT_PLACEHOLDER)
		command_error(cmd,
			"%s has only a temporary certificate so far. \"show certs\" has the "
			"state of its order.",
			name);
	else
		write_chain(cmd, cert);
}

const struct command_def chain_commands[] = {
	{.name = "get chain",
		.usage = " <name> [rsa|ecdsa]",
		.run = run_chain,
		.flags = COMMAND_JSON,
		.help = "print the certificate chain that is served for a name",
		.max_args = 2,
		.expects = USAGE},
	{0},
};
