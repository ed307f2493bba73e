#include "raft/node_private.h"
#include "raft/replay.h"

#include "base/must.h"
#include "base/sync_exemption.h"
#include "store/room.h"
#include "store/storage_hold.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

static slice group_of(const struct raft_node *n)
{
    return slice_make(n->group, n->group_len);
}

static uint8_t *body_room(struct raft_node *n, size_t need)
{
    if (need > n->body_cap) {
        uint8_t *grown = realloc(n->body, need + need / 2);
        if (grown == NULL)
            return NULL;
        n->body = grown;
        n->body_cap = need + need / 2;
    }
    return n->body;
}

/* Into n->body. Empty without memory, or when it cannot be encoded. */
static slice encode(struct raft_node *n, const struct raft_msg *m)
{
    size_t need = raft_wire_encode(m, n->body, n->body_cap);
    if (need > n->body_cap) {
        if (body_room(n, need) == NULL)
            return SLICE_EMPTY;
        raft_wire_encode(m, n->body, n->body_cap);
    }
    return slice_make(n->body, need);
}

static void send(struct raft_node *n, struct raft_addr to, struct raft_addr reply, slice body)
{
    char subject[RAFT_SUBJECT_MAX], back[RAFT_SUBJECT_MAX];
    size_t s = raft_wire_subject(to, group_of(n), subject);
    size_t b = raft_wire_subject(reply, group_of(n), back);
    if (s > 0 && body.len > 0)
        n->host.send(n->ctx, slice_make(subject, s), slice_make(back, b), body);
}

/* ---- effects ---- */

/* An entry tells a restart what was committed, at most itself (raft_load). */
static void note_stored(struct raft_node *n, const struct raft_append *ae)
{
    uint64_t commit = ae->commit <= ae->pindex ? ae->commit : ae->pindex + 1;
    if (commit > n->stored_commit)
        n->stored_commit = commit;
}

static void drop_appended(struct raft_node *n)
{
    body_drop(n->appended.buffer);
    n->appended = (struct encoded_append){0};
}

/* Returns the encoding of the entry, which is valid until the next one or the end of the step. Returns NULL
 * on allocation failure. */
static const struct encoded_append *encode_for_log(struct raft_node *n, const struct raft_msg *m)
{
    drop_appended(n);
    if (n->received.buffer != NULL && m->append.entries == n->entries.list)
        return &n->received;
    size_t len = raft_wire_encode(m, NULL, 0);
    struct body *buffer = len > 0 ? body_new(len + 2) : NULL;
    if (buffer == NULL)
        return NULL;
    raft_wire_encode(m, buffer->bytes, len);
    memcpy(buffer->bytes + len, "\r\n", 2);
    n->appended = (struct encoded_append){buffer, slice_make(buffer->bytes, len)};
    return &n->appended;
}

static int do_append(struct raft_node *n, const struct raft_effect *f)
{
    const struct encoded_append *encoded = encode_for_log(n, &f->msg);
    if (encoded == NULL)
        return -ENOMEM;
    assert(f->index == n->log->last + 1);
    note_stored(n, &f->msg.append);
    if (n->host.stored != NULL)
        n->host.stored(n->ctx, f->index, &f->msg.append);
    if (!n->has_unsynced)
        n->unsynced_since = n->now;
    n->has_unsynced = true;
    int rc = raft_log_append(n->log, encoded->bytes, n->wall);
    if (rc == 0 && !n->volatile_log)
        raft_recent_add(&n->recent, f->index, &f->msg.append, encoded->bytes, encoded->buffer);
    if (rc == 0 && !n->volatile_log && n->port != NULL)
        storage_count_requests(n->port, f->msg.append.count,
                               n->sync.out && f->msg.append.commit >= n->sync.promise.promise_index);
    return rc;
}

static void do_send(struct raft_node *n, const struct raft_effect *f)
{
    if (f->msg.type == RAFT_MSG_APPEND_RESPONSE && f->msg.append_response.firm && !raft_node_is_firm(n)) {
        struct raft_msg plain = f->msg;
        plain.append_response.firm = false;
        send(n, f->to, f->reply, encode(n, &plain));
        return;
    }
    bool is_encoded = n->appended.buffer != NULL && f->index > 0 && f->index == n->log->last;
    n->lent = is_encoded ? n->appended.buffer : NULL;
    send(n, f->to, f->reply, is_encoded ? n->appended.bytes : encode(n, &f->msg));
    n->lent = NULL;
}

