/* libcurl.h: the functions of libcurl that the HTTP client calls.
 *
 * A distribution's libcurl and its dependencies take 4 MiB of memory, so libcurl_load.c loads it at the first
 * request, and never unloads it. A static binary has server/static/libcurl_linked.c instead. Any thread that
 * may block can call libcurl_get. */
#ifndef SERVER_HTTP_LIBCURL_H
#define SERVER_HTTP_LIBCURL_H

#include <curl/curl.h>

/* clang-format off */
#define LIBCURL_FUNCTIONS(F)                                                                       \
    F(global_init) F(slist_append) F(slist_free_all)                                               \
    F(easy_init) F(easy_setopt) F(easy_getinfo) F(easy_reset) F(easy_strerror) F(easy_cleanup)     \
    F(multi_init) F(multi_add_handle) F(multi_perform) F(multi_poll) F(multi_info_read)            \
    F(multi_remove_handle) F(multi_strerror) F(multi_cleanup)
/* clang-format on */

struct libcurl {
#define LIBCURL_MEMBER(name) __typeof__(curl_##name) *(name);
    LIBCURL_FUNCTIONS(LIBCURL_MEMBER)
#undef LIBCURL_MEMBER
};

/* Returns the initialised library, or NULL with a reason in `error`. */
const struct libcurl *libcurl_get(char *error, size_t size);

#endif
