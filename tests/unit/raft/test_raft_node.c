/* A node with its files: a group of one, which leads itself, on a simulated disk. */
#include "raft/files.h"
#include "raft/log.h"
#include "raft/shared_buffer.h"
#include "raft/wire.h"
#include "sim/sched.h"
#include "sim/sim_disk.h"
#include "store/storage.h"
#include "unit.h"

#include <stdlib.h>

#define GROUP "C-R1F-abcdefgh"
#define DIR   "/js/group"

struct host {
    struct sched *s;
    struct sim_disk *disk;
    struct storage *storage; /* NULL: the node syncs its files itself */
    struct storage_port *port;
    struct raft_node *node;
    int64_t now, deadline;
    bool wants_sync;
    uint64_t applied, entries; /* of this life */
    char state[16];            /* of the snapshot that was handed up */
    bool learner;
    bool in_turn; /* no entry came before the one that precedes it */
    unsigned sends;
    char subject[64];
    size_t reply_len, body_len;
    struct body *sent, *handed; /* references to the last buffers that the node has shared */
    slice data;                 /* of the last entry in `handed` */
};

/* ---- what the node tells ---- */

static void on_subscribe(void *ctx, slice subject, bool on)
{
    (void)ctx;
    (void)subject;
    (void)on;
}

static bool keep_buffer(const struct host *h, struct body **kept)
{
    struct body *buffer = raft_node_buffer(h->node);
    if (buffer != NULL) {
        body_drop(*kept);
        *kept = body_ref(buffer);
    }
    return buffer != NULL;
}

static void on_send(void *ctx, slice subject, slice reply, slice body)
{
    struct host *h = ctx;
    h->sends++;
    snprintf(h->subject, sizeof h->subject, "%.*s", (int)subject.len, (const char *)subject.ptr);
    h->reply_len = reply.len;
    h->body_len = body.len;
    if (keep_buffer(h, &h->sent))
        CU_ASSERT(body.ptr == h->sent->bytes &&
                  slice_eq_str(slice_make(body.ptr + body.len, h->sent->len - body.len), "\r\n"));
}

static void on_apply(void *ctx, uint64_t index, uint64_t term, const struct raft_entry *entries, size_t count)
{
    struct host *h = ctx;
    (void)term;
    if (count > 0 && keep_buffer(h, &h->handed))
        h->data = entries[count - 1].data;
    h->in_turn = h->in_turn && index == h->applied + 1;
    h->applied = index;
    h->entries += count;
    raft_node_applied(h->node, h->now, index, index);
}

static void on_apply_snapshot(void *ctx, uint64_t index, slice data)
{
    struct host *h = ctx;
    snprintf(h->state, sizeof h->state, "%.*s", (int)data.len, (const char *)data.ptr);
    h->applied = index;
    raft_node_applied(h->node, h->now, index, index);
}

static void on_note(void *ctx, const struct raft_effect *f)
{
    (void)ctx;
    (void)f;
}

static void on_arm(void *ctx, int64_t deadline)
{
    ((struct host *)ctx)->deadline = deadline;
}

static void on_want_sync(void *ctx)
{
    ((struct host *)ctx)->wants_sync = true;
}

/* ---- life ---- */

static const char id[] = "nodenode", leader_id[] = "leaderaa";

static int host_open(struct host *h, bool meta, bool in_memory)
{
    static const struct raft_host callbacks = {.subscribe = on_subscribe,
                                               .send = on_send,
                                               .apply = on_apply,
                                               .apply_snapshot = on_apply_snapshot,
                                               .note = on_note,
                                               .arm = on_arm,
                                               .want_sync = on_want_sync};
    raft_id self = raft_id_of(id), first = raft_id_of(h->learner ? leader_id : id);
    struct raft_node_config c = {.disk = sim_disk_base(h->disk),
                                 .dir = DIR,
                                 .group = SLICE_LIT(GROUP),
                                 .block_size = RAFT_LOG_BLOCK,
                                 .port = h->port,
                                 .keep_commit = meta,
                                 .raft = {.id = self,
                                          .seed = 1,
                                          .managed = true,
                                          .initializing = true,
                                          .volatile_log = in_memory,
                                          .learner = h->learner},
                                 .boot = {.size = 1, .count = 1, .ids = &first},
                                 .host = &callbacks,
                                 .ctx = h};
    h->applied = h->entries = h->sends = 0;
    h->in_turn = true;
    h->wants_sync = false;
    return raft_node_open(&c, h->now, SIM_EPOCH_NS, &h->node);
}

