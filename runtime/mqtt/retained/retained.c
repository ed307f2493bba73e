#include "mqtt/retained/retained.h"

#include "base/array.h"
#include "base/memory_budget.h"
#include "base/must.h"
#include "mqtt/retained/retained_tree.h"
#include "mqtt/retained/sync.h"
#include "delivery/withheld.h"
#include <midge/ack.h>
#include <midge/headers.h>
#include <stdio.h>
#include <stdlib.h>

#define CACHE_MAX      ((size_t)128 << 20)
#define CHECK_INTERVAL NS_PER_SECOND
#define LOAD_STALL     (2 * NS_PER_SECOND)
/* A lagging consumer that makes no progress for this long is replaced. */
#define LAG_STALL (NS_PER_SECOND / 2)
#define STREAM    "$MQTT_rmsgs"

/* The QoS of a malformed message. It is never sent, but is counted so that `count` matches the stream. */
enum { QOS_MALFORMED = 3 };

enum { REMOVALS_KEPT = 32768, MARKERS_MAX = 65536, MARKERS_AT_ONCE = 4096 };

/* A removal marker or expired value that a hub keeps in the stream, because another domain may still have the
 * topic's older value. The message's headers name that domain, so this survives a restart. */
struct awaited_marker {
    uint64_t seq;
    int64_t time;
    uint8_t domain[MQTT_HASH];
};

struct mqtt_retained {
    struct delivery_service service; /* Must be the first member. Receives the consumer's messages. */
    struct mqtt_account *account;
    pthread_mutex_t lock; /* Guards all members below. */
    struct mqtt_node *root;
    size_t bytes;          /* The size of all headers and payloads in the index. */
    size_t count;          /* The number of retained messages. */
    size_t storing;        /* publishes that JetStream has not confirmed */
    uint64_t last_seq;     /* The highest stream sequence that the consumer has delivered. */
    uint64_t deliveries;   /* The consumer sequence of the last delivery. */
    uint64_t stored_seq;   /* The highest stream sequence that was confirmed to a publisher on this server. */
    uint64_t lagging_at;   /* 1 + last_seq at the last check, if the stream was ahead then; else 0 */
    uint64_t reloaded_for; /* the stream's last sequence when the last load began */
    uint64_t checks,
        /* A check compares the index with the stream. `checks` is the ticket of the last check that has
         * begun, and `checked` that of the last one that the index has passed. */
        checked;
    /* last_seq when the current check began, and the stream's last sequence as that check found it. */
    uint64_t check_from, check_end;
    enum { CHECK_NONE, CHECK_ASKING, CHECK_FOLLOWING } check;
    /* Two trees of remembered removals, the newer one first. Each may be NULL. */
    struct mqtt_node *removed[2];
    size_t removals;         /* The number of removals in removed[0]. */
    struct byte_buf markers; /* the sequences of removal markers that this server has to delete */
    size_t markers_due;      /* The bytes at the front of `markers` that are due for deletion. */
    struct byte_buf awaited; /* the markers kept until another domain has synced (struct awaited_marker) */
    int64_t checked_at, progress_at;
    int64_t first_expiry; /* ms of Unix time; 0: no message expires */
    uint32_t generation;  /* counts the loads */
    bool loading, suspect;
    bool has_unstored; /* a value in the index could not be stored; the next check reloads it */
    bool creating;     /* the request for the consumer is pending */
    bool refused;      /* The request for the consumer has failed with a permanent error. */
    struct sub *sub;
    char consumer[MQTT_NAME];
};

/* ---- changes; the lock is held ---- */

static void set_message(struct mqtt_retained *r, struct mqtt_node *n, struct mqtt_message *m)
{
    if (n->message != NULL) {
        uint64_t seq = n->message->seq;
        /* The same sequence means that the message was only reloaded. */
        n->message->replaced = m == NULL || seq == 0 || m->seq != seq;
        r->bytes -= mqtt_message_size(n->message);
        r->account->host->retained_bytes -= n->message->payload.len;
        r->count--;
        mqtt_message_drop(n->message);
    }
    n->message = m;
    if (m == NULL)
        return;
    r->bytes += mqtt_message_size(m);
    r->account->host->retained_bytes += m->payload.len;
    r->count++;
    int64_t expiry = mqtt_expiry_of(m->hdr);
    if (expiry != 0 && (r->first_expiry == 0 || expiry < r->first_expiry))
        r->first_expiry = expiry;
}

/* Returns true if the index may keep the message's payload. The payloads of all accounts share a quarter of
 * the memory limit. Small payloads are exempt from that, because dropping them would save little. */
static bool has_room(const struct mqtt_retained *r, const struct mqtt_message *m)
{
    enum { SMALL_PAYLOAD = 256 };
    const struct mqtt_host *h = r->account->host;
    return r->bytes <= CACHE_MAX &&
           (m->payload.len <= SMALL_PAYLOAD ||
            (int64_t)h->retained_bytes <= memory_budget_share(h->clients->env->memory, 4, INT64_MAX));
}

/* Drops the payload of a stored message when the cache is full. Takes the reference. */
static struct mqtt_message *drop_payload_if_full(const struct mqtt_retained *r, struct mqtt_message *m)
{
    struct mqtt_message *small =
        m == NULL || has_room(r, m) ? NULL : mqtt_message_new(m->subject, m->hdr, SLICE_EMPTY, m->qos);
    if (small == NULL)
        return m;
    small->partial = true;
    small->seq = m->seq;
    small->time = m->time;
    mqtt_message_drop(m);
    return small;
}

