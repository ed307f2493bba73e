/* Sends replies in order, each after the changes that it reports are durable. */
#include "jetstream/stream/holder.h"
#include "jetstream/stream/stream_private.h"
#include "jetstream/stream/service.h"
#include "store/sync_mode.h"

uint64_t reply_mark(const struct stream *s)
{
    struct store_progress p;
    if (is_replicated(s))
        return 0; /* An applied entry is already committed. */
    store_progress(s->store, &p);
    return p.written == p.durable ? 0 : p.written;
}

static bool is_due(const struct stream *s, const struct reply_item *it)
{
    struct store_progress p;
    if (it->mark == 0 || s->removal != NULL)
        return s->removal == NULL;
    if (it->needs_sync)
        return store_is_synced(s->store, it->mark);
    store_progress(s->store, &p);
    return it->mark <= p.durable;
}

static void emit(struct stream *s, const struct reply_item *it)
{
    if (it->kind == REPLY_REPUBLISH)
        s->options.sink.republish(s->options.sink.ctx, &it->message);
    else
        s->options.sink.answer(s->options.sink.ctx, &it->message);
}

static void send_or_queue(struct stream *s, const struct reply_item *it)
{
    if (s->waiting.len == 0 && is_due(s, it)) {
        emit(s, it);
    } else if (!reply_queue_put(&s->waiting, it)) {  /* The client retries after its timeout. */
        fast_batches_fail(s, 0, 0, STORE_NO_MEMORY); /* The reply may have reported a gap or a refusal. */
        stream_log(s, 3, "Out of memory for a reply on stream '%.*s'", (int)s->config.name.len,
                   (const char *)s->config.name.ptr);
    }
}

void reply_despite_no_ack(struct stream *s, slice reply, slice payload, uint64_t mark)
{
    if (reply.len > 0 && s->leads)
        send_or_queue(s, &(struct reply_item){.kind = REPLY_PUBACK,
                                              .mark = mark,
                                              .message = {.subject = reply, .data = payload}});
}

void send_puback_when_durable(struct stream *s, slice reply, slice payload, uint64_t seq)
{
    send_or_queue(s, &(struct reply_item){.kind = REPLY_PUBACK,
                                          .mark = reply_mark(s),
                                          .seq = seq,
                                          .message = {.subject = reply, .data = payload}});
}

void reply_when_synced(struct stream *s, slice reply, slice payload)
{
    struct store_progress p;
    store_progress(s->store, &p);
    send_or_queue(s, &(struct reply_item){.kind = REPLY_PUBACK,
                                          .mark = p.written,
                                          .needs_sync = true,
                                          .message = {.subject = reply, .data = payload}});
}

void reply_to_publisher(struct stream *s, slice reply, slice payload, uint64_t mark)
{
    if (!s->config.no_ack)
        reply_despite_no_ack(s, reply, payload, mark);
}

void reply_republish(struct stream *s, const struct stream_message *m, uint64_t mark)
{
    send_or_queue(s, &(struct reply_item){.kind = REPLY_REPUBLISH, .mark = mark, .message = *m});
}

/* Writes a PubAck with an error: {"error":{...},"stream":"S","seq":0} */
void reply_write_failure(slice stream, const struct js_failure *f, struct codec_out *out)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    codec_json_key(&w, SLICE_LIT("error"));
    js_failure_write(&w, f);
    codec_json_put_string(&w, "stream", stream);
    codec_json_put_uint(&w, "seq", 0);
    codec_json_object_end(&w);
}

void reply_to_get(struct stream *s, const struct stream_message *m)
{
    send_or_queue(s, &(struct reply_item){.kind = REPLY_GET, .mark = reply_mark(s), .message = *m});
}

/* Returns whether the refusal rests on the stream's contents, which a later leader may have changed. The
 * refusal of a second write in flight states no sequence and only asks for a retry, so it needs no quorum. */
static bool is_conflict(const struct js_failure *f)
{
    static const enum store_rc limits[] = {STORE_MAX_MSGS, STORE_MAX_BYTES, STORE_MAX_PER_SUBJECT};
    for (size_t i = 0; f->error == JS_ERR_STREAM_STORE_FAILED && i < countof(limits); i++) {
        if (strcmp(f->text, store_rc_text(limits[i])) == 0)
            return true;
    }
    return f->error == JS_ERR_STREAM_WRONG_LAST_SEQUENCE || f->error == JS_ERR_STREAM_WRONG_LAST_MSG_ID ||
           f->error == JS_ERR_ACCOUNT_RESOURCES_EXCEEDED;
}

