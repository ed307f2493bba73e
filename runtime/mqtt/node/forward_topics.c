/* Applies the same imports and mappings to a stored MQTT message as to its live message. */
#include "account/share.h"
#include "base/must.h"
#include "mqtt/delivery/copy.h"
#include "mqtt/delivery/edge.h"
#include "interest/transform.h"
#include "mqtt/stream/stream.h"
#include "jetstream/catalog/captures.h"
#include "mqtt/queues/wire.h"
#include "mqtt/node/forward_private.h"
#include "store/format/hash.h"

#include <midge/headers.h>
#include <midge/subject.h>
#include <stdio.h>

/* ---- filters ---- */

struct filters {
    struct byte_buf text;
    struct table seen;
    bool takes_all;
};

static void put_filter(struct byte_buf *out, slice subject)
{
    queue_filter_write(out, &(struct queue_filter_spec){.subject = subject, .inherits = true});
}

/* Adds a forwarding queue's filter for `pattern`, which may match MQTT topics, their stored subjects below
 * "$MQTT.msgs.", or both. */
static void add_filter_for_pattern(struct filters *f, slice pattern)
{
    const slice topic = mqtt_topic_of_stored_subject(pattern), filter = topic.len > 0 ? topic : pattern;
    f->takes_all |= topic.len == 0 && codec_subject_collide(pattern, SLICE_LIT(QUEUES_TOPICS ">")) &&
                    pattern.ptr[0] == '$';
    if (slice_starts(filter, SLICE_LIT("$MQTT.")) || slice_starts(filter, SLICE_LIT("$JS.")) ||
        table_get(&f->seen, filter) != NULL)
        return;
    struct table_item *item = must_malloc(sizeof *item);
    table_put(&f->seen, item, filter);
    put_filter(&f->text, filter);
}

static bool imports_service(const struct share *importer, const struct account *exporter)
{
    for (size_t i = 0; importer != NULL && i < importer->service_count; i++) {
        if (importer->services[i].exporter->account == exporter)
            return true;
    }
    return false;
}

/* Adds filters for the stored responses on the account's encrypted reply subjects, and for the reports by
 * which servers announce responses that have no stored copy (mqtt/delivery/sealed.h). */
static void add_filters_for_service_replies(struct filters *f, const struct account *a)
{
    char hash[MQTT_NAME_HASH], note[sizeof "$_R_.*.*..*" + MQTT_NAME_HASH];
    hash_name8(a->name, hash);
    snprintf(note, sizeof note, "$_R_.*.*.%.8s.*", hash);
    put_filter(&f->text, slice_str(note));
    put_filter(&f->text, slice_str(note + 1));
}

static void add_import_filters(struct filters *f, const struct account *to, const struct account *from)
{
    const struct share *own = account_share(to), *other = account_share(from);
    for (size_t i = 0; own != NULL && i < own->stream_count; i++) {
        if (own->streams[i].import->exporter == from)
            add_filter_for_pattern(f, own->streams[i].import->subject);
    }
    for (size_t i = 0; other != NULL && i < other->service_count; i++) {
        if (other->services[i].exporter->account == to)
            add_filter_for_pattern(f, other->services[i].local);
    }
    if (imports_service(own, from) || imports_service(other, to))
        add_filters_for_service_replies(f, to);
}

static void add_filters_for_local_interest(struct filters *f, const struct account *a,
                                           const struct table *wants)
{
    const struct share *share = account_share(a);
    for (const struct table_item *w = table_item_after(wants, NULL); w != NULL;
         w = table_item_after(wants, w)) {
        if (mqtt_topic_of_stored_subject(w->key).len > 0)
            add_filter_for_pattern(f, w->key);
    }
    slice source;
    for (size_t i = 0; share != NULL && (source = account_mappings_source(share->mappings, i)).len > 0; i++)
        add_filter_for_pattern(f, source);
}

/* An overlong filter list becomes ">", because a request above the peer's max_payload would never arrive. */
void forward_append_queue_filters(const struct hosted_stream *h, const struct account *from,
                                  const struct table *wants, struct byte_buf *out)
{
    struct filters f = {.takes_all = from == NULL && wants == NULL};
    const int64_t most = (int64_t)atomic_load(&h->shard->node->max_payload) / 2;
    if (from != NULL)
        add_import_filters(&f, h->account, from);
    else if (wants != NULL)
        add_filters_for_local_interest(&f, h->account, wants);
    if (f.takes_all || (int64_t)f.text.len > most)
        put_filter(out, SLICE_LIT(">"));
    else
        buf_slice(out, buf_view(&f.text));
    out->failed |= f.text.failed;
    buf_free(&f.text);
    table_free_items(&f.seen);
}

/* ---- subjects ---- */

