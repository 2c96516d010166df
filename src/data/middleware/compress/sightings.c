#include "data/middleware/compress/sightings.h"

enum {
	CLAIMS = 2,	 /* without any, two keys that alternate in a slot would never repeat */
	CHANGES_MAX = 7, /* a body that always changes is examined twice in 129 responses */
};

enum sighting_step sighting_note(struct sighting *s, uint64_t key)
{
	if (s->key != key) {
		if (s->claims > 0)
			s->claims--;
		else
			*s = (struct sighting){.key = key, .claims = CLAIMS};
		return SIGHTING_IGNORE;
	}
	if (s->skips > 0) { /* it makes no claim, so that it cannot keep another key out for good */
		s->skips--;
		return SIGHTING_IGNORE;
	}
	s->claims = CLAIMS;
	return s->has_checksum ? SIGHTING_RECORD : SIGHTING_CHECKSUM;
}

bool sighting_repeats(struct sighting *s, uint64_t key, uint32_t checksum)
{
	if (s->key != key || s->skips > 0)
		return false;
	if (!s->has_checksum) {
		s->checksum = checksum;
		s->has_checksum = true;
		return false;
	}
	if (s->checksum == checksum)
		return true;
	sighting_changed(s, key);
	return false;
}

void sighting_changed(struct sighting *s, uint64_t key)
{
	if (s->key != key)
		*s = (struct sighting){.key = key};
	if (s->changes < CHANGES_MAX)
		s->changes++;
	s->skips = (uint8_t)((1u << s->changes) - 1);
	s->has_checksum = false;
}
