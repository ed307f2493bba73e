/* Redrives dead letters to this consumer, and releases the keys that stopped at one (docs/ordering.md).
 *
 * A redrive reads the dead-letter stream through the JetStream API, one letter at a time:
 *
 *   1. It makes the message pending again with the mark CONSUMER_REDRIVING, if the stream still has it.
 *      Otherwise it stores the letter in the stream, addressed to this consumer (dead_copy.h).
 *   2. It deletes the letter. The owner sends that request only after step 1 is committed.
 *   3. When the request ends, the marked messages become CONSUMER_WAITING and are delivered like any other.
 *
 * A repeated request therefore delivers nothing twice: a marked message does not go out while its letter
 * exists, and a stored one has a message id. A request that reaches the end of the dead-letter stream also
 * performs step 3 for the marks that an interrupted one has left. */
#include "jetstream/consumer/consumer_private.h"

#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/consumer/dead_copy.h"

#include <midge/subject.h>
#include <stdio.h>

#define REPLY_TIMEOUT (2 * SEC)
#define PAGE_TIME     (2 * SEC) /* after which a request ends with `more`, before its client gives up */
#define READ_RETRY    (10 * MS)
#define RELEASE_STEP  1024
#define TOKEN_BIT     (UINT64_C(1) << 63) /* distinguishes the replies from those to dead letters */
#define BODY_MAX      4096

struct body {
    void *memory;
    slice key, stream, domain;
    uint64_t start_seq, max;
    bool has_key; /* The empty key is a key like any other. */
};
static const struct codec_json_field body_rows[] = {
    CODEC_JSON_FIELD_HAS(struct body, key, has_key, "key", CODEC_JSON_T_STRING, KEEP),
    FIELD(struct body, stream, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct body, domain, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct body, start_seq, CODEC_JSON_T_UINT, KEEP),
    FIELD(struct body, max, CODEC_JSON_T_UINT, KEEP),
};
static const struct codec_json_table body_table =
    CODEC_JSON_TABLE("server.JSApiConsumerRedriveRequest", struct body, body_rows);

/* The fields of all replies that a redrive gets. */
struct refusal {
    int64_t err_code;
    slice description;
};
struct letter {
    uint64_t seq;
    slice hdrs, data;
};
struct api_reply {
    void *memory;
    struct refusal error;
    struct letter message;
    struct codec_json_strings streams;
    bool has_error, has_message;
};
static const struct codec_json_field refusal_rows[] = {
    FIELD(struct refusal, err_code, CODEC_JSON_T_INT, KEEP),
    FIELD(struct refusal, description, CODEC_JSON_T_STRING, KEEP),
};
static const struct codec_json_table refusal_table =
    CODEC_JSON_TABLE("server.ApiError", struct refusal, refusal_rows);
static const struct codec_json_field letter_rows[] = {
    FIELD(struct letter, seq, CODEC_JSON_T_UINT, KEEP),
    FIELD(struct letter, hdrs, CODEC_JSON_T_BYTES, KEEP),
    FIELD(struct letter, data, CODEC_JSON_T_BYTES, KEEP),
};
static const struct codec_json_table letter_table =
    CODEC_JSON_TABLE("server.StoredMsg", struct letter, letter_rows);
static const struct codec_json_field reply_rows[] = {
    FIELD_OBJECT(struct api_reply, error, &refusal_table),
    FIELD_OBJECT(struct api_reply, message, &letter_table),
    FIELD(struct api_reply, streams, CODEC_JSON_T_STRINGS, KEEP),
};
static const struct codec_json_table reply_table =
    CODEC_JSON_TABLE("server.ApiResponse", struct api_reply, reply_rows);

enum step {
    STEP_FIND,    /* awaits the name of the dead-letter stream */
    STEP_GET,     /* awaits the next letter */
    STEP_REREAD,  /* waits for this stream's store, and then gets the same letter again */
    STEP_STORE,   /* awaits the PubAck of this stream */
    STEP_DELETE,  /* awaits the letter's deletion */
    STEP_RELEASE, /* goes through the held messages */
};