struct copies {
    struct delivery *delivery;
    const struct share *share; /* the imports and mappings of the account that gets the copies */
    struct byte_buf *out;
    /* Set only if the message crosses a service import. `reply.topic` is empty without a Response Topic. */
    struct stored_request request;
    int64_t wall;
};

/* Appends to c->out an entry that calls for a stored copy of the message on `topic`, unless c->out has an
 * entry for that topic already. */
static void append_copy_for_topic(const struct copies *c, enum forward_way way, slice topic)
{
    if (!codec_subject_is_literal(topic) || slice_starts(topic, SLICE_LIT("$MQTT.")))
        return;
    for (struct byte_reader r = byte_reader_of(buf_view(c->out)); reader_left(&r) > 0 && !c->out->failed;) {
        take_u8(&r);
        if (slice_eq(mqtt_topic_of_stored_subject(take_bytes(&r, take_uv(&r))), topic))
            return;
        take_bytes(&r, take_uv(&r));
    }
    buf_u8(c->out, (uint8_t)way);
    buf_uv(c->out, sizeof QUEUES_TOPICS - 1 + topic.len);
    buf_slice(c->out, SLICE_LIT(QUEUES_TOPICS));
    buf_slice(c->out, topic);
    SCOPED_BUF reply = {0};
    struct stored_request q = c->request;
    q.reply.deadline = q.reply.threshold < INT64_MAX - c->wall ? c->wall + q.reply.threshold : INT64_MAX;
    if (q.reply.topic.len > 0)
        import_put_sealed_reply_subject(c->delivery, &q, &reply);
    buf_uv(c->out, reply.len);
    buf_slice(c->out, buf_view(&reply));
    c->out->failed |= reply.failed;
}

static slice mapped(const struct copies *c, slice subject)
{
    return delivery_map_subject(c->delivery, c->share, subject);
}

/* Adds to the list in `c` a stored copy for the subject to which the account maps `topic`. If no mapping
 * changes the topic itself, a mapping of "$MQTT.msgs.<topic>" applies. */
static void add_mapped_copy(const struct copies *c, enum forward_way way, slice topic)
{
    const slice live = mapped(c, topic);
    if (!slice_eq(live, topic)) {
        append_copy_for_topic(c, way, live);
        return;
    }
    SCOPED_OUT stored = MUST_JOIN(SLICE_LIT(QUEUES_TOPICS), topic);
    append_copy_for_topic(c, way, mqtt_topic_of_stored_subject(mapped(c, codec_out_slice(&stored))));
}

/* A stream or service import of `pattern`. A matching message gets the subject that `transform` yields, if
 * that is set. Otherwise it keeps its subject if `same` is set, or else gets the subject `fixed`. */
struct import {
    enum forward_way way;
    slice pattern, fixed;
    const struct transform *transform;
    bool same;
};

static void add_imported_copy_to_list(const struct copies *c, const struct import *im, slice subject)
{
    SCOPED_OUT text = {.grow = array_grow_out};
    if (!codec_subject_matches(im->pattern, subject))
        return;
    if (im->transform != NULL)
        transform_apply(im->transform, subject, 0, &text);
    slice local = im->transform != NULL ? codec_out_slice(&text) : im->same ? subject : im->fixed;
    local = mqtt_topic_of_stored_subject(subject).len > 0 ? mqtt_topic_of_stored_subject(local) : local;
    c->out->failed |= !codec_out_ok(&text);
    if (!c->out->failed && local.len > 0)
        (im->way == FORWARD_SERVICE_IMPORT ? add_mapped_copy : append_copy_for_topic)(c, im->way, local);
}

/* Returns `c` with its `request` filled in, for a message that crosses a service import. The request says how
 * responses may return to the message's Response Topic. */
static struct copies with_response_route_filled_in(const struct copies *c, const struct forward_message *m,
                                                   struct sealed_reply terms,
                                                   const struct share_export *export)
{
    struct copies request = *c;
    slice unused;
    terms.topic = SLICE_EMPTY;
    if (!codec_headers_get_unchecked(m->hdr, SLICE_LIT(MQTT_UNVOUCHED), &unused))
        codec_headers_get_unchecked(m->hdr, SLICE_LIT("Nmqtt-Reply"), &terms.topic);
    request.request = (struct stored_request){
        .responder = c->share->account,
        .requestor = m->from,
        .reply = terms,
        .export = export,
        .key = m->key,
        .is_imported = codec_headers_get_unchecked(m->hdr, SLICE_LIT(MQTT_IMPORTED), &unused)};
    return request;
}

/* Adds the stored copy of a response. If the response has a Response Topic of its own, the replies to it
 * cross the same import in the opposite direction. */