/* Applies what the consumer delivered, unless this server knows something newer. Takes the reference. */
static void apply(struct mqtt_retained *r, struct mqtt_node *n, uint64_t seq, struct mqtt_message *m)
{
    if (n->storing > 0) {
        mqtt_message_drop(n->deferred);
        n->deferred = m;
        n->deferred_seq = seq;
        return;
    }
    if (seq < n->seq && n->generation == r->generation) {
        mqtt_message_drop(m);
        return;
    }
    /* The old object stays, because sessions hold it and must see when it is replaced. */
    if (m != NULL && n->message != NULL && n->message->seq == seq && has_room(r, m) &&
        slice_eq(n->message->payload, m->payload))
        mqtt_message_drop(m);
    else
        set_message(r, n, drop_payload_if_full(r, m));
    n->seq = seq;
    n->generation = r->generation;
    n->in_use = false;
    mqtt_tree_prune(n);
}

struct mqtt_node *mqtt_retained_publish(struct mqtt_retained *r, slice subject, slice hdr, slice payload)
{
    struct mqtt_message *m = mqtt_message_of_retained(subject, hdr, payload);
    pthread_mutex_lock(&r->lock);
    struct mqtt_node *n = mqtt_tree_make(r->root, subject);
    set_message(r, n, m);
    /* The node stays until the consumer delivers this message, so that older deliveries are
     * recognized. */
    n->in_use = true;
    n->storing++;
    r->storing++;
    pthread_mutex_unlock(&r->lock);
    return n;
}

void mqtt_retained_stored(struct mqtt_retained *r, struct mqtt_node *n, uint64_t seq)
{
    pthread_mutex_lock(&r->lock);
    r->has_unstored |= seq == 0;
    r->stored_seq = seq > r->stored_seq ? seq : r->stored_seq;
    r->storing--;
    if (seq > n->seq || n->generation != r->generation)
        n->seq = seq;
    n->generation = r->generation;
    if (--n->storing == 0 && n->message != NULL)
        n->message->seq = n->seq;
    if (n->storing == 0 && n->deferred_seq != 0) {
        struct mqtt_message *m = n->deferred;
        seq = n->deferred_seq;
        n->deferred = NULL;
        n->deferred_seq = 0;
        apply(r, n, seq, m);
    }
    pthread_mutex_unlock(&r->lock);
}

/* ---- bulk removals ---- */

struct nodes {
    struct mqtt_node **items;
    size_t count;
};

/* Removes the messages that `unwanted` selects, and returns them in *removed. The lock is held. */
static void remove_if(struct mqtt_retained *r, bool (*unwanted)(const void *ctx, const struct mqtt_node *n),
                      const void *ctx, struct mqtt_matches *removed)
{
    struct nodes found = {.items = must_calloc(r->count + 1, sizeof(struct mqtt_node *))};
    *removed = (struct mqtt_matches){.items = must_calloc(r->count + 1, sizeof(struct mqtt_message *))};
    for (struct mqtt_node *n = r->root; (n = mqtt_tree_next(n)) != NULL;) {
        if (n->message != NULL && n->storing == 0 && unwanted(ctx, n))
            found.items[found.count++] = n;
    }
    for (size_t i = 0; i < found.count; i++) {
        struct mqtt_node *n = found.items[i];
        removed->items[removed->count++] = mqtt_message_ref(n->message);
        set_message(r, n, NULL);
        n->in_use = false;
        /* Pruning stops at the other nodes of the list, which still have their messages. */
        mqtt_tree_prune(n);
    }
    free(found.items);
}

void mqtt_matches_free(struct mqtt_matches *list)
{
    for (size_t i = 0; i < list->count; i++)
        mqtt_message_drop(list->items[i]);
    free(list->items);
    *list = (struct mqtt_matches){.count = 0};
}

static void delete_seq(struct mqtt_account *a, struct net_loop *l, uint64_t seq)
{
    char body[MQTT_NAME];
    mqtt_call_unawaited(a, l, SLICE_LIT("$JS.API.STREAM.MSG.DELETE." STREAM), SLICE_EMPTY,
                        mqtt_delete_body(seq, body));
}

/* Returns whether the message that removes a retained value must stay in the stream, because another domain
 * could still bring back an older value. If so, delete_markers_peers_have_pulled deletes it later. Beyond
 * MARKERS_MAX, or on allocation failure, it stays until the index is next loaded. */
static bool keep_tombstone_for_other_domain(struct mqtt_retained *r, uint64_t seq, slice hdr)
{
    slice domain = mqtt_sync_domain_with_older_value(r->account->sync, hdr);
    struct awaited_marker k = {.seq = seq, .time = mqtt_stamp_of(hdr).time};
    if (domain.len != sizeof k.domain)
        return false;
    memcpy(k.domain, domain.ptr, domain.len);
    pthread_mutex_lock(&r->lock);
    if (r->awaited.len / sizeof k < MARKERS_MAX)
        buf_slice(&r->awaited, slice_make(&k, sizeof k));
    pthread_mutex_unlock(&r->lock);
    return true;
}

static bool has_expired(const void *now_ms, const struct mqtt_node *n)
{
    return mqtt_has_expired(n->message->hdr, *(const int64_t *)now_ms);
}

