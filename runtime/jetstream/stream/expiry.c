/* Expires messages by max_age and TTL, and stores subject delete markers (docs/spec/jetstream-semantics.md
 * 6). */
#include "jetstream/stream/stream_private.h"

#include "base/duration.h"
#include "store/msg_ttl.h"

#include <midge/duration.h>
#include <midge/headers.h>
#include <midge/subject.h>

#define MARKER_MAX       160 /* bytes of headers */
#define EXPIRE_COST      10  /* The cost of expiring one message, in the units of a budget. */
#define EXPIRE_MIN_DELAY (250 * (NS_PER_SECOND / 1000))

/* Returns true if the headers are those of a delete marker or a KV purge, which needs no further marker. */
static bool is_marker(slice hdr)
{
    struct headers h;
    headers_read(&h, hdr);
    return header_value(&h, HEADER_MARKER_REASON).len > 0 ||
           slice_eq_str(header_value(&h, HEADER_KV_OPERATION), "PURGE");
}

/* The store's callback for an expired message. With delete markers the store removes nothing itself, so the
 * message is queued and handled after the store call has returned. */
void on_expired(void *ctx, const struct store_msg *m, enum store_expire_why, bool last_of_subject)
{
    struct stream *s = ctx;
    if (s->ended)
        return;
    buf_u64(&s->expired, m->seq);
    /* The rollup of a subject with a wildcard would remove other subjects. */
    buf_u8(&s->expired, last_of_subject && !is_marker(m->hdr) && !codec_subject_has_wildcard(m->subject));
    buf_u32(&s->expired, (uint32_t)m->subject.len);
    buf_slice(&s->expired, m->subject);
}

static void warn_of_omitted_delete_marker(struct stream *s, slice subject, int64_t now)
{
    if (now < s->warn_full_at)
        return;
    s->warn_full_at = now + 60 * NS_PER_SECOND;
    stream_log(s, 2, "JetStream stream '%.*s > %.*s' has no room, and omits the delete marker of '%.*s'",
               (int)s->account.len, (const char *)s->account.ptr, (int)s->config.name.len,
               (const char *)s->config.name.ptr, (int)slice_first(subject, 256).len,
               (const char *)subject.ptr);
}

/* Stores a subject's delete marker, whose rollup removes the expired message. Returns false if the server
 * has no room for it. */
static bool store_marker(struct stream *s, slice subject, int64_t now)
{
    uint8_t block[MARKER_MAX];
    char ttl[CODEC_DURATION_TEXT];
    struct codec_out out = codec_out_on(block, sizeof(block));
    size_t n =
        codec_duration_text(s->policy.current.limits.marker_ttl_ns / NS_PER_SECOND * NS_PER_SECOND, ttl);
    codec_headers_begin(&out, 0, SLICE_EMPTY);
    codec_headers_field(&out, header_name(HEADER_MARKER_REASON), SLICE_LIT("MaxAge"));
    codec_headers_field(&out, header_name(HEADER_TTL), slice_make(ttl, n));
    codec_headers_field(&out, header_name(HEADER_ROLLUP), SLICE_LIT("sub"));
    codec_headers_end(&out);
    struct stream_entry e = {.kind = STREAM_STORE,
                             .sourced = true,
                             .copy = COPY_MARKER,
                             .as_stored = true,
                             .ts = stream_wall(s, now),
                             .message = {.subject = subject, .hdr = codec_out_slice(&out)}};
    bool refused = stream_ingest(s, &e, now) == STREAM_REFUSED;
    if (refused && !s->config.sealed && s->leads)
        warn_of_omitted_delete_marker(s, subject, now);
    return !refused;
}

/* Says which other messages the subject of an expired message can still have when that message is removed. */
enum survivors {
    SURVIVORS_NONE,
    SURVIVORS_NEWER, /* Only newer messages, stored while the expired one was queued for removal. */
    SURVIVORS_ANY,   /* Older messages too, such as those that await their dead letters (jobs.h). */
};

static bool is_last_of_subject(struct stream *s, slice subject, uint64_t seq, enum survivors survivors)
{
    struct store_subject_state st;
    return survivors == SURVIVORS_NONE || (store_subject_state(s->store, subject, &st) == STORE_OK &&
                                           st.last == seq && (survivors == SURVIVORS_NEWER || st.msgs == 1));
}

static bool lacks_room_for_marker(const struct stream *s, slice subject)
{
    const struct store_limits *l = &s->policy.current.limits;
    struct store_state st;
    store_state(s->store, &st);
    uint64_t bytes = st.bytes + s->inflight.bytes + MARKER_MAX +
                     message_size(STORE_FILE, subject, SLICE_EMPTY, SLICE_EMPTY);
    return (l->max_msgs > 0 && st.msgs + s->inflight.msgs >= (uint64_t)l->max_msgs) ||
           (l->max_bytes > 0 && bytes > (uint64_t)l->max_bytes);
}

