/* The requests of wire.h, and the links and readers that they create. */
#include "mqtt/queues/queues_private.h"
#include "store/format/hash.h"

#include "base/hash.h"
#include "base/must.h"
#include "codec/bytes.h"
#include "codec/sink.h"
#include "mqtt/delivery/bridge.h"
#include <midge/subject.h>
#include <sodium.h>
#include <stdio.h>

#define LINK_TIMEOUT (20 * QUEUES_TICK)

enum { LINKS_MAX = 65536, REPLIES_MAX = 65536 };

/* ---- replies ---- */

struct queue_reply {
    struct queue_reply *next;
    /* The stream sequence that must be durable before the reply is sent. */
    uint64_t awaited;
    /* The time at which the reply was queued. */
    int64_t came;
    uint64_t ticket; /* The ticket that this reply gives to the reader of the queue `name`, or 0. */
    slice name, to, data;
    uint8_t bytes[];
};

static void put_number(struct byte_buf *b, const char *before, uint64_t n)
{
    uint8_t digits[20];
    buf_slice(b, slice_str(before));
    buf_slice(b, sink_digits(digits, n));
}

static void send_reply(struct queues *t, const struct queue_reply *r)
{
    struct queue *q = r->ticket == 0 ? NULL : queue_find(t, r->name);
    if (r->to.len > 0)
        t->sink.reply(t->sink.ctx, r->to, r->data);
    if (q != NULL && q->reader.ticket == r->ticket) {
        q->reader.answered = true;
        queue_wake(t, q);
    }
}

/* Ends the JSON object in `b`, sends it and frees the buffer. */
static void reply_now(struct queues *t, slice to, struct byte_buf *b)
{
    buf_u8(b, '}');
    if (!b->failed)
        send_reply(t, &(struct queue_reply){.to = to, .data = buf_view(b)});
    buf_free(b);
}

static void refuse(struct queues *t, slice to, unsigned code, const char *why, uint64_t seq)
{
    struct byte_buf b = {0};
    put_number(&b, "{\"error\":{\"code\":400,\"err_code\":", code);
    buf_slice(&b, SLICE_LIT(",\"description\":\""));
    buf_slice(&b, slice_str(why));
    put_number(&b, "\"},\"seq\":", seq);
    reply_now(t, to, &b);
}

/* Keeps a copy of the reply until all that has been submitted to the stream is durable. */
static void reply_later(struct queues *t, struct queue_replies *list, const struct queue_reply *reply)
{
    bool may = t->state == QUEUES_SERVING && list->count < REPLIES_MAX;
    struct queue_reply *r =
        may ? malloc(sizeof *r + reply->name.len + reply->to.len + reply->data.len) : NULL;
    if (r == NULL) {
        refuse(t, reply->to, QUEUE_UNAVAILABLE, "the queue cannot be stored now", 0);
        return;
    }
    uint8_t *at = r->bytes;
    r->awaited = stream_last_proposed(t->stream);
    r->came = t->now;
    r->ticket = reply->ticket;
    r->name = bytes_keep(&at, reply->name);
    r->to = bytes_keep(&at, reply->to);
    r->data = bytes_keep(&at, reply->data);
    QUEUE_APPEND(list, r, next);
    list->count++;
}

void queues_refuse(struct queues *t, slice to, unsigned code, const char *why)
{
    refuse(t, to, code, why, 0);
}

/* Sends a PubAck for a duplicate write. After an allocation failure none is sent, and the publisher repeats
 * the write once more. */
void queues_confirm_repeat(struct queues *t, slice to)
{
    SCOPED_BUF b = {0};
    buf_slice(&b, SLICE_LIT("{\"stream\":\"" QUEUES_STREAM "\",\"domain\":\""));
    buf_slice(&b, t->domain);
    put_number(&b, "\",\"duplicate\":true,\"seq\":", stream_last_proposed(t->stream));
    buf_u8(&b, '}');
    if (!b.failed)
        reply_later(t, &t->term.replies, &(struct queue_reply){.to = to, .data = buf_view(&b)});
}

