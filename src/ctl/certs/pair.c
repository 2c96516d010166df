#include "config-build.h"

#include "ctl/certs/pair.h"

#include "base/textfile.h"
#include "ctl/client.h"
#include "ctl/shared/session.h"
#include "paths/rights.h"

#include <errno.h>
#include <jansson.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <unistd.h>

/* The daemon loads a changed file within 2 s, and saves a new automatic certificate after it has begun to serve it. */
enum { FILE_MAX = 64 << 20, ATTEMPTS = 60, PAUSE_US = 250000 };

#define KEY_MARK "PRIVATE KEY-----"

static const char *string_at(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

/* Returns the PEM block of the first key in `text` if it belongs to `leaf`, or else NULL. */
static const char *matching_key(struct arena *a, const char *text, const X509 *leaf)
{
	const char *begin = strstr(text, KEY_MARK);
	const char *end = begin ? strstr(begin + 1, KEY_MARK) : NULL, *pem;
	EVP_PKEY *key;
	bool matches;
	BIO *in;

	if (!end)
		return NULL;
	while (begin > text && !text_starts(begin, "-----BEGIN "))
		begin--;
	pem = arena_printf(a, "%.*s" KEY_MARK "\n", (int)(end - begin), begin);
	in = BIO_new_mem_buf(pem, -1);
	key = in ? PEM_read_bio_PrivateKey(in, NULL, NULL, (char[]){""}) : NULL;
	matches = key && X509_check_private_key(leaf, key) == 1;
	EVP_PKEY_free(key);
	BIO_free(in);
	return matches ? pem : NULL;
}

/* Searches the lines of acme.jsonl (doc/internals/certificates.md). */
static const char *stored_key(struct arena *a, char *text, const X509 *leaf)
{
	const char *key = NULL;

	for (const char *line; !key && (line = strsep(&text, "\n"));) {
		json_t *json = json_loads(line, 0, NULL);

		key = matching_key(a, string_at(json, "pem"), leaf);
		json_decref(json);
	}
	return key;
}

/* The daemon chooses the path, and can plant links in its folders. Root therefore reads the file with the daemon's
 * permissions, or the daemon could have any key on the machine exported. Returns an errno. */
static int read_as_daemon(const char *socket, const char *path, struct textfile *ret)
{
	struct rights before;
	gid_t group;
	uid_t user;
	int error;

	*ret = (struct textfile){0};
	if (!client_find_owner(socket, &user, &group))
		return errno;
	if (geteuid() != 0 || user == 0)
		return textfile_read(path, FILE_MAX, TEXTFILE_NORMALIZE, ret);
	error = rights_assume(user, group, &before)
			? textfile_read(path, FILE_MAX, TEXTFILE_NORMALIZE, ret)
			: EPERM;
	rights_restore(&before);
	return error;
}

/* Returns NULL, or the error. Waiting does not help if *ret_is_denied. */
static const char *find_key(struct arena *a, const char *socket, const json_t *reply,
	struct certs_pair *ret, bool *ret_is_denied)
{
	const char *path = string_at(reply, "key_file");
	BIO *in = BIO_new_mem_buf(string_at(reply, "pem"), -1);
	X509 *leaf = in ? PEM_read_bio_X509(in, NULL, NULL, (char[]){""}) : NULL;
	struct textfile f;
	int error = read_as_daemon(socket, path, &f);

	*ret_is_denied = error == EACCES;
	*ret = (struct certs_pair){.chain = arena_strdup(a, string_at(reply, "pem"))};
	if (leaf && f.text)
		ret->key = json_is_true(json_object_get(reply, "automatic"))
				   ? stored_key(a, f.text, leaf)
				   : matching_key(a, f.text, leaf);
	textfile_release(&f);
	X509_free(leaf);
	BIO_free(in);
	if (error)
		return arena_printf(a, "cannot read the key in %s: %s%s", path,
			textfile_error(error, "it is too large"),
			error != EACCES	 ? ""
			: geteuid() == 0 ? "; the daemon's user must be able to read it"
					 : "; run this command as root or as the daemon's user");
	return ret->key ? NULL
			: arena_printf(a,
				  "%s lacks the key of the certificate that the daemon serves; see "
				  "\"aegisctl show problems\"",
				  path);
}

bool certs_pair_find(struct arena *a, const char *socket, const char *host, const char *key_type,
	struct certs_pair *ret)
{
	const char *command = arena_printf(a, "get chain %s %s --json", host, key_type);
	const char *error = NULL;
	bool is_denied = false;

	for (int i = 0; i == 0 || (error && !is_denied && i < ATTEMPTS); i++) {
		json_t *reply;

		if (i > 0)
			usleep(PAUSE_US);
		reply = client_run_json(socket, command);
		if (!reply)
			return false;
		error = find_key(a, socket, reply, ret, &is_denied);
		ret->trouble = arena_strdup(a, string_at(reply, "trouble"));
		json_decref(reply);
	}
	if (error)
		session_print(span_str(arena_printf(a, "aegisctl: %s\n", error)), true);
	return !error;
}