static void set_removal(struct mqtt_retained *r, slice subject, struct mqtt_message *marker);

/* Another domain may still have the value that `m` has replaced, so the expiry counts as a removal with the
 * time of `m`. The marker has expired too, which keeps it from subscribers. The lock is held. */
static void remember_expiry(struct mqtt_retained *r, const struct mqtt_message *m)
{
    const struct mqtt_stamp stamp = mqtt_stamp_of(m->hdr);
    char hdr[2 * MQTT_NAME];
    if (r->account->sync == NULL || stamp.domain.len == 0)
        return;
    snprintf(hdr, sizeof hdr,
             "NATS/1.0\r\nNmqtt-RFlags:-1\r\nNmqtt-Expires:1\r\n" MQTT_STAMP ":%.*s.%lld\r\n\r\n",
             LOG_SLICE(stamp.domain), (long long)stamp.time);
    struct mqtt_message *marker = mqtt_message_new(m->subject, slice_str(hdr), SLICE_EMPTY, 0);
    if (marker == NULL)
        return;
    marker->seq = m->seq;
    marker->time = m->time;
    set_removal(r, m->subject, marker);
}

void mqtt_retained_expire(struct mqtt_account *a, struct net_loop *l)
{
    struct mqtt_retained *r = a->retained;
    struct mqtt_matches removed = {.count = 0};
    int64_t now_ms = mqtt_wall_ns(a->host) / 1000000;
    pthread_mutex_lock(&r->lock);
    if (r->first_expiry != 0 && r->first_expiry <= now_ms) {
        remove_if(r, has_expired, &now_ms, &removed);
        for (size_t i = 0; i < removed.count; i++)
            remember_expiry(r, removed.items[i]);
        r->first_expiry = 0;
        for (struct mqtt_node *n = r->root; (n = mqtt_tree_next(n)) != NULL;) {
            int64_t expiry = n->message == NULL ? 0 : mqtt_expiry_of(n->message->hdr);
            if (expiry != 0 && (r->first_expiry == 0 || expiry < r->first_expiry))
                r->first_expiry = expiry;
        }
    }
    pthread_mutex_unlock(&r->lock);
    for (size_t i = 0; i < removed.count; i++) {
        if (!keep_tombstone_for_other_domain(r, removed.items[i]->seq, removed.items[i]->hdr))
            delete_seq(a, l, removed.items[i]->seq);
    }
    mqtt_matches_free(&removed);
}

bool mqtt_retained_is_from_here(const struct mqtt_host *h, slice hdr)
{
    slice origin;
    return codec_headers_get_unchecked(hdr, SLICE_LIT("Nmqtt-ROrigin"), &origin) &&
           slice_eq_str(origin, h->node);
}

struct eviction {
    const struct mqtt_sync *sync;
    uint32_t seen;
    uint64_t through;
    unsigned *left;
};

static bool is_unused_foreign_value(const void *eviction, const struct mqtt_node *n)
{
    const struct eviction *e = eviction;
    bool goes = *e->left > 0 && n->message->seen != e->seen && n->seq <= e->through &&
                mqtt_sync_is_foreign(e->sync, n->message->hdr);
    *e->left -= goes;
    return goes;
}

size_t mqtt_retained_evict(struct mqtt_account *a, struct net_loop *l, uint32_t seen, uint64_t through)
{
    unsigned left = MARKERS_AT_ONCE;
    struct mqtt_retained *r = a->retained;
    struct mqtt_matches removed;
    pthread_mutex_lock(&r->lock);
    remove_if(r, is_unused_foreign_value, &(struct eviction){a->sync, seen, through, &left}, &removed);
    pthread_mutex_unlock(&r->lock);
    for (size_t i = 0; i < removed.count; i++)
        delete_seq(a, l, removed.items[i]->seq);
    mqtt_matches_free(&removed);
    return MARKERS_AT_ONCE - left;
}

/* Returns true if the user who published the message on this server may no longer publish it. A user name
 * that the configuration lacks proves nothing: it may belong to an auth callout's user, or the user may have
 * been renamed. */
static bool lost_permission(const void *account, const struct mqtt_node *n)
{
    const struct mqtt_account *a = account;
    slice source;
    if (!mqtt_retained_is_from_here(a->host, n->message->hdr) ||
        !codec_headers_get_unchecked(n->message->hdr, SLICE_LIT("Nmqtt-RSource"), &source))
        return false;
    const struct user *u = accounts_user(accounts_now(&a->host->clients->accounts), source, false);
    return u != NULL && u->account == a->account &&
           !permissions_publish(u->permissions, NULL, n->message->subject);
}

static void remove_forbidden(struct mqtt_account *a, struct net_loop *l)
{
    char hdr[2 * MQTT_NAME];
    struct mqtt_matches removed;
    int n =
        snprintf(hdr, sizeof hdr, "NATS/1.0\r\nNmqtt-RFlags:-1\r\nNmqtt-ROrigin:%s\r\n\r\n", a->host->node);
    pthread_mutex_lock(&a->retained->lock);
    remove_if(a->retained, lost_permission, a, &removed);
    pthread_mutex_unlock(&a->retained->lock);
    for (size_t i = 0; i < removed.count; i++) {
        SCOPED_OUT to = MUST_JOIN(SLICE_LIT(MQTT_RETAINED_PREFIX), removed.items[i]->subject);
        mqtt_publish_internal(a, l, codec_out_slice(&to), slice_make(hdr, (size_t)n), SLICE_EMPTY);
    }
    mqtt_matches_free(&removed);
}