static void host_start(struct host *h, bool meta, bool in_memory)
{
    CU_ASSERT_EQUAL_FATAL(host_open(h, meta, in_memory), 0);
    raft_node_start(h->node, h->now);
}

/* The process is killed: what was written stays. */
static void host_kill(struct host *h)
{
    sim_disk_kill(h->disk);
    raft_node_close(h->node);
    h->node = NULL;
    sim_disk_start(h->disk);
}

static struct host *host_new(void)
{
    struct host *h = calloc(1, sizeof *h);
    CU_ASSERT_FATAL(h != NULL);
    h->s = sched_new(1);
    h->disk = sim_disk_new(h->s);
    h->now = RAFT_S;
    sim_disk_mkdirs(h->disk, "/js");
    return h;
}

static void host_free(struct host *h)
{
    raft_node_close(h->node);
    body_drop(h->sent);
    body_drop(h->handed);
    sim_disk_free(h->disk);
    sched_free(h->s);
    free(h);
}

static void settle(struct host *h)
{
    while (h->wants_sync) {
        h->wants_sync = false;
        raft_node_sync(h->node, h->now);
    }
}

static struct raft_status status(const struct host *h)
{
    struct raft_status s;
    raft_get_status(raft_node_raft(h->node), &s);
    return s;
}

static void lead(struct host *h)
{
    (void)raft_node_event(h->node, &(struct raft_event){.type = RAFT_EV_NETWORK, .now = h->now, .on = true},
                          NULL);
    settle(h);
    for (int i = 0; i < 10 && !status(h).leading; i++) {
        h->now = h->deadline;
        raft_node_tick(h->node, h->now, SIM_EPOCH_NS);
        settle(h);
    }
    CU_ASSERT_FATAL(status(h).leading);
}

static void propose(struct host *h, slice data)
{
    struct raft_entry e = {RAFT_NORMAL, data};
    struct raft_event ev = {.type = RAFT_EV_PROPOSE, .now = h->now, .entries = &e, .count = 1};
    CU_ASSERT_EQUAL(raft_node_event(h->node, &ev, NULL), RAFT_OK);
    settle(h);
}

/* ---- tests ---- */

static void forward(struct host *h, const char *reply, const char *data)
{
    h->sends = 0;
    h->subject[0] = '\0';
    CU_ASSERT(
        raft_node_message(h->node, h->now, SLICE_LIT("$NRG.P." GROUP), slice_str(reply), slice_str(data)));
}

/* covers: RF-93 */
static void a_forwarded_proposal_is_answered_when_it_is_in_the_log(void)
{
    struct host *h = host_new();
    host_start(h, false, false);
    forward(h, "back", "too early");
    CU_ASSERT(status(h).pindex == 0 && strcmp(h->subject, "back") != 0); /* no leader: no answer */
    lead(h);
    uint64_t end = status(h).pindex;
    forward(h, "back", "one");
    CU_ASSERT(status(h).pindex == end + 1 && status(h).commit == end); /* which says nothing of a commit */
    CU_ASSERT_STRING_EQUAL(h->subject, "back");
    CU_ASSERT(h->body_len == 0 && h->reply_len == 0);
    settle(h);
    CU_ASSERT(h->applied == end + 1);
    forward(h, "", "two");
    CU_ASSERT(status(h).pindex == end + 2 && strcmp(h->subject, "$NRG.AE." GROUP) == 0);
    settle(h);
    host_free(h);
}

static int snapshots(struct host *h)
{
    char path[DISK_PATH_MAX];
    uint64_t at;
    return sim_disk_rot(h->disk, "*/snap.*", path, &at) ? 1 : 0;
}

