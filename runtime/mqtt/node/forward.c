/* Lets the leader of $MQTT_msgs *follow*, that is copy from, the $MQTT_msgs of each neighbouring domain, and
 * of each account whose messages or responses it imports. A struct source is one followed stream.
 *
 * The leader opens a forwarding queue in each followed stream (mqtt/queues/wire.h), stores the deliveries,
 * and acknowledges them once they are durable here. Only the queue's position is stored. So a new leader can
 * store the unacknowledged messages twice, except those of QoS 2, which have a message ID.
 *
 * The leader polls by repeating its last ack, which is refused if the queue's ticket is no longer valid.
 * After any fault it opens the queue again. Domains discover each other by MQTT_HELLO, and by each other's
 * queues. The leader in a leaf cluster discovers and reaches its hubs through bridges
 * (mqtt/delivery/bridge.h). */
#include "account/accounts.h"
#include "account/share.h"
#include "base/list.h"
#include "base/must.h"
#include "mqtt/delivery/bridge.h"
#include "mqtt/delivery/edge.h"
#include "delivery/withheld.h"
#include "mqtt/queues/queues.h"
#include "mqtt/queues/wire.h"
#include "mqtt/node/forward_private.h"
#include "store/format/hash.h"
#include "delivery/stamp.h"

#include <midge/ack.h>
#include <sodium.h>
#include <stdio.h>

#define POLL        (2 * NS_PER_SECOND)
#define HELLO_APART (30 * NS_PER_SECOND) /* the interval of MQTT_HELLO once another domain is known */
#define KNOWN_AFTER (10 * NS_PER_SECOND) /* the age at which a forwarding queue becomes MQTT_TARGET_KNOWN */

enum {
    SOURCES_MAX = 65536,
    TOKEN = 22,
    INBOX = sizeof QUEUES_INBOX - 1 + TOKEN,
    /* Flow control, in bytes: the total for all followed queues, and the least and most for one. */
    WINDOWS = 32 << 20,
    WINDOW_MIN = 128 << 10,
    WINDOW_MAX = 2 << 20,
    BYTES_PER_CREDIT = 512,
};

/* How far another stream's forwarding queue has been read since it was last opened. */
struct progress {
    uint64_t seq;
    struct queue_credit received;
};

struct source {
    struct table_item item; /* Must be the first member. The key is `target`. */
    struct table_item by_ticket;
    struct source *next_busy;
    struct account *account; /* A reference to the followed stream's account; NULL if in another domain. */
    struct sub *subs[3];     /* subscriptions in `account`: for deliveries, replies and MQTT_HELLO */
    uint64_t ticket;         /* from the reply that opened the queue; 0: the queue must be opened */
    uint64_t taken;          /* the last sequence of the followed stream that is stored or proposed here */
    uint32_t copies_taken;   /* how many copies of the message after `taken` are stored or proposed */
    struct progress read, settling, settled;
    uint64_t settles_at;       /* The progress in `settling` is acked once this local sequence is durable. */
    uint64_t filters;          /* the hash of the filters that were last requested */
    struct mqtt_bridge bridge; /* The bridge to the followed stream, if that is in a hub. */
    int64_t taken_at;          /* when the followed stream stored the message `taken` */
    bool is_busy, is_imported, has_key;
    uint8_t key[SEALED_KEY]; /* encrypts the Response Topics of requests from `account` */
    char target[MQTT_TARGET], inbox[INBOX + 1];
};

struct hosted_forwarder {
    struct hosted_stream *stream;
    struct queues *queues;
    const struct table *wants;
    struct table sources, tickets, markers;
    struct source *busy; /* the followed streams with unacknowledged deliveries */
    /* The subscriptions for other domains: deliveries, replies, MQTT_HELLO and MQTT_DOMAINS. */
    struct sub *subs[4];
    struct table sites;
    struct table presence; /* Holds the marker subscription that says this server has a replica. */
    struct forward_responses responses;
    uint64_t term;       /* the result of queues_term; 0: this server does not serve the queues */
    uint64_t generation; /* the version of the accounts table from whose imports `sources` was built */
    size_t domains;      /* how many of the followed streams are in other domains */
    int64_t poll_at, hello_at, markers_at;
    int64_t known_at; /* the time at which a forwarding queue found in this turn is MQTT_TARGET_KNOWN */
    bool has_new_follower;
    bool is_mixed; /* A server in this domain is too old for forwarding queues, so imports do not use them. */
    bool has_ending_followers;
    bool markers_are_due, filters_are_due;
    char domain[MQTT_NAME_HASH], inbox[INBOX + 1];
};

/* A hash by which hubs address their queue requests to this cluster if it has no domain. The leader learns it
 * only once a bridge exists, so local sessions use the hash of the empty domain instead. */
struct site {
    struct table_item item; /* Must be the first member. The key is `hash`. */
    struct sub *requests;
    char hash[MQTT_NAME_HASH];
};

static struct account *account_of(const struct hosted_forwarder *f, const struct source *s)
{
    return s->account != NULL ? s->account : f->stream->account;
}

static bool is_cluster_without_domain(const struct hosted_forwarder *f)
{
    const struct js_node_options *o = &f->stream->shard->node->options;
    return o->clustering.on && o->domain.len == 0;
}