struct body *raft_node_buffer(const struct raft_node *n)
{
    return n->lent;
}

/* Damage heals from a peer. Any other error is the disk's: to cut off what it may still hold would make one
 * more member that has forgotten something. */
static void unreadable(struct raft_node *n, uint64_t index, int rc, uint64_t *damaged)
{
    *damaged = index;
    if (rc != -EBADMSG)
        raft_node_fail(n, rc);
}

static void do_send_log(struct raft_node *n, const struct raft_effect *f)
{
    for (uint64_t i = f->index; i <= f->upto; i++) {
        slice stored;
        int rc = raft_log_read(n->log, i, &stored);
        if (rc != 0) {
            unreadable(n, i, rc, &n->later.damaged);
            return;
        }
        uint8_t *out = body_room(n, stored.len + 10);
        size_t len = out == NULL ? 0 : raft_wire_restamp(stored, f->term, out, n->body_cap);
        send(n, f->to, f->reply, slice_make(out, len));
    }
}

static void do_send_snapshot(struct raft_node *n, const struct raft_effect *f)
{
    struct raft_snapshot_file s;
    raft_id *ids = must_malloc(RAFT_PEERS_MAX * sizeof *ids);
    uint8_t *peers = must_malloc(10 + RAFT_PEERS_MAX * sizeof *ids);
    int rc = raft_files_load_snapshot(&n->files, f->msg.append.pindex, &s, ids);
    if (rc == 0) {
        struct raft_entry entries[2] = {
            {RAFT_SNAPSHOT, s.data},
            {RAFT_PEER_STATE, slice_make(peers, raft_peers_encode(&s.peers, peers))},
        };
        struct raft_msg m = f->msg;
        m.append.pterm = s.term;
        m.append.pindex = s.index;
        m.append.entries = entries;
        m.append.count = 2;
        send(n, f->to, f->reply, encode(n, &m));
        free(s.bytes);
    } else if (rc != -ENOMEM && rc != -EMFILE && rc != -ENFILE) {
        n->later.unreadable = true;
    }
    free(ids);
    free(peers);
}

/* For the meta group, and if the storage was busy with another snapshot of the node or has failed. */
static int save_leaders_snapshot(struct raft_node *n, const struct raft_effect *f)
{
    BLOCKING_EXEMPT(SYNC_FOR_SNAPSHOT);
    struct raft_snapshot_file s = {.term = f->term, .index = f->index, .peers = f->peers, .data = f->data};
    int rc = raft_files_save_snapshot(&n->files, &s);
    if (rc == 0)
        rc = raft_files_drop_snapshots(&n->files, f->term, f->index);
    /* A later one, perhaps damaged, must not come back in its place. */
    return rc == 0 ? raft_files_sync_snapshots(&n->files) : rc;
}

static int do_install(struct raft_node *n, const struct raft_effect *f)
{
    raft_node_void_drafts(n);
    raft_recent_clear(&n->recent);
    int rc = n->saved_ahead == f->index && raft_files_is_newest_snapshot(&n->files, f->term, f->index)
                 ? raft_files_drop_snapshots(&n->files, f->term, f->index)
                 : save_leaders_snapshot(n, f);
    return rc == 0 ? raft_log_reset(n->log, f->index) : rc;
}

static int do_compact(struct raft_node *n, const struct raft_effect *f)
{
    int rc = raft_log_compact(n->log, f->index);
    return rc == 0 ? raft_files_drop_snapshots(&n->files, raft_term_at(n->raft, f->index), f->index) : rc;
}

static void do_save_state(struct raft_node *n, const struct raft_effect *f)
{
    n->asked.term = f->term;
    n->asked.vote = f->peer;
    n->asked.forgot_vote = f->on;
    n->sync_vote = true;
    raft_node_request_sync(n, f->op);
}

static void do_promise(struct raft_node *n, const struct raft_effect *f)
{
    if (!n->volatile_log) {
        n->asked.promise_term = f->term;
        n->asked.promise_index = f->index;
    }
    n->asked.forgot_log = f->on;
    n->sync_log = true;
    raft_node_request_promise_sync(n, f->op);
}

static bool handed_up(const struct raft_entry *e)
{
    bool change = e->type == RAFT_ADD_PEER || e->type == RAFT_REMOVE_PEER;
    return e->type == RAFT_NORMAL || e->type == RAFT_OLD_SNAPSHOT || e->type == RAFT_SNAPSHOT ||
           (change && e->data.len == sizeof(raft_id));
}