struct redrive {
    struct body body;
    struct codec_out reply;  /* the client's reply subject */
    struct codec_out stream; /* the dead-letter stream's name */
    struct codec_out filter; /* the dead-letter subject, as a pattern */
    enum step step;
    uint64_t token;         /* of the request that is in flight */
    uint64_t at;            /* the sequence of the letter in hand, or from which the next one is sought */
    uint64_t marked;        /* the message that was marked for that letter, or 0 */
    struct seq_queue ready; /* marked messages whose letters are deleted */
    int64_t until;
    uint64_t done, left;
    const char *why_left; /* of the last letter that was left */
};

void redrive_free(struct consumer *c)
{
    struct redrive *r = c->redrive;
    if (r == NULL)
        return;
    js_document_free(&body_table, &r->body);
    free(r->reply.ptr);
    free(r->stream.ptr);
    free(r->filter.ptr);
    seq_queue_free(&r->ready);
    free(r);
    c->redrive = NULL;
    c->timers[TIMER_REDRIVE] = CONSUMER_IDLE;
}

/* ---- the end of a request ---- */

/* `r` is NULL for a request that was refused at once. */
static void send_reply(const struct consumer *c, slice to, bool release, const struct redrive *r,
                       const struct js_failure *failure, bool more)
{
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_string(&w, "type",
                          release ? SLICE_LIT("io.midge.jetstream.api.v1.consumer_release_response")
                                  : SLICE_LIT("io.midge.jetstream.api.v1.consumer_redrive_response"));
    if (failure != NULL) {
        codec_json_key(&w, SLICE_LIT("error"));
        js_failure_write(&w, failure);
    }
    codec_json_put_uint(&w, release ? "released" : "redriven", r == NULL ? 0 : r->done);
    if (r != NULL && !release) {
        codec_json_put_string(&w, "stream", codec_out_slice(&r->stream));
        codec_json_put_uint(&w, "left", r->left);
        if (r->why_left != NULL)
            codec_json_put_string(&w, "left_reason", slice_str(r->why_left));
    }
    codec_json_put_bool(&w, "more", more);
    if (more)
        codec_json_put_uint(&w, "next_seq", r->at);
    codec_json_object_end(&w);
    const struct consumer_message m = {.how = CONSUMER_SEND_REPLY, .to = to, .data = codec_out_slice(&out)};
    if (codec_out_ok(&out))
        (void)c->sink->dead_letter(c->ctx, &m); /* a client without a reply repeats its request */
    free(out.ptr);
}

static void let_out(struct consumer *c, uint64_t seq, int64_t now)
{
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    if (e == NULL || e->b != CONSUMER_REDRIVING ||
        !decide(c, &(struct consumer_entry){CONSUMER_ENTRY_DELIVERED, e->a, seq, 1, CONSUMER_WAITING}, now))
        return;
    order_free(c); /* the index is built again, with the message in its key's order */
    make_ready(c);
}

/* Returns the first message after `seq` that has the mark, or 0. */
static uint64_t next_redriving(const struct consumer *c, uint64_t seq)
{
    const struct seqmap *pending = &state_of(c)->pending;
    const struct seqmap_entry *e = state_of(c)->held > 0 ? seqmap_after(pending, seq) : NULL;
    while (e != NULL && e->b != CONSUMER_REDRIVING)
        e = seqmap_after(pending, e->key);
    return e == NULL ? 0 : e->key;
}

static void finish(struct consumer *c, const struct js_failure *failure, bool more, int64_t now)
{
    struct redrive *r = c->redrive;
    bool release = r->step == STEP_RELEASE;
    for (uint64_t seq; (seq = seq_queue_peek(&r->ready)) > 0; seq_queue_remove(&r->ready, seq))
        let_out(c, seq, now);
    for (uint64_t seq = 0; !release && failure == NULL && !more && (seq = next_redriving(c, seq)) > 0;)
        let_out(c, seq, now);
    if (r->done > 0)
        consumer_log(c, 1, "has %s %llu dead letters", release ? "released" : "redriven",
                     (unsigned long long)r->done);
    send_reply(c, codec_out_slice(&r->reply), release, r, failure, more);
    redrive_free(c);
}

