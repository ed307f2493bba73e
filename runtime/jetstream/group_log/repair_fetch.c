/* One pass over the wanted ranges with one peer. */
#include "jetstream/group_log/repair_private.h"

#include "jetstream/config/stream_store.h"
#include "jetstream/stream/bulk_removal.h"

#include "base/memory_budget.h"
#include "jetstream/stream/jobs.h"
#include "store/msg_ttl.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* The timeout for a peer's progress while no message is known to be missing. */
#define CHECK_TIMEOUT     (500 * RAFT_MS)
#define FETCH_TIMEOUT     (3 * RAFT_S)
#define FETCH_TIMEOUT_MAX (120 * RAFT_S) /* Late replies lengthen the timeout up to this limit. */
/* The pause before repeating a request to a peer that lags or is reading from its disk. */
#define RETRY_DELAY (20 * RAFT_MS)
#define STORE_BYTES (4u << 20) /* fetched bytes that are worth rewriting a block */
/* Without a sign of damage, a Go leader is queried for at most this many sequences below the store's
 * first. */
#define FRONT_CHECKED (1u << 20)
/* One catch-up request covers two ranges if at most this many sequences lie between them. */
#define JOIN_WITHIN 512u

static int64_t timeout_of(const struct repair *r)
{
    int64_t timeout = (r->round.stores ? FETCH_TIMEOUT : CHECK_TIMEOUT) + 2 * r->slow_reply;
    return timeout < FETCH_TIMEOUT_MAX ? timeout : FETCH_TIMEOUT_MAX;
}

/* ---- storing ---- */

/* Makes a list of the fetched entries. Their bytes are copied to `plain`, because some are compressed. */
static bool unpack(struct repair *r, struct store_msg *list, struct byte_buf *plain)
{
    const struct repair_pass *p = &r->pass;
    struct byte_reader in = byte_reader_of(buf_view(&p->fetched));
    struct entry e;
    (void)buf_room(plain, p->fetched_bytes);
    for (size_t i = 0; i < p->fetched_count; i++) {
        if (entry_read(take_bytes(&in, take_u32(&in)), &r->room, &e) != ENTRY_OK)
            return false;
        const struct entry_message *m = &e.message;
        list[i] = (struct store_msg){m->lseq, m->ts, m->subject, m->hdr, m->data};
        buf_slice(plain, m->subject);
        buf_slice(plain, m->hdr);
        buf_slice(plain, m->data);
    }
    struct byte_reader copies = byte_reader_of(buf_view(plain));
    for (size_t i = 0; !plain->failed && i < p->fetched_count; i++) {
        list[i].subject = take_bytes(&copies, list[i].subject.len);
        list[i].hdr = take_bytes(&copies, list[i].hdr.len);
        list[i].data = take_bytes(&copies, list[i].data.len);
    }
    return !plain->failed;
}

/* Stores what was fetched. On failure the pass ends. */
static bool store_fetched(struct repair *r)
{
    struct repair_pass *p = &r->pass;
    SCOPED_BUF plain = {0};
    if (p->fetched_count == 0)
        return true;
    struct store_msg *list = calloc(p->fetched_count, sizeof *list);
    p->rc = list != NULL && !p->fetched.failed && unpack(r, list, &plain)
                ? store_repair_insert(r->store, list, p->fetched_count, &r->repaired)
                : STORE_NO_MEMORY;
    free(list);
    p->fetched.len = p->fetched_count = p->fetched_bytes = 0;
    if (p->rc != STORE_OK)
        p->state = PASS_UNSTORED;
    return p->rc == STORE_OK;
}

/* Returns true if the message has expired by `wall`. Replicas expire a message at different moments, so a
 * peer that still has it is no sign of damage here. */
