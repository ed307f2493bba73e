/* Takes the place of server/http_client/libcurl_load.c, because a static binary cannot load a library. */
#include "server/http_client/libcurl.h"

#include <pthread.h>

#ifdef MIDGE_HAS_CURL_ARCHIVE

#define ADDRESS(name) .name = curl_##name,
static const struct libcurl functions = {LIBCURL_FUNCTIONS(ADDRESS)};
static CURLcode outcome;

static void initialise(void)
{
    outcome = curl_global_init(CURL_GLOBAL_DEFAULT);
}

const struct libcurl *libcurl_get(char *error, size_t size)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, initialise);
    if (outcome != CURLE_OK)
        snprintf(error, size, "cannot initialise libcurl: %s", curl_easy_strerror(outcome));
    return outcome == CURLE_OK ? &functions : NULL;
}

#else /* The image test links this machine's archives, among which there is no usable libcurl. */

const struct libcurl *libcurl_get(char *error, size_t size)
{
    snprintf(error, size, "this binary lacks libcurl: build it with `./build.sh dist static`");
    return NULL;
}

#endif