void raft_node_refuse(struct raft_node *n)
{
    assert(n->busy);
    n->refused = true;
}

/* Records that the upper layer has taken the index, or returns -ENOMEM if it has refused it. */
static int note_handed(struct raft_node *n, uint64_t index)
{
    if (n->refused)
        return -ENOMEM;
    n->upper.handed = index;
    return 0;
}

/* The list is changed. */
static int hand_up(struct raft_node *n, uint64_t index, uint64_t term, struct raft_entry *list, size_t count)
{
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        if (handed_up(&list[i]))
            list[kept++] = list[i];
    }
    n->host.apply(n->ctx, index, term, list, kept);
    return note_handed(n, index);
}

/* 0, or why the entry cannot be read. */
static int apply_one(struct raft_node *n, uint64_t index)
{
    slice stored;
    struct raft_msg m;
    struct recent_append *kept = raft_recent_take(&n->recent, index);
    if (kept != NULL) {
        n->lent = kept->buffer;
        int refused = hand_up(n, index, kept->term, kept->entries, kept->count);
        n->lent = NULL;
        raft_recent_free(kept);
        return refused;
    }
    int rc = raft_log_read(n->log, index, &stored);
    if (rc != 0)
        return rc;
    if (!raft_wire_decode((struct raft_addr){.place = RAFT_TO_APPEND}, stored, &n->applied, &m))
        return n->applied.no_memory ? -ENOMEM : -EBADMSG;
    return hand_up(n, index, m.append.term, n->applied.list, m.append.count);
}

static void do_apply(struct raft_node *n, const struct raft_effect *f)
{
    if (n->later.missing > 0)
        return;
    uint64_t first = f->index > n->upper.skip_through ? f->index : n->upper.skip_through + 1;
    for (uint64_t i = first; i <= f->upto; i++) {
        int rc = apply_one(n, i);
        if (rc != 0) {
            unreadable(n, i, rc, &n->later.missing);
            return;
        }
    }
}

/* When it cannot be read the entries behind it must not be handed up. */
static int do_apply_snapshot(struct raft_node *n, const struct raft_effect *f)
{
    struct raft_snapshot_file s;
    if (f->index <= n->upper.skip_through)
        return 0;
    raft_id *ids = must_malloc(RAFT_PEERS_MAX * sizeof *ids);
    int rc = raft_files_load_snapshot(&n->files, f->index, &s, ids);
    if (rc == 0) {
        n->host.apply_snapshot(n->ctx, f->index, s.data);
        rc = note_handed(n, f->index);
        free(s.bytes);
    }
    free(ids);
    return rc; /* it was good when the node opened, or was written just now */
}

int raft_node_hand_up_rest(struct raft_node *n)
{
    int rc = 0;
    assert(!n->busy);
    if (n->log == NULL || n->upper.handed + 1 < n->log->first) /* A learner holds its snapshot back. */
        return 0;
    n->busy = true;
    while (rc == 0 && n->upper.handed < n->log->last) {
        rc = apply_one(n, n->upper.handed + 1);
        n->upper.skip_through = n->upper.handed;
    }
    n->busy = false;
    return rc;
}

static void do_subscribe(struct raft_node *n, const struct raft_effect *f, bool on)
{
    char subject[RAFT_SUBJECT_MAX];
    size_t len = raft_wire_subject(f->to, group_of(n), subject);
    n->host.subscribe(n->ctx, slice_make(subject, len), on);
}

