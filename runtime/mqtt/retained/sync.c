/* Finds the peers of sync.h, dispatches the messages between them, and maintains the wants of an edge server.
 * A *want* is a subscription by which an edge server requests the retained messages that match a filter from
 * its hub. */
#include "mqtt/retained/sync_private.h"

#include "base/array.h"
#include "base/must.h"
#include "mqtt/delivery/bridge.h"

#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

#define HUB_MARK   MQTT_SYNC "hub" /* A hub subscribes to it, so that its leaf nodes find the connection. */
#define INDEX_POLL (NS_PER_SECOND / 200)
/* The time after which a live write should have reached the index. */
#define STORE_DELAY (2 * NS_PER_SECOND)
#define WANT_RENEW  (60 * NS_PER_SECOND)
#define FULL_RENEW  (3 * NS_PER_SECOND)
#define WANT_LINGER (10 * WANT_RENEW)

enum { PEERS_MAX = 65536, WANTS_MAX = 65536, OWN_WANTS_MAX = WANTS_MAX / 2, WATCHED_MAX = 1024 };
enum { RENEWAL_STEP = 1024 }; /* values or wants in one turn */

/* ---- stamps ---- */

static slice stamp_line(const char *name, struct mqtt_stamp stamp, char out[MQTT_NAME])
{
    snprintf(out, MQTT_NAME, "%s:%.*s.%lld\r\n", name, LOG_SLICE(stamp.domain), (long long)stamp.time);
    return slice_str(out);
}

/* Returns the wall-clock time, made unique even if the clock has not advanced since the last call. If the
 * clock has stepped back by a second or more, the result steps back too. */
static int64_t unique_time(struct mqtt_sync *y)
{
    int64_t now = env_wall_ns(y->loop->env), last = y->stamped_at, time;
    do
        time = last >= now && last - now < NS_PER_SECOND ? last + 1 : now;
    while (!atomic_compare_exchange_weak(&y->stamped_at, &last, time));
    return time;
}

/* The new stamp is always later than that of the value that it replaces, even if the clocks differ. */
void mqtt_sync_stamp(struct mqtt_sync *y, slice subject, struct mqtt_stamp client, bool is_will,
                     struct codec_out *hdr)
{
    char line[MQTT_NAME];
    if (y == NULL)
        return;
    struct mqtt_message *old = mqtt_retained_find(y->account->retained, subject);
    int64_t now = unique_time(y);
    if (old != NULL && old->time >= now && old->time < INT64_MAX)
        now = old->time + 1;
    codec_out_put(hdr, stamp_line(MQTT_STAMP, (struct mqtt_stamp){slice_str(y->domain), now}, line));
    codec_out_put(hdr, stamp_line(is_will ? MQTT_WILL_STAMP : MQTT_CLIENT_STAMP, client, line));
    const slice before = old != NULL ? old->hdr : SLICE_EMPTY;
    const struct mqtt_stamp rival =
        mqtt_stamp_from_header(before, mqtt_sync_is_foreign(y, before) ? MQTT_STAMP : MQTT_RIVAL_STAMP);
    if (rival.domain.len > 0)
        codec_out_put(hdr, stamp_line(MQTT_RIVAL_STAMP, rival, line));
    mqtt_message_drop(old);
}

slice mqtt_sync_domain_with_older_value(const struct mqtt_sync *y, slice hdr)
{
    slice domain =
        y != NULL && y->is_hub ? mqtt_stamp_from_header(hdr, MQTT_RIVAL_STAMP).domain : SLICE_EMPTY;
    return domain.len > 0 && slice_eq_str(domain, y->domain) ? SLICE_EMPTY : domain;
}

bool mqtt_sync_is_value_for_new_filter(slice hdr)
{
    return slice_starts(hdr, SLICE_LIT(MQTT_SYNCED_HEAD SYNC_FETCHED));
}

/* Returns whether this site published the retained message before it switched to its site name's hash. */
static bool was_published_before_becoming_site(const struct mqtt_sync *y, slice domain, slice hdr)
{
    return y->site[0] != '\0' && slice_eq_str(domain, y->plain) &&
           mqtt_retained_is_from_here(y->account->host, hdr);
}

slice sync_own_domain_hash_for_peer(const struct sync_peer *p)
{
    const struct mqtt_sync *y = p->sync;
    return slice_str(y->is_clustered && !p->is_hub ? y->plain : y->domain);
}

bool mqtt_sync_is_foreign(const struct mqtt_sync *y, slice hdr)
{
    slice domain = y != NULL ? mqtt_stamp_of(hdr).domain : SLICE_EMPTY;
    return y != NULL && domain.len > 0 && !slice_eq_str(domain, y->domain) &&
           !was_published_before_becoming_site(y, domain, hdr);
}