static bool has_expired(const struct repair *r, const struct entry_message *m, int64_t wall)
{
    const struct stream_config *c = stream_config(r->stream);
    int64_t ttl = c->allow_msg_ttl ? msg_ttl(m->hdr) : 0;
    if (ttl == STORE_TTL_NEVER)
        return false;
    return (ttl > 0 && msg_expires(m->ts, ttl) <= wall) ||
           (stream_limits(c).max_age_ns > 0 && time_after(m->ts, c->max_age) <= wall &&
            !stream_msg_awaits_dead_letter(r->stream,
                                           &(struct store_msg){.seq = m->lseq, .subject = m->subject}));
}

/* Handles one entry of a reply. Returns false if the pass has ended, because the entry is malformed or cannot
 * be stored. */
static bool take_entry(struct repair *r, const struct repair_view *v, slice bytes)
{
    struct repair_pass *p = &r->pass;
    struct entry e;
    if (entry_read(bytes, &r->room, &e) != ENTRY_OK ||
        (e.op != ENTRY_MESSAGE && e.op != ENTRY_REMOVE_RANGE)) {
        p->state = PASS_FAILED;
        return false;
    }
    const struct entry_message *m = &e.message;
    if (e.op != ENTRY_MESSAGE || m->subject.len == 0 || m->lseq < p->asked.first || m->lseq > p->asked.last ||
        m->lseq <= p->fetched_last || m->lseq < stream_tier_first_local(r->stream) ||
        !store_repair_lacks(r->store, m->lseq))
        return true;
    /* This round only compares. It marks the store as damaged, and the next turn begins a round that holds
     * the log and stores messages. */
    if (!r->round.stores) {
        if (!has_expired(r, m, v->wall)) {
            r->holder = p->peer;
            store_repair_mark_damaged(r->store);
        }
        return true;
    }
    buf_u32(&p->fetched, (uint32_t)bytes.len);
    buf_slice(&p->fetched, bytes);
    p->fetched_count++;
    p->fetched_bytes += m->subject.len + m->hdr.len + m->data.len + ENTRY_MESSAGE_BYTES;
    p->fetched_last = m->lseq;
    const struct memory_budget *memory = stream_for_consumers(r->stream)->memory;
    return (int64_t)p->fetched_bytes < memory_budget_share(memory, 32, STORE_BYTES) || store_fetched(r);
}

/* ---- missing or deleted ---- */

static struct store_range take_range(struct byte_reader *in)
{
    uint64_t first = take_u64(in);
    return (struct store_range){first, take_u64(in)};
}

/* Takes the peer's missing ranges, which ascend, out of `vouched`. */
static void exclude_ranges(struct byte_buf *vouched, slice missing)
{
    struct byte_buf kept = {.failed = vouched->failed};
    struct byte_reader ours = byte_reader_of(buf_view(vouched)), theirs = byte_reader_of(missing);
    struct store_range cut = {0, 0};
    while (reader_left(&ours) >= REPAIR_RANGE_BYTES) {
        for (struct store_range left = take_range(&ours);; left.first = cut.last + 1) {
            while (cut.last < left.first)
                cut = reader_left(&theirs) > 0 ? take_range(&theirs)
                                               : (struct store_range){UINT64_MAX, UINT64_MAX};
            if (left.first < cut.first) {
                buf_u64(&kept, left.first);
                buf_u64(&kept, left.last < cut.first ? left.last : cut.first - 1);
            }
            if (cut.last >= left.last)
                break;
        }
    }
    buf_free(vouched);
    *vouched = kept;
}

/* Cuts the peer's missing ranges off the end of a reply's body. Returns false if they are malformed. */
static bool take_missing(struct repair_pass *p, struct byte_reader *in)
{
    slice rest = take_bytes(in, reader_left(in));
    if (rest.len < sizeof(uint32_t))
        return false;
    rest.len -= sizeof(uint32_t);
    size_t bytes = get_u32(rest.ptr + rest.len);
    if (bytes > rest.len || bytes % REPAIR_RANGE_BYTES != 0)
        return false;
    exclude_ranges(&p->vouched, slice_from(rest, rest.len - bytes));
    *in = byte_reader_of(slice_make(rest.ptr, rest.len - bytes));
    return true;
}