/* 0, or the error of a write, after which the effects behind it must not happen. */
static int do_effect(struct raft_node *n, const struct raft_effect *f)
{
    switch (f->type) {
    case RAFT_DO_SUBSCRIBE:
    case RAFT_DO_UNSUBSCRIBE:
        do_subscribe(n, f, f->type == RAFT_DO_SUBSCRIBE);
        return 0;
    case RAFT_DO_SEND:
        do_send(n, f);
        return 0;
    case RAFT_DO_SEND_LOG:
        do_send_log(n, f);
        return 0;
    case RAFT_DO_SEND_SNAPSHOT:
        do_send_snapshot(n, f);
        return 0;
    case RAFT_DO_APPEND:
        return do_append(n, f);
    case RAFT_DO_TRUNCATE:
        raft_recent_clear(&n->recent);
        return raft_log_truncate(n->log, f->index);
    case RAFT_DO_COMPACT:
        return do_compact(n, f);
    case RAFT_DO_INSTALL: {
        int rc = do_install(n, f);
        if (rc == 0)
            raft_node_request_sync(n, f->op);
        return rc;
    }
    case RAFT_DO_SAVE_STATE:
        do_save_state(n, f);
        return 0;
    case RAFT_DO_SAVE_PEERS: {
        int rc = raft_files_save_peers(&n->files, &f->peers);
        if (rc == 0)
            raft_node_request_sync(n, f->op);
        return rc;
    }
    case RAFT_DO_PROMISE:
        do_promise(n, f);
        return 0;
    case RAFT_DO_APPLY:
        do_apply(n, f);
        return 0;
    case RAFT_DO_APPLY_SNAPSHOT:
        return do_apply_snapshot(n, f);
    case RAFT_DO_NOTIFY:
        n->host.note(n->ctx, f);
        return 0;
    }
    return 0;
}

/* ---- stepping ---- */

/* commit.idx names no term, and is not synced. So it tells only of entries that are durable: a power cut may
 * bring back those that the others have replaced. */
static int save_commit(struct raft_node *n)
{
    struct raft_status s;
    raft_get_status(n->raft, &s);
    uint64_t commit = s.commit < s.durable_index ? s.commit : s.durable_index;
    if (commit <= n->stored_commit || s.role == RAFT_CLOSED)
        return 0;
    int rc = raft_files_save_commit(&n->files, commit);
    if (rc == 0)
        n->stored_commit = commit;
    return rc;
}

/* Returns whether an effect is still carried out after a failed write. The node's owner must still learn of
 * unsubscribes and of a lost leadership, or its state would be wrong after a reopening. A leader's new
 * entries are still sent, because followers accept a leader transfer only if they have all earlier entries.
 */
static bool must_perform_after_failed_write(const struct raft_effect *f)
{
    return f->type == RAFT_DO_UNSUBSCRIBE ||
           (f->type == RAFT_DO_SEND && f->to.place == RAFT_TO_APPEND && f->msg.append.count > 0) ||
           (f->type == RAFT_DO_NOTIFY &&
            (f->note == RAFT_NOTE_NOT_LEADER || f->note == RAFT_NOTE_LEADER_LOST));
}

/* After a reopening, repeats the upper layer's last report as the commit index approaches it. */
static void repeat_report(struct raft_node *n)
{
    struct raft_status s;
    struct upper_progress *u = &n->upper;
    raft_get_status(n->raft, &s);
    uint64_t processed = u->processed < s.commit ? u->processed : s.commit;
    uint64_t applied = u->applied < s.commit ? u->applied : s.commit;
    if (s.role != RAFT_CLOSED && (processed > s.processed || applied > s.applied)) {
        n->later.applied = true;
        n->later.processed_index = processed;
        n->later.applied_index = applied;
    } else if (s.applied >= u->skip_through) {
        u->skip_through = 0;
    }
}

void raft_node_fail(struct raft_node *n, int error)
{
    n->error = error;
    n->later.failed = true;
}

static enum raft_rc step(struct raft_node *n, const struct raft_event *e, uint64_t *index)
{
    struct raft_update u;
    n->busy = true;
    enum raft_rc rc = raft_step(n->raft, e, &u);
    int error = 0;
    for (size_t i = 0; i < u.count; i++) {
        if (error == 0)
            error = do_effect(n, &u.effects[i]);
        else if (must_perform_after_failed_write(&u.effects[i]))
            do_effect(n, &u.effects[i]);
    }
    drop_appended(n);
    if (n->upper.skip_through > 0)
        repeat_report(n);
    if (error == 0 && n->keep_commit)
        error = save_commit(n);
    if (error != 0)
        raft_node_fail(n, error);
    if (index != NULL)
        *index = u.index;
    n->busy = false;
    if (u.deadline != n->armed) {
        n->armed = u.deadline;
        n->host.arm(n->ctx, u.deadline);
    }
    return rc;
}