/* covers: RF-134 */
static void a_group_in_memory_begins_without_a_snapshot(void)
{
    for (int in_memory = 0; in_memory < 2; in_memory++) {
        struct host *h = host_new();
        host_start(h, false, in_memory == 1);
        lead(h);
        propose(h, SLICE_LIT("one"));
        CU_ASSERT_EQUAL(raft_node_snapshot(h->node, h->now, SLICE_LIT("state"), false), RAFT_OK);
        uint64_t index = status(h).snapshot_index;
        CU_ASSERT(index > 0);
        host_kill(h);
        host_start(h, false, in_memory == 1);
        CU_ASSERT_EQUAL(status(h).snapshot_index, in_memory == 1 ? 0 : index);
        CU_ASSERT_EQUAL(h->applied, in_memory == 1 ? 0 : index);
        CU_ASSERT_EQUAL(snapshots(h), in_memory == 1 ? 0 : 1);
        host_free(h);
    }
}

/* If a power cut brought it back, it would take the new log along. */
static void a_damaged_snapshot_stays_away(void)
{
    for (int round = 0; round < 20; round++) {
        struct host *h = host_new();
        for (int i = 0; i < round; i++) /* another chance for what is not synced */
            sched_chance(h->s, 0.5);
        host_start(h, false, false);
        lead(h);
        propose(h, SLICE_LIT("one"));
        CU_ASSERT_EQUAL(raft_node_snapshot(h->node, h->now, SLICE_LIT("state"), false), RAFT_OK);
        host_kill(h);
        CU_ASSERT(sim_disk_rot(h->disk, "*/snap.*", NULL, NULL));
        host_start(h, false, false);
        CU_ASSERT_EQUAL(status(h).pindex, 0);
        lead(h);
        propose(h, SLICE_LIT("two"));
        uint64_t last = status(h).pindex;
        sim_disk_crash(h->disk);
        raft_node_close(h->node);
        sim_disk_start(h->disk);
        host_start(h, false, false);
        CU_ASSERT_EQUAL(status(h).pindex, last);
        host_free(h);
    }
}

/* What was committed, but for the last entry, a later entry says anyway. covers: RF-140 */
static void a_meta_group_applies_again_what_it_knew_as_committed(void)
{
    for (int meta = 0; meta < 2; meta++) {
        struct host *h = host_new();
        host_start(h, meta == 1, false);
        lead(h);
        propose(h, SLICE_LIT("one"));
        propose(h, SLICE_LIT("two"));
        uint64_t commit = status(h).commit;
        CU_ASSERT(commit >= 3 && h->applied == commit);
        host_kill(h);
        host_start(h, meta == 1, false); /* no network yet: nobody leads and nothing new is committed */
        CU_ASSERT_EQUAL(h->applied, meta == 1 ? commit : commit - 1);
        CU_ASSERT(h->in_turn && status(h).role == RAFT_FOLLOWER);
        host_free(h);
    }
}

/* covers: RF-142 (it needs no pause). The reference queues what it replays, and pauses at 32 MiB; here each
 * entry is read and handed up in turn.
 */
static void a_long_log_is_replayed_entry_by_entry(void)
{
    enum { SIZE = 1 << 20, COUNT = 40 };
    struct host *h = host_new();
    uint8_t *data = calloc(1, SIZE);
    CU_ASSERT_FATAL(data != NULL);
    host_start(h, true, false);
    lead(h);
    for (int i = 0; i < COUNT; i++)
        propose(h, slice_make(data, SIZE));
    uint64_t commit = status(h).commit;
    CU_ASSERT(status(h).log_bytes > (UINT64_C(32) << 20));
    host_kill(h);
    host_start(h, true, false);
    CU_ASSERT(h->applied == commit && h->entries == COUNT && h->in_turn);
    free(data);
    host_free(h);
}

/* An entry as the leader sends it to all. */
static void hear_unsynced(struct host *h, uint64_t pindex, uint64_t commit, struct raft_entry entry)
{
    struct raft_msg m = {.type = RAFT_MSG_APPEND,
                         .append = {.leader = raft_id_of(leader_id),
                                    .term = 1,
                                    .commit = commit,
                                    .pterm = pindex == 0 ? 0 : 1,
                                    .pindex = pindex,
                                    .entries = &entry,
                                    .count = 1}};
    uint8_t body[256];
    size_t len = raft_wire_encode(&m, body, sizeof body);
    CU_ASSERT(raft_node_message(h->node, h->now, SLICE_LIT("$NRG.AE." GROUP), SLICE_LIT("$NRG.R.abcdefgh"),
                                slice_make(body, len)));
}

static void hear(struct host *h, uint64_t pindex, uint64_t commit, struct raft_entry entry)
{
    hear_unsynced(h, pindex, commit, entry);
    settle(h);
}