/* Ends a pass in which the peer has sent all that it has, and all of it is stored. The sequences in `vouched`
 * that are still missing count as deleted. */
static void complete_pass(struct repair *r)
{
    struct repair_pass *p = &r->pass;
    struct byte_reader in = byte_reader_of(buf_view(&p->vouched));
    p->state = p->vouched.failed ? PASS_FAILED : PASS_DONE;
    while (p->state == PASS_DONE && reader_left(&in) > 0)
        store_repair_confirm_deleted(r->store, take_range(&in));
}

/* ---- requests ---- */

static void inbox_of_request(const struct repair *r, uint32_t number, char out[CATCHUP_SUBJECT_MAX])
{
    snprintf(out, CATCHUP_SUBJECT_MAX, "%.*s%" PRIu32, (int)strlen(r->inbox) - 1, r->inbox, number);
}

static void put_request(struct repair *r, const struct repair_view *v, const struct store_range *ranges,
                        size_t count, struct byte_buf *body)
{
    unsigned halvings = 0;
    while ((REPAIR_REPLY_BYTES >> halvings) > ack_window_size(&r->window, REPAIR_REPLY_BYTES, v->now))
        halvings++;
    r->pass.asked = (struct store_range){ranges[0].first, ranges[count - 1].last};
    buf_u8(body, REPAIR_VERSION);
    buf_u8(body, (uint8_t)((r->round.stores ? REQUEST_DAMAGED : 0) |
                           (r->pass.for_deletions ? REQUEST_DELETIONS : REQUEST_MISSING) |
                           halvings << REQUEST_HALVINGS_AT));
    buf_bytes(body, &r->self, sizeof r->self);
    buf_u64(body, v->begun);
    for (size_t i = 0; i < count; i++) {
        buf_u64(body, ranges[i].first);
        buf_u64(body, ranges[i].last);
    }
}

/* Writes a catch-up request, which can name only one range. It may join several ranges, and so include
 * messages that this replica has, only while the log is held. */
static void put_catchup_request(struct repair *r, const struct repair_view *v,
                                const struct store_range *ranges, size_t count, struct byte_buf *body)
{
    struct store_range *asked = &r->pass.asked;
    *asked = ranges[0];
    for (size_t i = 1; r->round.stores && i < count && ranges[i].first - asked->last <= JOIN_WITHIN; i++)
        asked->last = ranges[i].last;
    const struct catchup_request request = {.peer = slice_make(&r->self, sizeof r->self),
                                            .first = asked->first,
                                            .last = asked->last,
                                            .ranges = true,
                                            .min_applied = v->begun};
    catchup_put_request(body, &request);
}

/* Handles a peer that does not reply to repair requests: switches to catch-up requests if the peer leads, and
 * otherwise fails the pass. The followers of a Go leader remove messages by their own clocks and consumers,
 * so such a leader is queried only on a sign of damage, or once for an inherited store with limits
 * retention. */
static void fall_back_to_catchup(struct repair *r, const struct repair_view *v)
{
    struct repair_pass *p = &r->pass;
    bool checks_once = r->is_inherited && stream_config(r->stream)->retention == RETENTION_LIMITS;
    bool possible =
        !p->by_catchup && !p->heard && p->peer == v->leader && (repair_suspects_loss(r) || checks_once);
    if (!possible) {
        p->state = PASS_FAILED;
        return;
    }
    p->by_catchup = true;
    p->for_deletions = false;
    p->state = PASS_PAUSED;
    p->at = p->progress_at = v->now;
}