void mqtt_loop_reloaded(struct mqtt_host *h, struct net_loop *l)
{
    if (l->index != 0 || !accounts_has_users(accounts_now(&h->clients->accounts)))
        return;
    for (struct mqtt_account *a = mqtt_first_account(h); a != NULL; a = a->next)
        remove_forbidden(a, l);
}

/* ---- following the stream ---- */

static bool was_not_loaded(const void *retained, const struct mqtt_node *n)
{
    return n->generation != ((const struct mqtt_retained *)retained)->generation;
}

/* Ends a load after the consumer has caught up. Removes the messages that it has not delivered, because they
 * are no longer in the stream. The lock is held. */
static void end_load(struct mqtt_retained *r)
{
    struct mqtt_matches removed;
    r->loading = false;
    mqtt_sync_note_load(r->account->sync);
    remove_if(r, was_not_loaded, r, &removed);
    if (removed.count > 0)
        log_wrn(r->account->host->clients->log,
                "%zu retained messages were deleted from the stream, for example: failed to load retained "
                "message for subject \"%.*s\": no message found (10037)",
                removed.count, LOG_SLICE(removed.items[0]->subject));
    mqtt_matches_free(&removed);
}

struct marker {
    struct net_task task; /* Must be the first member. */
    struct mqtt_account *account;
    uint64_t seq;
};

static void delete_marker(struct net_task *task, struct net_loop *l)
{
    struct marker *k = CONTAINER_OF(task, struct marker, task);
    delete_seq(k->account, l, k->seq);
    free(k);
}

/* A removal marker is deleted by the server that wrote it, or in another domain by every server. The
 * consumers of other servers get some seconds to read it. After an allocation failure the marker stays until
 * the next load. */
static void plan_deletion(struct mqtt_retained *r, struct net_loop *l, uint64_t seq)
{
    pthread_mutex_lock(&r->lock);
    bool waits = !r->account->host->alone && r->markers.len / 8 < MARKERS_MAX && !r->markers.failed;
    if (waits)
        buf_u64(&r->markers, seq);
    pthread_mutex_unlock(&r->lock);
    struct marker *k = waits ? NULL : must_malloc(sizeof *k);
    if (k != NULL) {
        *k = (struct marker){.task = {.fn = delete_marker}, .account = r->account, .seq = seq};
        net_post(l, &k->task);
    }
}

/* A hub keeps a removal marker while another domain may still have the topic's older value. This schedules
 * the marker's deletion once that domain has pulled the retained values, or the marker is older than
 * MQTT_PEER_FORGET. */
static void delete_markers_peers_have_pulled(struct mqtt_retained *r, struct net_loop *l)
{
    struct awaited_marker k;
    SCOPED_BUF waiting = {0};
    int64_t oldest = mqtt_wall_ns(r->account->host) - MQTT_PEER_FORGET;
    pthread_mutex_lock(&r->lock);
    SCOPED_BUF all = r->awaited;
    r->awaited = (struct byte_buf){0};
    pthread_mutex_unlock(&r->lock);
    for (size_t at = 0; at + sizeof k <= all.len; at += sizeof k) {
        memcpy(&k, all.ptr + at, sizeof k);
        if (k.time < oldest ||
            mqtt_sync_domain_has_pulled(r->account->sync, slice_make(k.domain, sizeof k.domain)))
            plan_deletion(r, l, k.seq);
        else
            buf_slice(&waiting, slice_make(&k, sizeof k));
    }
    pthread_mutex_lock(&r->lock);
    buf_slice(&r->awaited, buf_view(&waiting));
    pthread_mutex_unlock(&r->lock);
}

void mqtt_retained_delete_markers(struct mqtt_account *a, struct net_loop *l)
{
    struct mqtt_retained *r = a->retained;
    delete_markers_peers_have_pulled(r, l);
    pthread_mutex_lock(&r->lock);
    SCOPED_BUF all = r->markers;
    size_t due = r->markers_due / 8 < MARKERS_AT_ONCE ? r->markers_due : (size_t)8 * MARKERS_AT_ONCE;
    r->markers = (struct byte_buf){0};
    if (all.len > due)
        buf_slice(&r->markers, slice_from(buf_view(&all), due));
    r->markers_due = r->markers.len;
    pthread_mutex_unlock(&r->lock);
    for (size_t at = 0; at < due; at += 8)
        delete_seq(a, l, get_u64(all.ptr + at));
}

static void free_tree(struct mqtt_node *root)
{
    if (root != NULL)
        mqtt_tree_clear(root);
    free(root);
}

static void note_node(void *found, struct mqtt_node *n)
{
    *(struct mqtt_node **)found = n;
}

static struct mqtt_node *find_node(struct mqtt_node *root, slice subject)
{
    struct mqtt_node *n = NULL;
    if (root != NULL)
        mqtt_tree_match(root, subject, note_node, &n);
    return n;
}

/* Replaces the removal that is remembered for the subject, and takes the reference to `marker`, which may be
 * NULL. The lock is held. */
