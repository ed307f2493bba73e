/* version.h: the library's version, which is that of midge. Every other header includes this one.
 *
 * The macros describe the headers that a program was compiled with. The functions describe the library that
 * it runs with, which may be newer. Any thread may call them. */
#ifndef MIDGE_VERSION_H
#define MIDGE_VERSION_H

#include <midge/slice.h>

#ifdef __cplusplus
extern "C" {
#endif

#define CODEC_VERSION_MAJOR 0
#define CODEC_VERSION_MINOR 7
#define CODEC_VERSION_PATCH 0

/* For comparisons: version 1.2.3 is 10203. */
#define CODEC_VERSION_NUMBER (CODEC_VERSION_MAJOR * 10000 + CODEC_VERSION_MINOR * 100 + CODEC_VERSION_PATCH)

/* The version as a string literal, such as "1.2.3". */
#define CODEC_VERSION CODEC_VERSION_JOIN(CODEC_VERSION_MAJOR, CODEC_VERSION_MINOR, CODEC_VERSION_PATCH)

#define CODEC_VERSION_JOIN(major, minor, patch)  CODEC_VERSION_QUOTE(major, minor, patch)
#define CODEC_VERSION_QUOTE(major, minor, patch) #major "." #minor "." #patch

/* Returns the library's CODEC_VERSION, which is static. */
CODEC_API const char *codec_version(void);

/* Returns the library's CODEC_VERSION_NUMBER. */
CODEC_API unsigned codec_version_number(void);

#ifdef __cplusplus
}
#endif

#endif
