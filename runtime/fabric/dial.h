/* dial.h: a series of attempts to reach another server: resolve, connect, wait, and again when the
 * connection has ended.
 *
 * A host name may have several addresses. An attempt tries them in turn, from a random one, until one
 * accepts.
 *
 * Owner: the first loop, but for dial_ended. The texts of the addresses live as long as the dial. */
#ifndef FABRIC_DIAL_H
#define FABRIC_DIAL_H

#include "base/log.h"
#include "net/loop.h"
#include <midge/slice.h>

struct dial;

enum { DIAL_ADDRESSES_MAX = 16 }; /* of one name; more are not tried */

/* An address to connect to, and who to be there. */
struct fabric_url {
    slice scheme, path; /* as written; empty: none */
    slice host;
    uint16_t port;
    bool no_port; /* the URL has none, and there is no usual one */
    slice user, password;
    bool has_password; /* "user:@host" has an empty one */
};

/* "host:port", with brackets round an IPv6 host. false: it is none. */
bool dial_read_address(slice text, slice *host, uint16_t *port);

/* What the dials of one kind of peer share. */
struct dial_kind {
    struct env *env;
    struct log *log;
    struct net_loops *loops;
    const char
        *error; /* "Error trying to connect to route": the log goes on with the attempt and the cause */
    bool names_server;               /* ... and before these "host:port" */
    const _Atomic uint32_t *reports; /* every how manieth attempt is worth an error: of a first connection,
                                        and of one that takes the place of another. Neither is 0 */
    const char *trying; /* "Trying to connect to route on": as `error`, for who debugs; NULL: nothing */
    int64_t wait;       /* ns between two attempts */
    int64_t spread;     /* ns: up to so much longer after a failure; 0: up to 100 ms after a loss */
    int64_t timeout;    /* ns for one to connect */
    bool backoff;       /* it doubles, up to 30 s */
    bool rounds;        /* an attempt tries all addresses, one after the other */
    /* It is connected: false when there is no memory. The pipe is the callee's. */
    bool (*connected)(struct dial *d, struct net_loop *l, struct env_pipe *pipe);
    /* NULL, or what blocks before an attempt: [job] */
    void (*prepare)(struct dial *d);
    /* NULL, or: is an attempt needless now? It is asked again after the wait. It may set other addresses. */
    bool (*needless)(struct dial *d);
    /* NULL, or: an address is tried now; it was tried in vain, perhaps as the last one of its round. They
     * write the log instead of `error`, and may stop the dial. */
    void (*connecting)(struct dial *d);
    void (*failed)(struct dial *d, const char *why, bool round);
};

struct dial {
    const struct dial_kind *kind;
    void *owner;
    struct fabric_url *urls; /* taken in turn */
    size_t url_count, url_at;
    const struct fabric_url *through; /* a proxy that is connected to instead; NULL: none */
    unsigned tries;                   /* attempts in a row that may fail; 0: any number */
    int64_t hold;                     /* ns more before the next attempt, once */
    int64_t timeout;                  /* ns to connect; 0: the kind's */
    struct env_addr prefer;           /* the address to begin with, once; all zero: any */
    /* The rest is the dial's own. */
    struct env_addr addrs[DIAL_ADDRESSES_MAX]; /* of the name: `found` of them */
    int addr_at, addrs_left;                   /* the present one, and how many follow it in this attempt */
    struct env_addr own;                       /* it led to this server itself; all zero: none did */
    bool skip;                                 /* dial_skip_address */
    struct env_addr addr;                      /* of the present attempt */
    struct env_pipe *pipe;                     /* ... while it connects */
    unsigned attempts;                         /* in a row */
    size_t tried;                              /* addresses of this round */
    bool over, busy;                           /* no more; an attempt or its connection is on */
    bool again;                                /* there was a connection */
    int found;                                 /* addresses of the name, or -errno */
    int error;                                 /* what dial_ended says */
    char why[300]; /* ... in words; empty: by its number. The link's, before that */
    int64_t wait;
    struct net_timer timer;
    struct net_task task;
};

/* [first loop] The fields above must be set. */
void dial_begin(struct dial *d);
/* [first loop] No attempt begins any more. */
void dial_stop(struct dial *d);
/* [any loop] The connection that it made is gone: 0, or -errno when it was of no use. */
void dial_ended(struct dial *d, int err);

/* [first loop] The connection is about to be closed because it leads to a server that is connected already,
 * or with `own` to this one. Returns whether the name may lead to others; they are then tried. */
bool dial_skip_address(struct dial *d, bool own);

/* Is the present attempt worth more in the log than a line for who debugs? */
bool dial_reports(const struct dial *d);

/* The address of the present attempt. */
static inline const struct fabric_url *dial_url(const struct dial *d)
{
    return &d->urls[d->url_at];
}

#endif