static uint64_t saved_commit(struct host *h)
{
    struct raft_files f;
    uint64_t commit = 0;
    bool fresh;
    CU_ASSERT_EQUAL_FATAL(raft_files_open(&f, sim_disk_base(h->disk), DIR, SLICE_LIT(GROUP), &fresh), 0);
    CU_ASSERT_EQUAL(raft_files_load_commit(&f, &commit), 0);
    raft_files_close(&f);
    return commit;
}

/* It names no term. If it outlived a power cut that brings back what the entries had replaced, those would be
 * taken for committed. */
static void the_commit_index_is_saved_behind_its_entries(void)
{
    struct host *h = host_new();
    h->learner = true;
    host_start(h, true, false);
    (void)raft_node_event(h->node, &(struct raft_event){.type = RAFT_EV_LEARNER, .now = h->now}, NULL);
    (void)raft_node_event(h->node, &(struct raft_event){.type = RAFT_EV_NETWORK, .now = h->now, .on = true},
                          NULL);
    settle(h);
    struct raft_entry e = {RAFT_NORMAL, SLICE_LIT("data")};
    hear_unsynced(h, 0, 0, e);
    hear_unsynced(h, 0, 1, e); /* again, and now committed */
    CU_ASSERT_EQUAL(h->applied, 1);
    CU_ASSERT_EQUAL(saved_commit(h), 0);
    settle(h);
    CU_ASSERT_EQUAL(saved_commit(h), 1);
    host_free(h);
}

/* A learner that becomes a member hands up all that it has at once. What stands behind an entry that can not
 * be read waits for it. */
static void nothing_is_handed_up_behind_an_entry_that_can_not_be_read(void)
{
    static const int errors[] = {-EIO, -EBADMSG};
    for (size_t i = 0; i < 2; i++) {
        struct host *h = host_new();
        h->learner = true;
        host_start(h, false, false);
        (void)raft_node_event(h->node,
                              &(struct raft_event){.type = RAFT_EV_NETWORK, .now = h->now, .on = true}, NULL);
        for (uint64_t at = 0; at < 3; at++)
            hear(h, at, at, (struct raft_entry){RAFT_NORMAL, SLICE_LIT("data")});
        host_kill(h); /* now the log alone has them */
        host_start(h, false, false);
        (void)raft_node_event(h->node,
                              &(struct raft_event){.type = RAFT_EV_NETWORK, .now = h->now, .on = true}, NULL);
        CU_ASSERT(status(h).pindex == 3 && h->applied == 0);
        sim_disk_fail(h->disk,
                      (struct sim_disk_rule){.ops = SIM_OP(SIM_READ), .times = 1, .error = errors[i]});
        raft_id self = raft_id_of(id);
        hear(h, 3, 4, (struct raft_entry){RAFT_ADD_PEER, slice_make(&self, sizeof self)});
        CU_ASSERT(h->applied == 0 && h->in_turn);
        CU_ASSERT(status(h).role == (errors[i] == -EIO ? RAFT_CLOSED : RAFT_FOLLOWER));
        host_free(h);
    }
}

/* The log knows it before those do who start the node. */
static void who_became_a_member_is_no_learner_after_a_restart(void)
{
    raft_id self = raft_id_of(id);
    struct host *h = host_new();
    h->learner = true;
    host_start(h, false, false);
    (void)raft_node_event(h->node, &(struct raft_event){.type = RAFT_EV_NETWORK, .now = h->now, .on = true},
                          NULL);
    hear(h, 0, 0, (struct raft_entry){RAFT_NORMAL, SLICE_LIT("data")});
    host_kill(h);
    host_start(h, false, false);
    CU_ASSERT(status(h).learner && status(h).pindex == 1);
    (void)raft_node_event(h->node, &(struct raft_event){.type = RAFT_EV_NETWORK, .now = h->now, .on = true},
                          NULL);
    hear(h, 1, 1, (struct raft_entry){RAFT_ADD_PEER, slice_make(&self, sizeof self)});
    CU_ASSERT(!status(h).learner);
    host_kill(h);
    host_start(h, false, false);
    CU_ASSERT(!status(h).learner && h->applied == 1 && h->in_turn);
    host_free(h);
}