static void warn(const struct hosted_forwarder *f, const char *what, const char *why)
{
    log_limited_key(f->stream->shard->node->options.log, LOG_WRN, slice_str(what),
                    "MQTT account \"%.*s\": a message of another domain or account %s: %s",
                    LOG_SLICE(f->stream->account->name), what, why);
}

/* ---- requests to a source ---- */

static void format_queue_label(char out[QUEUE_LABEL_MAX], enum mqtt_target target,
                               const char hash[MQTT_NAME_HASH], const char *kind, slice name)
{
    snprintf(out, QUEUE_LABEL_MAX, "%c%.8s %s %.*s", target, hash, kind, LOG_SLICE(name));
}

static void put_account_label(char out[QUEUE_LABEL_MAX], const struct account *a)
{
    char hash[MQTT_NAME_HASH];
    hash_name8(a->name, hash);
    format_queue_label(out, MQTT_TARGET_ACCOUNT, hash, "account", a->name);
}

/* Writes the label of this stream's queue in the followed stream, and its name, which is the label's hash. */
static slice format_forwarding_queue_name(const struct hosted_forwarder *f, const struct source *s,
                                          char out[QUEUE_LABEL_MAX], char name[QUEUE_NAME])
{
    const struct js_node_options *o = &f->stream->shard->node->options;
    if (s->account != NULL)
        put_account_label(out, f->stream->account);
    else if (s->bridge.name[0] != '\0' && is_cluster_without_domain(f))
        format_queue_label(out, MQTT_TARGET_DOMAIN, s->bridge.site, "cluster", slice_str(s->bridge.cluster));
    else if (o->mqtt_site)
        format_queue_label(out, MQTT_TARGET_DOMAIN, f->domain, "server", o->server);
    else
        format_queue_label(out, MQTT_TARGET_DOMAIN, f->domain, "domain", o->domain);
    hash_name8(slice_str(out), name);
    return slice_str(out);
}

/* Returns the subject to which the followed stream must send its deliveries. */
static slice inbox_for_forwarding_queue(const struct source *s, char room[MQTT_BRIDGE_SUBJECT_MAX])
{
    return s->bridge.name[0] != '\0' && !s->bridge.is_local
               ? mqtt_bridge_put_name_in_subject(slice_str(s->inbox), MQTT_BRIDGE_IN, s->bridge.name, room)
               : slice_str(s->inbox);
}

static void request(const struct hosted_forwarder *f, const struct source *s, const char *verb,
                    struct byte_buf *body)
{
    char subject[QUEUE_INBOX_MAX], reply[MQTT_BRIDGE_SUBJECT_MAX], room[MQTT_BRIDGE_SUBJECT_MAX];
    const slice inbox = inbox_for_forwarding_queue(s, room);
    snprintf(subject, sizeof subject, QUEUES_ADDRESS "%.8s.%s",
             s->account != NULL ? f->domain : s->target + 1, verb);
    snprintf(reply, sizeof reply, "%.*s.%.*s", LOG_SLICE(inbox), MQTT_TARGET, s->target);
    const slice to =
        s->bridge.name[0] != '\0'
            ? mqtt_bridge_put_name_in_subject(slice_str(subject), MQTT_BRIDGE_OUT, s->bridge.name, room)
            : slice_str(subject);
    /* Without a bridge, a request to a hub without a domain would reach this cluster's own queues. */
    const bool is_unreachable = s->account == NULL && s->bridge.name[0] == '\0' &&
                                memcmp(s->target + 1, f->domain, sizeof f->domain) == 0;
    if (!body->failed && !is_unreachable) /* An unsent request is retried by the next poll. */
        js_shard_send(f->stream->shard, account_of(f, s),
                      &(struct js_outgoing){.to = to, .reply = slice_str(reply), .data = buf_view(body)});
    buf_free(body);
}

static struct queue_credit next_flow_control_credit(const struct hosted_forwarder *f,
                                                    struct queue_credit received)
{
    const uint64_t share = WINDOWS / f->sources.count, window = share < WINDOW_MIN   ? WINDOW_MIN
                                                                : share > WINDOW_MAX ? WINDOW_MAX
                                                                                     : share;
    return (struct queue_credit){received.messages + window / BYTES_PER_CREDIT, received.bytes + window};
}

static void set_ticket(struct hosted_forwarder *f, struct source *s, uint64_t ticket)
{
    if (s->ticket != 0)
        table_drop(&f->tickets, &s->by_ticket);
    s->ticket = table_get(&f->tickets, slice_make(&ticket, sizeof ticket)) == NULL ? ticket : 0;
    if (s->ticket != 0)
        table_put(&f->tickets, &s->by_ticket, slice_make(&s->ticket, sizeof s->ticket));
    s->read = s->settling = s->settled = (struct progress){.seq = 0};
}

