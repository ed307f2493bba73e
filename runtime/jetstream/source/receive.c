/* Handles what the origin's consumer delivers: messages, heartbeats and flow control requests. */
#include "account/reply_prefix.h"
#include "base/log.h"
#include "jetstream/source/source_private.h"
#include "jetstream/stream/loops.h"
#include "store/format/record.h"
#include "store/msg_ttl.h"

#include <inttypes.h>
#include <midge/ack.h>
#include <midge/headers.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

#define NEAR 10   /* A mirror counts as nearly current with fewer pending messages than this. */
#define FAR  1000 /* A nearly current mirror stops counting as such at this many pending messages. */
#define STALLS_BEFORE_WARNING \
    3 /* The consecutive heartbeats that report a stall before it is logged as an error. */

/* ---- headers ---- */

/* Returns the headers without those that were addressed to the origin. */
static slice without_origin_headers(struct sourcing *s, enum copy_kind kind, slice hdr)
{
    struct codec_out *out = &s->hdr[0];
    out->len = 0;
    bool any = copy_header_lines(out, kind, hdr, NULL);
    if (!codec_out_ok(out)) /* The caller's has_memory check then refuses the message. */
        return SLICE_EMPTY;
    /* "NATS/1.0" and an empty line are no headers. */
    return !any ? hdr : out->len <= sizeof "NATS/1.0\r\n\r\n" - 1 ? SLICE_EMPTY : codec_out_slice(out);
}

/* Returns the headers with this field added, in the engine's buffer: "Nats-Stream-Source: <stream> <seq>
 * <filter> <destination> <subject>[ <identity>]". */
static slice with_source(struct upstream *in, slice hdr, uint64_t seq, slice subject)
{
    struct sourcing *s = in->all;
    struct codec_out *value = &s->text, *out = &s->hdr[1];
    slice name = codec_out_slice(&in->name), identity = codec_out_slice(&in->identity);
    size_t first = (size_t)((const uint8_t *)memchr(name.ptr, ' ', name.len) - name.ptr) + 1;
    char number[24];
    value->len = out->len = 0;
    codec_out_put(value, slice_first(name, first));
    codec_out_put(value, slice_make(number, (size_t)snprintf(number, sizeof number, "%" PRIu64, seq)));
    codec_out_byte(value, ' ');
    codec_out_put(value, slice_from(name, first));
    codec_out_byte(value, ' ');
    codec_out_put(value, subject);
    if (identity.len > 0) {
        codec_out_byte(value, ' ');
        codec_out_put(value, identity);
    }
    codec_headers_set_unchecked(out, hdr, SLICE_LIT("Nats-Stream-Source"), codec_out_slice(value));
    return codec_out_slice(out);
}

/* Returns the headers with the origin's time added, unless `time` is STORE_TIME_NONE. `hdr` must be the
 * result of with_source. */
static slice with_time(struct sourcing *s, slice hdr, int64_t time)
{
    char number[24];
    if (time == STORE_TIME_NONE || !codec_out_ok(&s->hdr[0]) || !codec_out_ok(&s->hdr[1]))
        return hdr;
    s->hdr[0].len = 0;
    codec_headers_set_unchecked(
        &s->hdr[0], hdr, SLICE_LIT(SOURCE_TIME_HEADER),
        slice_make(number, (size_t)snprintf(number, sizeof number, "%" PRId64, time)));
    return codec_out_slice(&s->hdr[0]);
}

/* Adds the final empty line to headers that lack it, if a file store would otherwise refuse the message.
 * `hdr` must be the result of without_origin_headers. */
static slice terminate_header_block(struct sourcing *s, slice hdr, slice data)
{
    struct codec_out *out = &s->hdr[1];
    if (s->config->storage != STORE_FILE || hdr.len == 0 || !record_headers_end_elsewhere(hdr, data))
        return hdr;
    out->len = 0;
    codec_out_put(out, hdr);
    codec_out_put(out, record_bytes_to_terminate_headers(hdr));
    return codec_out_slice(out);
}

