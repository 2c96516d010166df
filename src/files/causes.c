#include "files/causes.h"

#include <errno.h>

const struct files_cause_text files_causes[FILES_CAUSES] = {
	[FILES_CAUSE_MISSING] = {"missing", 404, true, "there is no such file",
		"copy the file there; `aegisctl explain URL` shows which folder a path stands for"},
	[FILES_CAUSE_NO_INDEX] = {"no_index", 404, true, "the directory has no index.html",
		"add that file, or set files.listing = true to show everyone its names"},
	[FILES_CAUSE_HIDDEN] = {"hidden", 404, true,
		"a name that starts with a dot is never served",
		"rename the file or its directory"},
	[FILES_CAUSE_SOURCE] = {"source", 404, true, "the source of a PHP script is not served",
		"to run it, put a web server with PHP in servers"},
	[FILES_CAUSE_SPECIAL] = {"special", 404, true, "the path does not name a regular file",
		"request another path"},
	[FILES_CAUSE_FALLBACK] = {"fallback", 404, false, "the fallback is not a file there",
		"correct files.fallback, whose path starts at the folder"},
	[FILES_CAUSE_LINK] = {"link", 404, false,
		"a symbolic link is absolute, leaves the folder or loops",
		"make it a relative link within the folder, or copy its target there"},
	[FILES_CAUSE_PRIVATE] = {"private", 403, false,
		"the file or its directory is not readable by everyone (chmod -R o+rX, if the "
		"whole folder is public)",
		"run `chmod -R o+rX` on the folder, provided that all of it is public"},
	[FILES_CAUSE_DENIED] = {"denied", 403, false,
		"Landlock or another policy denies access that the file's mode allows",
		"Landlock cannot handle eCryptfs, so move the folder out of it, for example to "
		"/srv; on another file system, check the group's permissions, ACLs, SELinux and "
		"AppArmor"},
	[FILES_CAUSE_DESCRIPTORS] = {"descriptors", 503, false,
		"aegislb-files has no file descriptor left",
		"raise LimitNOFILE=; each download takes two"},
	[FILES_CAUSE_STORAGE] = {"storage", 503, false, "the file cannot be read",
		"check the folder's disk or mount, and the node's free memory"},
	[FILES_CAUSE_BUSY] = {"busy", 503, false, "too many large listings are waiting",
		"split the directory, or give the site a rate_limit"},
	[FILES_CAUSE_RULES] = {"rules", 503, false,
		"the directory has too many protected names for a listing",
		"cover several names with one path_prefix, or add an index.html"},
};

enum files_cause files_cause_named(struct span name)
{
	for (int cause = FILES_CAUSE_NONE + 1; cause < FILES_CAUSES; cause++)
		if (span_eq(name, span_str(files_causes[cause].name)))
			return (enum files_cause)cause;
	return FILES_CAUSE_NONE;
}

enum files_cause files_cause_of_errno(int error)
{
	switch (error) {
	case EACCES:
	case EPERM:
		return FILES_CAUSE_DENIED;
	case ENOENT:
	case ENOTDIR:
	case ELOOP:
	case EINVAL:
	case EILSEQ:
	case ENAMETOOLONG:
		return FILES_CAUSE_MISSING;
	case EMFILE:
	case ENFILE:
		return FILES_CAUSE_DESCRIPTORS;
	default:
		return FILES_CAUSE_STORAGE;
	}
}