void queues_send_replies(struct queues *t, struct queue_replies *list, uint64_t through, int64_t until)
{
    /* A proposal that the replicas refuse gets no sequence, so the awaited one may never come. */
    bool all = list->first != NULL && through >= stream_last_proposed(t->stream);
    for (struct queue_reply *r;
         (r = list->first) != NULL && (all || r->awaited <= through) && r->came <= until;) {
        list->first = r->next;
        list->count--;
        send_reply(t, r);
        free(r);
    }
}

void queues_free_replies(struct queue_replies *list)
{
    for (struct queue_reply *r = list->first, *next; r != NULL; r = next) {
        next = r->next;
        free(r);
    }
}

/* ---- links and readers ---- */

/* Notes that the server with this valid inbox is alive, and returns its link, which is created if necessary.
 * Returns NULL if there is no room for another link. */
static struct queue_link *touch_link(struct queues *t, slice inbox)
{
    struct queue_link *l = table_get(&t->term.links, inbox);
    if (l == NULL) {
        if (t->term.links.count >= LINKS_MAX)
            return NULL;
        l = must_calloc(1, sizeof *l);
        l->id = ++t->last_id;
        memcpy(l->inbox, inbox.ptr, inbox.len);
        table_put(&t->term.links, &l->item, slice_make(l->inbox, inbox.len));
    }
    l->heard_at = t->now;
    return l;
}

static void end_reader(struct queues *t, struct queue *q)
{
    for (; q->reader.in_doubt > 0; q->reader.in_doubt--)
        queue_note_drop(t, q);
    queue_note_sent_expiries(q);
    q->reader = (struct queue_reader){.link = NULL};
}

static void go_offline(struct queues *t, struct queue *q)
{
    end_reader(t, q);
    if (q->dirty)
        queue_write(t, q);
    queue_wake(t, q);
}

static bool keep_link_unless_expired(void *queues, struct table_link *item)
{
    struct queues *t = queues;
    struct queue_link *l = CONTAINER_OF(item, struct queue_link, item.link);
    if (t->now - l->heard_at < LINK_TIMEOUT)
        return true;
    EACH_QUEUE(t, q)
    {
        if (q->reader.link == l)
            go_offline(t, q);
    }
    free(l);
    return false;
}

static bool notify_link(void *queues, struct table_link *item)
{
    struct queues *t = queues;
    t->sink.reply(t->sink.ctx, CONTAINER_OF(item, struct queue_link, item.link)->item.key, SLICE_EMPTY);
    return true;
}

void queues_notify_links(struct queues *t)
{
    table_sweep(&t->term.links, notify_link, t);
}

void queues_expire_links(struct queues *t)
{
    table_sweep(&t->term.links, keep_link_unless_expired, t);
}

/* ---- deleted queues ---- */

static struct queue_tombstone *tombstone_slot(struct queues *t, slice name)
{
    return &t->tombstones[hash_bytes(name, t->seed) % QUEUE_TOMBSTONES];
}

static void note_deletion(struct queues *t, slice name, uint64_t fence)
{
    struct queue_tombstone *slot = tombstone_slot(t, name);
    if (fence > slot->fence || !slice_eq(name, slice_make(slot->name, QUEUE_NAME)))
        slot->fence = fence;
    memcpy(slot->name, slice_ptr(name), QUEUE_NAME);
}

/* Returns true if the session record behind an open request is no newer than the queue's deletion. The
 * requesting server has then lost the session, and no record would name the queue that it creates. The
 * tombstone takes over the request's fence, so the next higher fence is accepted: a server that can still
 * save the record does have the session, and the sequences of $MQTT_sess must have restarted. A restore has
 * fence 0, and checks the record itself. */
static bool precedes_deletion(struct queues *t, const struct queue_spec *spec)
{
    struct queue_tombstone *slot = tombstone_slot(t, spec->name);
    if (spec->fence == 0 || spec->fence > slot->fence ||
        !slice_eq(spec->name, slice_make(slot->name, QUEUE_NAME)))
        return false;
    slot->fence = spec->fence;
    return true;
}