static slice transformed(struct upstream *in, slice subject)
{
    struct codec_out *out = &in->all->subject;
    uint64_t random;
    for (size_t i = 0; i < in->transform_count; i++) {
        if (!transform_matches(in->transforms[i], subject))
            continue;
        in->all->options.sink.random(in->all->options.sink.ctx, &random, sizeof random);
        out->len = 0;
        transform_apply(in->transforms[i], subject, random, out);
        /* An empty result keeps the subject, as in map_input. */
        return out->len > 0 ? codec_out_slice(out) : subject;
    }
    return subject;
}

static bool has_memory(const struct sourcing *s)
{
    return codec_out_ok(&s->hdr[0]) && codec_out_ok(&s->hdr[1]) && codec_out_ok(&s->subject) &&
           codec_out_ok(&s->path);
}

/* ---- storing ---- */

/* Removes the message that a delete marker replaces, as the origin has done. A mirror's own expiry or the
 * marker's rollup would come after its limits have evicted another message. Returns false if the marker has
 * to wait. */
static bool make_room_for_marker(const struct sourcing *s, const struct stream_entry *marker, int64_t now)
{
    const struct stream_config *c = s->config;
    const struct stream_message *m = &marker->message;
    struct store_msg last;
    if ((c->max_msgs <= 0 && c->max_bytes <= 0) ||
        msg_header(m->hdr, SLICE_LIT("Nats-Marker-Reason")).len == 0 ||
        codec_subject_has_wildcard(m->subject))
        return true;
    enum store_rc rc = store_load_last(stream_store(s->options.stream), m->subject, &last);
    if (rc != STORE_OK)
        return rc != STORE_AGAIN;
    int64_t ttl = c->allow_msg_ttl ? msg_ttl(last.hdr) : 0;
    bool rolls_up = c->allow_rollup_hdrs && !c->deny_purge &&
                    slice_eq_str(msg_header(m->hdr, SLICE_LIT("Nats-Rollup")), "sub");
    const struct stream_entry removal = {.kind = STREAM_REMOVE, .sourced = true, .seq = last.seq};
    return !(rolls_up || (ttl > 0 && msg_expires(last.ts, ttl) <= marker->ts)) ||
           stream_ingest(s->options.stream, &removal, now) != STREAM_LATER;
}

static enum stream_applied store(struct upstream *in, const struct codec_ack_reply *r,
                                 const struct sourcing_msg *l, struct js_failure *why, int64_t now)
{
    struct sourcing *s = in->all;
    bool mirror = upstream_is_mirror(in);
    if (!stream_keeps_up(s->options.stream, l->hdr.len + l->data.len))
        return STREAM_LATER;
    enum copy_kind kind = mirror ? COPY_MIRROR : COPY_SOURCE;
    slice hdr = without_origin_headers(s, kind, l->hdr);
    struct origin_times times = {0};
    if (mirror) {
        hdr = terminate_header_block(s, hdr, l->data);
    } else {
        bool is_copy = msg_header(hdr, SLICE_LIT("Nats-Stream-Source")).len > 0;
        hdr = with_time(s, with_source(in, hdr, r->stream_seq, l->subject),
                        upstream_time_to_record(in, r->timestamp, now));
        /* Only a message that the origin had itself copied from a stream needs the check for a cycle. */
        const struct stream_message m = {.subject = l->subject, .hdr = hdr, .data = l->data};
        s->path.len = 0;
        if (is_copy && has_memory(s) && !loop_add_stream_to_path_header(s->options.stream, &m, &s->path, now))
            return STREAM_DUPLICATE;
        hdr = s->path.len > 0 && has_memory(s) ? codec_out_slice(&s->path) : hdr;
        times = upstream_times_with(in, r->timestamp);
    }
    const struct stream_entry e = {
        .kind = STREAM_STORE,
        .sourced = true,
        .copy = kind,
        .decision.origin = times,
        .mirrored = mirror,
        .seq = mirror ? r->stream_seq : 0,
        .ts = mirror ? r->timestamp : STORE_TIME_NONE,
        .message = {.subject = transformed(in, l->subject), .hdr = hdr, .data = l->data},
        .why = why};
    if (!has_memory(s)) {
        js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
        return STREAM_REFUSED;
    }
    if (mirror && !make_room_for_marker(s, &e, now))
        return STREAM_LATER;
    return stream_ingest(s->options.stream, &e, now);
}