static void send_request(struct repair *r, const struct repair_view *v)
{
    struct repair_pass *p = &r->pass;
    struct store_range ranges[REPAIR_RANGES_MAX];
    SCOPED_BUF body = {0};
    char subject[CATCHUP_SUBJECT_MAX], inbox[CATCHUP_SUBJECT_MAX];
    /* Without known damage only whole blocks can be missing, and a catch-up request for each gap would be
     * slow. */
    bool whole_blocks = p->by_catchup && !r->round.stores;
    uint64_t least = stream_tier_first_local(r->stream), first_seq = stream_config(r->stream)->first_seq;
    struct store_state st;
    store_state(r->store, &st);
    /* A Go leader would visit each sequence below first_seq, which can take hours. */
    if (whole_blocks && least < first_seq && first_seq <= st.first)
        least = first_seq;
    if (whole_blocks && !repair_suspects_loss(r) && least + FRONT_CHECKED < st.first)
        least = st.first - FRONT_CHECKED;
    size_t count = store_repair_wanted(r->store, p->from > least ? p->from : least, whole_blocks, ranges,
                                       REPAIR_RANGES_MAX);
    if (p->for_deletions) {
        ranges[0] = (struct store_range){1, st.last};
        count = st.last > 0;
    }
    if (count == 0) {
        if (store_fetched(r))
            complete_pass(r);
        return;
    }
    r->number++;
    inbox_of_request(r, r->number, inbox);
    repair_subject(r, p->peer, subject);
    (p->by_catchup ? put_catchup_request : put_request)(r, v, ranges, count, &body);
    p->state = PASS_WAITING;
    p->at = v->now + timeout_of(r);
    r->sent_at = v->now;
    if (body.failed || !r->sink.send(r->sink.ctx, slice_str(p->by_catchup ? r->sync : subject),
                                     slice_str(inbox), buf_view(&body)))
        fall_back_to_catchup(r, v);
}

void repair_pass_end(struct repair *r)
{
    buf_free(&r->pass.fetched);
    buf_free(&r->pass.vouched);
    r->pass.fetched_count = 0;
    r->number++; /* A new request number makes late replies count for nothing. */
}

void repair_pass_begin(struct repair *r, const struct repair_view *v, raft_id peer)
{
    repair_pass_end(r);
    r->pass = (struct repair_pass){.state = PASS_PAUSED,
                                   .peer = peer,
                                   .for_deletions = r->wants_deletions,
                                   .verified = true,
                                   .intact = true,
                                   .from = 1,
                                   .at = v->now,
                                   .progress_at = v->now};
    if (r->round.stores)
        repair_put_missing(r, &r->pass.vouched);
}

void repair_pass_turn(struct repair *r, const struct repair_view *v)
{
    struct repair_pass *p = &r->pass;
    if (p->state == PASS_WAITING && v->now >= p->at) {
        bool awaited = r->overdue_since != 0 && v->now - r->overdue_since < FETCH_TIMEOUT_MAX;
        if (repair_is_blocked(r) && !p->by_catchup && !awaited) {
            r->overdue = r->number;
            r->overdue_since = r->sent_at;
        }
        fall_back_to_catchup(r, v);
    }
    /* The peer's deletions are still being applied here, in steps. */
    if (p->state == PASS_PAUSED && stream_is_removing(r->stream)) {
        p->progress_at = v->now;
        p->at = v->now + RETRY_DELAY;
    }
    while (p->state == PASS_PAUSED && v->now >= p->at)
        send_request(r, v);
}

/* ---- replies ---- */

/* Records that the peer has replied for all sequences up to `through`, and schedules the next request. The
 * pass fails if the peer makes no progress for too long. */
static void advance_to(struct repair *r, const struct repair_view *v, uint64_t through)
{
    struct repair_pass *p = &r->pass;
    bool progress = through >= p->asked.first;
    if (progress) {
        p->from = (through < p->asked.last ? through : p->asked.last) + 1;
        p->progress_at = v->now;
    }
    p->state = PASS_PAUSED;
    p->at = v->now + (progress ? 0 : RETRY_DELAY);
    if (v->now - p->progress_at > timeout_of(r))
        p->state = PASS_FAILED;
}

/* Removes the messages that the peer's state lists as deleted. That is safe because the peer has applied at
 * least as much of the log. It precedes the fetch, because a deleted message that damage has brought back
 * could push a restored message over a limit. */