bool mqtt_sync_outranks(const struct mqtt_message *a, const struct mqtt_message *b)
{
    const struct mqtt_stamp x = mqtt_stamp_of(a->hdr), z = mqtt_stamp_of(b->hdr);
    return x.domain.len > 0 && z.domain.len > 0 && !slice_eq(x.domain, z.domain) && mqtt_stamp_is_later(x, z);
}

static bool is_from_later_connection(const struct mqtt_message *m, struct mqtt_stamp client)
{
    struct mqtt_stamp writer = mqtt_stamp_from_header(m->hdr, MQTT_CLIENT_STAMP);
    if (writer.domain.len == 0)
        writer = mqtt_stamp_from_header(m->hdr, MQTT_WILL_STAMP);
    return slice_eq(writer.domain, client.domain) && writer.time > client.time;
}

bool mqtt_sync_has_later_foreign_write(const struct mqtt_sync *y, slice subject, struct mqtt_stamp client)
{
    struct mqtt_message *m = y != NULL ? mqtt_retained_find(y->account->retained, subject) : NULL;
    bool has_moved = m != NULL && mqtt_sync_is_foreign(y, m->hdr) && is_from_later_connection(m, client);
    mqtt_message_drop(m);
    return has_moved;
}

bool mqtt_sync_is_will_superseded(const struct mqtt_message *will, const struct mqtt_message *value)
{
    const struct mqtt_stamp client = mqtt_stamp_from_header(will->hdr, MQTT_WILL_STAMP);
    return client.domain.len > 0 && is_from_later_connection(value, client) &&
           !slice_eq(mqtt_stamp_of(will->hdr).domain, mqtt_stamp_of(value->hdr).domain);
}

void sync_put_lines(slice hdr, struct mqtt_stamp stamp, struct byte_buf *out)
{
    char room[MQTT_NAME];
    buf_slice(out, stamp_line(MQTT_STAMP, stamp, room));
    for (const uint8_t *end; hdr.len > 0 && (end = memmem(hdr.ptr, hdr.len, "\r\n", 2)) != NULL;) {
        slice line = slice_first(hdr, (size_t)(end - hdr.ptr) + 2);
        hdr = slice_from(hdr, line.len);
        if (line.len > 2 && !slice_starts(line, SLICE_LIT("NATS/")) &&
            !slice_starts(line, SLICE_LIT("Nats-")) && !slice_starts(line, SLICE_LIT(MQTT_STAMP)) &&
            !slice_starts(line, SLICE_LIT("Nmqtt-Synced")))
            buf_slice(out, line);
    }
    buf_slice(out, SLICE_LIT("\r\n"));
}

void mqtt_sync_announce(struct mqtt_sync *y, struct delivery *d, slice subject, const struct message *stored)
{
    SCOPED_BUF hdr = {0};
    if (y == NULL || !slice_starts(stored->hdr, SLICE_LIT(MQTT_SYNCED_HEAD)) ||
        d->depth + 1 == DELIVERY_DEPTH_MAX)
        return;
    y->has_news = y->is_hub;
    bool is_queued = slice_starts(stored->hdr, SLICE_LIT(MQTT_SYNCED_HEAD SYNC_QUEUED));
    bool is_fetched = mqtt_sync_is_value_for_new_filter(stored->hdr);
    /* A pull can return a value that this domain has published but could not store. Local subscribers get
     * that from the publisher. */
    if (slice_eq_str(mqtt_stamp_of(stored->hdr).domain, y->domain) && !is_queued &&
        !slice_starts(stored->hdr, SLICE_LIT(MQTT_SYNCED_HEAD SYNC_RESTORED)))
        return;
    /* MQTT_COPY_STORED applies only if the header has a QoS. */
    struct origin from = {.from = FROM_INTERNAL, .mqtt_copy = MQTT_COPY_STORED};
    buf_slice(&hdr, slice_str(is_queued ? "NATS/1.0\r\nNmqtt-Pub:1\r\n" : "NATS/1.0\r\n"));
    buf_slice(&hdr, SLICE_LIT(MQTT_RETAIN_LINE));
    sync_put_lines(stored->hdr, mqtt_stamp_of(stored->hdr), &hdr);
    struct message m = {
        .subject = subject, .hdr = hdr.failed ? SLICE_EMPTY : buf_view(&hdr), .data = stored->data};
    d->depth++; /* The match of the stored message is still in use. */
    const struct sublist_result *r = delivery_match(d, y->account->account, subject);
    for (uint32_t i = 0; i < r->plain_count; i++) {
        struct sub *sub = r->plain[i];
        if (delivery_kind(sub) != DELIVERY_MQTT)
            continue;
        y->account->host->events->value_arrived(d, &from, sub, &m, is_fetched);
    }
    d->depth--;
    body_drop(m.body);
}