/* What came up meanwhile. Each round answers at least one thing that a file or the upper layer said. */
static void settle(struct raft_node *n)
{
    struct later l = n->later;
    while (l.failed || l.unreadable || l.applied || l.missing > 0 || l.damaged > 0) {
        n->later = (struct later){0};
        struct raft_event e = {.now = n->now}; /* The step() calls below need no result check. */
        if (l.failed) {
            e.type = RAFT_EV_DISK_FAILED;
            (void)step(n, &e, NULL);
        }
        if (l.missing > 0) {
            e.type = RAFT_EV_DAMAGED;
            e.index = l.missing;
            (void)step(n, &e, NULL);
        }
        if (l.applied) {
            e.type = RAFT_EV_APPLIED;
            e.index = l.processed_index;
            e.applied = l.applied_index;
            (void)step(n, &e, NULL);
        }
        if (l.damaged > 0) {
            e.type = RAFT_EV_DAMAGED;
            e.index = l.damaged;
            (void)step(n, &e, NULL);
        }
        if (l.unreadable) {
            e.type = RAFT_EV_SNAPSHOT_UNREADABLE;
            (void)step(n, &e, NULL);
        }
        l = n->later;
    }
}

/* Returns whether the entries of a stream or consumer would take the last space on the disk. Small ones pass,
 * because a purge is among them, and so does a snapshot, which replaces the log. */
static bool exhausts_disk(const struct raft_node *n, const struct raft_msg *m)
{
    enum { SMALL = 4096 };
    if (m->type != RAFT_MSG_APPEND || n->port == NULL || !n->config.raft.managed ||
        n->config.raft.volatile_log)
        return false;
    const struct raft_append *ae = &m->append;
    uint64_t bytes = 0;
    for (size_t i = 0; i < ae->count; i++)
        bytes += ae->entries[i].type == RAFT_NORMAL ? ae->entries[i].data.len : 0;
    return bytes > SMALL && !storage_can_spare(storage_of(n->port), 2 * bytes); /* The journal has a copy. */
}

/* To the engine the entries are lost. A live message still counts as a heartbeat. */
static enum raft_rc step_without_entries(struct raft_node *n, struct raft_event e)
{
    struct raft_msg heartbeat = *e.msg;
    heartbeat.append.count = 0;
    e.msg = &heartbeat;
    return e.to.place == RAFT_TO_APPEND ? step(n, &e, NULL) : RAFT_OK;
}

enum raft_rc raft_node_event(struct raft_node *n, const struct raft_event *e, uint64_t *index)
{
    n->now = e->now;
    if (e->type == RAFT_EV_NETWORK)
        n->online = e->on;
    if (e->type == RAFT_EV_RECEIPTS) /* The setting outlasts a reopening. */
        n->config.raft.sends_receipts = e->on;
    if (e->type == RAFT_EV_COMMIT_WRITTEN)
        n->config.raft.commits_written = e->on;
    if (e->type == RAFT_EV_ANNOUNCE_LATE)
        n->config.raft.announces_late = e->on;
    if (n->later.failed)
        settle(n);
    /* What a new group saves at its start shares the sync of its first vote. */
    n->defers_sync = e->type == RAFT_EV_START && n->files.names_lag;
    bool lacks_space = e->type == RAFT_EV_MESSAGE && exhausts_disk(n, e->msg);
    enum raft_rc rc = lacks_space ? step_without_entries(n, *e) : step(n, e, index);
    n->defers_sync = false;
    if (n->op > 0 && (e->type == RAFT_EV_TICK || raft_is_holding(n->raft)))
        raft_node_request_promise_sync(n, n->op);
    settle(n);
    return rc;
}

bool raft_node_message(struct raft_node *n, int64_t now, slice subject, slice reply, slice body)
{
    return raft_node_shared_message(n, now, subject, reply, body, NULL);
}

bool raft_node_shared_message(struct raft_node *n, int64_t now, slice subject, slice reply, slice body,
                              struct body *buffer)
{
    struct raft_msg m;
    struct raft_addr to = raft_wire_address(subject, group_of(n));
    if (!raft_wire_decode(to, body, &n->entries, &m))
        return false;
    struct raft_event e = {.type = RAFT_EV_MESSAGE,
                           .now = now,
                           .to = to,
                           .reply = raft_wire_address(reply, group_of(n)),
                           .msg = &m};
    struct raft_entry entry;
    n->now = now;
    e.firm = m.type == RAFT_MSG_APPEND_RESPONSE && raft_node_is_firm(n);
    if (m.type == RAFT_MSG_APPEND && raft_install_holds(n, &e, body))
        return true;
    if (m.type == RAFT_MSG_PROPOSAL) {
        entry = (struct raft_entry){RAFT_NORMAL, m.proposal};
        e.type = RAFT_EV_FORWARDED;
        e.entries = &entry;
        e.count = 1;
    }
    if (buffer != NULL && m.type == RAFT_MSG_APPEND && raft_wire_is_stored_form(&m.append, body))
        n->received = (struct encoded_append){buffer, body};
    enum raft_rc rc = raft_node_event(n, &e, NULL);
    n->received = (struct encoded_append){0};
    if (m.type == RAFT_MSG_PROPOSAL && rc == RAFT_OK && reply.len > 0)
        n->host.send(n->ctx, reply, SLICE_EMPTY, SLICE_EMPTY);
    if (m.type == RAFT_MSG_APPEND)
        raft_ahead_after(n, &e, body);
    return true;
}

