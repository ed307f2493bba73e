/* Any bytes from the other servers of a replicated stream: entries of its log, states, and what belongs to
 * catch ups. A group takes them or tells its trouble; it neither crashes nor hangs.
 *
 * The input is a list of records (records.h). */
#include "fuzz.h"
#include "records.h"
#include "simulations/group/group_world.h"

enum { ENTRY, STATE, REQUEST, MESSAGE, ANSWER, LEAD, WAIT, KINDS };

/* The subject that it listens to, with that beginning; empty: to none. */
static slice heard(const struct group_server *s, const char *begin)
{
    for (size_t i = 0; i < s->ear.hears; i++) {
        if (slice_starts(slice_str(s->ear.heard[i]), slice_str(begin)))
            return slice_str(s->ear.heard[i]);
    }
    return SLICE_EMPTY;
}

static void ignore(struct group_world *w, slice reply, slice body)
{
    (void)w;
    (void)reply;
    (void)body;
}

static void ignore_done(struct group_world *w, slice reply, bool good)
{
    (void)w;
    (void)reply;
    (void)good;
}

static void take(struct group_server *s, unsigned kind, slice bytes, uint64_t *index)
{
    const struct raft_entry e = {kind == STATE ? RAFT_SNAPSHOT : RAFT_NORMAL, bytes};
    int64_t now = group_now(s->w);
    slice subject = heard(s, kind == REQUEST ? "$JSC.SYNC." : kind == MESSAGE ? "$JSC.R." : "$JSC.ACK.");
    char answered[CATCHUP_SUBJECT_MAX + 4];
    if (kind == ENTRY || kind == STATE)
        stream_group_committed(s->group, ++*index, &e, 1, NULL);
    else if (kind == LEAD)
        stream_group_on_leader_change(s->group, bytes.len % 2 == 0, 1);
    else if (kind == WAIT)
        sched_run_until(s->w->s, sched_now(s->w->s) + (int64_t)(bytes.len % 16) * SECOND, 2000);
    else if (kind == ANSWER && subject.len > 0) {
        int n = snprintf(answered, sizeof answered, "%.*s%zu", (int)subject.len - 1,
                         (const char *)subject.ptr, bytes.len);
        stream_group_message(s->group, slice_make(answered, (size_t)n), SLICE_EMPTY, SLICE_EMPTY, now);
    } else if (subject.len > 0) {
        stream_group_message(s->group, subject, SLICE_LIT("$JSC.X"), bytes, now);
    }
    for (int i = 0; i < 4; i++)
        stream_group_turn(s->group, now);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct group_world w = {.answer = ignore, .done = ignore_done};
    struct group_result result = {.failed = false};
    slice in = slice_make(data, size);
    struct fuzz_record r;
    uint64_t index = 0;
    w.result = &result;
    group_world_open(&w, 1, "{\"name\":\"S\",\"subjects\":[\"s.*\"],\"num_replicas\":3,\"storage\":\"file\"}",
                     0);
    for (int i = 0; i < 200 && fuzz_next_record(&in, KINDS, &r); i++)
        take(&w.servers[0], r.kind, r.bytes, &index);
    group_world_close(&w);
    return 0;
}
