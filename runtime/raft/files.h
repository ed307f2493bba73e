/* files.h: the small files of a raft group: term and vote, peers, commit, promise, snapshots.
 *
 * tav.idx, peers.idx, commit.idx and snapshots/snap.<term>.<index> are the Go server's (docs/spec/raft.md
 * section 11). Two of them have no checksum, and none says what was acknowledged, so there are two more,
 * which the Go server does not look at:
 *
 *   promise.idx   our own copy of term and vote, and the promise (see raft.h), in four 512 byte slots: two
 *                 generations of two copies, each with a checksum. A write replaces the older generation, so
 *                 that a power cut leaves the newer one; a flipped bit leaves the other copy.
 *   peers.sum     peers.idx with a checksum behind it.
 *
 * A group with a journal makes no fsync for its names and its peers. It gathers them as edits
 * (storage_edit.h), which its next sync carries to the journal before the promise.
 *
 * All functions block. Results are 0 or -errno; -EBADMSG is damage. One thread at a time. */
#ifndef RAFT_FILES_H
#define RAFT_FILES_H

#include "base/disk.h"
#include "raft/raft.h"
#include "store/format/hash.h"
#include "store/storage_edit.h"

#include <stdatomic.h>

struct raft_log_keyring;
struct raft_log_keys;

struct raft_promise {
    uint64_t term; /* current */
    raft_id vote;
    uint64_t promise_term, promise_index;
    bool forgot_log, forgot_vote;
};

struct raft_files {
    struct disk *disk;
    char dir[DISK_PATH_MAX - 64]; /* the group's folder */
    struct hash_key key;
    struct raft_log_keyring *keys; /* The keys for snapshots, or NULL if the group is not encrypted. */
    struct disk_file *promise;     /* open while the group is */
    struct disk_file *commit;
    uint8_t peers_sum[STORE_SUM_SIZE]; /* of what both files of the peers hold, if `peers_known` */
    bool peers_known, peers_durable;
    bool promise_renewed; /* raft_files_renew_promise has succeeded since the files were opened. */
    bool journaled;       /* raft_files_create or raft_files_prepare_journal has succeeded */
    bool
        is_read_early; /* a start reads the peers before it replays the journal, so they are synced at once */
    bool ends_with_journal; /* a replay drops unsynced entries, because receipts commit none in the meta group
                             */
    struct storage_edits edits; /* for the next sync */
    atomic_bool names_lag;      /* only the journal may have the names of the directories */
    struct raft_promise told; /* the latest that raft_files_put_told has seen, if told_generation is not 0 */
    uint64_t told_generation;
    uint64_t generation;             /* of promise.idx */
    const struct storage_port *port; /* who hears of its failed syncs, as another one may succeed and say
                                        nothing; NULL: nobody */
};

/* The folder is made when it is missing; *fresh tells. Left-over temporary files go. */
int raft_files_open(struct raft_files *f, struct disk *disk, const char *dir, slice group, bool *fresh);
/* The same for a group with a journal whose directory is missing, and of which the journal has nothing. Makes
 * no fsync: until the first sync a power cut leaves no group, or one without state. */
int raft_files_create(struct raft_files *f, struct disk *disk, const char *dir, slice group);
/* Makes the name of the directory durable, and the names in it. */
int raft_files_sync_names(const struct raft_files *f);
/* Makes the open files encrypt and decrypt their snapshots, unless `keys` is NULL or has no key. */
void raft_files_use_keys(struct raft_files *f, const struct raft_log_keys *keys, slice group);
void raft_files_close(struct raft_files *f);

/* Term and vote as far as they can be trusted, and the promise. For a folder that only the Go server wrote
 * the promise is `none`; for one without any record of a vote vote_lost is set. */
struct raft_vote_state {
    struct raft_promise p;
    bool have_promise; /* false: promise.idx is missing */
    bool promise_lost; /* it is there and unreadable */
    bool tav_agrees;   /* both files say the same of term and vote */
    bool vote_lost;
};
int raft_files_load_vote(struct raft_files *f, struct raft_vote_state *out);
/* For a group whose writes go through the journal, after it has loaded its files. Creates promise.idx and
 * tav.idx if they are missing, and syncs the directory. */