static void what_was_just_appended_is_not_read_again(void)
{
    struct host *h = host_new();
    host_start(h, false, false);
    lead(h);
    uint64_t reads = sim_disk_counts(h->disk)->calls[SIM_READ], entries = h->entries;
    for (int i = 0; i < 10; i++)
        propose(h, SLICE_LIT("one"));
    CU_ASSERT(h->entries == entries + 10 && h->in_turn);
    CU_ASSERT_EQUAL(sim_disk_counts(h->disk)->calls[SIM_READ], reads);
    host_free(h);
}

static void a_leader_sends_and_hands_up_one_buffer(void)
{
    static uint8_t large[2 << 20];
    struct host *h = host_new();
    host_start(h, false, false);
    lead(h);
    memset(large, 'x', sizeof large);
    const struct raft_entry entries[] = {{RAFT_NORMAL, SLICE_LIT("one")},
                                         {RAFT_NORMAL, {large, sizeof large}}};
    const struct raft_event e = {.type = RAFT_EV_PROPOSE, .now = h->now, .entries = entries, .count = 2};
    CU_ASSERT_EQUAL(raft_node_event(h->node, &e, NULL), RAFT_OK);
    settle(h);
    CU_ASSERT_FATAL(h->sent != NULL && h->handed == h->sent);
    CU_ASSERT(raft_node_buffer(h->node) == NULL);
    CU_ASSERT_EQUAL(atomic_load(&h->sent->refs), 2); /* Both are the host's. */
    CU_ASSERT(slice_eq(h->data, entries[1].data));
    host_free(h);
}

/* A live message ends with one zero byte. One from a catch-up ends with a term, which the log must not get.
 */
static void a_follower_keeps_the_received_buffer_if_the_log_stores_those_bytes(void)
{
    const slice endings[] = {{(const uint8_t *)"\0", 1}, SLICE_LIT("\1"), SLICE_EMPTY};
    for (size_t i = 0; i < sizeof endings / sizeof *endings; i++) {
        struct host *h = host_new();
        h->learner = true;
        host_start(h, false, false);
        (void)raft_node_event(h->node, &(struct raft_event){.type = RAFT_EV_LEARNER, .now = h->now}, NULL);
        (void)raft_node_event(h->node,
                              &(struct raft_event){.type = RAFT_EV_NETWORK, .now = h->now, .on = true}, NULL);
        const struct raft_entry entry = {RAFT_NORMAL, SLICE_LIT("one")};
        const struct raft_msg m = {
            .type = RAFT_MSG_APPEND,
            .append = {.leader = raft_id_of(leader_id), .term = 1, .entries = &entry, .count = 1}};
        struct body *buffer = body_new(256);
        size_t len = raft_wire_encode(&m, buffer->bytes, buffer->len) - 1;
        memcpy(buffer->bytes + len, slice_ptr(endings[i]), endings[i].len);
        CU_ASSERT(raft_node_shared_message(h->node, h->now, SLICE_LIT("$NRG.AE." GROUP),
                                           SLICE_LIT("$NRG.R.abcdefgh"),
                                           slice_make(buffer->bytes, len + endings[i].len), buffer));
        settle(h);
        hear(h, 1, 1, (struct raft_entry){RAFT_NORMAL, SLICE_LIT("two")});
        CU_ASSERT_FATAL(h->applied == 1 && h->handed != NULL);
        CU_ASSERT(slice_eq(h->data, entry.data) && h->data.ptr[h->data.len] == 0);
        CU_ASSERT_EQUAL(h->handed == buffer, i == 0);
        CU_ASSERT_EQUAL(atomic_load(&buffer->refs), i == 0 ? 2 : 1);
        body_drop(buffer);
        host_free(h);
    }
}

/* ---- drafts ---- */

static void on_wake(void *ctx)
{
    (void)ctx;
}

static void on_help(void *ctx)
{
    storage_run(((struct host *)ctx)->storage);
}

/* With a storage that works when somebody waits, or at `work`. */
static void start_with_storage(struct host *h)
{
    const struct storage_options o = {
        .disk = sim_disk_base(h->disk), .dir = "/js", .wake = on_wake, .wake_ctx = h, .help = on_help};
    CU_ASSERT_EQUAL_FATAL(storage_open(&o, &h->storage), 0);
    h->port = storage_port_new(h->storage, NULL, NULL);
    h->state[0] = '\0';
    host_start(h, false, false);
    lead(h);
}

