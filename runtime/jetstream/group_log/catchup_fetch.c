/* The receiving side of a catch-up: it requests the missing messages, stores them, and retries after a
 * timeout. */
#include "jetstream/group_log/catchup_private.h"

#include "base/duration.h"
#include "jetstream/stream/history.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define FIRST_WAIT       (5 * NS_PER_SECOND)  /* The timeout for the first reply to a request. */
#define NEXT_WAIT        (10 * NS_PER_SECOND) /* The timeout between two messages. */
#define RETRY_DELAY      (2 * NS_PER_SECOND)
#define TRIES            3 /* After each series of this many failures, the fetch pauses for REST. */
#define LONG_RETRY_DELAY (10 * NS_PER_SECOND)
/* The delay after a restart of the fetch. A new leader subscribes only after it has applied its first
 * entry. */
#define RESTART_DELAY (NS_PER_SECOND / 4)

static void fetch_log(const struct catchup_fetch *f, int level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
static void fetch_log(const struct catchup_fetch *f, int level, const char *format, ...)
{
    char line[400];
    va_list ap;
    va_start(ap, format);
    vsnprintf(line, sizeof line, format, ap);
    va_end(ap);
    f->link->log(f->link->ctx, level, line);
}

static uint64_t stream_last_seq(const struct catchup_fetch *f)
{
    struct store_state st;
    store_state(stream_store(f->stream), &st);
    return st.last;
}

void catchup_fetch_begin(struct catchup_fetch *f, const struct catchup_link *link, struct stream *s,
                         const char peer[CATCHUP_NAME], uint64_t last, uint64_t min_applied, int64_t now)
{
    *f = (struct catchup_fetch){
        .link = link, .stream = s, .last = last, .min_applied = min_applied, .at = now};
    memcpy(f->peer, peer, CATCHUP_NAME);
}

static void unsubscribe_inbox(struct catchup_fetch *f)
{
    if (f->asked)
        f->link->subscribe(f->link->ctx, slice_str(f->inbox), false);
    f->asked = false;
}

void catchup_fetch_end(struct catchup_fetch *f)
{
    if (f->stream == NULL)
        return;
    unsubscribe_inbox(f);
    entry_scratch_free(&f->room);
    buf_free(&f->ids);
    *f = (struct catchup_fetch){.at = STORE_TIME_NONE};
}

static void send_request(struct catchup_fetch *f, slice sync, int64_t now)
{
    SCOPED_BUF body = {0};
    const struct catchup_request r = {.peer = slice_make(f->peer, CATCHUP_NAME),
                                      .first = stream_last_seq(f) + 1,
                                      .last = f->last,
                                      .ranges = true,
                                      .deletes = true,
                                      .ids = !stream_has_msg_ids_from_snapshot(f->stream),
                                      .min_applied = f->min_applied};
    catchup_put_request(&body, &r);
    if (!f->asked) {
        catchup_subject(f->link, "$JSC.R.", "", f->inbox);
        f->link->subscribe(f->link->ctx, slice_str(f->inbox), true);
    }
    f->asked = true;
    f->link->send(f->link->ctx, sync, slice_str(f->inbox), buf_view(&body));
    /* The first request is repeated sooner: a new leader may not have subscribed yet. */
    f->at = now + (f->tries == 0 ? RETRY_DELAY : f->tries % TRIES == 0 ? LONG_RETRY_DELAY : FIRST_WAIT);
}

/* Counts and logs a failed attempt. Returns whether the next pause is the long one. */
static bool note_failure(struct catchup_fetch *f, const char *why)
{
    f->tries++;
    bool rest = f->tries % TRIES == 0;
    fetch_log(f, 2, "Catchup for stream '%.*s' through %" PRIu64 " stopped at %" PRIu64 ": %s%s",
              (int)stream_config(f->stream)->name.len, (const char *)stream_config(f->stream)->name.ptr,
              f->last, stream_last_seq(f), why, rest ? "; catchup failed, too many retries" : "");
    return rest;
}

void catchup_fetch_turn(struct catchup_fetch *f, slice sync, int64_t now)
{
    if (f->stream == NULL || f->at > now)
        return;
    /* After a timeout the inbox stays subscribed, because the next sequence is usable whichever request it
     * replies to. */
    if (f->asked)
        note_failure(f, "no answer");
    send_request(f, sync, now);
}

void catchup_fetch_restart(struct catchup_fetch *f, int64_t now)
{
    if (f->stream == NULL)
        return;
    unsubscribe_inbox(f);
    f->tries = 0;
    f->at = now + RESTART_DELAY;
}

/* Removes what the feeder no longer has, without moving the last sequence. Returns NULL, or why it failed. */
static const char *apply_deletes(struct catchup_fetch *f, slice state)
{
    struct stream_state_head head;
    slice blocks;
    uint64_t end = stream_last_seq(f) + 1;
    if (entry_read_state(state, &f->room, &head, &blocks) != ENTRY_OK)
        return "bad catchup msg";
    if (head.failed > f->feeder_index)
        f->feeder_index = head.failed;
    enum store_rc rc = stream_trim(f->stream, head.first < end ? head.first : end, blocks);
    return rc == STORE_OK ? NULL : store_rc_text(rc);
}

/* Collects one chunk, and installs the duplicate window after the last. Returns NULL or an error text. */
static const char *receive_duplicate_window_chunk(struct catchup_fetch *f, slice body)
{
    struct byte_reader r = byte_reader_of(body);
    uint64_t offset = take_uv(&r), size = take_uv(&r);
    if (offset == 0)
        f->ids.len = 0;
    if (r.bad || offset != f->ids.len)
        return "bad catchup msg";
    buf_slice(&f->ids, take_bytes(&r, reader_left(&r)));
    if (!f->ids.failed && f->ids.len < size)
        return NULL;
    enum store_rc rc =
        f->ids.failed ? STORE_NO_MEMORY : stream_replace_known_msg_ids(f->stream, buf_view(&f->ids));
    buf_free(&f->ids);
    if (rc == STORE_BAD_STATE) /* The sender hashes message IDs differently, so a retry is useless. */
        fetch_log(f, 2, "Stream '%.*s' could not use the message ids of a catchup",
                  (int)stream_config(f->stream)->name.len, (const char *)stream_config(f->stream)->name.ptr);
    return rc == STORE_NO_MEMORY ? "out of memory" : NULL;
}

/* Stores one received message or gap at the end of the stream, or applies CATCHUP_DELETES or CATCHUP_IDS.
 * Returns NULL on success, and otherwise the reason of the failure. */
static const char *apply_catchup_message(struct catchup_fetch *f, slice body, int64_t now)
{
    struct entry e;
    uint64_t last = stream_last_seq(f);
    if (body.ptr[0] == CATCHUP_DELETES)
        return apply_deletes(f, slice_from(body, 1));
    if (body.ptr[0] == CATCHUP_IDS)
        return receive_duplicate_window_chunk(f, slice_from(body, 1));
    enum entry_rc rc = entry_read(body, &f->room, &e);
    if (rc == ENTRY_NO_MEMORY)
        return "out of memory";
    if (rc != ENTRY_OK || (e.op != ENTRY_MESSAGE && e.op != ENTRY_REMOVE_RANGE))
        return "bad catchup msg";
    bool range = e.op == ENTRY_REMOVE_RANGE;
    uint64_t seq = range ? e.range.first : e.message.lseq;
    if (range ? e.range.count == 0 || e.range.first + e.range.count - 1 <= last : seq <= last)
        return NULL; /* A duplicate is ignored, because two feeds may reply. */
    if (seq != last + 1 || (range && e.range.first + e.range.count - 1 > f->last) || seq > f->last)
        return "wrong sequence for skipped msg";
    struct stream_entry s = {.kind = STREAM_SKIP, .seq = seq, .count = range ? e.range.count : 1};
    if (!range && e.message.subject.len > 0)
        s = (struct stream_entry){
            .kind = STREAM_STORE,
            .copied = true,
            .sourced = true,
            .as_stored = true,
            .mirrored = true,
            .seq = seq,
            .ts = e.message.ts,
            .message = {.subject = e.message.subject, .hdr = e.message.hdr, .data = e.message.data}};
    return stream_apply(f->stream, &s, now, NULL) == STREAM_APPLIED ? NULL : "it could not be stored";
}

bool catchup_fetch_message(struct catchup_fetch *f, slice subject, slice reply, slice body, int64_t now)
{
    if (f->stream == NULL || !f->asked || !slice_eq_str(subject, f->inbox))
        return false;
    const char *why = body.len > 0                   ? apply_catchup_message(f, body, now)
                      : stream_last_seq(f) < f->last ? "it ended early"
                                                     : NULL;
    if (why != NULL) {
        if (reply.len > 0)
            f->link->send(f->link->ctx, reply, SLICE_EMPTY, slice_str(why));
        unsubscribe_inbox(f);
        f->at = now + (note_failure(f, why) ? LONG_RETRY_DELAY : RETRY_DELAY);
        return false;
    }
    if (reply.len > 0)
        f->link->send(f->link->ctx, reply, SLICE_EMPTY, SLICE_EMPTY);
    f->at = now + NEXT_WAIT;
    return stream_last_seq(f) >= f->last; /* The fetch is complete without the leader's end marker. */
}
