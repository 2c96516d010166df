/* Finds the bodies that repeat, at almost no cost for those that do not. The first response with a key is only
 * noted. The second gets a checksum, and the third is recorded and must have the same one. A key whose body
 * changes is tried less and less often. Not thread-safe. */
#ifndef DATA_MIDDLEWARE_COMPRESS_SIGHTINGS_H
#define DATA_MIDDLEWARE_COMPRESS_SIGHTINGS_H

#include <stdbool.h>
#include <stdint.h>

/* One slot of a table, which the keys that hash to it take in turn. Starts zeroed. */
struct sighting {
	uint64_t key;
	uint32_t checksum;
	bool has_checksum;
	uint8_t claims;	 /* responses with other keys that do not take the slot */
	uint8_t changes; /* times that the body has changed */
	uint8_t skips;	 /* responses to ignore before the next checksum */
};

enum sighting_step { SIGHTING_IGNORE, SIGHTING_CHECKSUM, SIGHTING_RECORD };

/* Notes a response, and returns what to do with its body. */
enum sighting_step sighting_note(struct sighting *s, uint64_t key);

/* Notes the checksum of a whole body. Returns whether the previous one was the same. */
bool sighting_repeats(struct sighting *s, uint64_t key, uint32_t checksum);

/* Notes that a body which had repeated has changed. */
void sighting_changed(struct sighting *s, uint64_t key);

#endif
