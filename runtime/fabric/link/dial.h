/* dial.h: connects to another server and reconnects after a failure or a lost connection.
 *
 * A dial is the series of attempts to reach one peer. An attempt resolves a URL's host name and tries its
 * addresses in turn, starting at a random one, until one accepts. A round is one pass over all URLs.
 *
 * A dial belongs to the first loop; only dial_ended may be called from another. The caller owns the
 * struct, and the URLs and their strings must live as long as it does. */
#ifndef FABRIC_DIAL_H
#define FABRIC_DIAL_H

#include "base/log.h"
#include "net/loop.h"
#include <midge/slice.h>

struct dial;

enum { DIAL_ADDRESSES_MAX = 16 }; /* addresses tried for one host name */

/* The URL of another server, with the credentials to present to it. */
struct fabric_url {
    slice scheme, path; /* as written; empty: none */
    slice host;
    uint16_t port;
    bool no_port; /* the URL has no port and there is no default */
    slice user, password;
    bool has_password; /* also true for the empty password of "user:@host" */
};

static inline bool dial_same_host_and_port(const struct fabric_url *a, const struct fabric_url *b)
{
    return a->port == b->port && slice_eq(a->host, b->host);
}

/* Parses "host:port", with brackets around an IPv6 host. `*host` points into `text`. Returns false unless
 * the host has 1 to 255 bytes and the port is 1 to 65535. */
bool dial_read_address(slice text, slice *host, uint16_t *port);

/* Settings and callbacks shared by the dials of one kind of peer. Callbacks run on the first loop, except
 * `prepare`. */
struct dial_kind {
    struct env *env;
    struct log *log;
    struct net_loops *loops;
    const char *error; /* log prefix of a failure, such as "Error trying to connect to route" */
    bool names_server; /* the log has "host:port" between `error` and the attempt and cause */
    /* Two nonzero values N, for first connects and reconnects: every Nth failure is logged as an error. */
    const _Atomic uint32_t *reports;
    const char *trying; /* debug log prefix, such as "Trying to connect to route on"; NULL: no line */
    int64_t wait;       /* ns between two attempts */
    /* The maximum jitter in ns after a failure. If it is 0, up to 100 ms of jitter follow a lost connection
     * instead. */
    int64_t spread;
    int64_t timeout; /* connect timeout in ns */
    bool backoff;    /* the wait doubles after each attempt, up to 30 s */
    bool rounds;     /* one attempt tries all URLs without waiting between them */
    /* Called when the TCP connection is established. Takes ownership of the pipe. Returns false on
     * allocation failure, which fails the attempt. */
    bool (*connected)(struct dial *d, struct net_loop *l, struct env_pipe *pipe);
    /* [job] Optional. Does blocking work before the host name is resolved. */
    void (*prepare)(struct dial *d);
    /* Optional. Returns true to skip this attempt, and is then called again after the wait. May replace
     * the URLs. */
    bool (*needless)(struct dial *d);
    /* Optional. `connecting` is called before each address is tried. `failed` is called when a URL has
     * failed, with `round` set if that ends the round; it logs the failure in place of `error`. Both may
     * stop the dial. */
    void (*connecting)(struct dial *d);
    void (*failed)(struct dial *d, const char *why, bool round);
};

struct dial {
    const struct dial_kind *kind;
    void *owner;
    struct fabric_url *urls; /* taken in turn */
    size_t url_count, url_at;
    const struct fabric_url *through; /* a proxy to connect to instead; NULL: none */
    unsigned tries;                   /* consecutive attempts before the dial gives up; 0: no limit */
    int64_t hold;                     /* extra delay in ns before the next attempt only */
    int64_t timeout;                  /* connect timeout in ns; 0: that of `kind` */
    struct env_addr prefer; /* the address that the next attempt starts with; all zero: a random one */
    /* The remaining fields are the dial's state and start as zero. */
    struct env_addr addrs[DIAL_ADDRESSES_MAX]; /* the resolved addresses; `found` counts them */
    int addr_at, addrs_left;                   /* index of the current address; addresses still to try */
    struct env_addr own;                       /* an address that led back to this server; all zero: none */
    bool skip;                                 /* set by dial_skip_address: try the next address at once */
    struct env_addr addr;                      /* the current address */
    struct env_pipe *pipe;                     /* the socket while it is connecting */
    unsigned attempts;                         /* consecutive attempts */
    size_t tried;                              /* URLs that have failed in this round */
    bool over, busy; /* the dial has stopped; an attempt or its connection is active */
    bool again;      /* a connection existed before, so this is a reconnect */
    int found;       /* number of resolved addresses, or -errno */
    int error;       /* the argument of dial_ended */
    char why[300];   /* failure text that the link sets before dial_ended; empty: derived from `error` */
    int64_t wait;
    struct net_timer timer;
    struct net_task task;
};

/* [first loop] Starts the first attempt. The caller must have set the fields from `kind` to `prefer`. */
void dial_begin(struct dial *d);
/* [first loop] Starts the next attempt now, if the dial is waiting for it. */
void dial_hasten(struct dial *d);
/* [first loop] Prevents further attempts and aborts a connect in progress. An established connection stays
 * open. The struct is still in use while `busy` is set. */
void dial_stop(struct dial *d);
/* [any loop] Reports that the dial's connection has closed, so that the first loop schedules the next
 * attempt. `err` is 0, or -errno to count the connection as a failed attempt. */
void dial_ended(struct dial *d, int err);

/* [first loop] Call this before closing a connection that reached an already connected server or, with
 * `own`, this server itself. Returns whether the host name has other addresses; the dial then tries those. */
bool dial_skip_address(struct dial *d, bool own);

/* Returns whether the current attempt is to be logged above debug level: the first and every Nth are. */
bool dial_reports(const struct dial *d);

/* Returns the URL of the current attempt. */
static inline const struct fabric_url *dial_url(const struct dial *d)
{
    return &d->urls[d->url_at];
}

#endif