/* Returns the text of the limit that refused a message, or NULL. A full stream is no error: the upstream
 * requests the message again. */
static const char *limit_of(const struct js_failure *why)
{
    static const enum store_rc full[] = {STORE_MAX_MSGS, STORE_MAX_BYTES, STORE_MAX_PER_SUBJECT};
    for (size_t i = 0; i < countof(full); i++) {
        if (strcmp(why->text, store_rc_text(full[i])) == 0)
            return store_rc_text(full[i]);
    }
    return NULL;
}

static void on_store_refused(struct upstream *in, const struct js_failure *why, int64_t now)
{
    const struct sourcing *s = in->all;
    slice stream = s->config->name;
    in->full = limit_of(why);
    if (in->full == NULL) {
        in->error = *why;
        source_log(s, 2, "Error processing inbound %s '%.*s' for '%.*s' > '%.*s': %s",
                   upstream_is_mirror(in) ? "mirror" : "source", (int)in->config->name.len,
                   (const char *)in->config->name.ptr, (int)s->account.len, (const char *)s->account.ptr,
                   (int)stream.len, (const char *)stream.ptr, why->text);
    }
    /* The subscription stays, because the origin keeps the messages that were already stored here until it
     * gets a flow control reply. */
    if (in->acknowledges)
        upstream_pause(in, now);
    else
        upstream_retry(in, false, now);
}

/* Makes the mirror skip the sequences before the delivered message, which the origin no longer has or does
 * not send. Returns false if the skip was not applied. */
static bool skip_to(struct upstream *in, const struct codec_ack_reply *r, int64_t now)
{
    const struct stream_entry e = {
        .kind = STREAM_SKIP, .seq = in->seq + 1, .count = r->stream_seq - 1 - in->seq};
    if (e.count == 0)
        return true;
    if (stream_ingest(in->all->options.stream, &e, now) != STREAM_APPLIED)
        return false;
    upstream_note_gap(in, r->stream_seq);
    upstream_advance(in, r->stream_seq - 1, r->timestamp, false);
    return true;
}

static void clear_stall(struct upstream *in)
{
    in->stalled.len = 0;
    in->stalls = 0;
    if (in->error.error == JS_ERR_SOURCE_CONSUMER_FLOW_CONTROL_STALLED)
        in->error.error = JS_OK;
}

static void set_near(struct upstream *in, bool near, uint64_t pending)
{
    bool complete = near || (in->complete && pending < FAR);
    in->near = near;
    in->unrecorded |= complete != in->complete && in->all->config->mirror_direct;
    in->complete = complete;
}

static void note_lag(struct upstream *in, uint64_t pending)
{
    in->lag = pending > 0 ? pending - 1 : 0;
    set_near(in, in->check.step == CHECK_DONE && pending < (in->near ? FAR : NEAR), pending);
    in->idle |= pending == 0;
    in->has_backlog = pending > 0;
}