/* ---- peers ---- */

static struct sync_peer *peer_of(struct mqtt_sync *y, const char *node)
{
    struct sync_peer *p = table_get(&y->peers, slice_str(node));
    if (p != NULL || y->peers.count >= PEERS_MAX)
        return p;
    p = must_calloc(1, sizeof *p);
    p->sync = y;
    p->known = y->inherited;
    memcpy(p->node, node, sizeof p->node);
    table_put(&y->peers, &p->item, slice_str(p->node));
    return p;
}

static void end_exchanges(struct sync_peer *p)
{
    p->pull.state = PULL_NONE;
    mqtt_matches_free(&p->pull.own);
    mqtt_matches_free(&p->answer.values);
    buf_free(&p->answer.request);
}

static void set_link(struct sync_peer *p, uint64_t link, bool is_hub)
{
    if (link != 0)
        p->present_at = p->sync->loop->now;
    if (link == p->link)
        return;
    end_exchanges(p);
    p->link = link;
    p->is_hub = is_hub;
    p->answers = p->round.is_open = false;
    memset(p->served, 0, sizeof p->served);
    p->round.next_at = p->retry_at = 0;
}

static const struct sublist_result *match(const struct mqtt_sync *y, const char *subject)
{
    return delivery_match(delivery_on(y->account->host->clients->delivery, y->loop), y->account->account,
                          slice_str(subject));
}

/* Returns the leaf connection that has made this subscription below MQTT_SYNC, with its server's node; or
 * NULL. */
static const struct delivery_peer *link_of(const struct sub *sub, char node[MQTT_HASH + 1])
{
    const struct delivery_peer *link = (const struct delivery_peer *)sub->target;
    if (delivery_kind(sub) != DELIVERY_LEAF || link->name == NULL ||
        !slice_starts(sub_subject(sub), SLICE_LIT(MQTT_SYNC)))
        return NULL;
    mqtt_hash(slice_str(link->name), node);
    return link;
}

static void find_link(struct sync_peer *p)
{
    const struct delivery_peer *newest = NULL;
    char subject[MQTT_NAME], node[MQTT_HASH + 1];
    snprintf(subject, sizeof subject, MQTT_SYNC "%s.pull", p->node);
    const struct sublist_result *r = match(p->sync, subject);
    for (uint32_t i = 0; i < r->plain_count; i++) {
        const struct delivery_peer *link = link_of(r->plain[i], node);
        if (link != NULL && strcmp(node, p->node) == 0 && (newest == NULL || link->number > newest->number))
            newest = link;
    }
    set_link(p, newest != NULL ? newest->number : 0, newest != NULL && newest->spoke);
    if (newest != NULL)
        mqtt_site_hash(newest->cluster.len > 0 ? newest->cluster : slice_str(newest->name), p->cluster);
}

/* Returns false after freeing a peer that has been away for too long. */
static bool refresh_peer(void *, struct table_link *item)
{
    struct sync_peer *p = CONTAINER_OF(item, struct sync_peer, item.link);
    find_link(p);
    if (p->pull.writes > 0 || (p->present_at != 0 && p->sync->loop->now - p->present_at < MQTT_PEER_FORGET))
        return true;
    free(p);
    return false;
}

/* Updates the peers and their links, and sends them "news" if there is any. A leaf node finds its hubs by
 * HUB_MARK. A hub learns of its leaf nodes from their pulls. */
static void refresh_peers(struct mqtt_sync *y)
{
    char node[MQTT_HASH + 1];
    const struct sublist_result *r = match(y, HUB_MARK);
    for (uint32_t i = 0; y->has_hub && i < r->plain_count; i++) {
        if (link_of(r->plain[i], node) != NULL)
            peer_of(y, node);
    }
    table_sweep(&y->peers, refresh_peer, y);
    if (!atomic_exchange(&y->has_news, false))
        return;
    for (const struct sync_peer *p = table_item_after(&y->peers, NULL); p != NULL;
         p = table_item_after(&y->peers, &p->item))
        sync_send(p, "news", &(struct byte_buf){0});
}

/* A leaf node may reconnect to another server of its hub, so it keeps markers only while it has no leaf
 * connection at all. */
