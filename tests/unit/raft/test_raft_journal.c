/* Raft groups whose storage makes them durable: one sync of its journal for all of them, and what it holds
 * goes back into the logs and promises after a crash. */
#include "raft/log.h"
#include "raft/replay.h"
#include "sim/sim_disk.h"
#include "unit.h"

#include <errno.h>
#include <stdlib.h>

#define GROUPS 100
#define BLOCK  1500u

/* A server's disk with its storage. Jobs gather until somebody waits. */
struct server {
    struct sched *sched;
    struct sim_disk *sim;
    struct disk *disk;
    struct storage *storage;
    struct storage_port *port;
    uint64_t journal_bytes;
    uint64_t block_size; /* of the logs */
};

/* A group's part of it: what a node does (node.c), without the engine. */
struct group {
    struct server *s;
    char dir[32];
    struct raft_files files;
    struct raft_vote_state vote;
    struct raft_log *log;
    struct storage_file *promise;
    struct storage_job job;
    uint8_t bytes[RAFT_PROMISE_SIZE];
    bool out;
    int rc;
};

static void on_wake(void *ctx)
{
    (void)ctx;
}

static void on_help(void *ctx)
{
    storage_run(((struct server *)ctx)->storage);
}

static void key_bytes(void *ctx, void *buf, size_t len)
{
    sched_bytes(((struct server *)ctx)->sched, buf, len);
}

static void server_up(struct server *s)
{
    struct storage_options o = {.disk = s->disk,
                                .dir = "/js",
                                .journal_bytes = s->journal_bytes,
                                .wake = on_wake,
                                .wake_ctx = s,
                                .help = on_help};
    CU_ASSERT_EQUAL_FATAL(storage_open(&o, &s->storage), 0);
    s->port = storage_port_new(s->storage, NULL, NULL);
}

static void server_new(struct server *s, uint64_t seed, uint64_t journal_bytes)
{
    s->journal_bytes = journal_bytes;
    s->block_size = BLOCK;
    s->sched = sched_new(seed);
    s->sim = sim_disk_new(s->sched);
    s->disk = sim_disk_base(s->sim);
    sim_disk_mkdirs(s->sim, "/js");
    server_up(s);
}

static void server_down(struct server *s)
{
    storage_port_free(s->port);
    storage_close(s->storage);
}

static void server_free(struct server *s)
{
    server_down(s);
    sim_disk_free(s->sim);
    sched_free(s->sched);
}

static void group_open(struct group *g, struct server *s, unsigned number, uint64_t base, bool encrypted)
{
    const struct raft_log_keys keys = {.key = SLICE_LIT("a key"), .random = key_bytes, .random_ctx = s};
    bool fresh, damaged;
    *g = (struct group){.s = s};
    snprintf(g->dir, sizeof g->dir, "/js/g%u", number);
    struct disk_stat st;
    int rc = disk_stat(s->disk, g->dir, &st) == -ENOENT
                 ? raft_files_create(&g->files, s->disk, g->dir, SLICE_LIT("group"))
                 : raft_files_open(&g->files, s->disk, g->dir, SLICE_LIT("group"), &fresh);
    CU_ASSERT_EQUAL_FATAL(rc, 0);
    CU_ASSERT_EQUAL_FATAL(raft_replay(&g->files, s->port), 0);
    CU_ASSERT_EQUAL_FATAL(raft_files_load_vote(&g->files, &g->vote), 0);
    struct raft_log_files c = {.disk = s->disk,
                               .dir = g->dir,
                               .group = SLICE_LIT("group"),
                               .block_size = s->block_size,
                               .base = base,
                               .keys = encrypted ? &keys : NULL,
                               .port = s->port,
                               .edits = &g->files.edits,
                               .is_new = g->files.journaled};
    CU_ASSERT_EQUAL_FATAL(raft_log_open_files(&c, &g->log, &damaged), 0);
}

static void group_close(struct group *g)
{
    raft_log_close(g->log);
    if (g->promise != NULL)
        storage_file_release(g->promise);
    raft_files_close(&g->files);
}

static void on_done(struct storage_job *job, int rc)
{
    struct group *g = (struct group *)((char *)job - offsetof(struct group, job));
    storage_edits_free(&job->edits);
    g->out = false;
    g->rc = rc;
    raft_log_sync_end(g->log);
}