/* ---- the verbs ---- */

static void put_reply_encryption_key(struct queues *t, const struct queue *q, struct byte_buf *b)
{
    uint8_t key[QUEUES_REPLY_KEY];
    char hex[2 * sizeof key + 1];
    if (!queue_is_forwarding(q) || queue_forwards_to_domain(q) ||
        !t->sink.reply_key(t->sink.ctx, slice_first(q->label, MQTT_TARGET), key))
        return;
    buf_slice(b, SLICE_LIT(",\"key\":\""));
    buf_slice(b, slice_str(sodium_bin2hex(hex, sizeof hex, key, sizeof key)));
    buf_u8(b, '"');
}

static void answer_open(struct queues *t, const struct queue *q, const struct queue_spec *spec, slice to,
                        bool created)
{
    struct byte_reader r = byte_reader_of(spec->filters);
    struct queue_filter_spec f;
    SCOPED_BUF b = {0};
    put_number(&b, "{\"success\":true,\"ticket\":", q->reader.ticket);
    put_number(&b, ",\"link\":", q->reader.link != NULL ? q->reader.link->id : 0);
    put_number(&b, ",\"newest\":", queue_messages(q) > 0 ? q->newest : 0);
    put_number(&b, ",\"delivered\":{\"stream_seq\":", q->newest_sent);
    put_number(&b, "},\"seq\":", stream_last_proposed(t->stream));
    put_reply_encryption_key(t, q, &b);
    buf_slice(&b,
              created ? SLICE_LIT(",\"did_create\":true,\"positions\":[") : SLICE_LIT(",\"positions\":["));
    for (const char *comma = ""; queue_filter_next(&r, &f); comma = ",")
        put_number(&b, comma, queue_filter_find(q, &f)->position);
    buf_slice(&b, SLICE_LIT("]}"));
    const struct queue_reply reply = {
        .ticket = q->reader.ticket, .name = spec->name, .to = to, .data = buf_view(&b)};
    if (b.failed)
        refuse(t, to, QUEUE_UNAVAILABLE, "out of memory", 0);
    else if (q->written <= stream_visible(t->stream))
        send_reply(t, &reply);
    else
        reply_later(t, &t->term.replies, &reply);
}

static void open_queue(struct queues *t, const struct queue_spec *spec, slice to, bool creates)
{
    struct queue_link *link = spec->inbox.len > 0 ? touch_link(t, spec->inbox) : NULL;
    struct queue *q = link != NULL || spec->inbox.len == 0 ? queue_slot(t, spec->name) : NULL;
    if (q == NULL) {
        refuse(t, to, QUEUE_UNAVAILABLE, "out of memory", 0);
        return;
    }
    if (creates)
        queue_clear(t, q);
    /* Reopening a queue from the same server does not count as progress. */
    int64_t progress_at = q->reader.link != NULL && q->reader.link == link ? q->reader.progress_at : t->now;
    end_reader(t, q);
    if (queue_configure(t, q, spec))
        queue_write(t, q);
    if (link != NULL)
        q->reader = (struct queue_reader){.link = link,
                                          .ticket = ++t->last_id,
                                          .credit = spec->credit,
                                          .sent_before = q->newest_sent,
                                          .heard_at = t->now,
                                          .progress_at = progress_at};
    if (t->state == QUEUES_SERVING)
        answer_open(t, q, spec, to, creates);
    else
        refuse(t, to, QUEUE_UNAVAILABLE, "the queue cannot be stored now", 0);
}

