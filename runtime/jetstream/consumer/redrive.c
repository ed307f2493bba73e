/* Redrives dead letters to this consumer, and releases the keys that stopped at one (docs/workers.md).
 *
 * A redrive reads the dead-letter stream through the JetStream API, one letter at a time:
 *
 *   1. It makes the message pending again in the state CONSUMER_REDRIVING, if the stream still has it.
 *      Otherwise it stores the letter in the stream, addressed to this consumer (dead_copy.h).
 *   2. It deletes the letter. The owner sends that request only after step 1 is committed.
 *   3. When the request ends, those pending messages become CONSUMER_WAITING and can be delivered.
 *
 * A repeated request therefore delivers nothing twice: a CONSUMER_REDRIVING message is not delivered while
 * its letter exists, and a stored one has a message ID. A request that reaches the end of the dead-letter
 * stream also performs step 3 for any interrupted request. CONSUMER_HELD messages without a letter stay held,
 * because a user may have deleted the letter to discard the job, unless the request has `without_letter`.
 *
 * A redriven message keeps its age and its sequence, so a limit of its stream may remove it at any moment. In
 * such a stream the letter is *kept*: step 2 waits until the message is finished. A *cleanup*, which is a
 * redrive without a client, then deletes the letter. The confirmation of the message's ack waits for that, so
 * a cleanup also runs between two letters of a redrive. */
#include "jetstream/consumer/consumer_private.h"

#include "base/hash.h"
#include "base/must.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/consumer/dead_copy.h"
#include "store/sync_mode.h"

#include <midge/subject.h>
#include <stdio.h>

#define REPLY_TIMEOUT (2 * NS_PER_SECOND)
/* After this time a request ends with `more`, so that the reply comes before its client times out. */
#define PAGE_TIME     (2 * NS_PER_SECOND)
#define READ_RETRY    (10 * MS)
#define CLEANUP_RETRY (10 * NS_PER_SECOND)
#define RELEASE_STEP  1024
/* This bit distinguishes the replies to a redrive's requests from the replies to dead letters. */
#define TOKEN_BIT (UINT64_C(1) << 63)
#define BODY_MAX  4096