static void set_removal(struct mqtt_retained *r, slice subject, struct mqtt_message *marker)
{
    struct mqtt_node *n;
    for (size_t i = 0; i < 2; i++) {
        if ((n = find_node(r->removed[i], subject)) == NULL)
            continue;
        mqtt_message_drop(n->message);
        n->message = NULL;
        mqtt_tree_prune(n);
        r->removals -= i == 0;
    }
    if (marker == NULL)
        return;
    if (r->removed[0] == NULL || r->removals >= REMOVALS_KEPT) {
        n = must_calloc(1, sizeof *n);
        n->children.seed = r->account->host->seed;
        free_tree(r->removed[1]);
        r->removed[1] = r->removed[0];
        r->removed[0] = n;
        r->removals = 0;
    }
    if (r->removed[0] == NULL) {
        mqtt_message_drop(marker);
        return;
    }
    n = mqtt_tree_make(r->removed[0], subject);
    mqtt_message_drop(n->message);
    n->message = marker;
    r->removals++;
}

/* Decodes a delivery into a retained message. For a removal, it returns the marker if the server has leaf
 * connections, and otherwise NULL. Also returns NULL on allocation failure. */
static struct mqtt_message *decode(struct mqtt_account *a, slice subject, const struct message *m,
                                   const struct codec_ack_reply *ack)
{
    struct mqtt_message *copy = NULL;
    if (memchr(subject.ptr, 0x7f, subject.len) != NULL) { /* no topic has this subject */
        log_wrn(a->host->clients->log,
                "Skipping retained message for subject \"%.*s\": unsupported character 0x7f",
                LOG_SLICE(subject));
    } else {
        copy = mqtt_message_of_retained(subject, m->hdr, m->data);
    }
    if (copy == NULL && m->data.len > 0)
        copy = mqtt_message_new(subject, SLICE_EMPTY, SLICE_EMPTY, QOS_MALFORMED);
    if (m->data.len == 0 && a->sync != NULL)
        copy = mqtt_message_new(subject, m->hdr, SLICE_EMPTY, 0);
    if (copy == NULL)
        return NULL;
    const struct mqtt_stamp stamp = mqtt_stamp_of(m->hdr);
    copy->seq = ack->stream_seq;
    copy->time = stamp.domain.len > 0 ? stamp.time : ack->timestamp;
    return copy;
}

/* Detects writes of two domains that have crossed. Returns a reference to a value or removal that an earlier
 * write of another domain has replaced, or may replace. That is the index's current one, or `m` if a write of
 * this server follows it in the stream. Otherwise returns NULL. The lock is held. */
static struct mqtt_message *find_crossed(struct mqtt_retained *r, const struct mqtt_node *n,
                                         struct mqtt_message *m)
{
    if (r->account->sync == NULL || m == NULL || m->seq <= r->reloaded_for)
        return NULL;
    struct mqtt_message *known = n->message;
    for (size_t i = 0; i < 2 && known == NULL; i++) {
        const struct mqtt_node *removal = find_node(r->removed[i], m->subject);
        known = removal != NULL ? removal->message : NULL;
    }
    if (known != NULL &&
        ((known->time >= m->time && mqtt_sync_outranks(known, m)) || mqtt_sync_is_will_superseded(m, known)))
        return mqtt_message_ref(known);
    bool is_overtaken = (n->storing > 0 || m->seq < n->seq) && mqtt_sync_is_foreign(r->account->sync, m->hdr);
    return is_overtaken ? mqtt_message_ref(m) : NULL;
}

/* The lock is held. */
static void note_delivery(struct mqtt_retained *r, const struct codec_ack_reply *ack, int64_t now)
{
    /* A gap means that deliveries were lost on a route. */
    r->suspect = r->suspect || ack->consumer_seq > r->deliveries + 1;
    r->deliveries = ack->consumer_seq;
    r->last_seq = ack->stream_seq;
    r->progress_at = now;
    if (r->loading && ack->pending == 0)
        end_load(r);
}

static enum delivery_verdict take_placeholder(struct mqtt_retained *r, const struct codec_ack_reply *ack,
                                              int64_t now)
{
    pthread_mutex_lock(&r->lock);
    if (slice_eq_str(ack->consumer, r->consumer))
        note_delivery(r, ack, now);
    pthread_mutex_unlock(&r->lock);
    return DELIVERY_YES;
}

static enum delivery_verdict on_consumer_delivery(struct delivery_service *s, struct delivery *d,
                                                  struct origin *, struct message *m)
{
    struct mqtt_retained *r = CONTAINER_OF(s, struct mqtt_retained, service);
    struct codec_ack_reply ack;
    uint32_t size;
    if (!codec_ack_reply_read(m->reply, &ack))
        return DELIVERY_NO;
    if (placeholder_read(m, &size))
        return take_placeholder(r, &ack, d->loop->now);
    if (message_shown(m).len < sizeof MQTT_RETAINED_PREFIX ||
        !slice_starts(message_shown(m), SLICE_LIT(MQTT_RETAINED_PREFIX)))
        return DELIVERY_NO;
    slice subject = slice_from(message_shown(m), sizeof MQTT_RETAINED_PREFIX - 1);
    struct mqtt_message *copy = decode(r->account, subject, m, &ack);
    pthread_mutex_lock(&r->lock);
    struct mqtt_node *n = slice_eq_str(ack.consumer, r->consumer) ? mqtt_tree_make(r->root, subject) : NULL;
    bool is_news =
        n != NULL && n->storing == 0 && ack.stream_seq > n->seq && ack.stream_seq > r->reloaded_for;
    struct mqtt_message *crossed = n != NULL ? find_crossed(r, n, copy) : NULL;
    if (n != NULL) {
        apply(r, n, ack.stream_seq, m->data.len > 0 ? copy : NULL);
        set_removal(r, subject, m->data.len > 0 ? NULL : copy);
        note_delivery(r, &ack, d->loop->now);
    }
    pthread_mutex_unlock(&r->lock);
    if (n == NULL)
        mqtt_message_drop(copy);
    if (crossed != NULL)
        mqtt_sync_defend(r->account->sync, crossed);
    if (is_news)
        mqtt_sync_announce(r->account->sync, d, subject, m);
    if (m->data.len == 0 && !keep_tombstone_for_other_domain(r, ack.stream_seq, m->hdr) &&
        (mqtt_retained_is_from_here(r->account->host, m->hdr) ||
         mqtt_sync_is_foreign(r->account->sync, m->hdr)))
        plan_deletion(r, net_connection_loop(d->loop), ack.stream_seq);
    return DELIVERY_YES;
}