/* Opens the forwarding queue in the followed $MQTT_msgs, unless it is open with the same filters. */
static void follow(struct hosted_forwarder *f, struct source *s)
{
    char label[QUEUE_LABEL_MAX], name[QUEUE_NAME], inbox[MQTT_BRIDGE_SUBJECT_MAX];
    struct byte_buf body = {0}, filters = {0};
    forward_append_queue_filters(f->stream, s->account, f->wants, &filters);
    const uint64_t hash = hash_bytes(buf_view(&filters), 0);
    if (s->ticket == 0 || hash != s->filters) {
        set_ticket(f, s, 0);
        s->filters = hash;
        queue_spec_write(&body,
                         &(struct queue_spec){.name = slice_make(name, sizeof name),
                                              .label = format_forwarding_queue_name(f, s, label, name),
                                              .inbox = inbox_for_forwarding_queue(s, inbox),
                                              .may_create = hosted_forward_may_use_queues(f->stream),
                                              .credit = next_flow_control_credit(f, s->read.received)});
        buf_slice(&body, buf_view(&filters));
        body.failed |= filters.failed;
        request(f, s, "follow", &body);
    }
    buf_free(&filters);
}

static void acknowledge(const struct hosted_forwarder *f, const struct source *s)
{
    char label[QUEUE_LABEL_MAX], name[QUEUE_NAME];
    struct byte_buf body = {0};
    format_forwarding_queue_name(f, s, label, name);
    queue_ack_write(&body, &(struct queue_ack){.name = slice_make(name, sizeof name),
                                               .ticket = s->ticket,
                                               .floor = s->settled.seq,
                                               .credit = next_flow_control_credit(f, s->settled.received)});
    request(f, s, "ack", &body);
}

/* ---- bridges ---- */

static struct mqtt_bridge choose_bridge_to_hub(const struct hosted_forwarder *f,
                                               const char hub[MQTT_NAME_HASH])
{
    const struct hosted_stream *h = f->stream;
    return mqtt_choose_bridge_to_hub(h->shard->delivery, h->account, f->domain, hub);
}

static void subscribe_to_site_queue_requests(struct hosted_forwarder *f, const char hash[MQTT_NAME_HASH])
{
    struct site *site = table_get(&f->sites, slice_make(hash, MQTT_NAME_HASH));
    if (site == NULL) {
        site = must_calloc(1, sizeof *site);
        memcpy(site->hash, hash, sizeof site->hash);
        table_put(&f->sites, &site->item, slice_make(site->hash, sizeof site->hash));
    }
    js_subscribe(&f->stream->box, f->stream->account, &site->requests, HOSTED_TAG_QUEUES,
                 QUEUES_ADDRESS "%.8s.*", hash);
}

static bool unsubscribe_site_queue_requests(void *forwarder, struct table_link *link)
{
    struct hosted_stream *h = ((struct hosted_forwarder *)forwarder)->stream;
    struct site *site = CONTAINER_OF(link, struct site, item.link);
    js_unsubscribe(&h->box, h->account, &site->requests, 1);
    free(site);
    return false;
}

/* Deliveries use the bridge over which the queue was opened, so a change of bridge must reopen the queue. */
static void choose_bridge(struct hosted_forwarder *f, struct source *s)
{
    if (s->account != NULL)
        return;
    const struct mqtt_bridge chosen = choose_bridge_to_hub(f, s->target + 1);
    if (memcmp(chosen.name, s->bridge.name, sizeof chosen.name) != 0)
        set_ticket(f, s, 0);
    s->bridge = chosen;
    if (chosen.name[0] != '\0' && memcmp(chosen.site, f->domain, sizeof f->domain) != 0)
        subscribe_to_site_queue_requests(f, chosen.site);
}

/* Returns whether a hub's request to the queues is a duplicate from a bridge other than the chosen one. A hub
 * sends each request over every bridge that has ever been used. */
static bool is_from_unchosen_bridge(const struct hosted_forwarder *f, slice reply)
{
    const slice name = mqtt_bridge_name_in_subject(reply, MQTT_BRIDGE_OUT);
    if (name.len == 0)
        return false;
    const struct mqtt_bridge chosen = choose_bridge_to_hub(f, (const char *)name.ptr);
    return !slice_eq(name, slice_make(chosen.name, sizeof chosen.name));
}

/* ---- the sources ---- */

static void new_inbox(const struct hosted_forwarder *f, char out[INBOX + 1])
{
    snprintf(out, INBOX + 1, QUEUES_INBOX);
    js_shard_token(f->stream->shard, out + INBOX - TOKEN, TOKEN);
    out[INBOX] = '\0';
}

static void listen_in(const struct hosted_forwarder *f, struct account *a, const char *inbox,
                      struct sub *subs[3])
{
    struct internal_sub *box = &f->stream->box;
    (void)(js_subscribe(box, a, &subs[0], HOSTED_TAG_QUEUES, "%s", inbox) &&
           js_subscribe(box, a, &subs[1], HOSTED_TAG_QUEUES, "%s.*", inbox) &&
           js_subscribe(box, a, &subs[2], HOSTED_TAG_QUEUES, MQTT_HELLO));
}