void raft_node_tick(struct raft_node *n, int64_t now, int64_t wall)
{
    n->wall = wall;
    raft_node_step_ignoring_result(n, &(struct raft_event){.type = RAFT_EV_TICK, .now = now});
}

void raft_node_applied(struct raft_node *n, int64_t now, uint64_t processed, uint64_t applied)
{
    n->later.applied = true;
    n->later.processed_index = n->upper.processed = processed;
    n->later.applied_index = n->upper.applied = applied;
    if (n->busy)
        return;
    n->now = now;
    settle(n);
}

const struct raft *raft_node_raft(const struct raft_node *n)
{
    return n->raft;
}

int raft_node_error(const struct raft_node *n)
{
    return n->error;
}

/* ---- opening ---- */

static int load_log(struct raft_node *n)
{
    for (uint64_t i = n->log->first; i <= n->log->last; i++) {
        slice stored;
        struct raft_msg m;
        int rc = raft_log_read(n->log, i, &stored);
        if (rc != 0 && rc != -EBADMSG) /* Only damage is a reason to cut the log. */
            return rc;
        bool good =
            rc == 0 && raft_wire_decode((struct raft_addr){.place = RAFT_TO_APPEND}, stored, &n->entries, &m);
        enum raft_rc loaded = good ? raft_load(n->raft, &m.append) : RAFT_CORRUPT;
        if (loaded == RAFT_NO_MEMORY || n->entries.no_memory)
            return -ENOMEM;
        if (loaded == RAFT_CORRUPT)
            return raft_log_truncate(n->log, i - 1);
        note_stored(n, &m.append);
    }
    return 0;
}

static int open_log(struct raft_node *n, const struct raft_node_config *c, uint64_t base)
{
    bool damaged;       /* the promise tells whether that matters */
    if (n->log != NULL) /* in memory, from before a reopening */
        return raft_log_compact(n->log, base);
    if (c->raft.volatile_log) {
        raft_log_open_memory(base, &n->log);
        return 0;
    }
    struct raft_log_files files = {.disk = c->disk,
                                   .dir = c->dir,
                                   .group = c->group,
                                   .block_size = c->block_size > 0 ? c->block_size : RAFT_LOG_BLOCK,
                                   .base = base,
                                   .keys = c->keys,
                                   .port = c->port,
                                   .edits = &n->files.edits,
                                   .syncs_keys = n->files.is_read_early,
                                   .is_new = n->files.journaled};
    return raft_log_open_files(&files, &n->log, &damaged);
}

/* A damaged snapshot leaves nothing to build the log on: the member starts empty, behind its promise, and a
 * leader brings both again. */
static int load_snapshot(struct raft_node *n, const struct raft_node_config *c, raft_id *ids,
                         struct raft_stored *stored, bool *lost)
{
    struct raft_snapshot_file s;
    if (c->raft.volatile_log && n->log == NULL)
        return raft_files_drop_snapshots(&n->files, 0, 0);
    int rc = raft_files_load_snapshot(&n->files, UINT64_MAX, &s, ids);
    *lost = rc == -EBADMSG;
    if (rc == 0) {
        stored->snapshot_term = s.term;
        stored->snapshot_index = s.index;
        stored->peers = s.peers;
        /* The snapshot is saved under the current key, because the next start may lack the previous key. */
        rc = s.is_outdated ? raft_files_save_snapshot(&n->files, &s) : 0;
        free(s.bytes);
    } else if (rc == -EBADMSG) {
        rc = raft_files_drop_snapshots(&n->files, 0, 0);
    }
    if (rc != 0 && rc != -ENOENT)
        return rc;
    /* A process that was killed may have named one, or removed a damaged one, a moment ago. If that came back
     * it would take along the log that is written from here on. */
    rc = raft_files_sync_snapshots(&n->files);
    return rc == 0 ? raft_files_drop_snapshots(&n->files, stored->snapshot_term, stored->snapshot_index) : rc;
}

