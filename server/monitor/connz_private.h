/* connz_private.h: the view of open and closed connections, /connz. Private to the connz*.c files.
 *
 * After the options are validated, every loop walks its clients in steps and keeps the first offset + limit
 * in the requested order. It then copies those, again in steps. Finally the copies of all loops and the
 * closed connections are sorted together and written. With the default limit, 100,000 connections therefore
 * cost one comparison each and 1,024 copies per loop. A struct connz belongs to the thread that holds its
 * request. */
#ifndef SERVER_MONITOR_CONNZ_PRIVATE_H
#define SERVER_MONITOR_CONNZ_PRIVATE_H

#include "client/client_view.h"
#include "server/monitor/view_request.h"

enum connz_sort {
    CONNZ_BY_CID,
    CONNZ_BY_SUBS,
    CONNZ_BY_PENDING,
    CONNZ_BY_MSGS_TO,
    CONNZ_BY_MSGS_FROM,
    CONNZ_BY_BYTES_TO,
    CONNZ_BY_BYTES_FROM,
    CONNZ_BY_LAST,
    CONNZ_BY_IDLE,
    CONNZ_BY_UPTIME,
    CONNZ_BY_RTT,
    CONNZ_BY_STOP,
    CONNZ_BY_REASON,
};

enum connz_state { CONNZ_OPEN, CONNZ_CLOSED, CONNZ_ALL };

struct connz_options {
    slice sort;
    bool auth, subs, subs_detail;
    int64_t offset, limit;
    uint64_t cid;
    int64_t state;
    slice mqtt_client, user, account, filter_subject;
    enum connz_sort order; /* parsed from `sort` by connz_validate */
};

extern const struct view_option_parser connz_options;
/* Fills in the defaults and validates the options. Returns false with a message in `error`. */
bool connz_validate(struct connz_options *o, char error[QUERY_ERROR_MAX]);

/* The state of one /connz request, with the connections collected from all loops. */
struct connz {
    /* The monitoring request to reply to. */
    struct view_request *ask;
    struct connz_options options;
    int64_t now;    /* ns of Unix time */
    uint64_t total; /* the connections that pass the filters, before paging */
    /* The matching connections, unsorted. The array holds a reference to each view. */
    struct client_view **views;
    size_t count;
};

/* Returns whether a connection passes the cid, user and MQTT client filters. The caller checks the
 * account. */
bool connz_passes_filters(const struct connz_options *o, uint64_t cid, slice user, slice mqtt_client);
/* Returns the sort key of a connection; smaller keys come first. For CONNZ_BY_REASON it is only the cid.
 * `now` is the wall time up to which the uptime and idle time of open connections are measured. */
int64_t connz_rank(enum connz_sort order, const struct client_view *v, int64_t now);

/* [the request's home loop] Collects the open clients into z->views and z->total, and then calls `done` on
 * some loop. */
void connz_gather(struct connz *z, void (*done)(struct connz *z, struct net_loop *here));

/* [any loop] Adds the matching leaf node connections. */
void connz_add_leafs(struct connz *z);

/* [any] Sorts the connections, and writes the requested page to the request's JSON. */
void connz_write(struct connz *z);

#endif