struct stream_service stream_service(const struct stream *s)
{
    struct store_progress p;
    store_progress(s->store, &p);
    return (struct stream_service){.has_unconfirmed = s->waiting.len > 0 || s->inflight.msgs > 0,
                                   .progress = is_replicated(s) ? s->landed : p.durable,
                                   .goal = is_replicated(s) ? s->landed + s->inflight.msgs : p.written,
                                   .size_refusals = s->size_refusals,
                                   .mqtt_refusals = s->mqtt.refusals};
}

void reply_error(struct stream *s, slice reply, const struct js_failure *f, uint64_t mark)
{
    uint8_t text[STREAM_FAILURE_MAX];
    struct codec_out out = codec_out_on(text, sizeof(text));
    if (f->error == JS_ERR_ACCOUNT_RESOURCES_EXCEEDED ||
        (f->error == JS_ERR_STREAM_STORE_FAILED && strcmp(f->text, store_rc_text(STORE_MAX_BYTES)) == 0))
        s->size_refusals++;
    if (!mqtt_hooks.stream.refuse(s, reply, f, &out))
        reply_write_failure(s->config.name, f, &out);
    if (!is_conflict(f) || !is_replicated(s) || s->options.sink.conflict == NULL)
        reply_to_publisher(s, reply, codec_out_slice(&out), mark);
    else if (reply.len > 0 && s->leads && !s->config.no_ack)
        s->options.sink.conflict(s->options.sink.ctx,
                                 &(struct stream_message){.subject = reply, .data = codec_out_slice(&out)});
}

struct stream_message stream_overload_reply(slice stream, uint8_t text[STREAM_FAILURE_MAX])
{
    struct js_failure why = {0};
    struct codec_out out = codec_out_on(text, STREAM_FAILURE_MAX);
    js_fail(&why, JS_ERR_STREAM_TOO_MANY_REQUESTS);
    reply_write_failure(stream, &why, &out);
    return (struct stream_message){.hdr = SLICE_LIT("NATS/1.0 429 Too Many Requests\r\n\r\n"),
                                   .data = codec_out_slice(&out)};
}

/* Sends an error in place of a queued reply whose write has failed. A queued republish is dropped, and the
 * error goes to its reply subject if it has one (mqtt/stream/republish.c). */
static void emit_write_failure(struct stream *s, const struct reply_item *it)
{
    struct js_failure f = {0};
    js_fail_text(&f, JS_ERR_STREAM_STORE_FAILED, "%s", store_rc_text(it->failed));
    if (it->kind == REPLY_CALLBACK) {
        it->done(it->ctx, &f, 0);
    } else if (it->kind == REPLY_GET) {
        s->options.sink.answer(
            s->options.sink.ctx,
            &(struct stream_message){.subject = it->message.subject,
                                     .hdr = SLICE_LIT("NATS/1.0 500 Write Failed\r\n\r\n")});
    } else if (it->kind == REPLY_PUBACK || it->message.reply.len > 0) {
        const slice to = it->kind == REPLY_PUBACK ? it->message.subject : it->message.reply;
        uint8_t text[STREAM_FAILURE_MAX];
        struct codec_out out = codec_out_on(text, sizeof(text));
        reply_write_failure(s->config.name, &f, &out);
        s->options.sink.answer(s->options.sink.ctx,
                               &(struct stream_message){.subject = to, .data = codec_out_slice(&out)});
    }
}

void reply_send_due(struct stream *s)
{
    struct reply_item it;
    owed_settle(s, false);
    while (reply_queue_first(&s->waiting, &it) && (it.failed != STORE_OK || is_due(s, &it))) {
        if (it.kind == REPLY_CALLBACK) { /* The callback may call the stream, and so add to the queue. */
            reply_queue_drop_first(&s->waiting);
            if (it.failed == STORE_OK)
                it.done(it.ctx, NULL, it.count);
            else
                emit_write_failure(s, &it);
            continue;
        }
        if (it.failed == STORE_OK)
            emit(s, &it);
        else
            emit_write_failure(s, &it);
        reply_queue_drop_first(&s->waiting);
    }
    /* One fsync serves all the replies that are waiting now. */
    if (reply_queue_first(&s->waiting, &it) && it.needs_sync && s->removal == NULL &&
        !s->sync.holds_writers && stream_begin_sync(s))
        stream_wake(s, STREAM_NOW);
}

void stream_when_durable(struct stream *s, stream_done_fn done, void *ctx, uint64_t count)
{
    struct reply_item it = {
        .kind = REPLY_CALLBACK, .mark = reply_mark(s), .done = done, .ctx = ctx, .count = count};
    struct reply_item first;
    if (s->consumer_registry.holder != NULL)
        s->consumer_registry.holder->removal_mark = it.mark;
    if (!reply_queue_first(&s->waiting, &first) && is_due(s, &it)) {
        done(ctx, NULL, count);
    } else if (!reply_queue_put(&s->waiting, &it)) {
        it.failed = STORE_NO_MEMORY;
        emit_write_failure(s, &it);
    }
}