/* The log, and a promise that speaks of its end. */
static void group_submit(struct group *g)
{
    struct raft_log_told told;
    uint64_t at;
    struct raft_promise p = {.term = 1, .promise_term = 1, .promise_index = g->log->last};
    raft_log_sync_begin(g->log);
    CU_ASSERT_EQUAL_FATAL(raft_log_sync_told(g->log, &told), 0);
    g->rc = raft_files_make_promise(&g->files, &p, g->bytes, &at);
    if (g->rc == 0 && g->promise == NULL)
        g->rc = storage_file_open(g->s->port, g->dir, 0, false, &g->promise);
    if (g->rc != 0) {
        raft_log_sync_end(g->log);
        return;
    }
    told.writes[told.count++] = (struct storage_write){
        .file = g->promise, .at = at, .ptr = g->bytes, .len = sizeof g->bytes, .told = RAFT_PROMISE_TOLD};
    g->job = (struct storage_job){.writes = told.writes,
                                  .write_count = told.count,
                                  .sync = true,
                                  .in_order = true,
                                  .edits = g->files.edits,
                                  .dir = g->dir,
                                  .done = on_done};
    g->files.edits = (struct storage_edits){0};
    g->out = true;
    storage_submit(g->s->port, &g->job);
}

static int group_sync(struct group *g)
{
    group_submit(g);
    while (g->out)
        storage_wait(g->s->port);
    return g->rc;
}

static slice body_of(uint64_t index, unsigned attempt)
{
    static uint8_t bytes[400];
    size_t len = 20 + (index * 37 + attempt * 11) % 300;
    for (size_t i = 0; i < len; i++)
        bytes[i] = (uint8_t)(index * 7 + attempt * 13 + i);
    return slice_make(bytes, len);
}

/* ---- tests ---- */

static void many_new_groups_take_one_sync(void)
{
    static struct group g[GROUPS];
    struct server s;
    server_new(&s, 1, 0);
    storage_begin(s.storage);
    uint64_t syncs = sim_disk_counts(s.sim)->calls[SIM_SYNC],
             dirs = sim_disk_counts(s.sim)->calls[SIM_SYNC_DIR];
    for (unsigned i = 0; i < GROUPS; i++) {
        group_open(&g[i], &s, i, 0, i % 2 == 0);
        CU_ASSERT_EQUAL(raft_log_append(g[i].log, body_of(1, i), 1), 0);
        CU_ASSERT_EQUAL(raft_log_append(g[i].log, body_of(2, i), 1), 0);
        group_submit(&g[i]);
    }
    storage_run(s.storage);
    storage_poll(s.port);
    CU_ASSERT_EQUAL(sim_disk_counts(s.sim)->calls[SIM_SYNC] - syncs, 1);
    CU_ASSERT_EQUAL(sim_disk_counts(s.sim)->calls[SIM_SYNC_DIR], dirs);
    for (unsigned i = 0; i < GROUPS; i++)
        CU_ASSERT(!g[i].out && g[i].rc == 0);
    sim_disk_crash(s.sim);
    for (unsigned i = 0; i < GROUPS; i++)
        group_close(&g[i]);
    server_down(&s);
    sim_disk_start(s.sim);
    server_up(&s);
    for (unsigned i = 0; i < GROUPS; i++) {
        slice body;
        group_open(&g[i], &s, i, 0, i % 2 == 0);
        CU_ASSERT_EQUAL(g[i].log->last, 2);
        CU_ASSERT_EQUAL(g[i].vote.p.promise_index, 2);
        CU_ASSERT_EQUAL(raft_log_read(g[i].log, 2, &body), 0);
        CU_ASSERT(slice_eq(body, body_of(2, i)));
        group_close(&g[i]);
    }
    server_free(&s);
}

struct model {
    uint64_t first, last;
    unsigned attempt[2000]; /* who wrote entry i */
};

static int change(struct group *g, struct model *m, unsigned attempt)
{
    uint64_t to = m->first - 1 + sched_below(g->s->sched, m->last - m->first + 2);
    switch (sched_below(g->s->sched, 20)) {
    case 0:
        m->last = to;
        return raft_log_truncate(g->log, to);
    case 1:
        m->first = to + 1;
        return raft_log_compact(g->log, to);
    default:
        m->last++;
        m->attempt[m->last] = attempt;
        return raft_log_append(g->log, body_of(m->last, attempt), 1);
    }
}

/* What was synced is there after a power cut or a kill at any step, and no promise is ahead of it; through
 * several lives. covers: RF-154 */