bool mqtt_sync_needs_markers(const struct mqtt_sync *y)
{
    if (y == NULL || y->subs[0] == NULL)
        return false;
    for (const struct sync_peer *p = table_item_after(&y->peers, NULL); y->is_hub && p != NULL;
         p = table_item_after(&y->peers, &p->item)) {
        if (p->link == 0)
            return true;
    }
    return y->has_hub && ledger_used(&y->account->account->leafnodes) == 0;
}

bool mqtt_sync_domain_has_pulled(const struct mqtt_sync *y, slice domain)
{
    for (const struct sync_peer *p = table_item_after(&y->peers, NULL); p != NULL;
         p = table_item_after(&y->peers, &p->item)) {
        if (slice_eq(domain, slice_make(p->served, sizeof p->served)))
            return true;
    }
    return false;
}

/* ---- wants ---- */

/* Returns the serial number of the filter's mqtt_want, or 0 if it is invalid. The caller holds the lock. */
static uint64_t add_or_renew_want(struct mqtt_sync *y, struct net_loop *l, slice filter)
{
    SCOPED_OUT subject =
        MUST_JOIN(SLICE_LIT(MQTT_RETAINED_PREFIX), y->wants.count < WANTS_MAX ? filter : SLICE_LIT(">"));
    struct mqtt_want *w = mqtt_want(&y->wants, y->account->account, &l->reader, codec_out_slice(&subject));
    if (w == NULL)
        return 0;
    w->used_at = l->now;
    w->serial = w->serial != 0 ? w->serial : ++y->serial;
    return w->serial;
}

uint64_t mqtt_sync_want(struct mqtt_sync *y, struct net_loop *l, slice filter)
{
    if (y == NULL || !y->is_edge)
        return 0;
    pthread_mutex_lock(&y->lock);
    uint64_t parent = mqtt_parent_of(filter).len > 0 ? add_or_renew_want(y, l, mqtt_parent_of(filter)) : 0,
             own = add_or_renew_want(y, l, filter);
    pthread_mutex_unlock(&y->lock);
    uint64_t ticket = own > parent ? own : parent;
    if (!mqtt_sync_has_fetched(y, ticket))
        sync_kick(y);
    return ticket;
}

/* Creates or renews the want for the topic of a value that was published here. Half of the table is reserved
 * for filters. A later renewal creates any want that is missing. The lock is held. */
static void want_own(struct mqtt_sync *y, struct net_loop *l, slice topic)
{
    SCOPED_OUT subject = MUST_JOIN(SLICE_LIT(MQTT_RETAINED_PREFIX), topic);
    struct mqtt_want *w = table_get(&y->wants, codec_out_slice(&subject));
    if (w != NULL)
        w->used_at = l->now;
    else if (y->wants.count >= OWN_WANTS_MAX || add_or_renew_want(y, l, topic) == 0)
        y->has_own_wants = false;
}

void mqtt_sync_own(struct mqtt_sync *y, struct net_loop *l, slice topic)
{
    if (y == NULL || !y->is_edge)
        return;
    pthread_mutex_lock(&y->lock);
    want_own(y, l, topic);
    pthread_mutex_unlock(&y->lock);
}

void mqtt_sync_note_load(struct mqtt_sync *y)
{
    if (y != NULL)
        y->has_own_wants = false;
}

bool mqtt_sync_has_fetched(const struct mqtt_sync *y, uint64_t ticket)
{
    return y == NULL || y->fetched >= ticket;
}

struct adoption {
    const struct mqtt_sync *sync;
    struct byte_buf filters; /* each after its uv length */
};

static bool has_sub(const struct table *wants, slice subject, const struct sub *sub)
{
    const struct mqtt_want *w = table_get(wants, subject);
    return w != NULL && (w->subs[0] == sub || w->subs[1] == sub);
}

static void note_want(void *adoption, struct sub *sub)
{
    struct adoption *a = adoption;
    const slice all = SLICE_LIT(MQTT_RETAINED_PREFIX ">"), subject = sub_subject(sub);
    if (!mqtt_is_want(sub) || has_sub(&a->sync->wants, subject, sub) || has_sub(&a->sync->wants, all, sub) ||
        has_sub(&a->sync->everything, all, sub))
        return;
    slice filter = slice_from(subject, sizeof MQTT_RETAINED_PREFIX - 1);
    buf_uv(&a->filters, filter.len);
    buf_slice(&a->filters, filter);
}

/* The next three functions take one step of a renewal, and return whether their part is done. The lock is
 * held.
 */

/* Adds the wants that $MQTT_msgs has made for its queues, so that pulls also serve offline sessions. The next
 * renewal repairs an allocation failure. */
