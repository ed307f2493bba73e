/* access.h: the password of the monitoring and profiling ports (HTTP Basic authentication, RFC 7617).
 *
 * Each request is checked against the options in force, so a reload applies to open connections too.
 * Comparisons take constant time. A bcrypt hash is verified in a job, one at a time, so that guesses take no
 * processor from the logins of clients. A digest of the last accepted credentials is remembered, so a scraper
 * pays for bcrypt once. Beyond ACCESS_WAITING_MAX unverified requests the reply is 503. */
#ifndef SERVER_MONITOR_ACCESS_H
#define SERVER_MONITOR_ACCESS_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

enum { ACCESS_WAITING_MAX = 32, ACCESS_DIGEST = 32 };

struct access {
    pthread_mutex_t lock; /* Guards the members below. */
    /* The digest of the last credentials that bcrypt has accepted. It is valid if has_accepted is set. */
    uint8_t accepted[ACCESS_DIGEST];
    bool has_accepted, verifying;
    /* The number of requests that wait for a bcrypt check, including the running one. */
    unsigned waiting;
};

struct monitor;
struct http_request;

void access_init(struct access *a);
void access_destroy(struct access *a);

/* [the request's loop] Calls `serve` on that loop, now or later, if the request has the right credentials or
 * none are configured. Otherwise it replies to the request itself. */
void access_check(struct monitor *m, struct http_request *r,
                  void (*serve)(struct monitor *m, struct http_request *r));

#endif