static void work(struct host *h)
{
    while (storage_run(h->storage) || storage_poll(h->port) > 0) {
    }
}

static void end_with_storage(struct host *h)
{
    raft_node_close(h->node);
    h->node = NULL;
    storage_port_free(h->port);
    storage_close(h->storage);
}

/* Of one more entry: its index. */
static uint64_t draft(struct host *h, const char *state)
{
    propose(h, SLICE_LIT("entry"));
    CU_ASSERT_EQUAL(raft_node_draft(h->node, slice_str(state)), RAFT_OK);
    return h->applied;
}

static void a_draft_takes_the_place_of_the_log_when_the_storage_has_written_it(void)
{
    struct host *h = host_new();
    start_with_storage(h);
    uint64_t index = draft(h, "first");
    propose(h, SLICE_LIT("behind it"));
    work(h);
    CU_ASSERT_EQUAL(status(h).snapshot_index, 0);
    uint64_t calls = sim_disk_counts(h->disk)->changing;
    raft_node_save_draft(h->node);
    CU_ASSERT(sim_disk_counts(h->disk)->changing == calls && status(h).snapshot_index == 0);
    work(h);
    CU_ASSERT_EQUAL(status(h).snapshot_index, index);

    draft(h, "second");
    raft_node_save_draft(h->node);
    storage_run(h->storage); /* written, and not heard of */
    CU_ASSERT_EQUAL(raft_node_snapshot_soon(h->node, SLICE_LIT("third")), RAFT_OK);
    index = h->applied;
    work(h);
    CU_ASSERT_EQUAL(status(h).snapshot_index, index);

    draft(h, "at the close");
    raft_node_save_draft(h->node);
    end_with_storage(h);
    start_with_storage(h);
    CU_ASSERT_STRING_EQUAL(h->state, "at the close");
    end_with_storage(h);
    host_free(h);
}

static void a_draft_that_fails_or_is_overtaken_changes_nothing(void)
{
    struct host *h = host_new();
    start_with_storage(h);
    draft(h, "failed");
    sim_disk_fail(h->disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_SYNC), .path = "*.tmp", .error = -EIO});
    raft_node_save_draft(h->node);
    work(h);
    CU_ASSERT(status(h).snapshot_index == 0 && status(h).leading);
    sim_disk_heal(h->disk);

    draft(h, "overtaken");
    propose(h, SLICE_LIT("entry"));
    raft_node_save_draft(h->node);
    CU_ASSERT_EQUAL(raft_node_snapshot(h->node, h->now, SLICE_LIT("at once"), true), RAFT_OK);
    work(h);
    CU_ASSERT_EQUAL(status(h).snapshot_index, h->applied);
    end_with_storage(h);
    start_with_storage(h);
    CU_ASSERT_STRING_EQUAL(h->state, "at once");
    end_with_storage(h);
    host_free(h);
}

/* A consumer's move removes its group soon after the first snapshot, which may still wait for the storage. */
static void a_cancelled_draft_costs_no_fsync_and_leaves_the_log(void)
{
    struct host *h = host_new();
    start_with_storage(h);
    draft(h, "cancelled");
    work(h);
    const uint64_t *calls = sim_disk_counts(h->disk)->calls, before = calls[SIM_SYNC] + calls[SIM_SYNC_DIR];
    raft_node_save_draft(h->node);
    raft_node_cancel_drafts(h->node);
    work(h);
    CU_ASSERT_EQUAL(calls[SIM_SYNC] + calls[SIM_SYNC_DIR], before);
    CU_ASSERT_EQUAL(status(h).snapshot_index, 0);
    end_with_storage(h);
    start_with_storage(h);
    CU_ASSERT(h->in_turn && h->entries == 1);
    end_with_storage(h);
    host_free(h);
}

