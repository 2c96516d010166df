/* Identifies the build. The makefile generates the definition from the output of src/build-id.sh. */
#ifndef BASE_BUILD_H
#define BASE_BUILD_H

/* The release and the source revision, such as "0.2.0+g1a2b3c4d". At most 31 bytes, which is what
 * the cluster protocol carries. */
extern const char build_version[];

#endif
