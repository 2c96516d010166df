#include "config/users.h"

#include "base/mono.h"
#include "base/textfile.h"
#include "config/digest.h"

#include <crypt.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { FILE_MAX = 1 << 20, USERS_MAX = 10000, NAME_MAX_LEN = 255 };

struct user {
	const char *name, *hash;
};

struct users {
	_Atomic unsigned count;
	char *path;
	char *text; /* of the file, cut into names and hashes */
	struct user *all;
	size_t n;
	uint64_t digest;
	struct stat as_read;
	struct mono read_at;
	bool is_missing, has_text;
	char warning[USERS_WHY_MAX], problem[USERS_WHY_MAX];
};

/* --- the file --- */

static bool refuse(char *why, const char *what)
{
	snprintf(why, USERS_WHY_MAX, "%s", what);
	return false;
}

static bool read_file(struct users *u, char *why)
{
	struct textfile file;
	int error;

	u->read_at = mono_now();
	error = textfile_read(u->path, FILE_MAX, TEXTFILE_NORMALIZE, &file);
	u->text =
		error == EILSEQ ? strdup("") : file.text; /* UTF-16 is readable, but has no users */
	u->as_read = file.stat;
	u->is_missing = error == ENOENT || error == ENOTDIR;
	if (error == EINVAL)
		return refuse(why, "not a regular file");
	if (error)
		return refuse(why, textfile_error(error, "the file is larger than 1 MiB"));
	return strlen(file.text) == file.size ||
	       refuse(why, "the file contains a NUL byte; save it as UTF-8");
}

/* --- its lines --- */

/* Detects a truncated hash. crypt_checksalt() checks only the prefix and salt. */
static bool is_whole(const char *hash)
{
	static const struct {
		const char *prefix;
		size_t n;
	} kinds[] = {{"$2", 53}, {"$5$", 43}, {"$6$", 86}, {"$7$", 43}, {"$y$", 43}, {"$gy$", 43},
		{"$apr1$", 22}};
	const char *last = strrchr(hash, '$');

	for (size_t i = 0; last && i < sizeof(kinds) / sizeof(kinds[0]); i++)
		if (strncmp(hash, kinds[i].prefix, strlen(kinds[i].prefix)) == 0)
			return strlen(last + 1) == kinds[i].n;
	return false;
}

/* Asks the installed crypt(3). Some builds classify SHA-256 crypt as legacy. */
static bool is_supported(const char *hash)
{
	int verdict = crypt_checksalt(hash);

	return verdict == CRYPT_SALT_OK || verdict == CRYPT_SALT_METHOD_LEGACY;
}

static bool is_apr1(const char *hash)
{
	return strncmp(hash, "$apr1$", strlen("$apr1$")) == 0;
}

/* Returns a base-64 number of crypt(5), whose least significant digit comes first. */
static uint64_t number_at(const char *text, size_t n)
{
	static const char digits[] =
		"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
	uint64_t value = 0;

	while (n-- > 0)
		value = value << 6 | strcspn(digits, (char[]){text[n], '\0'});
	return value;
}

/* One thread verifies all passwords and cannot be interrupted. The bounds are the highest costs
 * that htpasswd and mkpasswd offer, and take seconds. `hash` is complete. */
static bool is_too_costly(const char *hash)
{
	const char *p = strchr(hash + 1, '$') + 1;
	const uint64_t blocks_max = 1 << 23; /* of 128 bytes */
	uint64_t log_n;

	switch (hash[1]) {
	case '2':
		return strtoul(p, NULL, 10) > 17;
	case '5':
	case '6':
		return strncmp(p, "rounds=", 7) == 0 && strtoul(p + 7, NULL, 10) > 10000000;
	case '7':
		log_n = number_at(p, 1);
		return log_n > 23 ||
		       number_at(p + 1, 5) * number_at(p + 6, 5) > blocks_max >> log_n;
	case 'g':
	case 'y':
		log_n = number_at(p + 1, 1) + 1;
		return p[3] != '$' || log_n > 23 || number_at(p + 2, 1) + 1 > blocks_max >> log_n;
	default:
		return false;
	}
}