struct load {
    struct mqtt_account *account;
    struct net_loop *loop;
    uint64_t end;
    uint32_t generation;
    void (*done)(struct mqtt_account *a, const char *error);
    char token[MQTT_TOKEN + 1]; /* of the consumer's name; it begins with this server's hash */
};

static void end_request(const struct load *load, bool ok, const struct mqtt_js_response *answer)
{
    struct mqtt_retained *r = load->account->retained;
    char error[2 * MQTT_ERROR_MAX], why[MQTT_ERROR_MAX];
    pthread_mutex_lock(&r->lock);
    r->creating = false;
    r->refused = !ok && answer->outcome != MQTT_TRANSIENT;
    r->progress_at = load->loop->now;
    if (!ok) {
        r->loading = false;
        r->suspect = true;
    } else if (r->loading && r->generation == load->generation && answer->num_pending == 0 &&
               answer->delivered.consumer_seq == 0) {
        end_load(r);
    }
    pthread_mutex_unlock(&r->lock);
    snprintf(error, sizeof error, "create retained messages consumer for account \"%.*s\": %s",
             LOG_SLICE(load->account->account->name), mqtt_error_text(&answer->error, why));
    if (load->done != NULL)
        load->done(load->account, ok ? NULL : error);
    else if (!ok)
        log_wrn(load->account->host->clients->log, "Unable to %s", error);
}

static void on_consumer(void *ctx, const struct mqtt_reply *reply)
{
    SCOPED_RESPONSE answer;
    mqtt_parse_response(reply, &answer);
    end_request(ctx, mqtt_response_has(&answer, answer.has_config), &answer);
    free(ctx);
}

/* Sends a request of the load. `fn` gets the load. Returns false on allocation failure. */
static bool request_for(struct load *load, const char *kind, const char *subject, const char *body,
                        mqtt_reply_fn *fn)
{
    const struct mqtt_request q = {.kind = kind,
                                   .retry_timeout = load->done != NULL ? MQTT_LOGIN_RETRY_TIMEOUT
                                                                       : MQTT_SHORT_RETRY_TIMEOUT,
                                   .subject = slice_str(subject),
                                   .body = slice_str(body)};
    return mqtt_send_request(load->account, load->loop, &q, fn, load);
}

static bool create_consumer(struct load *load, mqtt_reply_fn *fn)
{
    char body[512];
    snprintf(body, sizeof body,
             "{\"stream_name\":\"$MQTT_rmsgs\",\"config\":{\"name\":\"$MQTT_rmsgs_%s\","
             "\"deliver_policy\":\"all\",\"ack_policy\":\"none\",\"filter_subject\":\"$MQTT.rmsgs.\\u003e\","
             "\"replay_policy\":\"instant\",\"deliver_subject\":\"$MQTT.sub.%s\","
             "\"inactive_threshold\":300000000000,\"num_replicas\":0},\"action\":\"\"}",
             load->token, load->token);
    return request_for(load, "CC", "$JS.API.CONSUMER.CREATE." STREAM, body, fn);
}

static void create_again(void *ctx, const struct mqtt_reply *)
{
    if (!create_consumer(ctx, on_consumer))
        on_consumer(ctx, &(struct mqtt_reply){.failed = "out of memory"});
}

/* Deletes a consumer that an earlier process of this server has left, which makes room for the new one. A
 * server that is alone may have had another name, and owns them all. */
static void on_consumer_names(void *ctx, const struct mqtt_reply *reply)
{
    struct load *load = ctx;
    const struct mqtt_host *h = load->account->host;
    SCOPED_RESPONSE answer;
    char prefix[MQTT_NAME], subject[2 * MQTT_NAME] = "";
    snprintf(prefix, sizeof prefix, STREAM "_%s", h->alone ? "" : h->node);
    mqtt_parse_response(reply, &answer);
    for (size_t i = 0; i < answer.consumers.count; i++) {
        slice name = answer.consumers.items[i];
        if (name.len == sizeof STREAM + MQTT_TOKEN && slice_starts(name, slice_str(prefix)))
            snprintf(subject, sizeof subject, "$JS.API.CONSUMER.DELETE." STREAM ".%.*s", LOG_SLICE(name));
    }
    if (subject[0] == '\0' || !request_for(load, "CD", subject, "", create_again))
        create_again(load, reply);
}