static void fail(struct consumer *c, slice why, int64_t now)
{
    static const char *const doing[] = {
        [STEP_FIND] = "find the dead-letter stream", [STEP_GET] = "read a dead letter",
        [STEP_REREAD] = "read the message",          [STEP_STORE] = "store the message",
        [STEP_DELETE] = "delete a dead letter",      [STEP_RELEASE] = "read a held message"};
    struct js_failure f;
    js_fail_text(&f, JS_ERR_STREAM_GENERAL, "could not %s: %.*s", doing[c->redrive->step],
                 (int)slice_first(why, 256).len, (const char *)slice_ptr(why));
    finish(c, &f, false, now);
}

/* ---- requests ---- */

static void send_step(struct consumer *c, enum step step, struct consumer_message m, int64_t now)
{
    struct redrive *r = c->redrive;
    r->step = step;
    m.seq = r->token = TOKEN_BIT | ++c->redrive_requests;
    set_timer(c, TIMER_REDRIVE, now + REPLY_TIMEOUT);
    if (c->sink->dead_letter(c->ctx, &m) != CONSUMER_TAKEN)
        fail(c, SLICE_LIT("no responders"), now);
}

/* Sends the open JSON object to an endpoint of the dead-letter stream's API, and frees it. */
static void call_api(struct consumer *c, enum step step, const char *endpoint, struct codec_json_writer *w,
                     int64_t now)
{
    struct redrive *r = c->redrive;
    char to[2 * JS_NAME_MAX + 64];
    slice domain = r->body.domain, stream = codec_out_slice(&r->stream);
    int n = snprintf(to, sizeof to, "$JS.%.*s%sAPI.STREAM.%s%.*s", (int)domain.len,
                     (const char *)slice_ptr(domain), domain.len > 0 ? "." : "", endpoint, (int)stream.len,
                     (const char *)slice_ptr(stream));
    codec_json_object_end(w);
    if (codec_out_ok(w->out))
        send_step(c, step,
                  (struct consumer_message){.how = CONSUMER_SEND_REQUEST,
                                            .to = slice_make(to, (size_t)n),
                                            .data = codec_out_slice(w->out)},
                  now);
    else
        fail(c, SLICE_LIT("out of memory"), now);
    free(w->out->ptr);
}

static void find_stream(struct consumer *c, int64_t now)
{
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_string(&w, "subject", codec_out_slice(&c->redrive->filter));
    call_api(c, STEP_FIND, "NAMES", &w, now);
}

static void get_letter(struct consumer *c, int64_t now)
{
    struct redrive *r = c->redrive;
    if (now >= r->until || (r->body.max > 0 && r->done >= r->body.max)) {
        finish(c, NULL, true, now);
        return;
    }
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_uint(&w, "seq", r->at);
    codec_json_put_string(&w, "next_by_subj",
                          SLICE_LIT(">")); /* the stream may have transformed the subject */
    call_api(c, STEP_GET, "MSG.GET.", &w, now);
}

static void delete_letter(struct consumer *c, int64_t now)
{
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_uint(&w, "seq", c->redrive->at);
    codec_json_put_bool(&w, "no_erase", true);
    call_api(c, STEP_DELETE, "MSG.DELETE.", &w, now);
}

/* Goes on after the letter in hand. With a reason, that letter should have been redriven and cannot be. */
static void pass_letter(struct consumer *c, const char *reason, int64_t now)
{
    struct redrive *r = c->redrive;
    r->left += reason != NULL;
    r->why_left = reason != NULL ? reason : r->why_left;
    r->at++;
    get_letter(c, now);
}