static void a_synced_entry_survives_in_the_journal(void)
{
    unsigned cuts = 0;
    for (uint64_t seed = 1; seed <= 400; seed++) {
        struct server s;
        struct group g;
        struct model m = {.first = 1}, safe = m;
        bool encrypted = seed % 2 == 0;
        unsigned step = 1;
        server_new(&s, seed, 20000); /* segments come and go */
        group_open(&g, &s, 0, 0, encrypted);
        CU_ASSERT_EQUAL(group_sync(&g), 0);
        for (int life = 0; life < 4; life++) {
            sim_disk_cut_at(s.sim, 1 + sched_below(s.sched, 250));
            int rc = 0;
            for (unsigned end = step + 150; step < end && rc == 0; step++) {
                rc = change(&g, &m, step);
                if (rc == 0 && step % 5 == 0 && (rc = group_sync(&g)) == 0)
                    safe = m;
                if (m.last < safe.last) /* a truncation may have reached the disk by itself */
                    safe.last = m.last;
                if (m.first > safe.first)
                    safe.first = m.first;
            }
            cuts += rc != 0;
            if (!sim_disk_is_off(s.sim))
                (seed % 3 == 0 ? sim_disk_kill : sim_disk_crash)(s.sim);
            sim_disk_cut_at(s.sim, 0);
            group_close(&g);
            server_down(&s);
            sim_disk_start(s.sim);
            server_up(&s);
            group_open(&g, &s, 0, safe.first - 1, encrypted);
            CU_ASSERT_FATAL(g.log->last >= safe.last || safe.last < safe.first);
            for (uint64_t i = safe.first; i <= safe.last; i++) {
                slice body;
                CU_ASSERT_EQUAL_FATAL(raft_log_read(g.log, i, &body), 0);
                CU_ASSERT_FATAL(slice_eq(body, body_of(i, safe.attempt[i])));
            }
            m.first = safe.first;
            m.last = safe.last; /* what lies behind is nobody's: away with it */
            if (g.log->last > m.last && m.last + 1 >= g.log->first)
                CU_ASSERT_EQUAL(raft_log_truncate(g.log, m.last), 0);
            if (g.log->last != m.last)
                CU_ASSERT_EQUAL(raft_log_reset(g.log, m.last), 0);
            m.first = g.log->first;
            CU_ASSERT_EQUAL(group_sync(&g), 0);
            safe = m;
        }
        group_close(&g);
        server_free(&s);
    }
    CU_ASSERT(cuts > 200);
}

/* A member that promised more than it has votes for hardly anybody. So whenever the power goes, a promise
 * that is there has the entries that it speaks of: also those in a file that is new. covers: RF-154 */
static void no_promise_is_alone(void)
{
    bool cut = true;
    for (unsigned at = 1; cut; at++) {
        for (uint64_t seed = 1; seed <= 20; seed++) {
            struct server s;
            struct group g;
            server_new(&s, seed, 0);
            group_open(&g, &s, 0, 0, false);
            CU_ASSERT_EQUAL(group_sync(&g), 0);
            sim_disk_cut_at(s.sim, at);
            int rc = 0;
            for (uint64_t i = 1; i <= 12 && rc == 0; i++) { /* through several files */
                rc = raft_log_append(g.log, body_of(i, 0), 1);
                if (rc == 0 && i % 2 == 0)
                    rc = group_sync(&g);
            }
            cut = sim_disk_is_off(s.sim);
            if (!cut)
                sim_disk_crash(s.sim);
            sim_disk_cut_at(s.sim, 0);
            group_close(&g);
            server_down(&s);
            sim_disk_start(s.sim);
            server_up(&s);
            group_open(&g, &s, 0, 0, false);
            CU_ASSERT_FATAL(g.vote.p.promise_index <= g.log->last);
            group_close(&g);
            server_free(&s);
        }
    }
}

static void count_block_syncs(void *ctx, enum sim_disk_op op, const char *path, uint64_t bytes)
{
    (void)bytes;
    *(unsigned *)ctx += op == SIM_SYNC && strstr(path, ".blk") != NULL;
}

/* The journal has made its entries durable, and snapshots take them away before the journal wants to. */
static void the_blocks_of_a_busy_log_never_reach_the_disk(void)
{
    enum { SEGMENT = 100000 };
    struct server s;
    struct group g;
    unsigned syncs = 0;
    uint64_t most = 0;
    server_new(&s, 1, SEGMENT);
    group_open(&g, &s, 0, 0, false);
    sim_disk_on_call(s.sim, count_block_syncs, &syncs);
    for (uint64_t i = 1; i <= 3000; i++) {
        CU_ASSERT_EQUAL_FATAL(raft_log_append(g.log, body_of(i, 0), 1), 0);
        CU_ASSERT_EQUAL_FATAL(group_sync(&g), 0);
        if (i % 20 == 0)
            CU_ASSERT_EQUAL_FATAL(raft_log_compact(g.log, i - 2), 0);
        while (storage_run(s.storage)) {
        }
        most = sim_disk_used(s.sim) > most ? sim_disk_used(s.sim) : most;
    }
    CU_ASSERT(sim_disk_counts(s.sim)->bytes_written > 10 * SEGMENT);
    CU_ASSERT_EQUAL(syncs, 0);
    CU_ASSERT(most < 2 * SEGMENT + SEGMENT / 4); /* nor do they keep their space */
    group_close(&g);
    server_free(&s);
}