static void add_response_copy_to_list(const struct copies *c, const struct forward_message *m,
                                      struct sealed_reply reply)
{
    reply.is_reversed = !reply.is_reversed;
    const struct copies response = with_response_route_filled_in(c, m, reply, NULL);
    add_mapped_copy(&response,
                    reply.response == SHARE_SINGLETON ? FORWARD_SINGLETON_RESPONSE : FORWARD_SERVICE_IMPORT,
                    reply.topic);
}

/* Adds the copies that the account's imports make. As for live messages, an imported message passes a further
 * import only if both are service imports. */
static void add_copies_for_imports(const struct copies *c, const struct forward_message *m)
{
    const struct account *from = m->from;
    const struct share *own = c->share, *other = account_share(from);
    const slice stored = m->subject, topic = mqtt_topic_of_stored_subject(stored);
    slice came = SLICE_EMPTY;
    codec_headers_get_unchecked(m->hdr, SLICE_LIT(MQTT_IMPORTED), &came);
    for (size_t i = 0; own != NULL && came.len == 0 && i < own->stream_count; i++) {
        const struct stream_import *s = own->streams[i].import;
        const struct import im = {FORWARD_STREAM_IMPORT, s->subject, s->local, s->transform, s->same};
        if (s->exporter == from) {
            add_imported_copy_to_list(c, &im, topic);
            add_imported_copy_to_list(c, &im, stored);
        }
    }
    for (size_t i = 0;
         own != NULL && other != NULL && !slice_eq_str(came, "stream") && i < other->service_count; i++) {
        const struct service_import *s = &other->services[i];
        const struct import im = {FORWARD_SERVICE_IMPORT, s->local, s->subject, s->transform, s->same};
        if (s->exporter->account != own->account)
            continue;
        const struct sealed_reply terms = {
            .threshold = s->export->threshold, .response = s->export->response, .granted = s->subject};
        const struct copies request = with_response_route_filled_in(c, m, terms, s->export);
        add_imported_copy_to_list(&request, &im, topic);
        add_imported_copy_to_list(&request, &im, stored);
    }
}

void forward_append_subjects_to_store(struct hosted_stream *h, const struct forward_message *m,
                                      const struct sealed_reply *response, int64_t now, struct byte_buf *out)
{
    const struct copies c = {.delivery = h->shard->delivery,
                             .share = account_share(h->account),
                             .out = out,
                             .wall = stream_wall(h->engine, now)};
    if (!codec_subject_is_literal(mqtt_topic_of_stored_subject(m->subject)))
        return;
    if (response != NULL && c.share != NULL)
        add_response_copy_to_list(&c, m, *response);
    if (m->from == NULL)
        add_mapped_copy(&c, FORWARD_DOMAIN, mqtt_topic_of_stored_subject(m->subject));
    else
        add_copies_for_imports(&c, m);
}

/* ---- headers ---- */

/* The header QUEUES_VIA lists the accounts or the domains that the message has passed. A hop to another
 * domain clears the accounts, because their names are local. A hop to another account clears the domains,
 * because the message must still reach the new account in those domains. */
bool forward_write_headers(const struct forward_message *m, slice hdr, enum forward_way way, bool keeps_id,
                           slice reply, struct byte_buf *out)
{
    const bool is_singleton = way == FORWARD_SINGLETON_RESPONSE,
               is_service = is_singleton || way == FORWARD_SERVICE_IMPORT;
    const slice from = m->target;
    slice via = SLICE_EMPTY;
    codec_headers_get_unchecked(hdr, SLICE_LIT(QUEUES_VIA), &via);
    const uint8_t hops = via.len > 0 && via.ptr[0] > '0' ? via.ptr[0] : '0';
    if (hops >= '9')
        return false;
    mqtt_put_inherited_header_lines(
        hdr, (keeps_id && !is_singleton ? MQTT_KEEPS_ID : 0u) | (!is_service ? MQTT_KEEPS_REPLY : 0u), out);
    if (is_singleton) {
        buf_slice(out, SLICE_LIT("Nats-Msg-Id:" SEALED_ID_PREFIX));
        buf_slice(out, slice_first(import_get_sealed_reply_token(mqtt_topic_of_stored_subject(m->subject)),
                                   SEALED_ID));
        buf_slice(out, SLICE_LIT("\r\n"));
    }
    if (reply.len > 0) {
        buf_slice(out, SLICE_LIT("Nmqtt-Reply:"));
        buf_slice(out, reply);
        buf_slice(out, SLICE_LIT("\r\n"));
    }
    buf_slice(out, SLICE_LIT(QUEUES_VIA ":"));
    buf_u8(out, (uint8_t)(hops + 1));
    if (via.len > 2 && via.ptr[2] == from.ptr[0])
        buf_slice(out, slice_from(via, 1));
    buf_u8(out, ' ');
    buf_slice(out, from);
    buf_slice(out, way == FORWARD_STREAM_IMPORT ? SLICE_LIT("\r\n" MQTT_IMPORTED ":stream")
                   : is_service                 ? SLICE_LIT("\r\n" MQTT_IMPORTED ":service")
                                                : SLICE_EMPTY);
    buf_slice(out, SLICE_LIT("\r\n\r\n"));
    return true;
}