/* ---- one letter ---- */

static bool has_key(const struct consumer *c, slice subject, slice hdr)
{
    uint8_t text[KEY_TEXT_MAX];
    slice key = c->redrive->body.key;
    return !c->redrive->body.has_key ||
           slice_eq(slice_first(key, KEY_TEXT_MAX), key_text(c, subject, hdr, text));
}

/* Anyone who may publish to the dead-letter subject can write a letter, so it may name any subject. */
static bool belongs_to_stream(const struct stream_config *s, slice subject)
{
    bool found = s->has_subject_transform || s->sources.count > 0;
    for (size_t i = 0; !found && i < s->subjects.count; i++)
        found = codec_subject_matches(s->subjects.items[i], subject);
    return found;
}

/* Returns why a letter whose message is gone cannot be stored in its place, or NULL. */
static const char *why_not_stored(const struct consumer *c, const struct dead_letter_view *v)
{
    const struct stream_config *s = c->stream->config;
    struct store_subject_state on = {0};
    if (v->omitted)
        return "the dead letter has no body, and the stream no longer has the message";
    if (s->has_mirror || s->sealed || s->allow_msg_counter || !belongs_to_stream(s, v->subject))
        return "the stream no longer has the message, and cannot take it again";
    if (s->max_msgs_per_subject > 0 && store_subject_state(c->stream->store, v->subject, &on) == STORE_OK &&
        on.msgs >= (uint64_t)s->max_msgs_per_subject)
        return "the message would replace a newer one of its subject";
    return NULL;
}

static void store_again(struct consumer *c, const struct dead_letter_view *v, const struct letter *l,
                        int64_t now)
{
    const char *why = why_not_stored(c, v);
    if (why != NULL) {
        pass_letter(c, why, now);
        return;
    }
    struct codec_out hdr = js_out();
    dead_copy_redrive_headers(&hdr, v, l->hdrs);
    const struct consumer_message m = {
        .how = CONSUMER_SEND_STORE, .hdr = codec_out_slice(&hdr), .data = l->data};
    if (codec_out_ok(&hdr))
        send_step(c, STEP_STORE, m, now);
    else
        fail(c, SLICE_LIT("out of memory"), now);
    free(hdr.ptr);
}

/* The message takes the consumer sequence of the next delivery, like one that waits for its key. */
static void mark_again(struct consumer *c, uint64_t seq, int64_t now)
{
    const struct consumer_entry e = {CONSUMER_ENTRY_DELIVERED, next_delivery(c), seq, 1, CONSUMER_REDRIVING};
    if (!decide(c, &e, now)) {
        fail(c, SLICE_LIT("the consumer's state cannot be written"), now);
        return;
    }
    dequeue(c, seq);
    if (c->dead != NULL)
        dead_letters_forget(c, seq);
    c->redrive->marked = seq;
    delete_letter(c, now);
}

static void redrive_letter(struct consumer *c, const struct dead_letter_view *v, const struct letter *l,
                           int64_t now)
{
    struct store_msg m;
    enum store_rc rc = store_load(c->stream->store, v->seq, &m);
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, v->seq);
    bool exists = rc == STORE_OK && m.ts == v->ts;
    bool given_up = e != NULL && (consumer_is_held(e->b) || consumer_is_dying(e->b));
    c->redrive->marked = 0;
    if (rc == STORE_AGAIN || (rc == STORE_EOF && e != NULL)) {
        c->redrive->step = STEP_REREAD;
        set_timer(c, TIMER_REDRIVE, now + READ_RETRY);
    } else if (rc != STORE_OK && rc != STORE_NOT_FOUND && rc != STORE_EOF) {
        c->redrive->step = STEP_REREAD;
        fail(c, slice_str(store_rc_text(rc)), now);
    } else if (!consumer_matches(c, v->subject)) {
        pass_letter(c, "the consumer's filters no longer match the message", now);
    } else if (exists && !given_up && (e != NULL || v->seq >= c->next)) {
        delete_letter(c, now); /* after a reset the consumer delivers the message anyway */
    } else if (exists && v->seq <= state_of(c)->delivered.stream && (given_up || !keeps_interest(c))) {
        mark_again(c, v->seq, now); /* with other retentions, a settled message is about to be removed */
    } else {
        store_again(c, v, l, now);
    }
}