/* Finds or adds the followed stream that `target` names. Returns NULL at SOURCES_MAX or if `a` is gone. */
static struct source *add_followed_stream(struct hosted_forwarder *f, slice target, struct account *a)
{
    struct source *s = table_get(&f->sources, target);
    if (s != NULL || f->sources.count >= SOURCES_MAX)
        return s;
    s = must_calloc(1, sizeof *s);
    if (a != NULL && (s->account = account_ref(a)) == NULL) {
        free(s);
        return NULL;
    }
    memcpy(s->target, target.ptr, MQTT_TARGET);
    memcpy(s->inbox, f->inbox, sizeof s->inbox);
    table_put(&f->sources, &s->item, slice_make(s->target, MQTT_TARGET));
    f->domains += a == NULL;
    if (a != NULL) { /* The other account's users can see the inbox, so use a separate random one. */
        new_inbox(f, s->inbox);
        listen_in(f, a, s->inbox, s->subs);
    }
    choose_bridge(f, s);
    follow(f, s);
    return s;
}

static void add_domain(struct hosted_forwarder *f, slice hash)
{
    char target[MQTT_TARGET] = {MQTT_TARGET_DOMAIN};
    if (!queue_name_is_valid(hash) ||
        (!is_cluster_without_domain(f) && slice_eq(hash, slice_make(f->domain, MQTT_NAME_HASH))))
        return;
    memcpy(target + 1, slice_ptr(hash), hash.len);
    add_followed_stream(f, slice_make(target, sizeof target), NULL);
}

static void add_hubs_to_followed_streams(struct hosted_forwarder *f)
{
    const struct hosted_stream *h = f->stream;
    char hub[MQTT_NAME_HASH] = {0};
    while (mqtt_bridge_iterate_hubs(h->shard->delivery, h->account, f->domain, hub))
        add_domain(f, slice_make(hub, sizeof hub));
}

/* Starts to copy from the account's $MQTT_msgs. With `is_sweeping`, the caller is visiting all imports, and
 * will then drop each followed stream on which this function has not set `is_imported`. */
static void follow_account(struct hosted_forwarder *f, struct account *a, bool is_sweeping)
{
    char target[MQTT_TARGET] = {MQTT_TARGET_ACCOUNT};
    hash_name8(a->name, target + 1);
    struct source *s = a->system || a == f->stream->account
                           ? NULL
                           : add_followed_stream(f, slice_make(target, sizeof target), a);
    if (s != NULL)
        s->is_imported = is_sweeping && s->account == a;
}

/* Starts to read the $MQTT_msgs of each service exporter that has a forwarding queue in this stream. The
 * exporter gets its requests from that queue, and stores its responses in its own stream. */
static void follow_streams_of_exporters(struct hosted_forwarder *f, bool is_sweeping)
{
    const struct share *own = account_share(f->stream->account);
    char label[QUEUE_LABEL_MAX], name[QUEUE_NAME];
    for (size_t i = 0; own != NULL && i < own->service_count; i++) {
        struct account *a = own->services[i].exporter->account;
        if (a->system)
            continue;
        put_account_label(label, a);
        hash_name8(slice_str(label), name);
        if (queues_have_forwarding_queue(f->queues, slice_make(name, sizeof name)))
            follow_account(f, a, is_sweeping);
    }
}

static void free_followed_stream(struct hosted_forwarder *f, struct source *s)
{
    set_ticket(f, s, 0);
    for (struct source **at = &f->busy; s->is_busy; at = &(*at)->next_busy) {
        if (*at == s) {
            *at = s->next_busy;
            break;
        }
    }
    f->domains -= s->account == NULL;
    js_unsubscribe(&f->stream->box, account_of(f, s), s->subs, 3);
    account_unref(s->account, &f->stream->shard->loop->reader);
    free(s);
}

static bool drop_followed_stream(void *forwarder, struct table_link *link)
{
    free_followed_stream(forwarder, CONTAINER_OF(link, struct source, item.link));
    return false;
}

/* Returns true to keep following the stream. If its import was removed, drops it and requests the deletion of
 * its forwarding queue. If that request is lost, the queue grows to its limit. */
static bool unfollow_stream_unless_imported(void *forwarder, struct table_link *link)
{
    struct source *s = CONTAINER_OF(link, struct source, item.link);
    char label[QUEUE_LABEL_MAX], name[QUEUE_NAME];
    SCOPED_BUF body = {0};
    const bool keeps = s->account == NULL || s->is_imported;
    s->is_imported = false;
    if (keeps)
        return true;
    format_forwarding_queue_name(forwarder, s, label, name);
    buf_bytes(&body, name, sizeof name);
    if (s->ticket != 0)
        request(forwarder, s, "delete", &body);
    return drop_followed_stream(forwarder, link);
}

static void follow_exporting_accounts(struct hosted_forwarder *f, const struct accounts *all)
{
    const struct share *own = account_share(f->stream->account);
    struct account *a;
    for (size_t i = 0; own != NULL && i < own->stream_count; i++)
        follow_account(f, own->streams[i].import->exporter, true);
    for (size_t i = 0; own != NULL && own->service_export_count > 0 && (a = accounts_at(all, i)) != NULL;
         i++) {
        const struct share *other = account_share(a);
        for (size_t k = 0; other != NULL && k < other->service_count; k++) {
            if (other->services[k].exporter->account == f->stream->account)
                follow_account(f, a, true);
        }
    }
    follow_streams_of_exporters(f, true);
    table_sweep(&f->sources, unfollow_stream_unless_imported, f);
    f->generation = accounts_generation(all);
    f->filters_are_due = f->markers_are_due = true;
}

