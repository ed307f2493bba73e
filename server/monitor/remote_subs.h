/* remote_subs.h: lists the subscriptions of remote servers, for /routez and /gatewayz.
 *
 * A route or gateway may have millions of them, so the sublists are scanned in steps, into one text for each
 * list. The view then writes its response and marks where each list belongs, and a job splices the lists
 * in. */
#ifndef SERVER_MONITOR_REMOTE_SUBS_H
#define SERVER_MONITOR_REMOTE_SUBS_H

#include "delivery/delivery.h"
#include "server/monitor/view_request.h"

struct remote_subs;

struct remote_subs_options {
    /* The kind of connection whose subscriptions are listed: DELIVERY_ROUTE or DELIVERY_GATEWAY. */
    enum delivery_kind kind;
    slice account;   /* only this account; empty: all */
    bool by_account; /* each account has a list of its own */
    bool detail;
    unsigned depth; /* the JSON nesting depth of the lists in the response */
    /* With `detail`, appends a subscription's sid, under the lock of its sublist. NULL leaves the sids
     * empty. */
    void (*put_sid)(struct codec_out *out, const struct sub *s);
    /* [a->home] Writes the response and calls remote_subs_put for each list. It must not end the request. */
    void (*write)(struct view_request *a, struct remote_subs *w);
};

/* [a->home] Waits for one of the limited slots for expensive requests, collects the lists, calls o->write and
 * ends the request. `o` must live as long as the request. */
void remote_subs_serve(struct view_request *a, const struct remote_subs_options *o);

/* [from o->write] Writes the member with that connection's list, unless it is empty. `account` is an
 * account's id with `by_account`, and otherwise 0. A NULL `w` writes nothing. */
void remote_subs_put(struct remote_subs *w, uint64_t connection, uint64_t account);

/* Returns whether the request may list the subjects of other servers. `http_local_only` forbids it over HTTP.
 */
bool remote_subs_are_shown(const struct view_request *a);

#endif