static void take_letter(struct consumer *c, const struct letter *l, int64_t now)
{
    struct dead_letter_view v;
    struct codec_out original = js_out();
    const struct dead_origin self = dead_origin_of(c);
    c->redrive->at = l->seq;
    bool ours = dead_copy_read(l->hdrs, &self, &v);
    const struct seqmap_entry *e = ours ? seqmap_get(&state_of(c)->pending, v.seq) : NULL;
    if (ours)
        dead_copy_original_headers(&original, l->hdrs);
    bool ok = codec_out_ok(&original);
    bool wanted = ours && ok &&
                  ((e != NULL && e->b == CONSUMER_REDRIVING) ||
                   (v.key.len > 0 && slice_eq(v.key, c->redrive->body.key)) ||
                   has_key(c, v.subject, codec_out_slice(&original)));
    free(original.ptr);
    if (!ok)
        fail(c, SLICE_LIT("out of memory"), now);
    else if (wanted)
        redrive_letter(c, &v, l, now);
    else
        pass_letter(c, NULL, now);
}

static void letter_deleted(struct consumer *c, int64_t now)
{
    struct redrive *r = c->redrive;
    r->done++;
    if (r->marked > 0 && !seq_queue_push(&r->ready, r->marked))
        let_out(c, r->marked, now);
    pass_letter(c, NULL, now);
}

static bool is_name(slice name)
{
    return name.len <= JS_NAME_MAX && codec_subject_is_valid(name) && !codec_subject_has_wildcard(name) &&
           memchr(name.ptr, '.', name.len) == NULL;
}

static void take_names(struct consumer *c, const struct codec_json_strings *names, int64_t now)
{
    if (names->count == 1 && is_name(names->items[0]))
        codec_out_put(&c->redrive->stream, names->items[0]);
    if (c->redrive->stream.len > 0 && codec_out_ok(&c->redrive->stream))
        get_letter(c, now);
    else
        fail(c,
             SLICE_LIT("not exactly one stream has the subject; name it in \"stream\", and its \"domain\""),
             now);
}

static void take_reply(struct consumer *c, const struct api_reply *a, int64_t now)
{
    const struct redrive *r = c->redrive;
    if (r->step == STEP_GET && a->has_error && a->error.err_code == JS_ERR_NO_MESSAGE_FOUND)
        finish(c, NULL, false, now);
    else if (a->has_error)
        fail(c, a->error.description, now);
    else if (r->step == STEP_FIND)
        take_names(c, &a->streams, now);
    else if (r->step == STEP_STORE)
        delete_letter(c, now);
    else if (r->step == STEP_DELETE)
        letter_deleted(c, now);
    else if (a->has_message && a->message.seq >= r->at && a->message.seq <= STORE_SEQUENCE_MAX)
        take_letter(c, &a->message, now);
    else
        fail(c, SLICE_LIT("invalid reply"), now);
}

bool redrive_reply(struct consumer *c, uint64_t token, const struct consumer_request *m, int64_t now)
{
    struct api_reply a = {.memory = NULL};
    struct js_failure why;
    if ((token & TOKEN_BIT) == 0)
        return false;
    if (c->redrive == NULL || c->redrive->token != token)
        return true;
    c->redrive->token = 0;
    catch_up(c, now);
    if (m == NULL || m->data.len == 0)
        fail(c, SLICE_LIT("no responders"), now);
    else if (js_document_read(&reply_table, &a, m->data, false, &why))
        take_reply(c, &a, now);
    else
        fail(c, slice_str(why.text), now);
    js_document_free(&reply_table, &a);
    return true;
}