struct body {
    void *memory;
    slice key, stream, domain;
    slice reason; /* If not empty, selects dead letters by dead_copy_has_reason. */
    uint64_t start_seq, end_seq, max;
    bool has_key;        /* The empty key is a key like any other. */
    bool unverified;     /* The client also wants the dead letters that lack this consumer's signature. */
    bool without_letter; /* Also redrive the CONSUMER_HELD messages whose dead letters are gone. */
};
static const struct codec_json_field body_rows[] = {
    CODEC_JSON_FIELD_HAS(struct body, key, has_key, "key", CODEC_JSON_T_STRING, KEEP),
    FIELD(struct body, stream, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct body, domain, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct body, reason, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct body, start_seq, CODEC_JSON_T_UINT, KEEP),
    FIELD(struct body, end_seq, CODEC_JSON_T_UINT, KEEP),
    FIELD(struct body, max, CODEC_JSON_T_UINT, KEEP),
    FIELD(struct body, unverified, CODEC_JSON_T_BOOL, KEEP),
    FIELD(struct body, without_letter, CODEC_JSON_T_BOOL, KEEP),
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
struct stream_end {
    uint64_t last_seq;
};
struct origin_name {
    slice name;
};
struct letters_config {
    struct origin_name mirror;
    bool deny_delete; /* The dead-letter stream denies deletes, as a sealed stream does. */
};
struct api_reply {
    void *memory;
    struct refusal error;
    struct letter message;
    struct codec_json_strings streams;
    struct stream_end state;
    struct letters_config config;
    bool has_error, has_message, has_state;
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
static const struct codec_json_field stream_end_rows[] = {
    FIELD(struct stream_end, last_seq, CODEC_JSON_T_UINT, KEEP),
};
static const struct codec_json_table extent_table =
    CODEC_JSON_TABLE("server.StreamState", struct stream_end, stream_end_rows);
static const struct codec_json_field origin_rows[] = {
    FIELD(struct origin_name, name, CODEC_JSON_T_STRING, KEEP),
};
static const struct codec_json_table origin_table =
    CODEC_JSON_TABLE("server.StreamSource", struct origin_name, origin_rows);
static const struct codec_json_field config_rows[] = {
    FIELD_FIXED(struct letters_config, mirror, &origin_table),
    FIELD(struct letters_config, deny_delete, CODEC_JSON_T_BOOL, KEEP),
};
static const struct codec_json_table config_table =
    CODEC_JSON_TABLE("server.StreamConfig", struct letters_config, config_rows);
static const struct codec_json_field reply_rows[] = {
    FIELD_FIXED(struct api_reply, config, &config_table),
    FIELD_OBJECT(struct api_reply, state, &extent_table),
    FIELD_OBJECT(struct api_reply, error, &refusal_table),
    FIELD_OBJECT(struct api_reply, message, &letter_table),
    FIELD(struct api_reply, streams, CODEC_JSON_T_STRINGS, KEEP),
};
static const struct codec_json_table reply_table =
    CODEC_JSON_TABLE("server.ApiResponse", struct api_reply, reply_rows);

enum step {
    STEP_FIND,    /* awaits the name of the dead-letter stream */
    STEP_END,     /* awaits the dead-letter stream's last sequence and configuration */
    STEP_GET,     /* awaits the next letter */
    STEP_REREAD,  /* waits for a disk read or an interrupting redrive, then gets letter `at` again */
    STEP_STORE,   /* awaits the PubAck of this stream */
    STEP_DELETE,  /* awaits the letter's deletion */
    STEP_UNSEEN,  /* Iterates over the held messages that have no dead letter. */
    STEP_RELEASE, /* Iterates over the held messages to release them. */
};

struct redrive {
    struct body body;
    struct codec_out reply;  /* the client's reply subject; empty in a cleanup */
    struct codec_out stream; /* the dead-letter stream's name */
    struct codec_out filter; /* the dead-letter subject, as a pattern */
    bool is_mirror;          /* The dead-letter stream is a mirror. */
    enum step step;
    uint64_t token; /* Identifies the request that is in flight. */
    /* The sequence of the current dead letter, or the sequence from which the next one is searched. */
    uint64_t at;
    /* The message that was marked CONSUMER_REDRIVING for the current dead letter, or 0. */
    uint64_t marked;
    struct seq_queue ready; /* marked messages whose letters are deleted */
    int64_t until;
    uint64_t acknowledged; /* The message of the current dead letter if a late ack has finished it, or 0. */
    uint64_t done, left, skipped;
    uint64_t without_letter; /* How many messages stay CONSUMER_HELD because their dead letters are gone. */
    /* The reason why the last dead letter that counts in `left` could not be redriven. */
    const char *why_left;
    struct redrive *interrupted; /* If this is a cleanup: the redrive that resumes after it, or NULL. */
    bool is_refused;             /* the dead-letter stream has refused a request, and would do so again */
};

static bool is_cleanup(const struct redrive *r)
{
    return r->reply.len == 0;
}

/* Removes the dead letters first..last from the record of those to be deleted (REMARK_SPENT). Returns true if
 * it removed any. */
static bool forget_spent(struct consumer *c, uint64_t first, uint64_t last, int64_t now)
{
    const struct seqmap_entry *e;
    bool any = false;
    while ((e = seqmap_after(remarked(c, REMARK_SPENT), first - 1)) != NULL && e->key <= last)
        any = remark(c, (struct remark){.kind = REMARK_SPENT, .key = e->key}, now);
    return any;
}

/* Frees the running redrive or cleanup. If it has interrupted another redrive, that one resumes. */
static void free_running_redrive(struct consumer *c)
{
    struct redrive *r = c->redrive;
    c->redrive = r->interrupted;
    js_document_free(&body_table, &r->body);
    free(r->reply.ptr);
    free(r->stream.ptr);
    free(r->filter.ptr);
    seq_queue_free(&r->ready);
    free(r);
    c->timers[TIMER_REDRIVE] = CONSUMER_IDLE;
}

void redrive_free(struct consumer *c)
{
    while (c->redrive != NULL)
        free_running_redrive(c);
}

/* ---- the end of a request ---- */

/* `r` is NULL for a request that was refused at once. */
static void send_reply(const struct consumer *c, slice to, bool release, const struct redrive *r,
                       const struct js_failure *failure, bool more)
{
    SCOPED_OUT out = MUST_OUT;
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
        if (r->skipped > 0)
            codec_json_put_uint(&w, "skipped", r->skipped);
        if (r->without_letter > 0)
            codec_json_put_uint(&w, "without_letter", r->without_letter);
        if (r->why_left != NULL)
            codec_json_put_string(&w, "left_reason", slice_str(r->why_left));
    }
    codec_json_put_bool(&w, "more", more);
    if (r != NULL && more) {
        codec_json_put_uint(&w, "next_seq", r->at);
        if (!release)
            codec_json_put_uint(&w, "end_seq", r->body.end_seq);
    }
    codec_json_object_end(&w);
    const struct consumer_message m = {.how = CONSUMER_SEND_REPLY, .to = to, .data = codec_out_slice(&out)};
    (void)c->sink->dead_letter(c->ctx, &m); /* a client without a reply repeats its request */
}

static void make_deliverable(struct consumer *c, uint64_t seq, int64_t now)
{
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    if (e == NULL || e->b != CONSUMER_REDRIVING ||
        !decide(c, &(struct consumer_entry){CONSUMER_ENTRY_DELIVERED, e->a, seq, 1, CONSUMER_WAITING}, now))
        return;
    order_free(c); /* the index is built again, with the message in its key's order */
    make_ready(c);
}

/* Returns the first message after `seq` that is marked CONSUMER_REDRIVING, or 0. */
static uint64_t next_redriving(const struct consumer *c, uint64_t seq)
{
    const struct seqmap *pending = &state_of(c)->pending;
    const struct seqmap_entry *e = state_of(c)->held > 0 ? seqmap_after(pending, seq) : NULL;
    while (e != NULL && e->b != CONSUMER_REDRIVING)
        e = seqmap_after(pending, e->key);
    return e == NULL ? 0 : e->key;
}

static void end_request(struct consumer *c, const struct js_failure *failure, bool more, int64_t now)
{
    struct redrive *r = c->redrive;
    bool release = r->step == STEP_RELEASE;
    for (uint64_t seq; (seq = seq_queue_peek(&r->ready)) > 0; seq_queue_remove(&r->ready, seq))
        make_deliverable(c, seq, now);
    for (uint64_t seq = 0; !release && failure == NULL && !more && (seq = next_redriving(c, seq)) > 0;)
        make_deliverable(c, seq, now);
    if (r->done > 0)
        consumer_log(c, 1, "has %s %llu dead letters", release ? "released" : "redriven",
                     (unsigned long long)r->done);
    send_reply(c, codec_out_slice(&r->reply), release, r, failure, more);
    c->redriven->next_seq = more && !release ? r->at : 0;
    if (c->redriven->next_seq == 0)
        seqmap_free(&c->redriven->unseen);
}

static void finish(struct consumer *c, const struct js_failure *failure, bool more, int64_t now)
{
    if (!is_cleanup(c->redrive))
        end_request(c, failure, more, now);
    else if (failure != NULL)
        consumer_log(c, 2, "keeps the dead letters of %llu finished messages: %s",
                     (unsigned long long)remarked(c, REMARK_SPENT)->count, failure->text);
    const bool has_failed = failure != NULL && is_cleanup(c->redrive);
    redriven_send_delayed_ack_replies(c, has_failed && c->redrive->is_refused);
    if (has_failed && c->redriven != NULL) /* Drop the delayed ack replies. The clients repeat their acks. */
        buf_free(&c->redriven->unconfirmed);
    free_running_redrive(c);
    if (c->redrive != NULL || remarked(c, REMARK_SPENT)->count > 0)
        set_timer(c, TIMER_REDRIVE, has_failed && c->redrive == NULL ? now + CLEANUP_RETRY : CONSUMER_NOW);
}

/* Ends a request that has used up its time or its count, and returns whether it has. */
static bool end_page(struct consumer *c, int64_t now)
{
    const struct redrive *r = c->redrive;
    bool over = now >= r->until || (r->body.max > 0 && r->done >= r->body.max);
    if (over)
        finish(c, NULL, true, now);
    return over;
}

static void fail(struct consumer *c, slice why, int64_t now)
{
    static const char *const doing[] = {
        [STEP_FIND] = "find the dead-letter stream", [STEP_END] = "read the dead-letter stream",
        [STEP_UNSEEN] = "read a held message",       [STEP_GET] = "read a dead letter",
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

static bool is_name(slice name)
{
    return name.len <= JS_NAME_MAX && codec_subject_is_valid(name) && !codec_subject_has_wildcard(name) &&
           memchr(name.ptr, '.', name.len) == NULL;
}

/* Sends the open JSON object to an endpoint of the dead-letter stream's API, and frees it. */
static void call_api(struct consumer *c, enum step step, const char *endpoint, struct codec_json_writer *w,
                     int64_t now)
{
    struct redrive *r = c->redrive;
    char to[2 * JS_NAME_MAX + 64];
    slice domain = is_cleanup(r) ? remark_on(c, REMARK_LETTERS, LETTERS_DOMAIN).text : r->body.domain;
    slice stream =
        is_cleanup(r) ? remark_on(c, REMARK_LETTERS, LETTERS_STREAM).text : codec_out_slice(&r->stream);
    if (is_cleanup(r) && (!is_name(stream) || (domain.len > 0 && !is_name(domain)))) {
        free(w->out->ptr);
        r->is_refused = true;
        fail(c, SLICE_LIT("its stream is unknown"), now);
        return;
    }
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

/* Continues after the last dead letter: ends a cleanup, or moves a redrive on to STEP_UNSEEN. */
static void end_letters(struct consumer *c, int64_t now)
{
    if (is_cleanup(c->redrive)) {
        forget_spent(c, c->redrive->at, c->redrive->at, now);
        finish(c, NULL, false, now);
    } else {
        c->redrive->step = STEP_UNSEEN;
        set_timer(c, TIMER_REDRIVE, CONSUMER_NOW);
    }
}

static void get_letter(struct consumer *c, int64_t now)
{
    struct redrive *r = c->redrive;
    if (is_cleanup(r)) {
        redriven_send_delayed_ack_replies(c, false);
        const struct seqmap_entry *e = seqmap_after(remarked(c, REMARK_SPENT), 0);
        r->at = e != NULL ? e->key : STORE_SEQUENCE_MAX + 1;
    }
    if (r->at > r->body.end_seq) {
        end_letters(c, now);
        return;
    }
    if (end_page(c, now))
        return;
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_uint(&w, "seq", r->at);
    codec_json_put_string(&w, "next_by_subj",
                          SLICE_LIT(">")); /* the stream may have transformed the subject */
    call_api(c, STEP_GET, "MSG.GET.", &w, now);
}

/* A redrive ends at the letter that was the last when it began, because its messages may fail again. */
static void find_end(struct consumer *c, int64_t now)
{
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    call_api(c, STEP_END, "INFO.", &w, now);
}

static void delete_letter(struct consumer *c, int64_t now)
{
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_uint(&w, "seq", c->redrive->at);
    codec_json_put_bool(&w, "no_erase", true);
    if (!is_cleanup(c->redrive)) /* The time changes even if the clock stands still or has gone back. */
        c->no_redrive_since =
            wall_of(c, now) > c->no_redrive_since ? wall_of(c, now) : c->no_redrive_since + 1;
    call_api(c, STEP_DELETE, "MSG.DELETE.", &w, now);
}

/* Begins to delete the dead letters whose messages have since been acknowledged or otherwise finished. A
 * running redrive pauses until that is done. */
static void begin_cleanup(struct consumer *c, int64_t now)
{
    struct redrive *r = must_malloc(sizeof *r);
    *r = (struct redrive){
        .body.end_seq = STORE_SEQUENCE_MAX, .until = CONSUMER_IDLE, .interrupted = c->redrive};
    if (r->interrupted != NULL) {
        r->interrupted->step = STEP_REREAD;
        r->until = r->interrupted->until;
    }
    c->redrive = r;
    get_letter(c, now);
}

/* Moves on to the next dead letter. A `reason` other than NULL says why the current one could not be
 * redriven. */
static void pass_letter(struct consumer *c, const char *reason, int64_t now)
{
    struct redrive *r = c->redrive;
    r->left += reason != NULL;
    r->why_left = reason != NULL ? reason : r->why_left;
    r->at++;
    if (is_cleanup(r) || c->redriven->unconfirmed.len == 0)
        get_letter(c, now);
    else
        begin_cleanup(c, now);
}

/* ---- one letter ---- */

static bool has_key(const struct consumer *c, slice subject, slice hdr)
{
    uint8_t text[BODY_MAX];
    slice key = c->redrive->body.key;
    return !c->redrive->body.has_key || slice_eq(key, key_text(c, subject, hdr, text, sizeof text));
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
    redriven_removed(c, v->seq, false, now);
    SCOPED_OUT hdr = js_out();
    dead_copy_redrive_headers(&hdr, v, l->hdrs);
    const struct consumer_message m = {
        .how = CONSUMER_SEND_STORE, .hdr = codec_out_slice(&hdr), .data = l->data};
    if (codec_out_ok(&hdr))
        send_step(c, STEP_STORE, m, now);
    else
        fail(c, SLICE_LIT("out of memory"), now);
}

/* Makes the message pending again with the mark CONSUMER_REDRIVING. It takes the consumer sequence of the
 * next delivery, like a parked message. Returns false if that has failed, which ends the request. */
static bool mark_redriving(struct consumer *c, uint64_t seq, int64_t now)
{
    const struct consumer_entry e = {CONSUMER_ENTRY_DELIVERED, next_delivery(c), seq, 1, CONSUMER_REDRIVING};
    const struct remark since = {.kind = REMARK_REDRIVEN, .key = seq, .a = e.consumer, .b = wall_of(c, now)};
    if (!decide(c, &e, now) || !remark(c, since, now)) {
        fail(c, SLICE_LIT("the consumer's state cannot be written"), now);
        return false;
    }
    dequeue(c, seq);
    if (c->dead != NULL)
        dead_letters_forget(c, seq);
    c->redrive->marked = seq;
    return true;
}

static void count_redriven(struct consumer *c)
{
    struct redrive *r = c->redrive;
    r->done++;
    if (r->marked > 0)
        seq_queue_push(&r->ready, r->marked);
}

/* Returns true if a limit may remove a message, or a power cut may lose one that was not synced yet. */
static bool can_limit_or_crash_drop_messages(const struct consumer *c)
{
    const struct stream_config *s = c->stream->config;
    return !store_syncs_each_commit(c->stream->store) || s->max_age > 0 || s->allow_msg_ttl ||
           (s->max_msgs_per_subject > 0 && !s->discard_new_per_subject) ||
           (s->discard == STORE_DISCARD_OLD && (s->max_msgs > 0 || s->max_bytes > 0));
}

static int64_t id_hash(const struct dead_letter_view *v)
{
    return (int64_t)(hash_bytes(v->id, 0) >> 1);
}

/* Handles a redriven dead letter whose original is still in its stream. The letter is deleted, unless a limit
 * or a crash could yet remove the original. At most one letter is kept for each message. */
static void keep_or_delete_dead_letter(struct consumer *c, const struct dead_letter_view *v, int64_t now)
{
    struct redrive *r = c->redrive;
    const struct seqmap_entry *e = seqmap_get(remarked(c, REMARK_KEPT), v->seq);
    if (!can_limit_or_crash_drop_messages(c) || (e != NULL && e->b != id_hash(v))) {
        delete_letter(c, now);
        return;
    }
    if (!remark(c, (struct remark){REMARK_LETTERS, LETTERS_STREAM, .text = codec_out_slice(&r->stream)},
                now) ||
        !remark(c, (struct remark){REMARK_LETTERS, LETTERS_DOMAIN, .text = r->body.domain}, now) ||
        !remark(c, (struct remark){REMARK_KEPT, v->seq, .a = r->at, .b = id_hash(v)}, now)) {
        fail(c, SLICE_LIT("out of memory"), now);
        return;
    }
    if (r->marked > 0)
        count_redriven(c);
    pass_letter(c, NULL, now);
}

/* Returns true if the message is still ahead of a last_per_subject consumer, which may never deliver it. */
static bool will_pass_over(const struct consumer *c, const struct dead_letter_view *v)
{
    struct store_subject_state on;
    return in_lasts(c) && v->seq >= c->next && v->seq <= state_of(c)->lasts_through &&
           (store_subject_state(c->stream->store, v->subject, &on) != STORE_OK || on.last != v->seq);
}

/* Returns true if the message was acknowledged after it became a dead letter. An ack after a termination does
 * not count, because that client has not processed the message. */
static bool has_late_ack(const struct consumer *c, const struct dead_letter_view *v)
{
    const struct remark ack = remark_on(c, REMARK_LATE_ACK, v->seq);
    return ack.a != 0 && ack.b == v->ts && !v->terminated;
}

/* Deletes the dead letter of a message that was acknowledged late. If the consumer still holds the message,
 * this also acknowledges it, so that later messages with its ordering key can be delivered. */
static void skip_letter(struct consumer *c, uint64_t seq, bool is_held, int64_t now)
{
    if (is_held)
        acknowledge(c, 0, seq, now);
    c->redrive->acknowledged = seq;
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
    if (has_late_ack(c, v) && (e == NULL || e->b == CONSUMER_HELD)) {
        skip_letter(c, v->seq, e != NULL, now);
    } else if (rc == STORE_AGAIN || (rc == STORE_EOF && e != NULL)) {
        c->redrive->step = STEP_REREAD;
        set_timer(c, TIMER_REDRIVE, now + READ_RETRY);
    } else if (rc != STORE_OK && rc != STORE_NOT_FOUND && rc != STORE_EOF) {
        c->redrive->step = STEP_REREAD;
        fail(c, slice_str(store_rc_text(rc)), now);
    } else if (!consumer_matches(c, v->subject)) {
        pass_letter(c, "the consumer's filters no longer match the message", now);
    } else if (exists && e == NULL && will_pass_over(c, v)) {
        pass_letter(c, "the consumer has yet to read the last message of each subject", now);
    } else if (exists && !given_up && (e != NULL || v->seq >= c->next)) {
        keep_or_delete_dead_letter(
            c, v, now); /* after a reset or a redrive the consumer delivers the message anyway */
    } else if (exists && v->seq <= state_of(c)->delivered.stream && (given_up || !keeps_interest(c))) {
        if (mark_redriving(c, v->seq,
                           now)) /* with other retentions, a settled message is about to be removed */
            keep_or_delete_dead_letter(c, v, now);
    } else {
        store_again(c, v, l, now);
    }
}

/* Deletes the dead letter if its message is finished. Returns false if a redrive has to examine the dead
 * letter instead. The id is compared because the dead-letter stream may have been created again. `v` is NULL
 * if the message is not a dead letter of this consumer. */
static bool delete_if_finished(struct consumer *c, uint64_t seq, const struct dead_letter_view *v,
                               int64_t now)
{
    struct redrive *r = c->redrive;
    const struct seqmap_entry *e = seqmap_get(remarked(c, REMARK_SPENT), seq);
    bool spent = e != NULL && v != NULL && e->b == id_hash(v), cleanup = is_cleanup(r);
    if (cleanup && seq > r->at)
        forget_spent(c, r->at, seq - 1, now);
    r->at = seq;
    r->marked = r->acknowledged = 0;
    if (spent) {
        delete_letter(c, now);
        return true;
    }
    forget_spent(c, seq, seq, now);
    if (cleanup)
        get_letter(c, now);
    return cleanup;
}

/* A dead letter is trusted if this consumer has signed it, if this domain has checked its publisher
 * (targets_allow_dead_letter), or if the request has `unverified`. */
static bool is_dead_letter_trusted(const struct consumer *c, const struct letter *l)
{
    const struct redrive *r = c->redrive;
    const struct dead_origin self = dead_origin_of(c);
    const bool is_foreign = r->body.domain.len > 0 && !slice_eq(r->body.domain, c->stream->domain);
    return r->body.unverified ||
           !(is_foreign || r->is_mirror || dead_copy_has_unverified_publisher(l->hdrs)) ||
           dead_copy_is_signed(l->hdrs, l->data, &self);
}

static void on_dead_letter_read(struct consumer *c, const struct letter *l, int64_t now)
{
    struct dead_letter_view v;
    struct codec_out original = js_out();
    const struct dead_origin self = dead_origin_of(c);
    bool ours = dead_copy_read(l->hdrs, &self, &v);
    if (delete_if_finished(c, l->seq, ours ? &v : NULL, now))
        return;
    const bool trusted = ours && is_dead_letter_trusted(c, l);
    if (trusted)
        seqmap_remove(&c->redriven->unseen, v.seq);
    const struct seqmap_entry *e = ours ? seqmap_get(&state_of(c)->pending, v.seq) : NULL;
    if (ours)
        dead_copy_original_headers(&original, l->hdrs);
    bool ok = codec_out_ok(&original);
    bool wanted = ours && ok &&
                  ((e != NULL && e->b == CONSUMER_REDRIVING) ||
                   (dead_copy_has_reason(l->hdrs, c->redrive->body.reason) &&
                    ((v.key.len > 0 && slice_eq(v.key, c->redrive->body.key)) ||
                     has_key(c, v.subject, codec_out_slice(&original)))));
    free(original.ptr);
    if (!ok)
        fail(c, SLICE_LIT("out of memory"), now);
    else if (wanted && !trusted)
        pass_letter(c,
                    "the dead letter lacks this consumer's signature, so it is forged, or older than the "
                    "consumer or its server's upgrade; a redrive with \"unverified\" accepts it",
                    now);
    else if (wanted)
        redrive_letter(c, &v, l, now);
    else if (!ours && dead_copy_has_other_account_or_domain(l->hdrs, &self))
        pass_letter(c, "the dead letter names another account or domain, as it does after a rename", now);
    else
        pass_letter(c, NULL, now);
}

static void letter_deleted(struct consumer *c, int64_t now)
{
    struct redrive *r = c->redrive;
    if (r->acknowledged > 0) {
        r->skipped++;
        (void)remark(c, (struct remark){.kind = REMARK_LATE_ACK, .key = r->acknowledged}, now);
    } else if (!forget_spent(c, r->at, r->at, now)) {
        count_redriven(c);
    }
    pass_letter(c, NULL, now);
}

static void on_stream_names(struct consumer *c, const struct codec_json_strings *names, int64_t now)
{
    if (names->count == 1 && is_name(names->items[0]))
        codec_out_put(&c->redrive->stream, names->items[0]);
    if (c->redrive->stream.len > 0)
        find_end(c, now);
    else
        fail(c, SLICE_LIT("not exactly one stream has the subject; name the stream and its domain"), now);
}

static void on_stream_info(struct consumer *c, const struct api_reply *a, int64_t now)
{
    struct redrive *r = c->redrive;
    /* If the dead letters cannot be deleted, each redrive would run the same jobs again. */
    if (a->config.deny_delete) {
        struct js_failure f;
        js_fail_text(&f, JS_ERR_STREAM_GENERAL,
                     "the dead-letter stream lets nobody delete its messages, so nothing was redriven");
        finish(c, &f, false, now);
        return;
    }
    r->body.end_seq = r->body.end_seq > 0 ? r->body.end_seq : a->state.last_seq;
    r->is_mirror = a->config.mirror.name.len > 0;
    get_letter(c, now);
}

static bool is_full(const struct refusal *r)
{
    return slice_eq_str(r->description, store_rc_text(STORE_MAX_MSGS)) ||
           slice_eq_str(r->description, store_rc_text(STORE_MAX_BYTES));
}

/* Returns true if the error is permanent: the dead-letter stream is gone, or denies deletes. */
static bool is_permanent_refusal(const struct refusal *r)
{
    return r->err_code == JS_ERR_STREAM_NOT_FOUND || r->err_code == JS_ERR_STREAM_SEALED ||
           (r->err_code == JS_ERR_STREAM_MSG_DELETE_FAILED &&
            slice_eq_str(r->description, "message delete not permitted"));
}

static void take_reply(struct consumer *c, const struct api_reply *a, int64_t now)
{
    struct redrive *r = c->redrive;
    r->is_refused = a->has_error && is_permanent_refusal(&a->error);
    if (r->step == STEP_GET &&
        (a->error.err_code == JS_ERR_NO_MESSAGE_FOUND || a->message.seq > r->body.end_seq))
        end_letters(c, now);
    else if (r->step == STEP_STORE && !keeps_interest(c) && is_full(&a->error)) /* No ack will make room. */
        pass_letter(c, "the stream no longer has the message, and is full", now);
    else if (r->step == STEP_STORE && (a->error.err_code == JS_ERR_STREAM_MESSAGE_EXCEEDS_MAXIMUM ||
                                       a->error.err_code == JS_ERR_STREAM_HEADER_EXCEEDS_MAXIMUM))
        pass_letter(c, "the message is now too large for the stream", now);
    else if (a->has_error)
        fail(c, a->error.description, now);
    else if (r->step == STEP_FIND)
        on_stream_names(c, &a->streams, now);
    else if (r->step == STEP_END && a->has_state)
        on_stream_info(c, a, now);
    else if (r->step == STEP_STORE)
        delete_letter(c, now);
    else if (r->step == STEP_DELETE)
        letter_deleted(c, now);
    else if (a->has_message && a->message.seq >= r->at && a->message.seq <= STORE_SEQUENCE_MAX)
        on_dead_letter_read(c, &a->message, now);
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

/* ---- held messages ---- */

/* Returns true if a held message was read or is gone. Otherwise the request waits, or has failed. */
static bool was_read(struct consumer *c, enum store_rc rc, int64_t now)
{
    if (rc == STORE_OK || rc == STORE_NOT_FOUND)
        return true;
    if (rc == STORE_AGAIN || rc == STORE_EOF)
        set_timer(c, TIMER_REDRIVE, now + READ_RETRY);
    else
        fail(c, slice_str(store_rc_text(rc)), now);
    return false;
}

static void redrive_unseen(struct consumer *c, int64_t now)
{
    struct seqmap *unseen = &c->redriven->unseen;
    for (unsigned n = 0; n < RELEASE_STEP && unseen->count > 0; n++) {
        struct store_msg m;
        uint64_t seq = seqmap_after(unseen, 0)->key;
        const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
        enum store_rc rc =
            e != NULL && e->b == CONSUMER_HELD ? load_pending(c, seq, &m, now) : STORE_NOT_FOUND;
        if (end_page(c, now) || !was_read(c, rc, now))
            return;
        seqmap_remove(unseen, seq);
        if (rc != STORE_OK || !has_key(c, m.subject, m.hdr) || !consumer_matches(c, m.subject))
            continue;
        if (!c->redrive->body.without_letter) {
            c->redrive->without_letter++;
            continue;
        }
        if (!mark_redriving(c, seq, now))
            return;
        count_redriven(c);
    }
    if (unseen->count == 0)
        finish(c, NULL, false, now);
    else
        set_timer(c, TIMER_REDRIVE, CONSUMER_NOW);
}

static void release_some(struct consumer *c, int64_t now)
{
    struct redrive *r = c->redrive;
    const struct seqmap_entry *e = NULL;
    for (unsigned n = 0; n < RELEASE_STEP && (e = seqmap_after(&state_of(c)->pending, r->at - 1)) != NULL;
         n++) {
        struct store_msg m;
        uint64_t seq = e->key;
        if (r->body.end_seq != 0 && seq > r->body.end_seq) {
            e = NULL;
            break;
        }
        enum store_rc rc = consumer_is_held(e->b) ? load_pending(c, seq, &m, now) : STORE_NOT_FOUND;
        if (end_page(c, now))
            return;
        if (!was_read(c, rc, now))
            return;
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

/* ---- turns ---- */

void redrive_run(struct consumer *c, int64_t now)
{
    if (c->redrive == NULL) {
        begin_cleanup(c, now);
        return;
    }
    if (c->redrive->step == STEP_UNSEEN)
        redrive_unseen(c, now);
    else if (c->redrive->step == STEP_RELEASE)
        release_some(c, now);
    else if (c->redrive->step == STEP_REREAD)
        get_letter(c, now);
    else
        fail(c, SLICE_LIT("timeout"), now);
}

/* ---- the client's request ---- */

static bool read_body(const struct consumer *c, slice json, bool release, struct body *b,
                      struct js_failure *why)
{
    if (c->redrive != NULL && (!is_cleanup(c->redrive) || c->redrive->interrupted != NULL))
        return js_fail_text(why, JS_ERR_STREAM_GENERAL, "%s", "another redrive or release is running");
    if (json.len > BODY_MAX)
        return js_fail(why, JS_ERR_BAD_REQUEST);
    if (json.len > 0 && !js_document_read(&body_table, b, json, true, why))
        return false;
    if (b->reason.len > 0 && (release || b->without_letter))
        return js_fail_text(why, JS_ERR_STREAM_GENERAL, "%s",
                            "only a dead letter has a reason to choose it by");
    if ((b->stream.len > 0 && !is_name(b->stream)) || (b->domain.len > 0 && !is_name(b->domain)) ||
        b->start_seq > STORE_SEQUENCE_MAX)
        return js_fail(why, JS_ERR_BAD_REQUEST);
    return true;
}

void consumer_redrive(struct consumer *c, const struct consumer_request *m, bool release, int64_t now)
{
    struct body body = {.memory = NULL};
    struct js_failure why;
    if (m->reply.len == 0 || c->settings.dead_letter.len == 0) /* the API replies for such a consumer */
        return;
    if (!read_body(c, m->data, release, &body, &why)) {
        send_reply(c, m->reply, release, NULL, &why, false);
        js_document_free(&body_table, &body);
        return;
    }
    redriven_open(c);
    struct redrive *r = must_malloc(sizeof *r);
    *r = (struct redrive){.body = body,
                          .reply = MUST_OUT,
                          .stream = MUST_OUT,
                          .filter = MUST_OUT,
                          .step = release ? STEP_RELEASE : STEP_FIND,
                          .at = body.start_seq > 0 ? body.start_seq : 1,
                          .until = now + PAGE_TIME};
    redrive_free(c); /* This aborts a running cleanup, which starts again after the request. */
    c->redrive = r;
    codec_out_put(&r->reply, m->reply);
    codec_out_put(&r->stream, body.stream);
    consumer_settings_put_pattern(&c->settings, &r->filter);
    catch_up(c, now);
    if (r->at != c->redriven->next_seq)
        seqmap_free(&c->redriven->unseen);
    bool begins = !release && r->at == 1 && body.end_seq == 0 && body.reason.len == 0;
    if (begins)
        redriven_list_held(c);
    if (release)
        release_some(c, now);
    else if (body.stream.len > 0)
        find_end(c, now);
    else
        find_stream(c, now);
}