static void apply_peer_deletions(struct repair *r, const struct repair_view *v, slice state)
{
    struct repair_pass *p = &r->pass;
    struct stream_state_head head;
    slice blocks;
    p->state = PASS_PAUSED;
    p->for_deletions = false;
    p->at = p->progress_at = v->now;
    if (state.len == 0 || entry_read_state(state, &r->room, &head, &blocks) != ENTRY_OK) {
        p->verified = false;
        return;
    }
    p->rc = stream_trim(r->stream, head.first <= p->asked.last ? head.first : p->asked.last + 1, blocks);
    r->wants_deletions = p->rc != STORE_OK;
    if (p->rc != STORE_OK)
        p->state = PASS_UNSTORED;
}

static void take_reply(struct repair *r, const struct repair_view *v, slice body)
{
    struct repair_pass *p = &r->pass;
    struct byte_reader in = byte_reader_of(body);
    uint8_t version = take_u8(&in), flags = take_u8(&in);
    uint64_t through = take_u64(&in);
    if (in.bad || version != REPAIR_VERSION || ((flags & REPLY_MISSING) != 0 && !take_missing(p, &in))) {
        p->state = PASS_FAILED;
        return;
    }
    if ((flags & REPLY_UNASSIGNED) != 0 && p->peer == v->leader && repair_store_is_emptied(r)) {
        p->state = PASS_DIVERGED;
        return;
    }
    p->heard = true;
    ack_window_add(&r->window, (int64_t)body.len, v->now);
    if (p->for_deletions && through > 0) {
        apply_peer_deletions(r, v, take_bytes(&in, reader_left(&in)));
        return;
    }
    if (through >= p->asked.first) {
        p->verified = p->verified && (flags & REPLY_VERIFIED) != 0;
        p->intact = p->intact && (flags & REPLY_INTACT) != 0;
        if ((flags & REPLY_MISSING) == 0 && (~flags & (REPLY_VERIFIED | REPLY_INTACT)) != 0)
            p->vouched.len = 0;
    }
    if (reader_left(&in) > 0 && r->round.stores && p->verified && p->intact)
        r->sink.step_down(r->sink.ctx); /* That peer is intact, so it can lead while this replica fetches. */
    while (reader_left(&in) > 0) {
        if (!take_entry(r, v, take_bytes(&in, take_u32(&in))))
            return;
    }
    advance_to(r, v, through);
}

/* Handles one message of a catch-up, and acknowledges it. An empty message ends the catch-up. */
static void on_catchup_message(struct repair *r, const struct repair_view *v, slice reply, slice body)
{
    struct repair_pass *p = &r->pass;
    p->at = v->now + timeout_of(r);
    bool taken = body.len == 0 || take_entry(r, v, body);
    if (reply.len > 0)
        (void)r->sink.send(r->sink.ctx, reply, SLICE_EMPTY,
                           taken ? SLICE_EMPTY : SLICE_LIT("repair stopped"));
    if (body.len == 0)
        advance_to(r, v, p->asked.last);
}

void repair_pass_late(struct repair *r, slice subject, int64_t now)
{
    char inbox[CATCHUP_SUBJECT_MAX];
    inbox_of_request(r, r->overdue, inbox);
    if (r->overdue_since == 0 || !slice_eq_str(subject, inbox))
        return;
    r->slow_reply = now - r->overdue_since;
    r->overdue_since = 0;
}

void repair_pass_message(struct repair *r, const struct repair_view *v, slice subject, slice reply,
                         slice body)
{
    char inbox[CATCHUP_SUBJECT_MAX];
    inbox_of_request(r, r->number, inbox);
    if (r->pass.state != PASS_WAITING || !slice_eq_str(subject, inbox))
        return;
    if (r->pass.by_catchup)
        on_catchup_message(r, v, reply, body);
    else
        take_reply(r, v, body);
}