#define EACH_SOURCE(f, s)                                                          \
    for (struct source * (s) = table_item_after(&(f)->sources, NULL); (s) != NULL; \
         (s) = table_item_after(&(f)->sources, &(s)->item))

/* ---- markers ---- */

static struct mqtt_want *mark(struct hosted_forwarder *f, enum mqtt_target kind, const char *hash,
                              slice reply)
{
    char room[MQTT_MARKER_MAX];
    struct hosted_stream *h = f->stream;
    struct mqtt_want *w = mqtt_want(&f->markers, h->account, &h->shard->loop->reader,
                                    mqtt_marker_subject(kind, hash, reply, room));
    if (w != NULL)
        w->used_at = f->markers_at;
    f->markers_are_due |= w == NULL;
    return w;
}

/* Announces to other servers, by marker subscriptions (mqtt/delivery/forward.h), that the stream `target`
 * reads a forwarding queue here. If it is in another domain, this stream reads from it in return. */
static void register_follower(void *forwarder, slice target, slice own_reply)
{
    const char *hash = (const char *)target.ptr + 1;
    struct hosted_forwarder *f = forwarder;
    if (f->is_mixed && target.ptr[0] == MQTT_TARGET_ACCOUNT)
        return;
    struct mqtt_want *w = mark(f, (enum mqtt_target)target.ptr[0], hash, SLICE_EMPTY);
    if (w == NULL || target.ptr[0] != MQTT_TARGET_DOMAIN)
        return;
    if (w->serial == 0)
        w->serial = (uint64_t)f->known_at;
    if ((int64_t)w->serial <= js_shard_now(f->stream->shard))
        mark(f, MQTT_TARGET_KNOWN, hash, SLICE_EMPTY);
    else
        f->has_new_follower = true;
    mark(f, MQTT_TARGET_DOMAIN, hash, own_reply);
    add_domain(f, slice_from(target, 1));
}

static void renew_marker_subscriptions(struct hosted_forwarder *f)
{
    f->markers_at++;
    f->markers_are_due = f->has_new_follower = false;
    f->is_mixed = hosted_forward_has_unsupported_peer(f->stream);
    queues_for_each_forwarding_queue(f->queues, register_follower, f);
    EACH_SOURCE(f, s)
    {
        if (s->account == NULL && s->taken + s->ticket != 0)
            mark(f, MQTT_TARGET_FOLLOWED, s->target + 1, SLICE_EMPTY);
        else if (s->ticket != 0 && !f->is_mixed)
            mark(f, MQTT_TARGET_EXPORTER, s->target + 1, SLICE_EMPTY);
    }
    mqtt_wants_expire(&f->markers, f->stream->account, &f->stream->shard->loop->reader, f->markers_at);
}

/* A server too old to read forwarding queues could become the leader of an importer's $MQTT_msgs. While one
 * is online, stored copies cross imports without a queue, and this deletes the imports' empty queues. */
static void drain_queues_if_peer_lacks_support(struct hosted_forwarder *f, int64_t now)
{
    const bool is_mixed = hosted_forward_has_unsupported_peer(f->stream);
    f->markers_are_due |= is_mixed != f->is_mixed;
    f->has_ending_followers = is_mixed && queues_delete_empty_account_queues(f->queues, now);
}

/* ---- what a source sends ---- */

/* Returns the number after this key in a JSON reply from the followed stream, or 0. */
static uint64_t parse_number_after_json_key(slice reply, const char *key)
{
    const uint8_t *at = memmem(slice_ptr(reply), reply.len, key, strlen(key)), *end = reply.ptr + reply.len;
    uint64_t n = 0;
    for (at = at != NULL ? at + strlen(key) : end; at < end && *at >= '0' && *at <= '9'; at++)
        n = n * 10 + (uint64_t)(*at - '0');
    return n;
}

static void parse_encryption_key_from_reply(struct source *s, slice reply)
{
    const slice name = SLICE_LIT("\"key\":\"");
    const uint8_t *at = memmem(reply.ptr, reply.len, name.ptr, name.len);
    const slice hex = at != NULL ? slice_from(reply, (size_t)(at - reply.ptr) + name.len) : SLICE_EMPTY;
    s->has_key = hex.len > 2 * sizeof s->key && sodium_hex2bin(s->key, sizeof s->key, (const char *)hex.ptr,
                                                               2 * sizeof s->key, NULL, NULL, NULL) == 0;
}

static void on_reply(struct hosted_forwarder *f, struct source *s, slice reply)
{
    const uint64_t ticket = parse_number_after_json_key(reply, "\"ticket\":"),
                   refused = parse_number_after_json_key(reply, "\"seq\":");
    if (ticket == 0) {
        if (s->ticket != 0 && refused == s->ticket) { /* An error to an ack has the ticket in "seq". */
            set_ticket(f, s, 0);
            follow(f, s);
        }
        return;
    }
    const slice created = SLICE_LIT("\"did_create\"");
    if (refused < s->taken || memmem(reply.ptr, reply.len, created.ptr, created.len) != NULL)
        s->taken = s->copies_taken = 0; /* The followed stream's sequences have restarted. */
    set_ticket(f, s, ticket);
    parse_encryption_key_from_reply(s, reply);
    if (s->account == NULL)
        mark(f, MQTT_TARGET_FOLLOWED, s->target + 1, SLICE_EMPTY);
    else if (!f->is_mixed)
        mark(f, MQTT_TARGET_EXPORTER, s->target + 1, SLICE_EMPTY);
}

