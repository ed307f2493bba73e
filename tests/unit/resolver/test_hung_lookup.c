/* A request ends although its name lookup hangs. This program has a getaddrinfo of its own, which libcurl
 * calls, so no name server is contacted. That is why the file has a directory to itself. */
#include "net/env_uv.h"
#include "server/http_client/http_client.h"
#include "unit.h"

#include <dlfcn.h>
#include <netdb.h>
#include <stdlib.h>
#include <unistd.h>

static atomic_bool cancelled, cancels, has_begun, may_end, has_ended;

/* Hangs until the test lets it end. It gives up after a long time, so that a failure is no deadlock. */
__attribute__((visibility("default"))) int getaddrinfo(const char *name, const char *service,
                                                       const struct addrinfo *req, struct addrinfo **pai)
{
    (void)name;
    (void)service;
    (void)req;
    (void)pai;
    atomic_store(&has_begun, true);
    atomic_store(&cancelled, atomic_load(&cancels));
    for (int i = 0; i < 2000 && !atomic_load(&may_end); i++)
        usleep(10000);
    atomic_store(&has_ended, true);
    return EAI_AGAIN;
}

static void a_request_does_not_wait_for_its_lookup(void)
{
    struct env *env = env_uv_new();
    int (*found)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    *(void **)&found = dlsym(RTLD_DEFAULT, "getaddrinfo");
    CU_ASSERT_FATAL(env != NULL && found == getaddrinfo);
    for (int i = 0; i < 2; i++) {
        char error[HTTP_ERROR_MAX];
        size_t len;
        const struct http_request request = {.env = env,
                                             .url = "http://hung.invalid/",
                                             .timeout_ns = i == 0 ? INT64_C(200000000) : INT64_C(60000000000),
                                             .max_body = 1,
                                             .cancelled = &cancelled};
        atomic_store(&cancels, i == 1);
        atomic_store(&may_end, false);
        atomic_store(&has_ended, false);
        CU_ASSERT_PTR_NULL(http_fetch(&request, &len, error));
        CU_ASSERT_FALSE(atomic_load(&has_ended));
        atomic_store(&may_end, true);
        for (int waited = 0; waited < 2000 && !atomic_load(&has_ended); waited++)
            usleep(10000);
        CU_ASSERT_TRUE(atomic_load(&has_begun));
    }
    env_uv_free(env);
}

static const struct unit_test tests[] = {UNIT_TEST(a_request_does_not_wait_for_its_lookup)};
UNIT_MAIN("a name lookup that hangs", tests)