static void on_first_attempt(void *ctx, const struct mqtt_reply *reply)
{
    SCOPED_RESPONSE answer;
    mqtt_parse_response(reply, &answer);
    if (answer.error.err_code != MQTT_JS_MAX_CONSUMERS ||
        !request_for(ctx, "CN", "$JS.API.CONSUMER.NAMES." STREAM, "", on_consumer_names))
        on_consumer(ctx, reply);
}

/* Moves the subscription to a new consumer and deletes the previous one. The first call deletes the consumer
 * that an old Go server may have left. */
static bool switch_consumer(struct load *load, struct net_loop *l)
{
    const char *token = load->token;
    struct mqtt_account *a = load->account;
    struct mqtt_retained *r = a->retained;
    char deliver[MQTT_NAME], subject[2 * MQTT_NAME];
    snprintf(deliver, sizeof deliver, "$MQTT.sub.%s", token);
    struct sub *sub = mqtt_subscribe(a, &l->reader, slice_str(deliver), &r->service);
    if (sub == NULL)
        return false;
    pthread_mutex_lock(&r->lock);
    struct sub *old = r->sub;
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.DELETE." STREAM ".%s", r->consumer);
    snprintf(r->consumer, sizeof r->consumer, STREAM "_%s", token);
    r->sub = sub;
    r->loading = r->creating = true;
    buf_free(&r->awaited);
    r->reloaded_for = load->end;
    r->suspect = r->has_unstored = false;
    r->progress_at = l->now;
    r->deliveries = r->last_seq = r->stored_seq = r->lagging_at = 0;
    load->generation = ++r->generation;
    pthread_mutex_unlock(&r->lock);
    if (old != NULL)
        sublist_remove(a->account->sublist, &l->reader, old);
    mqtt_call_unawaited(a, l, slice_str(subject), SLICE_EMPTY, SLICE_EMPTY);
    return true;
}

void mqtt_retained_load(struct mqtt_account *a, struct net_loop *l, uint64_t end,
                        void (*done)(struct mqtt_account *a, const char *error))
{
    struct load wanted = {.account = a, .loop = l, .end = end, .done = done};
    mqtt_token(a->host, wanted.token);
    memcpy(wanted.token, a->host->node, MQTT_HASH);
    struct load *load = must_malloc(sizeof *load);
    *load = wanted;
    if (switch_consumer(load, l) && create_consumer(load, on_first_attempt))
        return;
    free(load);
    end_request(&wanted, false, &MQTT_NO_MEMORY);
}

bool mqtt_retained_loading(struct mqtt_retained *r, int64_t now)
{
    pthread_mutex_lock(&r->lock);
    bool loading = r->loading && now - r->progress_at < LOAD_STALL;
    pthread_mutex_unlock(&r->lock);
    return loading;
}

/* ---- checking against the stream ---- */

/* A single server sees all publishes. It checks the stream at most once a second, for purges and restores,
 * which consumers do not report. */
uint64_t mqtt_retained_ticket(struct mqtt_retained *r, int64_t now)
{
    pthread_mutex_lock(&r->lock);
    bool checks = !r->account->host->alone || r->checked_at == 0 || now - r->checked_at >= CHECK_INTERVAL;
    if (checks)
        r->checked_at = now;
    uint64_t ticket = checks ? r->checks + 1 : 0;
    pthread_mutex_unlock(&r->lock);
    return ticket;
}

/* Returns true if the stream's info shows that the index must be reloaded. The message counts are comparable
 * only while the index has seen everything that the stream has. The lock is held. */
static bool index_differs_from_stream(struct mqtt_retained *r, const struct mqtt_js_response *info)
{
    uint64_t last = info->state.last_seq;
    bool level = last == r->last_seq || (last == r->reloaded_for && r->last_seq < last);
    bool lagging = !level && last > r->last_seq, stuck = lagging && r->lagging_at == r->last_seq + 1;
    bool emptied = info->state.messages == 0 && last >= r->last_seq;
    /* This server has not stored the stream's last message, so the stream has been replaced. */
    stuck |= lagging && r->storing == 0 && last > r->stored_seq;
    r->lagging_at = lagging ? r->last_seq + 1 : 0;
    if (r->suspect || r->has_unstored || (stuck && r->account->host->alone) || last < r->check_from)
        return true;
    return (level || emptied) && r->storing == 0 && r->stored_seq <= last && info->state.messages < r->count;
}

/* Handles the STREAM.INFO reply of a check. After a permanent error the check passes, because the index is
 * then the best information available. */
static void on_info(void *ctx, const struct mqtt_reply *reply)
{
    struct mqtt_retained *r = ctx;
    SCOPED_RESPONSE info;
    bool ok = mqtt_parse_response(reply, &info) && mqtt_response_has(&info, info.has_state);
    int64_t now = env_mono_ns(r->account->host->clients->env);
    pthread_mutex_lock(&r->lock);
    r->check = ok ? CHECK_FOLLOWING : CHECK_NONE;
    r->check_end = info.state.last_seq;
    if (ok && !r->loading) {
        /* Across a gateway, an outdated replica's reply can take the place of the leader's every time. */
        r->suspect = index_differs_from_stream(r, &info) || mqtt_info_is_leaderless(reply->data);
        r->refused &= now - r->progress_at < CHECK_INTERVAL;
        r->progress_at = r->refused ? r->progress_at : now;
    } else if (!ok && info.outcome != MQTT_TRANSIENT) {
        r->checked = r->checks;
    }
    pthread_mutex_unlock(&r->lock);
}