int raft_files_prepare_journal(struct raft_files *f);
/* Writes tav.idx in place, without a sync. The journal must hold the same term and vote. */
int raft_files_put_vote(const struct raft_files *f, const struct raft_promise *p);
/* Replaces tav.idx by a synced file with the term and vote of promise.idx or of the journal, unless it has a
 * later term. For after a crash or a failed sync, before the journal drops the group's entries. */
int raft_files_renew_vote(struct raft_files *f);
/* What promise.idx is to say next, for who writes it by the storage's journal: RAFT_PROMISE_SIZE bytes, which
 * belong at *at. The file is there when this returns. The journal needs the first RAFT_PROMISE_TOLD of them
 * only ... */
#define RAFT_PROMISE_SIZE 1024
#define RAFT_PROMISE_TOLD 72
int raft_files_make_promise(struct raft_files *f, const struct raft_promise *p,
                            uint8_t bytes[RAFT_PROMISE_SIZE], uint64_t *at);
/* ... from which this puts them into the file after a crash, unless it says something later. Not synced. */
int raft_files_put_told(struct raft_files *f, slice told);
/* A copy of promise.idx, synced, takes its place. 0 when there is none. Before raft_files_put_promise. */
int raft_files_renew_promise(struct raft_files *f);
/* promise.idx alone: not yet synced. */
int raft_files_put_promise(struct raft_files *f, const struct raft_promise *p);
int raft_files_sync_promise(struct raft_files *f);
/* Both files, synced. */
int raft_files_save_vote(struct raft_files *f, const struct raft_promise *p);

/* *found false: there is none. ids has room for RAFT_PEERS_MAX. */
int raft_files_load_peers(struct raft_files *f, struct raft_peers *out, raft_id *ids, bool *found);
/* Writes nothing if the files are known to hold these peers durably. With a journal the next sync writes
 * them. */
int raft_files_save_peers(struct raft_files *f, const struct raft_peers *peers);

/* 0 when there is none, or it is damaged (then -EBADMSG). */
int raft_files_load_commit(struct raft_files *f, uint64_t *commit);
int raft_files_save_commit(struct raft_files *f, uint64_t commit); /* not synced */

struct raft_snapshot_file {
    uint64_t term, index;
    struct raft_peers peers; /* ids in the caller's array */
    slice data;
    uint8_t *bytes;   /* owner of data; free it */
    bool is_outdated; /* The loaded file is not encrypted under the current key. */
};
/* The newest snapshot with an index up to `most`. -ENOENT: none. -EBADMSG: it is damaged. Names that are no
 * snapshot's are removed. */
int raft_files_load_snapshot(struct raft_files *f, uint64_t most, struct raft_snapshot_file *out,
                             raft_id *ids);
/* Written and synced; older ones are removed with raft_files_drop_snapshots. */
int raft_files_save_snapshot(struct raft_files *f, const struct raft_snapshot_file *s);
/* Writes the snapshot file through the journal. It is durable only after the next group commit. */
int raft_files_write_snapshot_via_journal(const struct raft_files *f, struct storage_port *port,
                                          const struct raft_snapshot_file *s);
/* The encoded bytes of a snapshot file, which the caller frees. Another thread may write them to disk. */
struct raft_snapshot_draft {
    uint64_t term, index;
    uint8_t *bytes;
    size_t len;
};
int raft_files_draft_snapshot(const struct raft_files *f, const struct raft_snapshot_file *s,
                              struct raft_snapshot_draft *out);
int raft_files_save_draft(struct raft_files *f, const struct raft_snapshot_draft *d);
/* The names of those that are there. */
int raft_files_sync_snapshots(const struct raft_files *f);
/* All but that one, whose name must be synced (0, 0: all). */
int raft_files_drop_snapshots(struct raft_files *f, uint64_t term, uint64_t index);

/* Peer state as bytes (docs/spec/raft.md 3.5); out has room for 10 + 8 * count. */
size_t raft_peers_encode(const struct raft_peers *peers, uint8_t *out);
bool raft_peers_decode(slice bytes, struct raft_peers *out, raft_id *ids);
/* Returns true if a start would load the snapshot with this name; false also after an error. */
bool raft_files_is_newest_snapshot(struct raft_files *f, uint64_t term, uint64_t index);

#endif
