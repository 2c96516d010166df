/* Identifies the build. The makefile generates build_version from the output of src/build-id.sh. */
#ifndef BASE_BUILD_H
#define BASE_BUILD_H

#include <stdbool.h>

/* The oldest release that works in a hot upgrade or a cluster with this one. */
#define BUILD_OLDEST_PARTNER "0.8.0"

/* The release and the source revision, such as "0.2.0+g1a2b3c4d". At most 31 bytes, which is what
 * the cluster protocol carries. */
extern const char build_version[];

/* Tests whether another process's build_version is before that release. Other text is not. */
bool build_is_too_old(const char *version);

#endif