/* Removes the queued expired messages and stores their delete markers. */
static void remove_expired_msgs(struct stream *s, enum survivors survivors, int64_t now)
{
    SCOPED_BUF expired = s->expired;
    struct byte_reader r = byte_reader_of(buf_view(&expired));
    s->expired = (struct byte_buf){0};
    while (reader_left(&r) > 0) {
        uint64_t seq = take_u64(&r);
        bool marker = take_u8(&r) != 0;
        slice subject = take_bytes(&r, take_u32(&r));
        struct stream_entry gone = {
            .kind = STREAM_REMOVE, .sourced = true, .seq = seq, .ts = stream_wall(s, now)};
        /* A marker would follow a write that is in flight, and its rollup would remove the new value. */
        marker = marker && inflight_find(&s->inflight, subject) == NULL &&
                 is_last_of_subject(s, subject, seq, survivors);
        /* Limits precede a rollup, so in a full stream the marker would be refused or evict another message.
         */
        bool removed = marker && lacks_room_for_marker(s, subject) && stream_submit(s, &gone, now);
        if ((!marker || !store_marker(s, subject, now)) && !removed)
            stream_submit(s, &gone, now);
    }
}

void expiry_remove_queued_messages(struct stream *s, int64_t now)
{
    remove_expired_msgs(s, SURVIVORS_ANY, now);
}

bool stream_may_expire(const struct stream *s)
{
    return s->options.sink.may_expire == NULL || s->options.sink.may_expire(s->options.sink.ctx);
}

bool expire(struct stream *s, size_t budget, int64_t now)
{
    int64_t wall = stream_wall(s, now);
    if (s->expire_at == STORE_TIME_NONE || s->expire_at > wall)
        return false;
    if (!stream_may_expire(s)) {
        s->expire_at = wall + NS_PER_SECOND;
        return false;
    }
    jobs_begin_overdue_scan(s, now);
    if (!policy_expires_by_clock(s))
        return false;
    if (s->expired.len > 0)
        remove_expired_msgs(s, SURVIVORS_NEWER, now);
    if (store_expire(s->store, wall, budget / EXPIRE_COST, &s->expire_at) != STORE_OK)
        s->expire_at = wall + NS_PER_SECOND;
    if (s->expired.len > 0)
        remove_expired_msgs(s, SURVIVORS_NONE, now);
    return s->expire_at != STORE_TIME_NONE && s->expire_at <= wall;
}

/* ---- timestamps in the future ---- */

#define FUTURE_MARGIN (10 * NS_PER_SECOND) /* the tolerated clock skew between servers */
#define FUTURE_STEP   2048                 /* the most future-dated messages removed in one step */

/* Searches for the first message whose timestamp is not after `future`. Returns false if there is none, or if
 * a read fails or must wait for the disk. */
static bool find_first_not_future_dated(struct stream *s, const struct store_state *st, int64_t future,
                                        struct store_msg *found)
{
    struct store_msg m;
    *found = (struct store_msg){0};
    for (uint64_t low = st->first, high = st->last; low <= high;) {
        uint64_t middle = low + (high - low) / 2;
        enum store_rc rc = store_next(s->store, STORE_ALL, middle, &m, NULL);
        if (rc != STORE_OK && rc != STORE_EOF && rc != STORE_NOT_FOUND)
            return false;
        if (rc == STORE_OK && m.ts > future) {
            low = m.seq + 1;
            continue;
        }
        *found = rc == STORE_OK ? (struct store_msg){.seq = m.seq, .ts = m.ts} : *found;
        high = middle - 1;
    }
    return found->seq != 0;
}

/* A message is at least as old as every later one, whatever its timestamp says. So future-dated messages
 * expire together with the first later message that has a plausible timestamp. */
int64_t expire_future_dated_messages(struct stream *s, int64_t now)
{
    const struct store_limits *l = &s->policy.current.limits;
    const int64_t wall = stream_wall(s, now), future = wall + FUTURE_MARGIN;
    struct store_state st;
    struct store_msg witness, m = {0};
    if (l->max_age_ns <= 0 || !s->leads || !s->ready || s->tier != NULL || s->policy.suspended)
        return STORE_TIME_NONE;
    store_state(s->store, &st);
    if (st.msgs == 0 || st.first_ts <= future || st.last_ts > future)
        return STORE_TIME_NONE;
    if (now < s->future_at)
        return s->future_at;
    s->future_at = now + NS_PER_SECOND;
    if (!stream_may_expire(s) || !find_first_not_future_dated(s, &st, future, &witness) ||
        witness.ts > wall - l->max_age_ns)
        return s->future_at;
    const uint64_t spared = jobs_first_seq_to_keep(s);
    for (unsigned n = 0;
         n < FUTURE_STEP && store_next(s->store, STORE_ALL, m.seq + 1, &m, NULL) == STORE_OK &&
         m.seq < witness.seq && m.seq < spared && m.ts > future;
         n++) {
        if (!msg_outlives_max_age(m.hdr, l->allow_ttl, l->marker_ttl_ns > 0))
            on_expired(s, &m, STORE_EXPIRED_AGE, l->marker_ttl_ns > 0);
    }
    if (s->expired.len > 0)
        s->future_at = now + EXPIRE_MIN_DELAY;
    remove_expired_msgs(s, SURVIVORS_NEWER, now);
    s->expire_at = sooner(s->expire_at, wall + EXPIRE_MIN_DELAY);
    return s->future_at;
}

void expiry_stored(struct stream *s, int64_t ttl_s, int64_t ts)
{
    int64_t due = STORE_TIME_NONE;
    const struct store_limits *limits = &s->policy.current.limits;
    if (limits->max_age_ns > 0)
        due = time_after(ts, limits->max_age_ns);
    if (limits->allow_ttl && ttl_s > 0)
        due = sooner(due, msg_expires(ts, ttl_s));
    if (due != STORE_TIME_NONE)
        s->expire_at = sooner(s->expire_at, due < ts + EXPIRE_MIN_DELAY ? ts + EXPIRE_MIN_DELAY : due);
}