static const char *why_no_hash(const char *hash)
{
	if (strlen(hash) >= USERS_HASH_MAX)
		return "the hash is too long";
	if (hash[0] == '{')
		return "SHA-1 and plain-text passwords are not supported; set the password again "
		       "with `aegisctl users add`";
	if (strncmp(hash, "$$", 2) == 0)
		return "the hash is escaped for Docker Compose; replace each $$ with $";
	if (!(is_apr1(hash) || is_supported(hash)) || !is_whole(hash))
		return "expected a complete hash of bcrypt, yescrypt, scrypt, SHA-512 or SHA-256, "
		       "as `aegisctl users add` writes it";
	if (is_too_costly(hash))
		return "the hash's cost is so high that one login would block all others; the "
		       "limits "
		       "are bcrypt cost 17, 10000000 SHA rounds, and 1 GiB for yescrypt and scrypt";
	return NULL;
}

/* A line that is neither empty nor a comment. */
static const char *add_user(struct users *u, char *line)
{
	char *colon = strchr(line, ':');
	const char *wrong;

	if (!colon || colon == line)
		return "expected USER:HASH";
	*colon = '\0';
	/* Ignore further fields, as in shadow(5). */
	colon[1 + strcspn(colon + 1, ":")] = '\0';
	if (strlen(line) > NAME_MAX_LEN)
		return "the name is longer than 255 bytes";
	if (u->n == USERS_MAX)
		return "there are more than 10000 users";
	wrong = why_no_hash(colon + 1);
	if (!wrong)
		u->all[u->n++] = (struct user){line, colon + 1};
	return wrong;
}

/* Skips invalid lines, and records the first as the problem. */
static void read_lines(struct users *u)
{
	unsigned number = 1;

	for (char *line = u->text, *next; *line; line = next, number++) {
		size_t n = strcspn(line, "\n");
		const char *wrong;

		next = line + n + (line[n] == '\n');
		line[n] = '\0';
		u->has_text |= line[0] != '\0';
		if (!line[0] || line[0] == '#')
			continue;
		wrong = add_user(u, line);
		if (wrong && !u->problem[0])
			snprintf(u->problem, USERS_WHY_MAX, "line %u: %s", number, wrong);
		if (!wrong && !u->warning[0] && is_apr1(u->all[u->n - 1].hash))
			snprintf(u->warning, sizeof(u->warning),
				"line %u: $apr1$ (MD5) hashes are weak; set these passwords again "
				"with `aegisctl users add`",
				number);
	}
	if (u->n == 0)
		refuse(u->warning, "the file has no users, so nobody can log in");
}

static int by_name(const void *a, const void *b)
{
	return strcmp(((const struct user *)a)->name, ((const struct user *)b)->name);
}

/* A user who is listed twice is left out, because either line may be the outdated one. */
static void sort(struct users *u)
{
	size_t kept = 0;

	qsort(u->all, u->n, sizeof(*u->all), by_name);
	for (size_t i = 0, end; i < u->n; i = end) {
		for (end = i + 1; end < u->n && by_name(&u->all[i], &u->all[end]) == 0;)
			end++;
		if (end == i + 1)
			u->all[kept++] = u->all[i];
		else if (!u->problem[0])
			snprintf(u->problem, USERS_WHY_MAX, "the user \"%.64s\" is listed twice",
				u->all[i].name);
	}
	u->n = kept;
	for (size_t i = 0; i < u->n; i++)
		u->digest += config_hash(u->all[i].name, u->all[i].hash);
}

/* --- loading --- */

struct users *users_reload(const char *path, char why[USERS_WHY_MAX])
{
	struct users *u = calloc(1, sizeof(*u));

	snprintf(why, USERS_WHY_MAX, "out of memory");
	if (!u)
		return NULL;
	u->count = 1;
	u->path = strdup(path);
	u->all = calloc(USERS_MAX, sizeof(*u->all));
	if (u->path && u->all && read_file(u, u->problem)) {
		read_lines(u);
		sort(u);
	}
	if (u->text || u->is_missing)
		return u;
	if (u->problem[0])
		refuse(why, u->problem);
	users_drop(u);
	return NULL;
}

