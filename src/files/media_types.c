#include "files/media_types.h"

#include "http/bytes.h"

#define UTF8 "; charset=utf-8"

enum { EXTENSION_SIZE = 12, EXTENSIONS_MAX = 3 };

#define JSON "application/json"
#define OFFICE "application/vnd.openxmlformats-officedocument."
#define OPENDOCUMENT "application/vnd.oasis.opendocument."

enum { GENERATED_ROWS = 5 };

/* The generated types come first, and then the most common. JSON and XML declare their encoding themselves. */
static const struct {
	char extensions[EXTENSIONS_MAX][EXTENSION_SIZE];
	const char *type;
} types[] = {
	{{"html", "htm"}, "text/html" UTF8},
	{{"css"}, "text/css" UTF8},
	{{"js", "mjs", "cjs"}, "text/javascript" UTF8},
	{{"json", "map"}, JSON},
	{{"webmanifest"}, "application/manifest+json"},
	{{"png"}, "image/png"},
	{{"jpg", "jpeg"}, "image/jpeg"},
	{{"svg"}, "image/svg+xml"},
	{{"webp"}, "image/webp"},
	{{"avif"}, "image/avif"},
	{{"gif"}, "image/gif"},
	{{"ico"}, "image/x-icon"},
	{{"woff2"}, "font/woff2"},
	{{"woff"}, "font/woff"},
	{{"ttf"}, "font/ttf"},
	{{"otf"}, "font/otf"},
	{{"wasm"}, "application/wasm"},
	{{"txt", "log", "asc"}, "text/plain" UTF8},
	{{"md"}, "text/markdown" UTF8},
	{{"csv"}, "text/csv" UTF8},
	{{"vtt"}, "text/vtt" UTF8},
	{{"ics"}, "text/calendar" UTF8},
	{{"vcf"}, "text/vcard" UTF8},
	{{"xml"}, "application/xml"},
	{{"xsl", "xslt"}, "application/xslt+xml"},
	{{"xhtml"}, "application/xhtml+xml"},
	{{"rss"}, "application/rss+xml"},
	{{"atom"}, "application/atom+xml"},
	{{"yaml", "yml"}, "application/yaml"},
	{{"pdf"}, "application/pdf"},
	{{"epub"}, "application/epub+zip"},
	{{"apng"}, "image/apng"},
	{{"bmp"}, "image/bmp"},
	{{"heic"}, "image/heic"},
	{{"jxl"}, "image/jxl"},
	{{"tif", "tiff"}, "image/tiff"},
	{{"mp4", "m4v"}, "video/mp4"},
	{{"webm"}, "video/webm"},
	{{"mov"}, "video/quicktime"},
	{{"mkv"}, "video/x-matroska"},
	{{"ogv"}, "video/ogg"},
	{{"m3u8"}, "application/vnd.apple.mpegurl"},
	{{"ts"}, "video/mp2t"},
	{{"mpd"}, "application/dash+xml"},
	{{"m4s"}, "video/iso.segment"},
	{{"mp3"}, "audio/mpeg"},
	{{"m4a"}, "audio/mp4"},
	{{"aac"}, "audio/aac"},
	{{"ogg", "oga", "opus"}, "audio/ogg"},
	{{"flac"}, "audio/flac"},
	{{"wav"}, "audio/wav"},
	{{"zip"}, "application/zip"},
	{{"gz", "tgz"}, "application/gzip"},
	{{"xz"}, "application/x-xz"},
	{{"zst"}, "application/zstd"},
	{{"tar"}, "application/x-tar"},
	{{"apk"}, "application/vnd.android.package-archive"},
	{{"bz2"}, "application/x-bzip2"},
	{{"7z"}, "application/x-7z-compressed"},
	{{"rar"}, "application/vnd.rar"},
	{{"deb", "udeb"}, "application/vnd.debian.binary-package"},
	{{"rpm"}, "application/x-rpm"},
	{{"jar"}, "application/java-archive"},
	{{"dmg"}, "application/x-apple-diskimage"},
	{{"iso"}, "application/x-iso9660-image"},
	{{"torrent"}, "application/x-bittorrent"},
	{{"docx"}, OFFICE "wordprocessingml.document"},
	{{"xlsx"}, OFFICE "spreadsheetml.sheet"},
	{{"pptx"}, OFFICE "presentationml.presentation"},
	{{"doc"}, "application/msword"},
	{{"xls"}, "application/vnd.ms-excel"},
	{{"ppt"}, "application/vnd.ms-powerpoint"},
	{{"odt"}, OPENDOCUMENT "text"},
	{{"ods"}, OPENDOCUMENT "spreadsheet"},
	{{"odp"}, OPENDOCUMENT "presentation"},
	{{"rtf"}, "application/rtf"},
	{{"avi"}, "video/x-msvideo"},
	{{"mpg", "mpeg"}, "video/mpeg"},
};

/* A route's path may stand for /.well-known, and Apple also asks at the top. */
static bool is_well_known_json(const char *path)
{
	if (text_starts(path, "/.well-known/"))
		path += strlen("/.well-known");
	return text_eq(path, "/webauthn") || text_eq(path, "/apple-app-site-association");
}

struct files_media_type files_media_type(const char *path)
{
	const char *dot = strrchr(path, '.');
	size_t n = dot ? strlen(dot + 1) : 0;
	char lower[EXTENSION_SIZE] = "";

	for (size_t i = 0; n < EXTENSION_SIZE && i < n; i++)
		lower[i] = (char)http_lower((uint8_t)dot[i + 1]);
	for (size_t i = 0; lower[0] && i < sizeof(types) / sizeof(types[0]); i++)
		for (size_t k = 0; k < EXTENSIONS_MAX && types[i].extensions[k][0]; k++)
			if (memcmp(types[i].extensions[k], lower, EXTENSION_SIZE) == 0)
				return (struct files_media_type){types[i].type, i < GENERATED_ROWS};
	return is_well_known_json(path)
		       ? (struct files_media_type){JSON, true}
		       : (struct files_media_type){"application/octet-stream", false};
}