static void on_open(struct queues *t, const struct stream_message *m)
{
    struct queue_spec spec;
    SCOPED_BUF rules = {0};
    if (m->data.len == 0 || !queue_spec_read(m->data, &spec) ||
        !queue_spec_extract_long_permissions(&spec, &rules)) {
        refuse(t, m->reply, rules.failed ? QUEUE_UNAVAILABLE : QUEUE_BAD_REQUEST,
               rules.failed ? "out of memory" : "bad request", 0);
        return;
    }
    const struct queue *q = queue_find(t, spec.name);
    bool creates = q == NULL || q->session != spec.session;
    if (q != NULL && queue_is_forwarding(q)) /* A client ID could hash to a forwarding queue's name. */
        refuse(t, m->reply, QUEUE_BAD_REQUEST, "the name is that of a forwarding queue", 0);
    else if (q != NULL && spec.fence < q->fence)
        refuse(t, m->reply, QUEUE_FENCED, "the session was taken over", q->fence);
    else if (creates && (!spec.may_create || precedes_deletion(t, &spec)))
        refuse(t, m->reply, QUEUE_MISSING, "queue not found", 0);
    else
        open_queue(t, &spec, m->reply, creates);
}

/* An `open` request that was too large for one message, and whose parts are arriving. */
struct queue_upload {
    struct table_item item; /* Must be the first member. The table's key is `request`. */
    uint64_t request;
    int64_t heard_at;
    size_t received, total;
    uint8_t bytes[];
};

static struct queue_upload *begin_multipart_request(struct queues *t, const struct queue_part *p)
{
    enum { UPLOADS_MAX = 64 << 20 }; /* bytes */
    const bool fits = p->total <= UPLOADS_MAX &&
                      t->term.upload_bytes + sizeof(struct queue_upload) + p->total <= UPLOADS_MAX;
    struct queue_upload *u = fits ? malloc(sizeof *u + (size_t)p->total) : NULL;
    if (u == NULL)
        return NULL;
    *u = (struct queue_upload){.request = p->request, .heard_at = t->now, .total = (size_t)p->total};
    t->term.uploads.seed = t->seed;
    t->term.upload_bytes += sizeof *u + u->total;
    table_put(&t->term.uploads, &u->item, slice_make(&u->request, sizeof u->request));
    return u;
}

static void free_multipart_request(struct queues *t, struct queue_upload *u)
{
    t->term.upload_bytes -= sizeof *u + u->total;
    free(u);
}

static bool keep_unexpired_multipart_request(void *queues, struct table_link *item)
{
    struct queues *t = queues;
    struct queue_upload *u = CONTAINER_OF(item, struct queue_upload, item.link);
    if (t->now - u->heard_at < LINK_TIMEOUT)
        return true;
    free_multipart_request(t, u);
    return false;
}

void queues_expire_partial_requests(struct queues *t)
{
    table_sweep(&t->term.uploads, keep_unexpired_multipart_request, t);
}

/* Handles one part of an `open` request that was split for a leaf connection. Only the last part has a reply
 * subject. After a refusal the session sends all parts again. */
static void on_request_part(struct queues *t, const struct stream_message *m)
{
    struct queue_part p;
    if (m->data.len == 0 || !queue_request_part_read(m->data, &p)) {
        refuse(t, m->reply, QUEUE_BAD_REQUEST, "bad request", 0);
        return;
    }
    struct queue_upload *u = table_get(&t->term.uploads, slice_make(&p.request, sizeof p.request));
    if (u == NULL && p.offset == 0)
        u = begin_multipart_request(t, &p);
    if (u == NULL || u->received != p.offset || u->total != p.total) {
        refuse(t, m->reply, QUEUE_UNAVAILABLE, "a part of the request is missing", 0);
        return;
    }
    memcpy(u->bytes + u->received, p.bytes.ptr, p.bytes.len);
    u->received += p.bytes.len;
    u->heard_at = t->now;
    if (u->received < u->total)
        return;
    table_drop(&t->term.uploads, &u->item);
    on_open(t, &(struct stream_message){.reply = m->reply, .data = slice_make(u->bytes, u->total)});
    free_multipart_request(t, u);
}

/* Writes the label and the name of the forwarding queue for a hub without a domain, and returns the label.
 * The label identifies the hub by its alias, with which `bridge` begins (mqtt/delivery/bridge.h). */
static slice name_queue_for_domainless_hub(slice bridge, char label[QUEUE_LABEL_MAX], char name[QUEUE_NAME])
{
    snprintf(label, QUEUE_LABEL_MAX, "%c%.8s hub without a domain", MQTT_TARGET_DOMAIN,
             (const char *)bridge.ptr);
    hash_name8(slice_str(label), name);
    return slice_str(label);
}