/* ---- republishing ---- */

/* Writes the stored copy of a republished message, and returns whether it had a receiver. If the copy has a
 * Response Topic, the header MQTT_UNVOUCHED stops service imports from routing responses to it. That matches
 * the live message, which has no reply subject. */
static bool store_copy_of_republished_msg(struct hosted_stream *h, const struct stream_message *m,
                                          unsigned keeps)
{
    SCOPED_BUF hdr = {0};
    mqtt_put_inherited_header_lines(m->hdr, keeps | MQTT_KEEPS_REPLY, &hdr);
    if (!hdr.failed && memmem(hdr.ptr, hdr.len, "Nmqtt-Reply", sizeof "Nmqtt-Reply" - 1) != NULL)
        buf_slice(&hdr, SLICE_LIT(MQTT_UNVOUCHED_LINE));
    buf_slice(&hdr, SLICE_LIT("\r\n"));
    const struct js_outgoing out = {
        .to = m->subject, .reply = m->reply, .hdr = buf_view(&hdr), .data = m->data};
    const struct message copy = {.subject = out.to, .reply = out.reply, .hdr = out.hdr, .data = out.data};
    return !hdr.failed && (mqtt_relay_submit_copy(h->shard->delivery, h->account, &copy, NULL) ||
                           js_shard_send(h->shard, h->account, &out) == DELIVERY_YES);
}

static bool does_domain_have_mqtt_msgs(const struct hosted_stream *h)
{
    bool unused;
    return catalog_find_capturing_stream(h->shard->node->meta, h->account->name, SLICE_LIT(QUEUES_TOPICS "_"),
                                         &unused) != 0;
}

/* Writes a stored copy whose publisher awaits a PubAck. If this domain has no $MQTT_msgs, it replies at once,
 * because a publisher does not wait for another domain. The reply subject has a struct queue_order that is
 * meant for the republishing stream, so its kind token is changed from MS to MR, which makes $MQTT_msgs
 * ignore that. The publisher's server matches replies by the last token only. */
static void send_copy_with_reply_subject(struct hosted_stream *h, struct stream_message m)
{
    if (slice_starts(m.reply, SLICE_LIT(MQTT_COPIES_REPLY))) {
        const uint8_t *dot = memrchr(m.reply.ptr, '.', m.reply.len);
        /* If the subscription fails, no PubAck arrives, and the copy is sent again. */
        (void)js_subscribe(&h->box, h->account, &h->mqtt.copied, HOSTED_TAG_COPIED, "%.*s.*",
                           (int)(dot - m.reply.ptr), (const char *)m.reply.ptr);
    }
    if (!does_domain_have_mqtt_msgs(h)) {
        js_shard_send(h->shard, h->account, &(struct js_outgoing){.to = m.reply});
        return;
    }
    SCOPED_OUT reply = MUST_JOIN(m.reply);
    uint8_t *order = memmem(reply.ptr, reply.len, ".MS.", 4);
    if (order != NULL)
        order[2] = 'R';
    m.reply = codec_out_slice(&reply);
    store_copy_of_republished_msg(h, &m,
                                  MQTT_KEEPS_ID); /* If this fails, the publisher gets no ack and retries. */
}

/* Returns whether the republished message gets a stored copy. With a reply subject, a PubAck is awaited. */
bool hosted_mqtt_store_republished_copy(struct hosted_stream *h, const struct stream_message *m)
{
    if (!mqtt_copy_is_announced(m->hdr))
        return false;
    if (m->reply.len > 0 && mqtt_topic_of_stored_subject(m->subject).len > 0)
        send_copy_with_reply_subject(h, *m);
    if (stream_kind_is_reserved(h->kind) || m->subject.ptr[0] == '$')
        return false;
    if (m->reply.len > 0 && does_domain_have_mqtt_msgs(h))
        return true;
    SCOPED_OUT subject = MUST_JOIN(SLICE_LIT(QUEUES_TOPICS), m->subject);
    return store_copy_of_republished_msg(
        h, &(struct stream_message){.subject = codec_out_slice(&subject), .hdr = m->hdr, .data = m->data}, 0);
}

/* ---- sites ---- */

void forward_get_own_domain_hash(const struct js_node_options *o, char out[MQTT_NAME_HASH])
{
    if (o->mqtt_site)
        mqtt_site_hash(o->server, out);
    else
        hash_name8(o->domain, out);
}