static struct users *only_if_valid(struct users *u, char *why)
{
	if (!u || !u->problem[0])
		return u;
	refuse(why, u->problem);
	users_drop(u);
	return NULL;
}

struct users *users_load(const char *path, char why[USERS_WHY_MAX])
{
	return only_if_valid(users_reload(path, why), why);
}

struct users *users_parse(const char *text, char why[USERS_WHY_MAX])
{
	struct users *u = calloc(1, sizeof(*u));
	size_t lines = 1;

	snprintf(why, USERS_WHY_MAX, "out of memory");
	if (!u)
		return NULL;
	for (const char *c = text; *c; c++)
		lines += *c == '\n';
	u->count = 1;
	u->text = strdup(text);
	u->all = calloc(lines, sizeof(*u->all));
	if (u->text && u->all) {
		read_lines(u);
		sort(u);
	}
	if (u->n == 0 && !u->problem[0])
		refuse(u->problem, u->text && u->all ? "expected USER:HASH" : why);
	return only_if_valid(u, why);
}

struct users *users_parse_file(struct span contents, char why[USERS_WHY_MAX])
{
	struct users *u = calloc(1, sizeof(*u));
	size_t size;

	snprintf(why, USERS_WHY_MAX, "out of memory");
	if (!u)
		return NULL;
	u->count = 1;
	u->text = malloc(contents.n + 1);
	u->all = calloc(USERS_MAX, sizeof(*u->all));
	if (!u->text || !u->all) {
		users_drop(u);
		return NULL;
	}
	size = textfile_normalize(contents, u->text);
	if (textfile_is_utf16(contents))
		refuse(u->problem, TEXTFILE_IS_UTF16);
	else if (strlen(u->text) < size)
		refuse(u->problem, "the file contains a NUL byte; save it as UTF-8");
	read_lines(u);
	sort(u);
	return only_if_valid(u, why);
}

struct users *users_use(struct users *u)
{
	if (u)
		u->count++;
	return u;
}

void users_drop(struct users *u)
{
	if (!u || --u->count > 0)
		return;
	free(u->path);
	free(u->text);
	free(u->all);
	free(u);
}

const char *users_path(const struct users *u)
{
	return u->path;
}

bool users_file_is_empty(const struct users *u)
{
	return !u->has_text;
}

size_t users_count(const struct users *u)
{
	return u->n;
}

uint64_t users_modified_ns(const struct users *u)
{
	return (uint64_t)u->as_read.st_mtim.tv_sec * 1000000000 +
	       (uint64_t)u->as_read.st_mtim.tv_nsec;
}

uint64_t users_digest(const struct users *u)
{
	return u->digest;
}

const char *users_warning(const struct users *u)
{
	return u->warning[0] ? u->warning : NULL;
}

const char *users_problem(const struct users *u)
{
	return u->problem[0] ? u->problem : NULL;
}

static bool differs(const struct users *u, const struct stat *now)
{
	return now->st_ino != u->as_read.st_ino || now->st_size != u->as_read.st_size ||
	       now->st_mtim.tv_sec != u->as_read.st_mtim.tv_sec ||
	       now->st_mtim.tv_nsec != u->as_read.st_mtim.tv_nsec;
}

bool users_are_stale(const struct users *u)
{
	struct stat now;

	return stat(u->path, &now) < 0 ? !u->is_missing : differs(u, &now);
}

bool users_supersede(const struct users *u, const struct users *other)
{
	return u->read_at.us > other->read_at.us && differs(other, &u->as_read);
}

/* --- looking up --- */

const char *users_hash(const struct users *u, struct span name)
{
	char key[NAME_MAX_LEN + 1];
	struct user wanted = {.name = key};
	const struct user *found;

	if (name.n > NAME_MAX_LEN || memchr(name.p, '\0', name.n))
		return NULL;
	memcpy(key, name.p, name.n);
	key[name.n] = '\0';
	found = bsearch(&wanted, u->all, u->n, sizeof(*u->all), by_name);
	return found ? found->hash : NULL;
}

const char *users_any_hash(const struct users *u)
{
	return u->n > 0 ? u->all[0].hash : "*";
}