/* A new member saves its peers at its start, and again when the leader's snapshot arrives. */
static void peers_that_change_twice_before_a_sync(void)
{
    static raft_id found_ids[RAFT_PEERS_MAX];
    const raft_id ids[] = {1, 2, 3};
    struct raft_peers peers;
    struct server s;
    struct group g;
    bool found;
    server_new(&s, 1, 0);
    group_open(&g, &s, 0, 0, false);
    for (uint32_t n = 1; n <= 3; n++)
        CU_ASSERT_EQUAL(
            raft_files_save_peers(&g.files, &(struct raft_peers){.size = n, .count = n, .ids = ids}), 0);
    CU_ASSERT_EQUAL(group_sync(&g), 0);
    CU_ASSERT_EQUAL(raft_files_load_peers(&g.files, &peers, found_ids, &found), 0);
    CU_ASSERT(found && peers.count == 3);
    group_close(&g);
    server_free(&s);
}

static slice large_body_of(uint64_t index, unsigned attempt)
{
    static uint8_t bytes[100000];
    size_t len = 1 + (index * 7919 + attempt * UINT64_C(104729)) % (attempt % 2 == 0 ? sizeof bytes : 9000);
    memset(bytes, (int)((index * 7 + attempt) % 256), len);
    return slice_make(bytes, len);
}

/* One sync then has several runs for a block, and a truncation or compaction removes some of them. */
static void large_entries_of_one_sync_survive_in_the_journal(void)
{
    size_t most_writes = 0;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct server s;
        struct group g;
        struct model m = {.first = 1};
        server_new(&s, seed, 0);
        s.block_size = 400000;
        group_open(&g, &s, 0, 0, seed % 2 == 0);
        for (unsigned step = 1; step <= 40; step++) {
            if (sched_below(s.sched, 6) == 0) {
                m.last -= sched_below(s.sched, 1 + (m.last < 5 ? m.last : 5));
                CU_ASSERT_EQUAL(raft_log_truncate(g.log, m.last), 0);
            } else {
                m.attempt[++m.last] = step;
                CU_ASSERT_EQUAL(raft_log_append(g.log, large_body_of(m.last, step), 1), 0);
            }
            if (step == 39 && seed % 3 == 0) {
                m.first = m.last * 3 / 4 + 1;
                CU_ASSERT_EQUAL(raft_log_compact(g.log, m.first - 1), 0);
            }
            if (step % 20 == 0)
                CU_ASSERT_EQUAL(group_sync(&g), 0);
        }
        most_writes = g.job.write_count > most_writes ? g.job.write_count : most_writes;
        sim_disk_crash(s.sim);
        group_close(&g);
        server_down(&s);
        sim_disk_start(s.sim);
        server_up(&s);
        group_open(&g, &s, 0, m.first - 1, seed % 2 == 0);
        CU_ASSERT_EQUAL_FATAL(g.log->last, m.last);
        for (uint64_t i = m.first; i <= m.last; i++) {
            slice body;
            CU_ASSERT_EQUAL_FATAL(raft_log_read(g.log, i, &body), 0);
            CU_ASSERT(slice_eq(body, large_body_of(i, m.attempt[i])));
        }
        group_close(&g);
        server_free(&s);
    }
    CU_ASSERT(most_writes > 6); /* Twenty entries lie in at most four blocks. */
}

static void restart(struct server *s, struct group *g, uint64_t base, bool encrypted)
{
    if (g->out)
        storage_wait(s->port); /* It fails, because the disk is off. */
    group_close(g);
    server_down(s);
    sim_disk_start(s->sim);
    server_up(s);
    group_open(g, s, 0, base, encrypted);
}