/* In a copy of a running store, the promise may be later than the log of every member. No candidate could
 * then keep it. The member counts it as lost instead, so that all members together elect the longest log. */
static void fit_promise_to_copy(struct raft_node *n, struct raft_stored *stored)
{
    if (n->port == NULL || n->volatile_log || storage_origin(storage_of(n->port)) == STORAGE_IN_PLACE ||
        stored->promise_index <= n->log->last)
        return;
    stored->promise_term = stored->promise_index = n->asked.promise_term = n->asked.promise_index = 0;
    stored->promise_lost = true;
    stored->state_saved = false;
}

/* ids has room for two lists of RAFT_PEERS_MAX: the snapshot's, and the roster. */
static int load_state(struct raft_node *n, const struct raft_node_config *c, bool fresh,
                      struct raft_stored *stored, raft_id *ids)
{
    struct raft_vote_state v;
    bool lost = false, found = false;
    int rc = raft_files_load_vote(&n->files, &v);
    if (rc == 0 && !fresh)
        rc = load_snapshot(n, c, ids, stored, &lost);
    if (rc == 0)
        rc = raft_files_load_peers(&n->files, &stored->roster, ids + RAFT_PEERS_MAX, &found);
    if (rc != 0)
        return rc;
    if (!found)
        stored->roster = c->boot;
    if (stored->snapshot_index == 0) {
        if (!found && c->boot.size == 0)
            return -ENOENT;
        stored->peers = stored->roster;
    }
    stored->term = v.p.term;
    stored->vote = v.p.vote;
    stored->vote_lost = v.vote_lost || fresh;
    stored->state_saved = v.have_promise && v.tav_agrees;
    stored->peers_saved = found;
    stored->promise_lost = v.promise_lost;
    stored->promise_known = v.have_promise;
    stored->promise_term = v.p.promise_term;
    stored->promise_index = v.p.promise_index;
    n->asked = v.p;
    if (c->keep_commit) {
        rc = raft_files_load_commit(&n->files, &stored->commit);
        n->stored_commit = stored->commit;
    }
    if (rc != 0 && rc != -EBADMSG) /* only a lower bound */
        return rc;
    rc = open_log(n, c, stored->snapshot_index);
    if (rc == 0 && lost) {
        /* Entries behind a lost snapshot hang in the air. The log's end was acknowledged, whether or not a
         * promise says so (the Go server writes none). */
        rc = raft_log_reset(n->log, 0);
        stored->promise_lost |= !v.have_promise;
    }
    if (rc == 0)
        fit_promise_to_copy(n, stored);
    return rc;
}

/* Each step leaves files that a start takes for damaged ones. */
static int discard_state(struct raft_node *n, const struct raft_peers *members, struct raft_stored *stored)
{
    stored->snapshot_term = stored->snapshot_index = stored->promise_term = stored->promise_index = 0;
    stored->commit = n->stored_commit = n->asked.promise_term = n->asked.promise_index = 0;
    stored->promise_lost = true;
    if (members != NULL) {
        stored->roster = *members;
        stored->vote_lost = true;
        stored->peers_saved = false;
    }
    stored->peers = stored->roster;
    int rc = n->keep_commit ? raft_files_save_commit(&n->files, 0) : 0;
    if (rc == 0)
        rc = raft_log_reset(n->log, 0);
    if (rc == 0)
        rc = raft_files_drop_snapshots(&n->files, 0, 0);
    return rc == 0 ? raft_files_sync_snapshots(&n->files) : rc;
}

/* The journal creates a group of which it knows nothing. Any other group's files are brought up to date, so
 * that they can be repaired and replaced without the journal. A start looks for the meta group before it
 * replays the journal, so that group's directory is always synced. */
