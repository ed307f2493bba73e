#include "server/process/version.h"

const char *version_release(void)
{
    return MIDGE_VERSION;
}

/* The server program replaces this definition with a generated one (cmake/version.cmake). */
__attribute__((weak)) const char *version_commit(void)
{
    return "unknown";
}