/* Handles `follow`, by which another $MQTT_msgs opens its forwarding queue in this one. A new queue is
 * created only if all replicas of both streams support it, because a leader on a Go server or an older midge
 * would neither serve nor read it. */
static void on_follow_request(struct queues *t, const struct stream_message *m)
{
    struct queue_spec spec;
    char inbox[MQTT_BRIDGE_SUBJECT_MAX], label[QUEUE_LABEL_MAX], name[QUEUE_NAME];
    const slice bridge = mqtt_bridge_name_in_subject(m->reply, MQTT_BRIDGE_OUT);
    bool is_valid = m->data.len > 0 && queue_spec_read(m->data, &spec) &&
                    queue_label_is_forwarding(spec.label, spec.name);
    if (is_valid && bridge.len > 0)
        spec.inbox =
            mqtt_bridge_put_name_in_subject(spec.inbox, MQTT_BRIDGE_OUT, (const char *)bridge.ptr, inbox);
    if (is_valid && bridge.len > 0 && memcmp(spec.label.ptr + 1, bridge.ptr, MQTT_NAME_HASH) != 0) {
        spec.label = name_queue_for_domainless_hub(bridge, label, name);
        spec.name = slice_make(name, sizeof name);
        is_valid = queue_label_is_forwarding(spec.label, spec.name);
    }
    is_valid = is_valid && spec.inbox.len > 0 && spec.inbox.len <= QUEUE_INBOX_MAX;
    const struct queue *q = is_valid ? queue_find(t, spec.name) : NULL;
    if (!is_valid ||
        (q != NULL ? !queue_is_forwarding(q) : !spec.may_create || !t->sink.may_forward(t->sink.ctx))) {
        refuse(t, m->reply, QUEUE_BAD_REQUEST, "bad request", 0);
        return;
    }
    /* The follower will get a key that encrypts Response Topics. Store the secret from which that key derives
     * before the queue, so that the secret is durable when the key is sent. */
    if (spec.label.ptr[0] == MQTT_TARGET_ACCOUNT &&
        !t->sink.reply_key(t->sink.ctx, slice_first(spec.label, MQTT_TARGET),
                           (uint8_t[QUEUES_REPLY_KEY]){0})) {
        refuse(t, m->reply, QUEUE_UNAVAILABLE, "the queue cannot be stored now", 0);
        return;
    }
    spec.session = QUEUE_FOLLOWER;
    spec.fence = 0;
    open_queue(t, &spec, m->reply, q == NULL);
}

/* Returns whether the ack has come over a different bridge than the `follow` request that opened the queue.
 * The deliveries still take the old bridge, so they may be lost. */
static bool has_changed_bridge(const struct queue_reader *r, slice reply)
{
    return reply.len > 0 && !slice_eq(mqtt_bridge_name_in_subject(reply, MQTT_BRIDGE_OUT),
                                      mqtt_bridge_name_in_subject(r->link->item.key, MQTT_BRIDGE_OUT));
}

/* Finds the queue that an ack is for. The queue for a hub without a domain may be named after an alias that
 * the hub does not know (mqtt/delivery/bridge.h). The bridge's name in `reply` then identifies it. */
static struct queue *find_queue_for_ack(struct queues *t, slice name, slice reply)
{
    char label[QUEUE_LABEL_MAX], alias[QUEUE_NAME];
    const slice bridge = mqtt_bridge_name_in_subject(reply, MQTT_BRIDGE_OUT);
    if (bridge.len == 0)
        return queue_find(t, name);
    name_queue_for_domainless_hub(bridge, label, alias);
    struct queue *q = queue_find(t, slice_make(alias, sizeof alias));
    return q != NULL ? q : queue_find(t, name);
}