/* Whatever the log had when it last said `survives_kill` is there after a kill, unless it was cut since. */
static void a_written_entry_survives_a_kill(void)
{
    unsigned unsynced = 0;
    for (uint64_t seed = 1; seed <= 600; seed++) {
        struct server s;
        struct group g;
        struct model m = {.first = 1}, firm = m;
        uint64_t synced = 0;
        server_new(&s, seed, 20000);
        group_open(&g, &s, 0, 0, seed % 2 == 0);
        for (unsigned step = 1, end = 2 + (unsigned)sched_below(s.sched, 100); step < end; step++) {
            CU_ASSERT_EQUAL_FATAL(change(&g, &m, step), 0);
            if (g.out && sched_below(s.sched, 2) == 0) {
                storage_wait(s.port);
            } else if (!g.out && sched_below(s.sched, 4) == 0) {
                synced = m.last;
                group_submit(&g);
            }
            if (g.log->survives_kill)
                firm = m;
            firm.last = m.last < firm.last ? m.last : firm.last;
        }
        sim_disk_kill(s.sim);
        restart(&s, &g, m.first - 1, seed % 2 == 0);
        for (uint64_t i = m.first; i <= firm.last; i++) {
            slice body;
            CU_ASSERT_EQUAL_FATAL(raft_log_read(g.log, i, &body), 0);
            CU_ASSERT_FATAL(slice_eq(body, body_of(i, firm.attempt[i])));
        }
        unsynced += firm.last > synced;
        group_close(&g);
        server_free(&s);
    }
    CU_ASSERT(unsynced > 100);
}

/* The power cut may undo the truncation of the file, whose old entries then follow the new ones. */
static void entries_behind_a_recorded_cut_stay_away(void)
{
    static const uint8_t zeros[400];
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct server s;
        struct group g;
        slice body;
        server_new(&s, seed, 0);
        s.block_size = 100000;
        group_open(&g, &s, 0, 0, false);
        for (uint64_t i = 1; i <= 4; i++) /* The third record has twice the size of those that replace it. */
            CU_ASSERT_EQUAL(raft_log_append(g.log, slice_make(zeros, i == 3 ? 230 : 100), 1), 0);
        if (seed % 4 < 2)
            CU_ASSERT_EQUAL(group_sync(&g), 0);
        CU_ASSERT_EQUAL(raft_log_truncate(g.log, 2), 0);
        for (uint64_t i = 3; seed % 2 == 0 && i <= 4; i++)
            CU_ASSERT_EQUAL(raft_log_append(g.log, slice_make(zeros, 100), 2), 0);
        CU_ASSERT_EQUAL(group_sync(&g), 0);
        sim_disk_crash(s.sim);
        restart(&s, &g, 0, false);
        CU_ASSERT_EQUAL(g.log->last, seed % 2 == 0 ? 4 : 2);
        CU_ASSERT(raft_log_read(g.log, g.log->last, &body) == 0 &&
                  g.log->read_wall == (seed % 2 == 0 ? 2 : 1));
        group_close(&g);
        server_free(&s);
    }
}

static void a_queued_sync_takes_later_entries(void)
{
    struct server s;
    struct group g;
    struct raft_log_told told;
    slice body;
    server_new(&s, 1, 0);
    s.block_size = 100000;
    group_open(&g, &s, 0, 0, false);
    CU_ASSERT_EQUAL(raft_log_append(g.log, body_of(1, 0), 1), 0);
    group_submit(&g);
    const struct storage_write promise = g.job.writes[g.job.write_count - 1];
    for (uint64_t i = 2; i <= 70; i++) {
        CU_ASSERT_EQUAL(raft_log_append(g.log, body_of(i, 0), 1), 0);
        CU_ASSERT_FATAL(storage_lock_queued(&g.job));
        if (raft_log_sync_more(g.log, &told)) {
            told.writes[told.count] = promise;
            g.job.writes = told.writes;
            g.job.write_count = told.count + 1;
        }
        storage_unlock_queued(&g.job);
    }
    storage_wait(s.port);
    CU_ASSERT(g.rc == 0 && g.job.write_count == 65 && !storage_lock_queued(&g.job));
    sim_disk_crash(s.sim);
    restart(&s, &g, 0, false);
    for (uint64_t i = 1; i <= 64; i++)
        CU_ASSERT(raft_log_read(g.log, i, &body) == 0 && slice_eq(body, body_of(i, 0)));
    group_close(&g);
    server_free(&s);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_written_entry_survives_a_kill),
    UNIT_TEST(entries_behind_a_recorded_cut_stay_away),
    UNIT_TEST(a_queued_sync_takes_later_entries),
    UNIT_TEST(large_entries_of_one_sync_survive_in_the_journal),
    UNIT_TEST(peers_that_change_twice_before_a_sync),
    UNIT_TEST(many_new_groups_take_one_sync),
    UNIT_TEST(a_synced_entry_survives_in_the_journal),
    UNIT_TEST(no_promise_is_alone),
    UNIT_TEST(the_blocks_of_a_busy_log_never_reach_the_disk),
};

UNIT_MAIN("raft journal", tests)