/* Sends the message to the other domains that have no forwarding queue, as its publisher would. */
static void send_to_domains_that_lack_queue(struct hosted_stream *h, const struct stream_message *m)
{
    h->ingest.ignores_own = true;
    js_shard_send(h->shard, h->account,
                  &(struct js_outgoing){.to = m->subject, .hdr = m->hdr, .data = m->data});
    h->ingest.ignores_own = false;
}

/* Stores a forwarded message. `m.reply` is its Response Topic if it crosses a service import, or empty. */
static enum queues_verdict store_copy(struct hosted_forwarder *f, const struct source *s,
                                      const struct forward_message *original, enum forward_way way,
                                      struct stream_message m, int64_t now)
{
    SCOPED_BUF hdr = {0};
    struct js_failure why = {.text = "it has passed too many domains and accounts"};
    const bool may_go_on = forward_write_headers(original, m.hdr, way, s->copies_taken == 0, m.reply, &hdr);
    m.reply = SLICE_EMPTY;
    m.hdr = buf_view(&hdr);
    const enum queues_verdict v = hdr.failed  ? QUEUES_NO_ROOM
                                  : may_go_on ? queues_store_forwarded(f->queues, &m, &why, now)
                                              : QUEUES_NEVER;
    if (v == QUEUES_STORED)
        send_to_domains_that_lack_queue(f->stream, &m);
    if (v == QUEUES_NEVER)
        warn(f, "is dropped", why.text);
    if (v == QUEUES_NO_ROOM)
        warn(f, "waits there", hdr.failed ? "out of memory" : why.text);
    return v;
}

/* Stores a copy after applying `stamp_publisher`, as for any other message that enters the account. A message
 * from another domain loses its stamp, because the leaf connection's login is not known here. */
static enum queues_verdict store_stamped_copy(struct hosted_forwarder *f, const struct source *s,
                                              const struct forward_message *original, enum forward_way way,
                                              struct stream_message m, int64_t now)
{
    const struct share *share = account_share(f->stream->account);
    struct message copy = {.subject = m.subject, .hdr = m.hdr};
    struct stamped room;
    if (!stamp_is_enabled_for_account(share))
        return store_copy(f, s, original, way, m, now);
    const struct message *stamped =
        s->account != NULL
            ? stamp_on_import(share, &copy, account_share(s->account), original->subject, &room)
            : stamp_strip(&copy, &room);
    m.hdr = stamped != NULL ? stamped->hdr : SLICE_EMPTY;
    const enum queues_verdict v = stamped != NULL ? store_copy(f, s, original, way, m, now) : QUEUES_NO_ROOM;
    stamp_free_message_copy(&room);
    return v;
}

static void list_local_copies_to_store(struct hosted_forwarder *f, const struct forward_message *m,
                                       int64_t now, struct byte_buf *list)
{
    SCOPED_BUF room = {0};
    struct sealed_reply reply;
    const enum forward_response r =
        forward_responses_validate(&f->responses, f->stream, f->term, m, &room, &reply);
    if (r == FORWARD_LATE_RESPONSE)
        warn(f, "is dropped", "it is a response that has come after the export's response_threshold");
    forward_append_subjects_to_store(f->stream, m, r == FORWARD_RESPONSE_PASSES ? &reply : NULL, now, list);
    list->failed |= room.failed;
}

/* Returns QUEUES_STORED when no copy of the message is left to store. */
static enum queues_verdict store_copies(struct hosted_forwarder *f, struct source *s,
                                        const struct internal_msg *l, int64_t stored_at, int64_t now)
{
    const struct forward_message original = {.from = s->account,
                                             .target = s->item.key,
                                             .key = s->has_key ? s->key : NULL,
                                             .subject = l->shown,
                                             .hdr = l->hdr,
                                             .data = l->data,
                                             .stored_at = stored_at};
    SCOPED_BUF list = {0};
    list_local_copies_to_store(f, &original, now, &list);
    enum queues_verdict v = list.failed ? QUEUES_NO_ROOM : QUEUES_STORED;
    struct byte_reader r = byte_reader_of(buf_view(&list));
    for (uint32_t i = 0; v == QUEUES_STORED && reader_left(&r) > 0; i++) {
        const enum forward_way way = (enum forward_way)take_u8(&r);
        const slice subject = take_bytes(&r, take_uv(&r)), reply = take_bytes(&r, take_uv(&r));
        const struct stream_message m = {subject, reply, l->hdr, l->data};
        if (i < s->copies_taken)
            continue;
        v = store_stamped_copy(f, s, &original, way, m, now);
        v = v == QUEUES_NEVER || v == QUEUES_KNOWN ? QUEUES_STORED : v;
        s->copies_taken += v == QUEUES_STORED;
    }
    return v;
}