/* ---- releasing ---- */

static void release_some(struct consumer *c, int64_t now)
{
    struct redrive *r = c->redrive;
    const struct seqmap_entry *e = NULL;
    for (unsigned n = 0; n < RELEASE_STEP && (e = seqmap_after(&state_of(c)->pending, r->at - 1)) != NULL;
         n++) {
        struct store_msg m;
        uint64_t seq = e->key;
        enum store_rc rc = e->b == CONSUMER_HELD ? load_pending(c, seq, &m, now) : STORE_NOT_FOUND;
        if (now >= r->until || (r->body.max > 0 && r->done >= r->body.max)) {
            finish(c, NULL, true, now);
            return;
        }
        if (rc == STORE_AGAIN || rc == STORE_EOF) {
            set_timer(c, TIMER_REDRIVE, now + READ_RETRY);
            return;
        }
        if (rc != STORE_OK && rc != STORE_NOT_FOUND) {
            fail(c, slice_str(store_rc_text(rc)), now);
            return;
        }
        if (rc == STORE_OK && has_key(c, m.subject, m.hdr)) {
            acknowledge(c, 0, seq, now);
            r->done++;
        }
        r->at = seq + 1;
    }
    if (e == NULL)
        finish(c, NULL, false, now);
    else
        set_timer(c, TIMER_REDRIVE, CONSUMER_NOW);
}

void redrive_run(struct consumer *c, int64_t now)
{
    if (c->redrive->step == STEP_RELEASE)
        release_some(c, now);
    else if (c->redrive->step == STEP_REREAD)
        get_letter(c, now);
    else
        fail(c, SLICE_LIT("timeout"), now);
}

/* ---- the client's request ---- */

static bool read_body(const struct consumer *c, slice json, struct body *b, struct js_failure *why)
{
    if (c->redrive != NULL)
        return js_fail_text(why, JS_ERR_STREAM_GENERAL, "%s", "another redrive or release is running");
    if (json.len > BODY_MAX)
        return js_fail(why, JS_ERR_BAD_REQUEST);
    if (json.len > 0 && !js_document_read(&body_table, b, json, true, why))
        return false;
    if ((b->stream.len > 0 && !is_name(b->stream)) || (b->domain.len > 0 && !is_name(b->domain)) ||
        b->start_seq > STORE_SEQUENCE_MAX)
        return js_fail(why, JS_ERR_BAD_REQUEST);
    return true;
}

void consumer_redrive(struct consumer *c, const struct consumer_request *m, bool release, int64_t now)
{
    struct body body = {.memory = NULL};
    struct js_failure why;
    struct redrive *r = NULL;
    if (m->reply.len == 0 || c->settings.dead_letter.len == 0) /* the API replies for such a consumer */
        return;
    bool ok = read_body(c, m->data, &body, &why);
    if (ok && (r = malloc(sizeof *r)) == NULL)
        js_fail(&why, JS_ERR_INSUFFICIENT_RESOURCES);
    if (r == NULL) {
        send_reply(c, m->reply, release, NULL, &why, false);
        js_document_free(&body_table, &body);
        return;
    }
    *r = (struct redrive){.body = body,
                          .reply = js_out(),
                          .stream = js_out(),
                          .filter = js_out(),
                          .step = release ? STEP_RELEASE : STEP_FIND,
                          .at = body.start_seq > 0 ? body.start_seq : 1,
                          .until = now + PAGE_TIME};
    c->redrive = r;
    codec_out_put(&r->reply, m->reply);
    codec_out_put(&r->stream, body.stream);
    consumer_settings_put_pattern(&c->settings, &r->filter);
    catch_up(c, now);
    if (!codec_out_ok(&r->reply) || !codec_out_ok(&r->stream) || !codec_out_ok(&r->filter))
        redrive_free(c);
    else if (release)
        release_some(c, now);
    else if (body.stream.len > 0)
        get_letter(c, now);
    else
        find_stream(c, now);
}