static int open_files(struct raft_files *f, const struct raft_node_config *c, bool *fresh)
{
    struct disk_stat st;
    struct storage_port *port = c->opening_port != NULL ? c->opening_port : c->port;
    if (port == NULL)
        return raft_files_open(f, c->disk, c->dir, c->group, fresh);
    const int held = storage_hold_error(storage_of(port), c->dir);
    if (held != 0)
        return held;
    storage_await_edits(storage_of(port), c->dir);
    bool has_edits = storage_has_edits(storage_of(port), c->dir);
    uint32_t block;
    *fresh = disk_stat(c->disk, c->dir, &st) == -ENOENT;
    if (*fresh && c->raft.managed && !has_edits && !storage_has_claims(port, c->dir) &&
        !storage_suspect(port, c->dir, &block))
        return raft_files_create(f, c->disk, c->dir, c->group);
    int rc = raft_files_open(f, c->disk, c->dir, c->group, fresh);
    f->ends_with_journal = !c->raft.managed;
    if (rc == 0)
        rc = raft_replay(f, port);
    return rc == 0 && (c->was_open || has_edits) ? raft_settle_journal(f, port) : rc;
}

int raft_node_load(const struct raft_node_config *c, const struct raft_node *closed, int64_t now,
                   int64_t wall, struct raft_node **out)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    if (c->group.len > RAFT_GROUP_MAX)
        return -ENAMETOOLONG;
    struct raft_node *n = must_calloc(1, sizeof *n);
    raft_id *ids = must_malloc(sizeof *ids * 2 * RAFT_PEERS_MAX);
    bool shares_log = closed != NULL && closed->volatile_log;
    n->log = shares_log ? closed->log : NULL;
    n->config = *c;
    n->host = *c->host;
    n->ctx = c->ctx;
    n->now = now;
    n->wall = wall;
    n->volatile_log = c->raft.volatile_log;
    n->keep_commit = c->keep_commit;
    n->armed = INT64_MAX;
    memcpy(n->group, c->group.ptr, c->group.len);
    n->group_len = c->group.len;
    bool fresh;
    struct raft_stored stored = {.now = now};
    int rc = open_files(&n->files, c, &fresh);
    if (rc == 0)
        raft_files_use_keys(&n->files, c->keys, c->group);
    n->port = c->port;
    n->files.port = c->port;
    n->files.is_read_early = !c->raft.managed;
    n->config.opening_port = NULL;
    n->config.former_log = NULL;
    if (rc == 0 && c->former_log != NULL && !fresh)
        rc = raft_log_copy(c->former_log, &n->log);
    if (rc == 0)
        rc = load_state(n, c, fresh, &stored, ids);
    if (rc == 0 && closed != NULL && closed->discards)
        rc = discard_state(n, closed->next_members, &stored);
    if (rc == 0 && c->port != NULL && !n->files.journaled)
        rc = raft_files_prepare_journal(&n->files);
    if (rc == 0) {
        n->raft = raft_new(&c->raft, &stored);
        rc = load_log(n);
    }
    free(ids);
    if (rc != 0) {
        n->log = shares_log ? NULL : n->log;
        raft_node_close(n);
        return rc;
    }
    *out = n;
    return 0;
}

bool raft_node_time_of(struct raft_node *n, uint64_t index, int64_t *wall)
{
    slice body;
    if (n->log == NULL || raft_node_error(n) != 0 || raft_log_read(n->log, index, &body) != 0)
        return false;
    *wall = n->log->read_wall;
    return true;
}

int raft_node_open(const struct raft_node_config *c, int64_t now, int64_t wall, struct raft_node **out)
{
    return raft_node_load(c, NULL, now, wall, out);
}

struct raft_log *raft_node_copy_log(struct raft_node *n)
{
    struct raft_log *copy = NULL;
    return n->volatile_log && raft_log_copy(n->log, &copy) == 0 ? copy : NULL;
}

void raft_node_adopt(struct raft_node *n, void *ctx, int64_t wall)
{
    n->ctx = n->config.ctx = ctx;
    n->wall = wall;
}

void raft_node_start(struct raft_node *n, int64_t now)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    raft_node_step_ignoring_result(n, &(struct raft_event){.type = RAFT_EV_START, .now = now});
    raft_node_sync(n, now);
}

void raft_node_close(struct raft_node *n)
{
    if (n == NULL)
        return;
    assert(!n->sync.out);
    raft_node_end_drafts(n);
    raft_free(n->raft);
    raft_log_close(n->log);
    raft_recent_clear(&n->recent);
    raft_ahead_clear(&n->ahead);
    if (n->promise != NULL)
        storage_file_release(n->promise);
    raft_files_close(&n->files);
    raft_wire_entries_free(&n->entries);
    raft_wire_entries_free(&n->applied);
    free(n->body);
    free(n);
}