/* Returns false if the delivery must be offered again. */
static bool try_handle_delivery(struct hosted_forwarder *f, struct source *s,
                                const struct codec_ack_reply *ack, const struct internal_msg *l, int64_t now)
{
    const bool is_probe = ack->stream_seq == 0;
    uint32_t size = (uint32_t)(l->hdr.len + l->data.len);
    if (ack->consumer_seq != s->read.received.messages + !is_probe) {
        set_ticket(f, s, 0);
        follow(f, s);
        return true;
    }
    if (is_probe) {
        acknowledge(f, s);
        return true;
    }
    const bool is_withheld_by_deny_list = placeholder_read(
        &(struct message){.subject = l->subject, .shown = l->shown, .hdr = l->hdr, .data = l->data}, &size);
    if (ack->stream_seq > s->taken) {
        const enum queues_verdict v =
            is_withheld_by_deny_list ? QUEUES_STORED : store_copies(f, s, l, ack->timestamp, now);
        if (v == QUEUES_NO_ROOM)
            set_ticket(f, s, 0); /* The next poll asks for the message again. */
        if (v != QUEUES_STORED)
            return v != QUEUES_LATER;
        s->taken = ack->stream_seq;
        s->taken_at = ack->timestamp;
        s->copies_taken = 0;
    }
    s->read = (struct progress){ack->stream_seq, {ack->consumer_seq, s->read.received.bytes + size}};
    if (!s->is_busy) {
        s->is_busy = true;
        s->next_busy = f->busy;
        f->busy = s;
    }
    return true;
}

static bool is_for_forwarder(slice subject)
{
    return !slice_starts(subject, SLICE_LIT(QUEUES_ADDRESS));
}

bool hosted_forward_handle_message(struct hosted_forwarder *f, const struct internal_msg *l, int64_t now,
                                   bool *taken)
{
    struct codec_ack_reply ack;
    *taken = true;
    if (!is_for_forwarder(l->subject))
        return is_from_unchosen_bridge(f, l->reply);
    if (f->term == 0 || f->term != queues_term(f->queues))
        return true;
    const slice inbox = slice_first(l->subject, INBOX);
    if (slice_starts(l->subject, SLICE_LIT(MQTT_DOMAINS))) {
        add_domain(f, slice_first(l->data, MQTT_NAME_HASH));
    } else if (l->subject.len > INBOX) {
        struct source *s = table_get(&f->sources, slice_from(l->subject, INBOX + 1));
        if (s != NULL && slice_eq_str(inbox, s->inbox))
            on_reply(f, s, l->data);
    } else if (codec_ack_reply_read(l->reply, &ack)) {
        struct table_item *item = table_get(&f->tickets, slice_make(&ack.delivered, sizeof ack.delivered));
        struct source *s = item != NULL ? CONTAINER_OF(item, struct source, by_ticket) : NULL;
        *taken = s == NULL || !slice_eq_str(inbox, s->inbox) || try_handle_delivery(f, s, &ack, l, now);
    } else if (f->poll_at > now + POLL / 100) { /* After MQTT_HELLO or a step-down, poll sooner. */
        f->poll_at = slice_eq_str(l->subject, MQTT_HELLO) ? now : now + POLL / 4;
    }
    return true;
}

/* ---- the turn ---- */

/* A proposal that the replicas refuse gets no sequence, so the awaited one may never come. */
static void ack_durable_forwarded_messages(struct hosted_forwarder *f)
{
    const uint64_t visible = stream_visible(f->stream->engine),
                   last = stream_last_proposed(f->stream->engine);
    for (struct source **at = &f->busy, *s; (s = *at) != NULL;) {
        const uint64_t before = s->settled.received.messages;
        if (visible >= s->settles_at || visible >= last) {
            s->settled = visible >= last ? s->read : s->settling;
            s->settling = s->read;
            s->settles_at = last;
        }
        if (s->ticket != 0 && s->settled.received.messages != before)
            acknowledge(f, s);
        s->is_busy = s->settled.received.messages != s->read.received.messages;
        if (s->is_busy)
            at = &s->next_busy;
        else
            *at = s->next_busy;
    }
}

static bool is_foreign_hello_subscription(const struct hosted_forwarder *f, const struct sub *s)
{
    return s != f->subs[2] && slice_eq_str(sub_subject(s), MQTT_HELLO);
}

/* Returns whether another domain or account waits for MQTT_HELLO. A wildcard does not count, so that the
 * clients and streams of an account without such neighbours never get it. */
static bool does_neighbour_await_hello(const struct hosted_forwarder *f)
{
    const struct sublist_result *r =
        delivery_match(f->stream->shard->delivery, f->stream->account, SLICE_LIT(MQTT_HELLO));
    for (uint32_t i = 0; i < r->plain_count; i++) {
        if (is_foreign_hello_subscription(f, r->plain[i]))
            return true;
    }
    return false;
}