static void on_ack(struct queues *t, const struct stream_message *m)
{
    struct queue_ack ack = {.ticket = 0};
    struct queue *q = queue_ack_read(m->data, &ack) ? find_queue_for_ack(t, ack.name, m->reply) : NULL;
    if (q == NULL || q->reader.link == NULL || q->reader.ticket != ack.ticket ||
        has_changed_bridge(&q->reader, m->reply)) {
        if (m->reply.len > 0)
            refuse(t, m->reply, QUEUE_MISSING, "unknown ticket", ack.ticket);
        return;
    }
    struct queue_reader *r = &q->reader;
    r->heard_at = r->link->heard_at = t->now;
    r->credit = ack.credit;
    if (ack.floor >= r->last_in_doubt)
        r->in_doubt = 0;
    while (r->sent > 0 && queue_item_at(q, 0)->seq <= ack.floor) {
        queue_pop(t, q);
        r->progress_at = t->now;
    }
    /* What the client never got counts as not sent, unless it was also sent under an earlier ticket. */
    if (ack.leaves && ack.unsent_from != 0 && ack.unsent_from <= q->newest_sent)
        q->newest_sent = ack.unsent_from > r->sent_before ? ack.unsent_from - 1 : r->sent_before;
    if (ack.leaves)
        go_offline(t, q);
    else if (queue_messages(q) > r->sent)
        queue_wake(t, q);
}

/* The deletion is written even if there is no queue, because only a write proves that this server leads. */
static void on_delete(struct queues *t, const struct stream_message *m)
{
    slice name = slice_first(m->data, QUEUE_NAME);
    struct byte_reader r = byte_reader_of(slice_from(m->data, name.len));
    uint64_t fence = reader_left(&r) > 0 ? take_uv(&r) : UINT64_MAX;
    struct queue *q = queue_name_is_valid(name) && !r.bad ? queue_slot(t, name) : NULL;
    if (q == NULL) {
        refuse(t, m->reply, QUEUE_BAD_REQUEST, "bad request", 0);
    } else if (!q->deleted && fence < q->fence) {
        refuse(t, m->reply, QUEUE_FENCED, "the session was taken over", q->fence);
    } else {
        note_deletion(t, name, fence != UINT64_MAX ? fence : q->fence);
        queue_log_drops(t, q);
        queue_clear(t, q);
        queue_write(t, q);
        reply_later(t, &t->term.replies,
                    &(struct queue_reply){.to = m->reply, .data = SLICE_LIT("{\"success\":true}")});
    }
}

/* Handles `sweep`, which deletes a queue unless its session is connected or it is a forwarding queue. */
static void on_sweep(struct queues *t, const struct stream_message *m)
{
    const struct queue *q = queue_find(t, slice_first(m->data, QUEUE_NAME));
    if (q != NULL && (q->reader.link != NULL || queue_is_forwarding(q)))
        refuse(t, m->reply, QUEUE_FENCED, "the session is connected", q->fence);
    else
        on_delete(t, m);
}

static void on_info(struct queues *t, const struct stream_message *m)
{
    const struct queue *q = queue_find(t, m->data);
    struct byte_buf b = {0};
    if (q == NULL) {
        refuse(t, m->reply, QUEUE_MISSING, "queue not found", 0);
        return;
    }
    uint64_t unexpired;
    const bool is_exact = queue_count_unexpired(t, q, &unexpired);
    put_number(&b, "{\"num_pending\":", (is_exact ? unexpired : queue_messages(q)) + q->withheld.messages);
    if (!is_exact)
        buf_slice(&b, SLICE_LIT(",\"at_most\":true"));
    put_number(&b, ",\"bytes\":", queue_bytes(q) + q->withheld.bytes);
    put_number(&b, ",\"dropped\":", q->dropped);
    reply_now(t, m->reply, &b);
}

static void on_count_unexpired_request(struct queues *t, const struct stream_message *m)
{
    struct holder_consumer c;
    struct byte_buf b = {0};
    uint64_t count;
    if (!stream_consumer_from(t->stream, m->data, 0, &c) || !slice_eq(c.name, m->data) ||
        !slice_starts(c.filter, SLICE_LIT(QUEUES_TOPICS))) {
        refuse(t, m->reply, QUEUE_MISSING, "consumer not found", 0);
    } else if (!queues_count_unexpired_backlog(t, &c, &count)) {
        refuse(t, m->reply, QUEUE_BAD_REQUEST, "the messages cannot be counted now", 0);
    } else {
        put_number(&b, "{\"num_pending\":", count);
        reply_now(t, m->reply, &b);
    }
}

