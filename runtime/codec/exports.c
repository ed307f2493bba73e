/* exports.c: the version, and an exported copy of each inline function of the public headers. */
#ifndef CODEC_EXPORT_INLINES
#define CODEC_EXPORT_INLINES
#endif
#include <midge/all.h>

const char *codec_version(void)
{
    return CODEC_VERSION;
}

unsigned codec_version_number(void)
{
    return CODEC_VERSION_NUMBER;
}