static bool take_message(struct upstream *in, const struct codec_ack_reply *r, const struct sourcing_msg *l,
                         int64_t now)
{
    struct js_failure why = {0};
    if (r->delivered > 1 || (r->consumer_seq == in->delivery && r->stream_seq == in->seq &&
                             r->timestamp == in->last.ts)) /* The delivery repeats a message. */
        return true;
    if (r->consumer_seq != in->delivery + 1) { /* A delivery is missing, or the consumer has restarted. */
        upstream_retry(in, false, now);
        return true;
    }
    if (in->check.step != CHECK_DONE && !verify_message(in, r, l, now))
        return true;
    if (r->stream_seq <= in->seq) {
        in->delivery++;
        note_lag(in, r->pending);
        return true;
    }
    if (upstream_is_mirror(in) && !skip_to(in, r, now)) {
        upstream_retry(in, false, now);
        return true;
    }
    bool copied = handover_has_copied(in, r, l->subject) || former_origin_was_msg_copied(in, r);
    switch (copied ? STREAM_DUPLICATE : store(in, r, l, &why, now)) {
    case STREAM_LATER:
        return false;
    case STREAM_APPLIED:
        break;
    case STREAM_DUPLICATE:
        in->unrecorded = true;
        break;
    case STREAM_REFUSED:
    case STREAM_BROKEN:
        in->lag = r->pending + 1;
        in->has_backlog = true;
        on_store_refused(in, &why, now);
        return true;
    }
    upstream_note_gap(in, r->stream_seq);
    upstream_advance(in, r->stream_seq, r->timestamp, true);
    in->delivery = r->consumer_seq;
    in->recreated = false;
    /* The origin has kept all messages that it stored after the attachment. */
    in->unawaited &= r->timestamp <= in->attached_at;
    in->full = NULL;
    note_lag(in, r->pending);
    clear_stall(in);
    return true;
}

/* ---- flow control and heartbeats ---- */

static void put_number(struct codec_out *out, slice name, uint64_t value)
{
    char text[24];
    codec_headers_field_unchecked(out, name,
                                  slice_make(text, (size_t)snprintf(text, sizeof text, "%" PRIu64, value)));
}

/* Returns whether the subject is $JS.FC.[<domain>.<account hash>.]<stream>.<consumer>.<id> of the upstream's
 * consumer. A client can pose as the origin, and no permission applies to what the server publishes. */
static bool is_flow_subject(const struct upstream *in, slice subject)
{
    enum { SHORT = 5, LONG = 7 };
    slice rest = reply_prefix_strip(subject), tokens[LONG + 1];
    size_t count = 0;
    if (!codec_subject_is_destination(subject) || !slice_starts(rest, SLICE_LIT("$JS.FC.")))
        return false;
    while (count <= LONG && codec_subject_token(&rest, &tokens[count]))
        count++;
    return (count == SHORT || count == LONG) && slice_eq(tokens[count - 3], in->config->name) &&
           slice_eq(tokens[count - 2], codec_out_slice(&in->consumer));
}

void upstream_confirm(struct upstream *in)
{
    const struct sourcing *s = in->all;
    char block[160];
    struct codec_out hdr = codec_out_on(block, sizeof block);
    /* After a failed write the stream may have lost the copies that the reply would acknowledge. */
    if (in->flow_reply.len == 0 || !stream_is_durable(s->options.stream, 0) ||
        s->losses != stream_losses(s->options.stream))
        return;
    uint64_t coming =
        stream_last_proposed(s->options.stream); /* This can be below `in->safe` if a proposal was refused. */
    if (stream_visible(s->options.stream) < (coming < in->safe ? coming : in->safe) ||
        !stream_has_committed(s->options.stream, in->proposals))
        return;
    codec_headers_begin(&hdr, 0, SLICE_EMPTY);
    put_number(&hdr, SLICE_LIT("Nats-Last-Consumer"), in->flow_delivery);
    put_number(&hdr, SLICE_LIT("Nats-Last-Stream"), in->flow_seq);
    codec_headers_end(&hdr);
    s->options.sink.send(
        s->options.sink.ctx,
        &(struct stream_message){.subject = codec_out_slice(&in->flow_reply), .hdr = codec_out_slice(&hdr)});
    in->flow_reply.len = 0;
}