static void a_power_cut_leaves_the_draft_or_the_log(void)
{
    bool cut = true;
    for (uint64_t at = 1; cut; at++) {
        struct host *h = host_new();
        start_with_storage(h);
        draft(h, "old");
        raft_node_save_draft(h->node);
        uint64_t index = draft(h, "new");
        propose(h, SLICE_LIT("behind it"));
        sim_disk_cut_at(h->disk, at);
        raft_node_save_draft(h->node);
        work(h);
        cut = sim_disk_is_off(h->disk);
        if (!cut)
            sim_disk_crash(h->disk);
        sim_disk_cut_at(h->disk, 0);
        end_with_storage(h);
        sim_disk_start(h->disk);
        start_with_storage(h);
        bool is_new = strcmp(h->state, "new") == 0;
        CU_ASSERT(is_new || (cut && strcmp(h->state, "old") == 0));
        CU_ASSERT(h->in_turn && h->applied > index + 1 && h->entries == (is_new ? 1 : 2));
        end_with_storage(h);
        host_free(h);
    }
}

static void tell(struct host *h, enum raft_event_type type, bool on)
{
    (void)raft_node_event(h->node, &(struct raft_event){.type = type, .now = h->now, .on = on}, NULL);
}

/* A stream's catch-up can end while its group waits to be reopened. The replica would stay paused for ever.
 */
static void a_reopened_node_has_the_settings_that_came_while_it_was_closed(void)
{
    for (int on = 0; on <= 1; on++) {
        struct host *h = host_new();
        host_start(h, false, false);
        tell(h, on ? RAFT_EV_RESUME : RAFT_EV_PAUSE, false);
        tell(h, RAFT_EV_OBSERVER, !on);
        tell(h, RAFT_EV_LEARNER, !on);
        settle(h);
        tell(h, RAFT_EV_DISK_FAILED, false);
        tell(h, on ? RAFT_EV_PAUSE : RAFT_EV_RESUME, false);
        tell(h, RAFT_EV_OBSERVER, on);
        tell(h, RAFT_EV_LEARNER, on);
        CU_ASSERT_EQUAL_FATAL(raft_node_reopen(&h->node, h->now, SIM_EPOCH_NS, 2), 0);
        CU_ASSERT_EQUAL(status(h).paused, on);
        CU_ASSERT_EQUAL(status(h).observer, on);
        CU_ASSERT_EQUAL(status(h).learner, on);
        host_free(h);
    }
}

static void a_failed_read_at_the_start_does_not_cut_the_log(void)
{
    for (uint64_t n = 0; n < 12; n++) {
        struct host *h = host_new();
        host_start(h, true, false);
        lead(h);
        propose(h, SLICE_LIT("kept"));
        uint64_t last = status(h).pindex;
        host_kill(h);
        sim_disk_fail(h->disk, (struct sim_disk_rule){
                                   .ops = SIM_OP(SIM_READ), .after = n, .times = 1, .error = -ENOMEM});
        if (host_open(h, true, false) == 0)
            host_kill(h);
        sim_disk_heal(h->disk);
        host_start(h, true, false);
        CU_ASSERT_EQUAL(status(h).pindex, last);
        host_free(h);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_reopened_node_has_the_settings_that_came_while_it_was_closed),
    UNIT_TEST(a_forwarded_proposal_is_answered_when_it_is_in_the_log),
    UNIT_TEST(a_group_in_memory_begins_without_a_snapshot),
    UNIT_TEST(a_damaged_snapshot_stays_away),
    UNIT_TEST(the_commit_index_is_saved_behind_its_entries),
    UNIT_TEST(a_meta_group_applies_again_what_it_knew_as_committed),
    UNIT_TEST(a_long_log_is_replayed_entry_by_entry),
    UNIT_TEST(nothing_is_handed_up_behind_an_entry_that_can_not_be_read),
    UNIT_TEST(who_became_a_member_is_no_learner_after_a_restart),
    UNIT_TEST(what_was_just_appended_is_not_read_again),
    UNIT_TEST(a_leader_sends_and_hands_up_one_buffer),
    UNIT_TEST(a_follower_keeps_the_received_buffer_if_the_log_stores_those_bytes),
    UNIT_TEST(a_draft_takes_the_place_of_the_log_when_the_storage_has_written_it),
    UNIT_TEST(a_draft_that_fails_or_is_overtaken_changes_nothing),
    UNIT_TEST(a_cancelled_draft_costs_no_fsync_and_leaves_the_log),
    UNIT_TEST(a_power_cut_leaves_the_draft_or_the_log),
    UNIT_TEST(a_failed_read_at_the_start_does_not_cut_the_log),
};
UNIT_MAIN("raft_node", tests)