static bool adopt_wants(struct mqtt_sync *y)
{
    struct adoption a = {.sync = y};
    bool more = sublist_scan_step(y->account->account->sublist, &y->renewal.scan, SUBLIST_COVERED,
                                  SLICE_LIT(MQTT_RETAINED_PREFIX ">"), note_want, &a);
    for (struct byte_reader r = byte_reader_of(buf_view(&a.filters));
         !a.filters.failed && reader_left(&r) > 0;)
        add_or_renew_want(y, y->loop, take_bytes(&r, take_uv(&r)));
    buf_free(&a.filters);
    return !more;
}

static bool is_own_value(const struct mqtt_sync *y, const struct mqtt_message *m)
{
    return !sync_is_removal(m) && !mqtt_sync_is_foreign(y, m->hdr);
}

/* Creates the missing wants for values of this domain: those from before the server's start, and those for
 * which the table had no room. */
static bool want_own_values(struct mqtt_sync *y)
{
    struct mqtt_matches *all = &y->renewal.values;
    for (unsigned n = 0; n < RENEWAL_STEP && all->count > 0; n++) {
        struct mqtt_message *m = all->items[--all->count];
        if (is_own_value(y, m))
            want_own(y, y->loop, m->subject);
        mqtt_message_drop(m);
    }
    return all->count == 0;
}

static bool renew_if_own(void *sync, struct table_link *link)
{
    struct mqtt_sync *y = sync;
    struct mqtt_want *w = CONTAINER_OF(link, struct mqtt_want, item.link);
    slice topic = slice_from(w->item.key, sizeof MQTT_RETAINED_PREFIX - 1);
    if (w->used_at >= y->renewal.before || !codec_subject_is_literal(topic))
        return true;
    struct mqtt_message *m = mqtt_retained_find(y->account->retained, topic);
    if (is_own_value(y, m))
        w->used_at = y->loop->now;
    mqtt_message_drop(m);
    return true;
}

/* Renews the wants that are about to end, if their topic still has a value that was published here. */
static bool renew_own_wants(struct mqtt_sync *y)
{
    size_t budget = RENEWAL_STEP;
    return table_sweep_some(&y->wants, &y->renewal.cursor, &budget, renew_if_own, y);
}

/* Deletes the values of other domains that no want matches. The lock is held. */
static void evict_foreign_values(struct mqtt_sync *y)
{
    struct mqtt_matches used = {.count = 0};
    uint32_t mark = ++y->last_id;
    bool failed = false;
    for (const struct sync_peer *p = table_item_after(&y->peers, NULL); p != NULL;
         p = table_item_after(&y->peers, &p->item)) {
        if (p->pull.state != PULL_NONE) /* A running pull uses the `seen` field itself. */
            return;
    }
    mqtt_retained_collect(y->account->retained, SLICE_EMPTY, &used);
    uint64_t through = used.last_seq;
    for (const struct table_item *w = NULL; (w = table_item_after(&y->wants, w)) != NULL;) {
        mqtt_retained_collect(y->account->retained, slice_from(w->key, sizeof MQTT_RETAINED_PREFIX - 1),
                              &used);
        for (size_t i = 0; i < used.count; i++)
            used.items[i]->seen = mark;
        failed |= used.failed;
        mqtt_matches_free(&used);
    }
    if (!failed && mqtt_retained_evict(y->account, y->loop, mark, through) > 0)
        y->full_at = y->loop->now;
}

/* Returns whether a renewal is due, and starts it. While the store lacks room, a want ends as soon as no
 * session renews it, and its values are deleted. */
static bool start_renewal(struct mqtt_sync *y)
{
    int64_t now = y->loop->now;
    bool is_full = y->full_at != 0 && now - y->full_at < WANT_RENEW / 2;
    bool is_loading = mqtt_retained_loading(y->account->retained, now);
    if (y->renewed_at != 0 && now - y->renewed_at < (is_full ? FULL_RENEW : WANT_RENEW) &&
        (is_loading || !y->renewed_during_load))
        return false;
    y->renewal = (struct sync_renewal){.part = RENEWAL_ADOPT,
                                       .is_full = is_full,
                                       .before = is_full ? y->renewed_at - NS_PER_SECOND : now - WANT_LINGER};
    pthread_mutex_lock(&y->lock);
    bool collects = y->wants.count < OWN_WANTS_MAX && !atomic_exchange(&y->has_own_wants, true);
    pthread_mutex_unlock(&y->lock);
    if (collects)
        mqtt_retained_collect(y->account->retained, SLICE_LIT(">"), &y->renewal.values);
    y->renewed_during_load = is_loading;
    return true;
}