static void on_flow_request(struct upstream *in, slice reply)
{
    const struct sourcing_sink *sink = &in->all->options.sink;
    if (!is_flow_subject(in, reply))
        return;
    if (in->check.step != CHECK_DONE) { /* an empty reply opens the window and acknowledges nothing */
        sink->send(sink->ctx, &(struct stream_message){.subject = reply});
        return;
    }
    in->flow_reply.len = 0;
    codec_out_put(&in->flow_reply, reply);
    in->flow_delivery = in->delivery;
    in->flow_seq = in->seq;
    in->safe = stream_last_proposed(in->all->options.stream);
    in->proposals = stream_proposal_mark(in->all->options.stream);
    upstream_confirm(in);
}

/* Handles a heartbeat which says that the origin still waits for a flow control reply. Another reply reopens
 * its window. If that does not help after a few heartbeats, a warning is logged, because an import is then
 * probably missing. */
static void on_stalled_heartbeat(struct upstream *in, slice reply)
{
    const struct sourcing *s = in->all;
    slice stream = s->config->name;
    if (!is_flow_subject(in, reply))
        return;
    if (in->flow_reply.len > 0)
        /* The origin has to wait, because the messages that the reply would let it remove are not durable
         * here yet. */
        return;
    if (!slice_eq(reply, codec_out_slice(&in->stalled))) {
        clear_stall(in);
        codec_out_put(&in->stalled, reply);
    }
    if (++in->stalls == STALLS_BEFORE_WARNING) {
        js_fail(&in->error, JS_ERR_SOURCE_CONSUMER_FLOW_CONTROL_STALLED);
        source_log(s, 2,
                   "JetStream stream '%.*s > %.*s' %s '%.*s' is stalled on flow control, replies are not "
                   "reaching the "
                   "consumer",
                   (int)s->account.len, (const char *)s->account.ptr, (int)stream.len,
                   (const char *)stream.ptr, upstream_is_mirror(in) ? "mirror" : "source",
                   (int)in->config->name.len, (const char *)in->config->name.ptr);
    }
    s->options.sink.send(s->options.sink.ctx, &(struct stream_message){.subject = reply});
}

/* Handles a heartbeat of the origin's consumer. The return value is as for sourcing_receive. */
static bool handle_origin_heartbeat(struct upstream *in, slice hdr, int64_t now)
{
    slice value;
    char last[24];
    int n = snprintf(last, sizeof last, "%" PRIu64, in->delivery);
    if (codec_headers_get_unchecked(hdr, SLICE_LIT("Nats-Last-Consumer"), &value) && value.len > 0 &&
        !slice_eq(value, slice_make(last, (size_t)n)))
        upstream_renew(in, now); /* A delivery is missing, or the consumer has restarted. */
    else if (!contents_compare_on_heartbeat(in, hdr, now))
        return false;
    else if (codec_headers_get_unchecked(hdr, SLICE_LIT("Nats-Consumer-Stalled"), &value) && value.len > 0)
        on_stalled_heartbeat(in, value);
    else if (in->check.step == CHECK_DONE || verify_idle(in, now)) { /* The origin has nothing to send. */
        clear_stall(in);
        in->full = NULL;
        set_near(in, in->check.step == CHECK_DONE, 0);
        in->idle = true;
        in->has_backlog = false;
    }
    return true;
}

bool upstream_receive(struct upstream *in, const struct sourcing_msg *l, int64_t now)
{
    struct codec_ack_reply r;
    upstream_note_pause(in, now);
    in->last_received = now;
    upstream_set_absent(in, false);
    if (l->data.len == 0 && slice_starts(l->hdr, SLICE_LIT("NATS/1.0 100 "))) {
        if (l->reply.len > 0)
            on_flow_request(in, l->reply);
        else if (in->state == UPSTREAM_RUNNING)
            return handle_origin_heartbeat(in, l->hdr, now);
        return true;
    }
    if (!codec_ack_reply_read(l->reply, &r) || !slice_eq(r.consumer, codec_out_slice(&in->consumer)))
        return true; /* The message is from an earlier consumer. */
    return in->state != UPSTREAM_RUNNING || take_message(in, &r, l, now);
}