/* Ends the check if the index has passed it. Returns whether the consumer has to be replaced. The lock is
 * held. */
static bool advance_check(struct mqtt_retained *r, int64_t now)
{
    bool is_level = r->account->host->alone || r->last_seq >= r->check_end || r->reloaded_for >= r->check_end;
    if (r->check != CHECK_FOLLOWING || r->creating)
        return false;
    if (r->refused || (is_level && !r->loading && !r->suspect)) {
        r->check = CHECK_NONE;
        r->checked = r->checks;
        return false;
    }
    r->creating =
        (r->suspect && !r->loading) || now - r->progress_at >= (r->loading ? LOAD_STALL : LAG_STALL);
    return r->creating;
}

bool mqtt_retained_is_current(struct mqtt_account *a, struct net_loop *l, uint64_t ticket)
{
    const struct mqtt_request q = {.kind = "SL",
                                   .subject = SLICE_LIT("$JS.API.STREAM.INFO." STREAM),
                                   .retry_timeout = MQTT_SHORT_RETRY_TIMEOUT};
    struct mqtt_retained *r = a->retained;
    pthread_mutex_lock(&r->lock);
    bool reloads = advance_check(r, l->now), passed = r->checked >= ticket,
         asks = !passed && r->check == CHECK_NONE;
    uint64_t end = r->check_end;
    if (asks) {
        r->check = CHECK_ASKING;
        r->check_from = r->last_seq;
        r->checks++;
    }
    pthread_mutex_unlock(&r->lock);
    if (reloads)
        mqtt_retained_load(a, l, end, NULL);
    if (asks && !mqtt_send_request(a, l, &q, on_info, r))
        on_info(r, &(struct mqtt_reply){.failed = "out of memory"});
    return passed && (ticket > 0 || !mqtt_retained_loading(r, l->now));
}

/* ---- lookups ---- */

static void add_match(void *ctx, struct mqtt_node *n)
{
    struct mqtt_matches *out = ctx;
    if (n->message->qos == QOS_MALFORMED)
        return;
    if (!ARRAY_RESERVE(out->items, out->cap, out->count + 1, 4)) {
        out->failed = true;
        return;
    }
    out->items[out->count++] = mqtt_message_ref(n->message);
}

static int by_subject(const void *a, const void *b)
{
    return slice_cmp((*(struct mqtt_message *const *)a)->subject,
                     (*(struct mqtt_message *const *)b)->subject);
}

void mqtt_retained_match(struct mqtt_retained *r, slice filter, struct mqtt_matches *out)
{
    *out = (struct mqtt_matches){.count = 0};
    pthread_mutex_lock(&r->lock);
    mqtt_tree_match(r->root, mqtt_parent_of(filter), add_match, out);
    mqtt_tree_match(r->root, filter, add_match, out);
    out->total = r->count;
    out->last_seq = r->last_seq > r->stored_seq ? r->last_seq : r->stored_seq;
    pthread_mutex_unlock(&r->lock);
    if (out->count > 1)
        qsort(out->items, out->count, sizeof(struct mqtt_message *), by_subject);
}

uint64_t mqtt_retained_last_seq(struct mqtt_retained *r)
{
    pthread_mutex_lock(&r->lock);
    uint64_t seq = r->last_seq;
    pthread_mutex_unlock(&r->lock);
    return seq;
}

void mqtt_retained_collect(struct mqtt_retained *r, slice filter, struct mqtt_matches *out)
{
    pthread_mutex_lock(&r->lock);
    struct mqtt_node *roots[] = {r->root, r->removed[0], r->removed[1]};
    for (size_t i = 0; i < 3 && roots[i] != NULL; i++)
        mqtt_tree_match(roots[i], filter, add_match, out);
    out->total = r->count + (size_t)2 * REMOVALS_KEPT;
    out->last_seq = r->last_seq;
    pthread_mutex_unlock(&r->lock);
}

struct mqtt_message *mqtt_retained_find(struct mqtt_retained *r, slice subject)
{
    pthread_mutex_lock(&r->lock);
    const struct mqtt_node *n = find_node(r->root, subject);
    for (size_t i = 0; i < 2 && n == NULL; i++)
        n = find_node(r->removed[i], subject);
    struct mqtt_message *m = n != NULL ? mqtt_message_ref(n->message) : NULL;
    pthread_mutex_unlock(&r->lock);
    return m;
}

/* ---- lifetime ---- */

struct mqtt_retained *mqtt_retained_new(struct mqtt_account *a)
{
    struct mqtt_retained *r = must_calloc(1, sizeof *r);
    r->root = must_calloc(1, sizeof *r->root);
    r->service.take = on_consumer_delivery;
    r->account = a;
    r->root->children.seed = a->host->seed;
    snprintf(r->consumer, sizeof r->consumer, STREAM "_%s", a->host->node);
    pthread_mutex_init(&r->lock, NULL);
    return r;
}

void mqtt_retained_free(struct mqtt_retained *r)
{
    if (r == NULL)
        return;
    free_tree(r->root);
    free_tree(r->removed[0]);
    free_tree(r->removed[1]);
    buf_free(&r->markers);
    buf_free(&r->awaited);
    pthread_mutex_destroy(&r->lock);
    free(r);
}