/* The lock is held. */
static void end_renewal(struct mqtt_sync *y)
{
    if (y->renewal.values.failed)
        y->has_own_wants = false;
    mqtt_matches_free(&y->renewal.values);
    mqtt_wants_expire(&y->wants, y->account->account, &y->loop->reader, y->renewal.before);
    if (y->renewal.is_full)
        evict_foreign_values(y);
    y->renewed_at = y->loop->now;
    y->renewal.part = RENEWAL_NONE;
}

/* Takes a step of the renewal, if one is due, and returns whether more follow. The first renewal takes all
 * steps at once, so that no client's want is counted as `inherited`. */
static bool renew_wants(struct mqtt_sync *y)
{
    static bool (*const steps[])(struct mqtt_sync *) = {
        [RENEWAL_ADOPT] = adopt_wants, [RENEWAL_MAKE] = want_own_values, [RENEWAL_KEEP] = renew_own_wants};
    struct sync_renewal *r = &y->renewal;
    if (r->part == RENEWAL_NONE && !start_renewal(y))
        return false;
    pthread_mutex_lock(&y->lock);
    bool is_first = y->renewed_at == 0 && y->serial == 0;
    for (bool goes_on = true; goes_on && r->part != RENEWAL_END;) {
        bool is_done = steps[r->part](y);
        r->part += is_done;
        goes_on = is_done || is_first;
    }
    y->inherited = is_first ? y->serial : y->inherited;
    bool has_ended = r->part == RENEWAL_END;
    if (has_ended)
        end_renewal(y);
    pthread_mutex_unlock(&y->lock);
    if (has_ended)
        y->account->host->events->wants_renewed(y->account);
    return !has_ended;
}

/* Updates `fetched`, and subscribes to all retained topics while a hub does not reply to pulls. While no link
 * is up, that choice stays as it is. */
static void follow_hubs(struct mqtt_sync *y)
{
    struct account *a = y->account->account;
    uint64_t fetched = UINT64_MAX;
    int64_t hubs = 0;
    for (const struct sync_peer *p = table_item_after(&y->peers, NULL); p != NULL;
         p = table_item_after(&y->peers, &p->item)) {
        if (p->link == 0 || p->retry_at != 0)
            continue;
        hubs++;
        if (p->pull.state == PULL_ASKED && y->loop->now - p->pull.heard_at >= MQTT_HUB_WAIT)
            continue; /* No further SUBSCRIBE waits for a silent hub. */
        uint64_t known = p->answers ? p->known : 0;
        fetched = known < fetched ? known : fetched;
    }
    y->fetched = fetched;
    if (hubs < ledger_used(&a->leafnodes) || y->peers.count == 0)
        (void)mqtt_want(&y->everything, a, &y->loop->reader, SLICE_LIT(MQTT_RETAINED_PREFIX ">"));
    else if (hubs > 0)
        mqtt_wants_expire(&y->everything, a, &y->loop->reader, INT64_MAX);
}

/* ---- the turn ---- */

/* Subscribes to the live retained writes that arrive here. SUB_REMOTE keeps the subscription from attracting
 * writes over a route or from a hub. */
static struct sub *watch_writes(struct mqtt_sync *y)
{
    struct sub *sub = sub_new(SLICE_LIT(MQTT_RETAINED_PREFIX ">"), SLICE_EMPTY, SLICE_EMPTY,
                              (struct sub_target *)&y->service);
    return mqtt_insert_service_sub(y->account->account, &y->loop->reader, sub, SUB_REMOTE);
}

/* Returns whether this cluster is connected to a hub that does not share the cluster's MQTT streams. */
static bool has_hub_with_separate_mqtt_streams(const struct mqtt_sync *y)
{
    const char *own = y->site[0] != '\0' ? y->site : y->plain;
    struct delivery *d = delivery_on(y->account->host->clients->delivery, y->loop);
    char hub[MQTT_NAME_HASH] = {0};
    while (mqtt_bridge_iterate_hubs(d, y->account->account, y->plain, hub)) {
        if (memcmp(mqtt_choose_bridge_to_hub(d, y->account->account, y->plain, hub).site, own,
                   MQTT_NAME_HASH) == 0)
            return true;
    }
    return false;
}

/* Makes new retained values carry the site's hash instead of the domain's. A cluster that may extend one hub
 * calls this only once it meets a second hub, which has MQTT streams of its own. Without domains, the cluster
 * and that hub have had equal hashes, and so have taken each other's values for their own. Therefore the
 * synchronization with every peer starts over. */
static void use_site_hash_as_own_domain(struct mqtt_sync *y)
{
    if (y->site[0] == '\0')
        return;
    y->domain = y->site;
    y->has_news = true;
    for (struct sync_peer *p = table_item_after(&y->peers, NULL); p != NULL;
         p = table_item_after(&y->peers, &p->item)) {
        set_link(p, 0, false);
        p->since = 0;
        p->is_owed_values = true;
    }
}