static void on_ping(struct queues *t, const struct stream_message *m)
{
    const struct queue_link *l = queue_inbox_is_valid(m->data) ? touch_link(t, m->data) : NULL;
    struct byte_buf b = {0};
    if (l == NULL) {
        refuse(t, m->reply, QUEUE_BAD_REQUEST, "bad request", 0);
        return;
    }
    put_number(&b, "{\"link\":", l->id);
    put_number(&b, ",\"store\":", t->store);
    if (t->sink.captures(t->sink.ctx, SLICE_EMPTY))
        buf_slice(&b, SLICE_LIT(",\"captors\":true"));
    if (t->term.incomplete)
        put_number(&b, ",\"incomplete\":true,\"seq\":", stream_last_proposed(t->stream));
    reply_now(t, m->reply, &b);
}

/* Handles the report that a restore pass has given every session record its queue. The link ID proves that
 * the whole pass was made with this leader. */
static void on_restore_complete(struct queues *t, const struct stream_message *m)
{
    struct byte_reader r = byte_reader_of(m->data);
    uint64_t id = take_uv(&r);
    const struct queue_link *l = r.bad ? NULL : table_get(&t->term.links, slice_make(r.p, reader_left(&r)));
    if (l == NULL || l->id != id) {
        refuse(t, m->reply, QUEUE_BAD_REQUEST, "bad request", 0);
        return;
    }
    t->term.incomplete = false;
    send_reply(t, &(struct queue_reply){.to = m->reply, .data = SLICE_LIT("{\"success\":true}")});
}

static void on_flush(struct queues *t, const struct stream_message *m)
{
    reply_later(t, &t->term.flushes,
                &(struct queue_reply){.to = m->reply, .data = SLICE_LIT("{\"success\":true}")});
}

static void reply_if_no_stream_captures(struct queues *t, const struct stream_message *m)
{
    if (!codec_subject_is_literal(m->data) || !t->sink.captures(t->sink.ctx, m->data))
        send_reply(t, &(struct queue_reply){.to = m->reply, .data = SLICE_LIT("{\"success\":true}")});
}

static void reply_whether_id_is_stored(struct queues *t, const struct stream_message *m)
{
    struct byte_buf b = {0};
    put_number(&b, "{\"seq\":", stream_seq_of_ids_dropped_next(t->stream));
    put_number(&b, ",\"newest\":", stream_visible(t->stream));
    if (m->data.len > 0 && stream_has_durable_msg_id(t->stream, m->data))
        buf_slice(&b, SLICE_LIT(",\"duplicate\":true"));
    reply_now(t, m->reply, &b);
}

bool queues_request(struct queues *t, const struct stream_message *m, int64_t now)
{
    static const struct {
        const char *name;
        void (*serve)(struct queues *, const struct stream_message *);
    } verbs[] = {{"ack", on_ack},
                 {"open", on_open},
                 {"delete", on_delete},
                 {"flush", on_flush},
                 {"ping", on_ping},
                 {"info", on_info},
                 {"unexpired", on_count_unexpired_request},
                 {"whole", on_restore_complete},
                 {"sweep", on_sweep},
                 {"uncaptured", reply_if_no_stream_captures},
                 {"follow", on_follow_request},
                 {"id", reply_whether_id_is_stored},
                 {"part", on_request_part}};
    if (t->state != QUEUES_SERVING)
        return false;
    t->now = now;
    for (size_t i = 0; m->subject.len > sizeof t->address && i < countof(verbs); i++) {
        if (slice_eq_str(slice_from(m->subject, sizeof t->address), verbs[i].name)) {
            verbs[i].serve(t, m);
            return true;
        }
    }
    refuse(t, m->reply, QUEUE_BAD_REQUEST, "bad request", 0);
    return true;
}