static void poll_followed_streams(struct hosted_forwarder *f, int64_t now)
{
    struct hosted_stream *h = f->stream;
    f->poll_at = now + POLL;
    f->markers_are_due |= f->has_new_follower;
    drain_queues_if_peer_lacks_support(f, now);
    listen_in(f, h->account, f->inbox, f->subs);
    js_subscribe(&h->box, h->account, &f->subs[3], HOSTED_TAG_QUEUES, MQTT_DOMAINS "%.8s", f->domain);
    EACH_SOURCE(f, s)
    {
        if (s->account != NULL)
            listen_in(f, s->account, s->inbox, s->subs);
        choose_bridge(f, s);
        if (s->ticket != 0)
            acknowledge(f, s);
        else
            follow(f, s);
    }
    add_hubs_to_followed_streams(f);
    if (now < f->hello_at || !does_neighbour_await_hello(f))
        return;
    f->hello_at = now + (f->domains > 0 ? HELLO_APART : POLL);
    js_shard_send(h->shard, h->account,
                  &(struct js_outgoing){.to = SLICE_LIT(MQTT_HELLO),
                                        .data = slice_make(f->domain, sizeof f->domain),
                                        .after = h->account});
}

static int64_t time_of_last_forwarded_message(void *forwarder, slice target)
{
    const struct source *s = table_get(&((struct hosted_forwarder *)forwarder)->sources, target);
    return s != NULL ? s->taken_at : INT64_MAX;
}

bool hosted_forward_get_reply_key(struct hosted_forwarder *f, slice target, uint8_t key[SEALED_KEY])
{
    return forward_responses_get_encryption_key(&f->responses, f->stream, queues_term(f->queues), target,
                                                key);
}

/* Forgets the followed streams. Proposals may be lost, so the next leader reopens the forwarding queues. */
static void end_leadership(struct hosted_forwarder *f)
{
    table_sweep(&f->sources, drop_followed_stream, f);
    table_sweep(&f->sites, unsubscribe_site_queue_requests, f);
    js_unsubscribe(&f->stream->box, f->stream->account, f->subs, countof(f->subs));
    f->generation = f->term = 0;
    f->poll_at = f->hello_at = 0;
}

int64_t hosted_forward_turn(struct hosted_forwarder *f, bool wants_have_changed, int64_t now)
{
    struct hosted_stream *h = f->stream;
    const uint64_t term = queues_term(f->queues);
    char room[MQTT_MARKER_MAX];
    if (f->presence.count == 0 && h->shard->node->options.clustering.on)
        (void)mqtt_want(&f->presence, h->account, &h->shard->loop->reader,
                        mqtt_marker_subject(MQTT_TARGET_REPLICA, MQTT_NO_HASH, SLICE_EMPTY, room));
    if (term != f->term && f->term != 0)
        end_leadership(f);
    if (term == 0 && !hosted_stream_leads(h) && f->markers.count > 0)
        mqtt_wants_expire(&f->markers, h->account, &h->shard->loop->reader, INT64_MAX);
    if (term == 0)
        return STORE_TIME_NONE;
    const struct accounts *all = accounts_now(h->shard->node->options.accounts);
    const bool is_new = f->term == 0;
    f->term = term;
    f->known_at = is_new ? 1 : now + KNOWN_AFTER;
    const bool polls = now >= f->poll_at, has_new_followers = queues_followers_have_changed(f->queues);
    if (polls)
        poll_followed_streams(f, now);
    if (is_new || f->generation != accounts_generation(all))
        follow_exporting_accounts(f, all);
    else if (has_new_followers)
        follow_streams_of_exporters(f, false);
    if (polls)
        forward_responses_drop_old_deadlines(&f->responses, f->stream, term, time_of_last_forwarded_message,
                                             f);
    if (has_new_followers || is_new || f->markers_are_due)
        renew_marker_subscriptions(f);
    if (f->filters_are_due || wants_have_changed) {
        EACH_SOURCE(f, s)
        {
            if (s->account == NULL || f->filters_are_due)
                follow(f, s);
        }
        f->filters_are_due = false;
    }
    if (f->busy != NULL)
        ack_durable_forwarded_messages(f);
    const bool is_followed = f->markers.count > 0 || f->has_ending_followers;
    return f->sources.count > 0 || h->shard->node->options.has_leaf_links ||
                   (is_followed && h->shard->node->cluster != NULL)
               ? f->poll_at
               : STORE_TIME_NONE;
}

/* ---- lifetime ---- */

struct hosted_forwarder *hosted_forward_new(struct hosted_stream *h, struct queues *queues,
                                            const struct table *wants, uint64_t seed)
{
    struct hosted_forwarder *f = must_malloc(sizeof *f);
    *f = (struct hosted_forwarder){.stream = h,
                                   .queues = queues,
                                   .wants = wants,
                                   .sources = {.seed = seed},
                                   .tickets = {.seed = seed},
                                   .sites = {.seed = seed},
                                   .responses = {.deadlines.seed = seed},
                                   .markers = {.seed = seed}};
    forward_get_own_domain_hash(&h->shard->node->options, f->domain);
    new_inbox(f, f->inbox);
    return f;
}

void hosted_forward_free(struct hosted_forwarder *f)
{
    if (f == NULL)
        return;
    end_leadership(f);
    forward_responses_free(&f->responses);
    mqtt_wants_expire(&f->presence, f->stream->account, &f->stream->shard->loop->reader, INT64_MAX);
    mqtt_wants_expire(&f->markers, f->stream->account, &f->stream->shard->loop->reader, INT64_MAX);
    free(f);
}