/* Creates the subscriptions for the peers' messages, and returns whether it is listening. An account that
 * uses another server's streams synchronizes only if it is also connected to a hub with separate MQTT
 * streams. */
static bool listen_to_peers(struct mqtt_sync *y)
{
    struct mqtt_account *a = y->account;
    char subject[MQTT_NAME];
    if (y->may_extend_hub && !y->has_other_hub && (y->has_other_hub = has_hub_with_separate_mqtt_streams(y)))
        use_site_hash_as_own_domain(y);
    if (!a->store_is_remote)
        a->host->events->needs_relay(a, y->loop);
    else if (!y->has_other_hub)
        return false;
    if (y->subs[0] == NULL) {
        snprintf(subject, sizeof subject, MQTT_SYNC "%s.>", a->host->node);
        y->subs[0] = mqtt_subscribe(a, &y->loop->reader, slice_str(subject), &y->service);
    }
    if (y->subs[1] == NULL && y->is_hub)
        y->subs[1] = mqtt_subscribe(a, &y->loop->reader, SLICE_LIT(HUB_MARK), &y->service);
    if (y->subs[2] == NULL && y->peers.count > 0)
        y->subs[2] = watch_writes(y);
    return y->subs[0] != NULL;
}

static void turn(void *ctx)
{
    struct mqtt_sync *y = ctx;
    struct net_loop *l = y->loop;
    bool polls = false;
    if (y->stopped || l->stopping)
        return;
    if (y->is_edge)
        polls = renew_wants(y);
    if (l->now >= y->survey_at) {
        y->survey_at = l->now + (y->is_hub ? NS_PER_SECOND : NS_PER_SECOND / 4);
        if (listen_to_peers(y))
            refresh_peers(y);
    }
    for (struct sync_peer *p = table_item_after(&y->peers, NULL); p != NULL;
         p = table_item_after(&y->peers, &p->item)) {
        polls |= p->link != 0 && sync_pull_advance(p);
        polls |= sync_answer_advance(p);
    }
    if (y->is_edge)
        follow_hubs(y);
    net_arm(l, &y->timer, polls ? l->now + INDEX_POLL : y->survey_at, turn, y);
}

static void run_kick(struct net_task *task, struct net_loop *)
{
    struct mqtt_sync *y = CONTAINER_OF(task, struct mqtt_sync, kick);
    y->kicked = false;
    turn(y);
}

void sync_kick(struct mqtt_sync *y)
{
    if (!atomic_exchange(&y->kicked, true))
        net_post(y->loop, &y->kick);
}

/* ---- messages ---- */

/* A pull times out if one of its messages is lost. */
void sync_send(const struct sync_peer *p, const char *verb, struct byte_buf *body)
{
    char subject[MQTT_NAME];
    snprintf(subject, sizeof subject, MQTT_SYNC "%s.%s", p->node, verb);
    if (!body->failed)
        mqtt_publish_internal(p->sync->account, p->sync->loop, slice_str(subject), SLICE_EMPTY,
                              buf_view(body));
    buf_free(body);
}

struct arrival {
    struct net_task task;
    struct mqtt_sync *sync;
    /* Its subject is the part after the node's hash, or the topic of a live write. */
    struct mqtt_message *message;
    char node[MQTT_HASH + 1];
};

static void handle(struct sync_peer *p, const struct mqtt_message *m)
{
    if (slice_starts(m->subject, SLICE_LIT(MQTT_RETAINED_PREFIX))) {
        sync_on_value(p, m);
        return;
    }
    if (slice_eq_str(m->subject, "pull"))
        sync_on_pull(p, m->payload);
    else if (slice_eq_str(m->subject, "page"))
        sync_on_page(p, m->payload);
    else if (slice_eq_str(m->subject, "more"))
        sync_on_more(p, m->payload);
    else if (slice_eq_str(m->subject, "news"))
        p->round.next_at = 0;
    sync_kick(p->sync);
}

static void run_arrival(struct net_task *task, struct net_loop *l)
{
    struct arrival *a = CONTAINER_OF(task, struct arrival, task);
    struct sync_peer *p = a->sync->stopped || l->stopping ? NULL : peer_of(a->sync, a->node);
    /* A pull may arrive over a new connection. */
    if (p != NULL && slice_eq_str(a->message->subject, "pull")) {
        p->present_at = l->now;
        find_link(p);
    }
    if (p != NULL && p->link != 0)
        handle(p, a->message);
    mqtt_message_drop(a->message);
    free(a);
}

