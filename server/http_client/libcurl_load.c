#include "server/http_client/libcurl.h"

#include <dlfcn.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdbool.h>
#include <string.h>

#define LIBRARY "libcurl.so.4"

/* Stores the symbol in the function pointer at `to`. ISO C has no cast for that. */
static bool find(void *library, const char *name, void *to)
{
    void *symbol = dlsym(library, name);
    memcpy(to, &symbol, sizeof symbol);
    return symbol != NULL;
}

/* The server configures libcurl's TLS contexts, so both must call the same copy of OpenSSL. */
static bool shares_openssl(void *library)
{
    __typeof__(curl_version_info) *version;
    __typeof__(TLS_method) *method;
    if (!find(library, "curl_version_info", &version) || !find(library, "TLS_method", &method))
        return false;
    const char *backend = version(CURLVERSION_NOW)->ssl_version;
    return backend != NULL && strncmp(backend, "OpenSSL/", strlen("OpenSSL/")) == 0 &&
           method() == TLS_method();
}

/* Loads and initialises libcurl, and fills in its functions. Returns NULL on success, or the reason for the
 * failure. */
static const char *load(struct libcurl *to)
{
    void *library = dlopen(LIBRARY, RTLD_NOW | RTLD_LOCAL);
    if (library == NULL)
        return dlerror();
    bool complete = true;
#define FIND(name) complete &= find(library, "curl_" #name, &to->name);
    LIBCURL_FUNCTIONS(FIND)
    if (!complete)
        return LIBRARY " is too old";
    if (to->global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        return "its initialisation has failed";
    return shares_openssl(library) ? NULL : LIBRARY " does not use the server's OpenSSL";
}

/* A failure is not remembered, because its cause can be a lack of descriptors. */
const struct libcurl *libcurl_get(char *error, size_t size)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static struct libcurl functions;
    static bool loaded;
    pthread_mutex_lock(&lock);
    const char *reason = loaded ? NULL : load(&functions);
    loaded = reason == NULL;
    pthread_mutex_unlock(&lock);
    if (reason != NULL)
        snprintf(error, size, "cannot load libcurl: %s", reason);
    return reason == NULL ? &functions : NULL;
}