/* Starts a round of pulls if a peer's live write has not reached the index. The stream may have been full or
 * without a leader, and a publisher retries only in its own domain. */
static void check_write(void *ctx, const struct mqtt_reply *)
{
    struct arrival *a = ctx;
    struct sync_peer *p = table_get(&a->sync->peers, slice_str(a->node));
    struct mqtt_message *stored = mqtt_retained_find(a->sync->account->retained, a->message->subject);
    if (p != NULL && (stored == NULL || stored->time < mqtt_stamp_of(a->message->hdr).time))
        p->round.next_at = 0;
    a->sync->watched--;
    mqtt_message_drop(stored);
    mqtt_message_drop(a->message);
    free(a);
}

static void run_write(struct net_task *task, struct net_loop *l)
{
    struct arrival *a = CONTAINER_OF(task, struct arrival, task);
    if (!mqtt_pause(a->sync->account, l, STORE_DELAY, check_write, a, NULL))
        check_write(a, NULL);
}

/* [any loop] */
static enum delivery_verdict on_peer_message(struct delivery_service *s, struct delivery *,
                                             struct origin *from, struct message *m)
{
    struct mqtt_sync *y = CONTAINER_OF(s, struct mqtt_sync, service);
    const struct delivery_peer *link = from->self;
    if ((from->from != FROM_LEAF && from->from != FROM_SPOKE) || from->imported || link == NULL ||
        link->name == NULL)
        return DELIVERY_NO;
    bool is_write = slice_starts(m->subject, SLICE_LIT(MQTT_RETAINED_PREFIX));
    if (is_write && (y->watched >= WATCHED_MAX || !mqtt_sync_is_foreign(y, m->hdr)))
        return DELIVERY_NO;
    slice subject = slice_from(m->subject, is_write ? sizeof MQTT_RETAINED_PREFIX - 1 : MQTT_SYNC_PREFIX);
    struct arrival *a = must_malloc(sizeof *a);
    struct mqtt_message *copy = mqtt_message_new(subject, m->hdr, is_write ? SLICE_EMPTY : m->data, 0);
    if (copy == NULL) {
        free(a);
        y->losses++;
        return DELIVERY_NO;
    }
    y->watched += is_write;
    *a = (struct arrival){.task = {.fn = is_write ? run_write : run_arrival}, .sync = y, .message = copy};
    mqtt_hash(slice_str(link->name), a->node);
    net_post(y->loop, &a->task);
    return DELIVERY_YES;
}

/* ---- lifetime ---- */

void mqtt_sync_new(struct mqtt_account *a)
{
    struct mqtt_host *h = a->host;
    const struct mqtt_settings *s = &h->settings;
    if (s->hubs == 0 && !s->is_hub)
        return;
    struct mqtt_sync *y = a->sync = must_calloc(1, sizeof *y);
    y->service.take = on_peer_message;
    y->kick.fn = run_kick;
    y->account = a;
    y->self.sync = y;
    y->loop = &h->clients->loops->loops[0];
    y->is_edge = s->is_edge;
    y->is_hub = s->is_hub;
    y->is_clustered = s->is_clustered;
    y->may_extend_hub = s->may_extend_hub;
    y->has_hub = s->hubs > 0;
    y->has_one_hub = s->hubs == 1;
    y->wants.seed = y->peers.seed = h->seed;
    pthread_mutex_init(&y->lock, NULL);
    mqtt_hash(a->has_domain ? slice_str(a->domain) : client_settings(h->clients)->info.domain, y->plain);
    if (s->site.len > 0 && !a->has_domain)
        mqtt_site_hash(s->site, y->site);
    y->domain = y->site[0] != '\0' && !s->may_extend_hub ? y->site : y->plain;
}

void mqtt_sync_start(struct mqtt_sync *y)
{
    if (y != NULL)
        sync_kick(y);
}

void mqtt_sync_stop(struct mqtt_sync *y)
{
    if (y == NULL)
        return;
    y->stopped = true;
    net_disarm(y->loop, &y->timer);
}

/* The subscriptions are freed with the account. */
void mqtt_sync_free(struct mqtt_sync *y)
{
    if (y == NULL)
        return;
    for (struct sync_peer *p = table_item_after(&y->peers, NULL); p != NULL;
         p = table_item_after(&y->peers, &p->item))
        end_exchanges(p);
    mqtt_matches_free(&y->renewal.values);
    table_free_items(&y->peers);
    table_free_items(&y->wants);
    table_free_items(&y->everything);
    pthread_mutex_destroy(&y->lock);
    free(y);
}
