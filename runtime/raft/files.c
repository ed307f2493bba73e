#include "raft/files.h"

#include "base/array.h"
#include "base/sync_exemption.h"
#include "raft/bug.h"
#include "store/files.h"
#include "store/format/bytes.h"
#include "store/format/promise_slot.h"
#include "store/storage_job.h"
#include "base/descriptors.h"
#include "raft/sealed_snapshot.h"

#include <midge/raft.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    SLOT = PROMISE_SLOT,
    SLOT_USED = PROMISE_SLOT_USED,
    FILE_MAX = 1 << 30,
    FLIPPED = 1 << 16,
};

static bool path_of(const struct raft_files *f, const char *name, char path[DISK_PATH_MAX])
{
    int n = snprintf(path, DISK_PATH_MAX, "%s/%s", f->dir, name);
    return n > 0 && n < DISK_PATH_MAX;
}

/* The whole file in fresh memory. -ENOENT when it is missing. */
static int load(const struct raft_files *f, const char *name, uint8_t **bytes, size_t *len)
{
    char path[DISK_PATH_MAX];
    struct disk_file *file;
    struct disk_stat st;
    if (!path_of(f, name, path))
        return -ENAMETOOLONG;
    int rc = disk_open(f->disk, path, DISK_READ, &file);
    if (rc != 0)
        return rc;
    *bytes = NULL;
    rc = disk_file_stat(file, &st);
    if (rc == 0 && st.size > FILE_MAX)
        rc = -EFBIG;
    if (rc == 0 && (*bytes = malloc((size_t)st.size + 1)) == NULL)
        rc = -ENOMEM;
    if (rc == 0) {
        ssize_t n = disk_pread(file, *bytes, (size_t)st.size, 0);
        rc = n < 0 ? (int)n : 0;
        *len = n < 0 ? 0 : (size_t)n;
    }
    disk_close(file);
    if (rc != 0) {
        free(*bytes);
        *bytes = NULL;
    }
    return rc;
}

static int write_temporary(const struct raft_files *f, const char *path, const struct iovec *iov, int count)
{
    struct disk_file *file;
    int rc = disk_open(f->disk, path, DISK_WRITE | DISK_CREATE | DISK_TRUNC, &file);
    if (rc != 0)
        return rc;
    ssize_t n = file->ops->pwritev(file, iov, count, 0);
    rc = n < 0 ? (int)n : disk_sync(file);
    int closed = disk_close(file);
    return rc != 0 ? rc : closed;
}

/* BESIDE.tmp, written and synced, takes the place of NAME; then the folder is synced. */
static int replace_by(const struct raft_files *f, const char *folder, const char *beside, const char *name,
                      const struct iovec *iov, int count)
{
    char path[DISK_PATH_MAX], tmp[DISK_PATH_MAX], dir[DISK_PATH_MAX];
    int n = snprintf(path, sizeof path, "%s%s/%s", f->dir, folder, name);
    int m = snprintf(tmp, sizeof tmp, "%s%s/%s.tmp", f->dir, folder, beside);
    int k = snprintf(dir, sizeof dir, "%s%s", f->dir, folder);
    if (n >= DISK_PATH_MAX || m >= DISK_PATH_MAX || k >= DISK_PATH_MAX)
        return -ENAMETOOLONG;
    int rc = write_temporary(f, tmp, iov, count);
    if (rc == 0)
        rc = disk_rename(f->disk, tmp, path);
    if (rc == 0)
        rc = disk_sync_dir(f->disk, dir);
    if (rc != 0)
        (void)disk_unlink(f->disk, tmp); /* the error that counts is rc */
    return rc;
}

static int replace(const struct raft_files *f, const char *name, const struct iovec *iov, int count)
{
    return replace_by(f, "", name, name, iov, count);
}

/* ---- the folder ---- */

struct sweep {
    struct raft_files *f;
    const char *folder;
    int rc;
};

static int sweep_name(void *ctx, const char *name, bool is_dir)
{
    struct sweep *s = ctx;
    char path[DISK_PATH_MAX];
    size_t n = strlen(name);
    if (is_dir || n < 4 || strcmp(name + n - 4, ".tmp") != 0)
        return 0;
    if (snprintf(path, sizeof path, "%s%s/%s", s->f->dir, s->folder, name) >= DISK_PATH_MAX)
        return 0;
    s->rc = disk_unlink(s->f->disk, path);
    return s->rc;
}

static int parent_of(const char *dir, char out[DISK_PATH_MAX])
{
    const char *slash = strrchr(dir, '/');
    size_t n = slash == NULL ? 0 : (size_t)(slash - dir);
    if (n >= DISK_PATH_MAX)
        return -ENAMETOOLONG;
    if (slash == NULL)
        snprintf(out, DISK_PATH_MAX, ".");
    else
        snprintf(out, DISK_PATH_MAX, "%.*s", n == 0 ? 1 : (int)n, dir);
    return 0;
}

/* The name is synced, or a power cut takes the folder with what is in it; with `again` that of one that is
 * there, too. */
static int make_folder(struct raft_files *f, const char *path, bool again)
{
    char parent[DISK_PATH_MAX];
    int rc = disk_mkdir(f->disk, path);
    if (rc == -EEXIST && !again)
        return 0;
    if (rc == 0 || rc == -EEXIST)
        rc = parent_of(path, parent);
    return rc == 0 ? disk_sync_dir(f->disk, parent) : rc;
}

/* Before the first vote or term was saved a process that was killed may have made them a moment ago. */
static int make_folders(struct raft_files *f)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    if (!path_of(f, "tav.idx", path))
        return -ENAMETOOLONG;
    bool young = disk_stat(f->disk, path, &st) != 0 || st.size == 0;
    int rc = make_folder(f, f->dir, young);
    if (rc == 0 && !path_of(f, "snapshots", path))
        rc = -ENAMETOOLONG;
    return rc == 0 ? make_folder(f, path, young) : rc;
}

static bool init(struct raft_files *f, struct disk *disk, const char *dir, slice group)
{
    *f = (struct raft_files){.disk = disk, .key = hash_key_of(group)};
    if (strlen(dir) >= sizeof f->dir)
        return false;
    memcpy(f->dir, dir, strlen(dir) + 1);
    return true;
}

int raft_files_open(struct raft_files *f, struct disk *disk, const char *dir, slice group, bool *fresh)
{
    if (!init(f, disk, dir, group))
        return -ENAMETOOLONG;
    struct disk_stat st;
    int rc = disk_stat(disk, dir, &st);
    *fresh = rc == -ENOENT;
    if (rc != 0 && rc != -ENOENT)
        return rc;
    rc = make_folders(f);
    if (rc != 0)
        return rc;
    struct sweep s = {.f = f, .folder = ""};
    rc = disk_list(disk, dir, sweep_name, &s);
    return rc != 0 ? rc : s.rc;
}

int raft_files_create(struct raft_files *f, struct disk *disk, const char *dir, slice group)
{
    static const struct {
        enum journal_kind kind;
        const char *name;
    } names[] = {{JOURNAL_MKDIR, NULL},
                 {JOURNAL_MKDIR, "snapshots"},
                 {JOURNAL_MKDIR, "msgs"},
                 {JOURNAL_WRITE, "promise.idx"},
                 {JOURNAL_WRITE, "tav.idx"}};
    if (!init(f, disk, dir, group))
        return -ENAMETOOLONG;
    for (size_t i = 0; i < countof(names); i++)
        storage_edits_add(&f->edits, names[i].kind, dir, names[i].name, 0, SLICE_EMPTY);
    int rc = f->edits.error;
    for (size_t i = 0; rc == 0 && i < f->edits.count; i++) {
        const char *path = (const char *)f->edits.items[i].path.ptr;
        rc = names[i].kind == JOURNAL_MKDIR ? disk_mkdir(disk, path)
                                            : storage_write_at(disk, path, DISK_CREATE, 0, SLICE_EMPTY);
    }
    f->journaled = rc == 0;
    f->names_lag = rc == 0;
    return rc;
}

int raft_files_sync_names(const struct raft_files *f)
{
    char parent[DISK_PATH_MAX];
    int rc = parent_of(f->dir, parent);
    if (rc == 0)
        rc = disk_sync_dir(f->disk, f->dir);
    return rc == 0 ? disk_sync_dir(f->disk, parent) : rc;
}

void raft_files_use_keys(struct raft_files *f, const struct raft_log_keys *keys, slice group)
{
    if (keys != NULL && keys->key.len > 0)
        raft_log_keyring_new(keys, group, &f->keys);
}

void raft_files_close(struct raft_files *f)
{
    raft_log_keyring_free(f->keys);
    f->keys = NULL;
    storage_edits_free(&f->edits);
    if (f->promise != NULL)
        disk_close(f->promise);
    if (f->commit != NULL)
        disk_close(f->commit);
    f->promise = f->commit = NULL;
}

/* ---- term, vote, promise ---- */

static void put_slot(const struct raft_files *f, const struct raft_promise *p, uint8_t slot[SLOT])
{
    memset(slot, 0, SLOT);
    /* Eight bytes, no string: NOLINTNEXTLINE(bugprone-not-null-terminated-result) */
    memcpy(slot, PROMISE_MAGIC, 8);
    put_u64(slot + 8, f->generation);
    put_u64(slot + 16, p->term);
    memcpy(slot + 24, &p->vote, 8);
    put_u64(slot + 32, p->promise_term);
    put_u64(slot + 40, p->promise_index);
    slot[48] = p->forgot_log;
    slot[49] = p->forgot_vote;
    hash_sum(&f->key, slice_make(slot, SLOT_USED), slot + SLOT_USED);
}

static bool get_slot(const struct raft_files *f, const uint8_t *slot, struct raft_promise *p,
                     uint64_t *generation)
{
    *generation = promise_slot_generation(&f->key, slice_make(slot, SLOT));
    if (*generation == 0)
        return false;
    p->term = get_u64(slot + 16);
    memcpy(&p->vote, slot + 24, 8);
    p->promise_term = get_u64(slot + 32);
    p->promise_index = get_u64(slot + 40);
    p->forgot_log = slot[48] != 0;
    p->forgot_vote = slot[49] != 0;
    return true;
}

/* A file that stays open; it is made when it is missing. */
static int keep_open(struct raft_files *f, const char *name, int flags, bool syncs_name,
                     struct disk_file **kept)
{
    char path[DISK_PATH_MAX];
    struct disk_file *file;
    if (*kept != NULL)
        return 0;
    if (!path_of(f, name, path))
        return -ENAMETOOLONG;
    int rc = disk_open_lasting(f->disk, path, DISK_WRITE | DISK_CREATE | flags, &file);
    if (rc != 0)
        return rc;
    *kept = file;
    return syncs_name ? disk_sync_dir(f->disk, f->dir) : 0;
}

int raft_files_renew_promise(struct raft_files *f)
{
    char path[DISK_PATH_MAX];
    if (!path_of(f, "promise.idx", path))
        return -ENAMETOOLONG;
    int rc = files_errno(files_renew(f->disk, path, UINT64_MAX, f->dir));
    f->promise_renewed = rc == 0;
    return rc == -ENOENT ? 0 : rc;
}

/* The latest of the slots: false when none is good. */
static bool latest_slot(const struct raft_files *f, const uint8_t *bytes, size_t len,
                        struct raft_promise *out, uint64_t *latest)
{
    bool good = false;
    for (size_t at = 0; at + SLOT <= len && at < (size_t)PROMISE_SLOTS * SLOT; at += SLOT) {
        struct raft_promise p;
        uint64_t generation;
        if (get_slot(f, bytes + at, &p, &generation) && (!good || generation > *latest)) {
            good = true;
            *latest = generation;
            *out = p;
        }
    }
    return good;
}

static int load_promise(struct raft_files *f, struct raft_vote_state *out)
{
    uint8_t *bytes;
    size_t len;
    /* Its last sync may have failed, and the next one in place would say nothing of that. A group that the
     * journal is creating has had none. */
    int rc = f->journaled || f->promise_renewed ? 0 : raft_files_renew_promise(f);
    if (rc == 0)
        rc = load(f, "promise.idx", &bytes, &len);
    if (rc != 0)
        return rc == -ENOENT ? 0 : rc;
    bool good = latest_slot(f, bytes, len, &out->p, &f->generation);
    out->have_promise = good;
    /* A file without any slot is one that was never written; nothing was promised yet. */
    out->promise_lost = !good && len > 0;
    free(bytes);
    return 0;
}

/* Two records of the vote, either of which may be damaged, or older because the Go server ran in between. A
 * vote once cast in a term does not change, so ours wins there; a higher term is safe whoever says it. */
static void merge(struct raft_vote_state *s, uint64_t term, raft_id vote)
{
    s->tav_agrees = s->have_promise && term == s->p.term && vote == s->p.vote;
    if (s->have_promise && term > s->p.term && term - s->p.term > FLIPPED && vote == s->p.vote)
        return; /* that many elections without another vote: a flipped bit */
    if (!s->have_promise || term > s->p.term) {
        s->p.term = term;
        s->p.vote = vote;
    } else if (term == s->p.term && s->p.vote == 0) {
        s->p.vote = vote;
    }
}

int raft_files_load_vote(struct raft_files *f, struct raft_vote_state *out)
{
    *out = (struct raft_vote_state){0};
    int rc = load_promise(f, out);
    if (rc != 0)
        return rc;
    uint8_t *bytes;
    size_t len;
    rc = load(f, "tav.idx", &bytes, &len);
    if (rc == 0 && len >= 8 &&
        get_u64(bytes) <= RAFT_NUMBER_MAX) { /* no peer would listen to a higher term */
        raft_id vote = 0;
        if (len >= 16)
            memcpy(&vote, bytes + 8, sizeof vote);
        out->vote_lost = len > 8 && len < 16 && !out->have_promise; /* torn: whoever it was for */
        merge(out, get_u64(bytes), vote);
    } else if (rc == 0 || rc == -ENOENT) {
        out->vote_lost = !out->have_promise;
    }
    if (rc == 0)
        free(bytes);
    if (rc != 0 && rc != -ENOENT)
        return rc;
    if (out->p.forgot_vote)
        out->vote_lost = true;
    if (out->p.forgot_log)
        out->promise_lost = true;
    return 0;
}

int raft_files_make_promise(struct raft_files *f, const struct raft_promise *p,
                            uint8_t bytes[RAFT_PROMISE_SIZE], uint64_t *at)
{
    int rc = f->journaled ? 0 : keep_open(f, "promise.idx", 0, true, &f->promise);
    if (rc != 0)
        return rc;
    f->generation++;
    put_slot(f, p, bytes);
    put_slot(f, p, bytes + SLOT);
    *at = (f->generation & 1) * RAFT_PROMISE_SIZE;
    return 0;
}

int raft_files_put_promise(struct raft_files *f, const struct raft_promise *p)
{
    uint8_t bytes[RAFT_PROMISE_SIZE];
    uint64_t at;
    int rc = keep_open(f, "promise.idx", 0, true, &f->promise);
    if (rc == 0)
        rc = raft_files_make_promise(f, p, bytes, &at);
    if (rc != 0)
        return rc;
    ssize_t n = disk_pwrite(f->promise, bytes, sizeof bytes, at);
    return n < 0 ? (int)n : 0;
}

static int put_slots(const struct raft_files *f, const uint8_t slot[SLOT], uint64_t generation)
{
    char path[DISK_PATH_MAX];
    struct disk_file *file;
    uint8_t twice[RAFT_PROMISE_SIZE];
    memcpy(twice, slot, SLOT);
    memcpy(twice + SLOT, slot, SLOT);
    if (!path_of(f, "promise.idx", path))
        return -ENAMETOOLONG;
    int rc = disk_open(f->disk, path, DISK_WRITE, &file);
    if (rc != 0)
        return rc;
    ssize_t n = disk_pwrite(file, twice, sizeof twice, (generation & 1) * sizeof twice);
    disk_close(file);
    return n < 0 ? (int)n : 0;
}

int raft_files_put_told(struct raft_files *f, slice told)
{
    uint8_t slot[SLOT] = {0}, *bytes;
    struct raft_promise p;
    uint64_t generation, latest = 0;
    size_t len;
    if (told.len != RAFT_PROMISE_TOLD)
        return 0; /* none of ours */
    memcpy(slot, told.ptr, told.len);
    if (!get_slot(f, slot, &p, &generation))
        return 0;
    if (generation > f->told_generation) {
        f->told_generation = generation;
        f->told = p;
    }
    int rc = load(f, "promise.idx", &bytes, &len);
    if (rc != 0)
        return rc == -ENOENT ? 0 : rc; /* the group was removed: the name is synced before anything is told */
    bool later = latest_slot(f, bytes, len, &p, &latest) && latest >= generation;
    free(bytes);
    return later ? 0 : put_slots(f, slot, generation);
}

int raft_files_sync_promise(struct raft_files *f)
{
    if (f->promise == NULL)
        return 0;
    return f->port != NULL ? storage_sync_own(f->port, f->dir, 0, f->promise) : disk_sync(f->promise);
}

static size_t encode_vote(const struct raft_promise *p, uint8_t tav[16])
{
    put_u64(tav, p->term);
    memcpy(tav + 8, &p->vote, 8);
    return p->vote == 0 ? 8 : 16;
}

static int replace_vote(const struct raft_files *f, const struct raft_promise *p)
{
    uint8_t tav[16];
    const struct iovec iov = {tav, encode_vote(p, tav)};
    return replace(f, "tav.idx", &iov, 1);
}

int raft_files_save_vote(struct raft_files *f, const struct raft_promise *p)
{
    int rc = raft_files_put_promise(f, p);
    if (rc == 0)
        rc = raft_files_sync_promise(f);
    return rc == 0 ? replace_vote(f, p) : rc;
}

/* ---- term and vote with a journal ---- */

static int open_named(const struct raft_files *f, const char *name, int flags, struct disk_file **file)
{
    char path[DISK_PATH_MAX];
    return path_of(f, name, path) ? disk_open(f->disk, path, flags, file) : -ENAMETOOLONG;
}

int raft_files_prepare_journal(struct raft_files *f)
{
    static const char *const names[] = {"promise.idx", "tav.idx"};
    for (size_t i = 0; i < countof(names); i++) {
        struct disk_file *file;
        int rc = open_named(f, names[i], DISK_WRITE | DISK_CREATE, &file);
        if (rc != 0)
            return rc;
        disk_close(file);
    }
    int rc = disk_sync_dir(f->disk, f->dir);
    f->journaled = rc == 0;
    f->peers_durable = rc == 0 && f->peers_known;
    return rc;
}

/* The old vote goes first, so that it never stands beside the new term. */
int raft_files_put_vote(const struct raft_files *f, const struct raft_promise *p)
{
    uint8_t tav[16];
    struct disk_file *file;
    char path[DISK_PATH_MAX];
    size_t len = encode_vote(p, tav);
    int rc =
        path_of(f, "tav.idx", path) ? disk_open_lasting(f->disk, path, DISK_WRITE, &file) : -ENAMETOOLONG;
    if (rc != 0)
        return rc;
    rc = len < sizeof tav ? disk_truncate(file, len) : 0;
    ssize_t n = rc == 0 ? disk_pwrite(file, tav, len, 0) : rc;
    int closed = disk_close(file);
    return n < 0 ? (int)n : closed;
}

int raft_files_renew_vote(struct raft_files *f)
{
    struct raft_promise p = f->told, stored;
    uint64_t generation = 0;
    uint8_t *bytes;
    size_t len;
    int rc = load(f, "promise.idx", &bytes, &len);
    bool has_promise = rc == 0 && latest_slot(f, bytes, len, &stored, &generation);
    if (rc == 0)
        free(bytes);
    if (rc != 0 && rc != -ENOENT)
        return rc;
    if (has_promise && generation >= f->told_generation)
        p = stored;
    else if (f->told_generation == 0)
        return 0;
    rc = load(f, "tav.idx", &bytes, &len);
    if (rc != 0)
        return rc == -ENOENT ? 0 : rc; /* the group was removed, or its start saves the vote again */
    bool later = len >= 8 && get_u64(bytes) > p.term;
    free(bytes);
    return later ? 0 : replace_vote(f, &p);
}

/* ---- peers ---- */

size_t raft_peers_encode(const struct raft_peers *peers, uint8_t *out)
{
    struct codec_raft_event e = {
        .kind = CODEC_RAFT_PEER_STATE,
        .peer_state = {.cluster_size = peers->size,
                       .peer_count = peers->count,
                       .peers = slice_make(peers->ids, peers->count * sizeof *peers->ids),
                       .has_extension = true,
                       .extension = peers->extension}};
    return codec_raft_encode(&e, out, 10 + peers->count * sizeof *peers->ids);
}

bool raft_peers_decode(slice bytes, struct raft_peers *out, raft_id *ids)
{
    struct codec_raft_event e;
    if (!codec_raft_decode(CODEC_RAFT_PEER_STATE, bytes, &e) || e.peer_state.peer_count == 0 ||
        e.peer_state.peer_count > RAFT_PEERS_MAX)
        return false;
    memcpy(ids, e.peer_state.peers.ptr, e.peer_state.peers.len);
    *out = (struct raft_peers){.size = e.peer_state.cluster_size,
                               .count = e.peer_state.peer_count,
                               .extension = e.peer_state.extension,
                               .ids = ids};
    return true;
}

/* A single flipped byte is damage; anything more is a later peers.idx, by the Go server. */
static bool differs_by_damage(slice a, slice b)
{
    size_t differ = 0;
    if (a.len != b.len)
        return false;
    for (size_t i = 0; i < a.len; i++)
        differ += a.ptr[i] != b.ptr[i];
    return differ <= 1;
}

int raft_files_load_peers(struct raft_files *f, struct raft_peers *out, raft_id *ids, bool *found)
{
    uint8_t *plain = NULL, *summed = NULL;
    size_t plain_len = 0, summed_len = 0;
    int rc = load(f, "peers.idx", &plain, &plain_len);
    int rc2 = load(f, "peers.sum", &summed, &summed_len);
    if ((rc != 0 && rc != -ENOENT) || (rc2 != 0 && rc2 != -ENOENT)) {
        free(plain);
        free(summed);
        return rc != 0 && rc != -ENOENT ? rc : rc2;
    }
    slice a = slice_make(plain, rc == 0 ? plain_len : 0), b = SLICE_EMPTY;
    if (rc2 == 0 && summed_len > STORE_SUM_SIZE) {
        uint8_t sum[STORE_SUM_SIZE];
        b = slice_make(summed, summed_len - STORE_SUM_SIZE);
        hash_sum(&f->key, b, sum);
        if (memcmp(sum, summed + b.len, sizeof sum) != 0)
            b = SLICE_EMPTY;
    }
    f->peers_known = b.len > 0 && slice_eq(a, b);
    if (f->peers_known)
        memcpy(f->peers_sum, summed + b.len, STORE_SUM_SIZE);
    bool use_copy = b.len > 0 && (a.len == 0 || differs_by_damage(a, b));
    *found = raft_peers_decode(use_copy ? b : a, out, ids) || (b.len > 0 && raft_peers_decode(b, out, ids));
    free(plain);
    free(summed);
    return 0;
}

static int put_file(struct raft_files *f, const char *name, slice bytes)
{
    BLOCKING_EXEMPT(SYNC_FOR_META);
    if (!f->journaled || f->is_read_early)
        return replace(f, name, &(struct iovec){(void *)(uintptr_t)bytes.ptr, bytes.len}, 1);
    storage_edits_add(&f->edits, JOURNAL_PUT, f->dir, name, 0, bytes);
    return f->edits.error;
}

int raft_files_save_peers(struct raft_files *f, const struct raft_peers *peers)
{
    size_t cap = 10 + peers->count * sizeof *peers->ids;
    uint8_t *bytes = malloc(cap + STORE_SUM_SIZE);
    if (bytes == NULL)
        return -ENOMEM;
    size_t len = raft_peers_encode(peers, bytes);
    hash_sum(&f->key, slice_make(bytes, len), bytes + len);
    bool same = f->peers_durable && memcmp(f->peers_sum, bytes + len, STORE_SUM_SIZE) == 0;
    int rc = same ? 0 : put_file(f, "peers.sum", slice_make(bytes, len + STORE_SUM_SIZE));
    if (rc == 0 && !same)
        rc = put_file(f, "peers.idx", slice_make(bytes, len));
    f->peers_known = f->peers_durable = rc == 0;
    memcpy(f->peers_sum, bytes + len, STORE_SUM_SIZE);
    free(bytes);
    return rc;
}

/* ---- commit ---- */

int raft_files_load_commit(struct raft_files *f, uint64_t *commit)
{
    uint8_t *bytes, sum[STORE_SUM_SIZE];
    size_t len;
    *commit = 0;
    int rc = load(f, "commit.idx", &bytes, &len);
    if (rc != 0)
        return rc == -ENOENT ? 0 : rc;
    hash_sum(&f->key, slice_make(bytes, len < 8 ? len : 8), sum);
    if (len >= 16 && memcmp(sum, bytes + 8, sizeof sum) == 0)
        *commit = get_u64(bytes);
    else if (len > 0)
        rc = -EBADMSG;
    free(bytes);
    return rc;
}

int raft_files_save_commit(struct raft_files *f, uint64_t commit)
{
    uint8_t bytes[16];
    int rc = keep_open(f, "commit.idx", DISK_DISPOSABLE, false, &f->commit);
    if (rc != 0)
        return rc;
    put_u64(bytes, commit);
    hash_sum(&f->key, slice_make(bytes, 8), bytes + 8);
    ssize_t n = disk_pwrite(f->commit, bytes, sizeof bytes, 0);
    return n < 0 ? (int)n : 0;
}

/* ---- snapshots ---- */

/* "snap.<term>.<index>", decimal without padding, and nothing else. */
static bool parse_name(const char *name, uint64_t *term, uint64_t *index)
{
    char again[64];
    unsigned long long t, i;
    if (strlen(name) >= sizeof again || sscanf(name, "snap.%llu.%llu", &t, &i) != 2)
        return false;
    snprintf(again, sizeof again, "snap.%llu.%llu", t, i);
    *term = t;
    *index = i;
    return strcmp(name, again) == 0;
}

struct search {
    struct raft_files *f;
    uint64_t term, index; /* the newest; or the one to keep */
    uint64_t most;        /* index of the newest */
    bool dropping;
    int rc;
};

static int drop(struct raft_files *f, const char *name)
{
    char path[DISK_PATH_MAX];
    if (snprintf(path, sizeof path, "%s/snapshots/%s", f->dir, name) >= DISK_PATH_MAX)
        return -ENAMETOOLONG;
    int rc = disk_unlink(f->disk, path);
    return rc == -ENOENT ? 0 : rc;
}

static int look(void *ctx, const char *name, bool is_dir)
{
    struct search *s = ctx;
    uint64_t term, index;
    if (is_dir)
        return 0;
    bool good = parse_name(name, &term, &index);
    if (!good || index == 0 || (s->dropping && !(term == s->term && index == s->index))) {
        s->rc = drop(s->f, name);
        return s->rc;
    }
    if (!s->dropping && index <= s->most && (term > s->term || (term == s->term && index > s->index))) {
        s->term = term;
        s->index = index;
    }
    return 0;
}

static int scan(struct raft_files *f, struct search *s)
{
    char dir[DISK_PATH_MAX];
    if (!path_of(f, "snapshots", dir))
        return -ENAMETOOLONG;
    int rc = disk_list(f->disk, dir, look, s);
    return rc != 0 ? rc : s->rc;
}

static bool parse_snapshot(const struct raft_files *f, uint8_t *bytes, size_t len,
                           struct raft_snapshot_file *out, raft_id *ids)
{
    uint8_t sum[STORE_SUM_SIZE];
    if (len < 28)
        return false;
    hash_sum(&f->key, slice_make(bytes, len - STORE_SUM_SIZE), sum);
    if (memcmp(sum, bytes + len - STORE_SUM_SIZE, sizeof sum) != 0 && !RAFT_BUG(RAFT_BUG_SERVE_DAMAGED))
        return false;
    uint32_t peers = get_u32(bytes + 16);
    if (peers > len - 28)
        return false;
    *out = (struct raft_snapshot_file){.term = get_u64(bytes), .index = get_u64(bytes + 8)};
    out->data = slice_make(bytes + 20 + peers, len - 28 - peers);
    return out->index > 0 && raft_peers_decode(slice_make(bytes + 20, peers), &out->peers, ids);
}

/* Decrypts the snapshot's bytes. On failure it frees them. */
static int decrypt_snapshot(const struct raft_files *f, struct raft_snapshot_file *s)
{
    struct byte_buf plain = {0};
    const int rc = raft_snapshot_decrypt(f->keys, s->data, &plain, &s->is_outdated);
    if (rc == 0 && plain.len == 0)
        return 0;
    free(s->bytes);
    if (rc != 0)
        buf_free(&plain);
    s->bytes = plain.ptr;
    s->data = buf_view(&plain);
    return rc;
}

int raft_files_load_snapshot(struct raft_files *f, uint64_t most, struct raft_snapshot_file *out,
                             raft_id *ids)
{
    struct search s = {.f = f, .most = most};
    int rc = scan(f, &s);
    if (rc != 0)
        return rc;
    if (s.index == 0)
        return -ENOENT;
    char name[80];
    snprintf(name, sizeof name, "snapshots/snap.%llu.%llu", (unsigned long long)s.term,
             (unsigned long long)s.index);
    uint8_t *bytes;
    size_t len;
    rc = load(f, name, &bytes, &len);
    if (rc != 0)
        return rc;
    if (!parse_snapshot(f, bytes, len, out, ids) || out->term != s.term || out->index != s.index) {
        free(bytes);
        return -EBADMSG;
    }
    out->bytes = bytes;
    return f->keys != NULL ? decrypt_snapshot(f, out) : 0;
}

static int encode_snapshot(const struct raft_files *f, const struct raft_snapshot_file *s,
                           struct raft_snapshot_draft *out)
{
    size_t peers = 10 + s->peers.count * sizeof *s->peers.ids;
    size_t len = 20 + peers + s->data.len + STORE_SUM_SIZE;
    if (len > FILE_MAX) /* It could not be read again, and the log would be gone. */
        return -EFBIG;
    uint8_t *bytes = malloc(len);
    if (bytes == NULL)
        return -ENOMEM;
    put_u64(bytes, s->term);
    put_u64(bytes + 8, s->index);
    put_u32(bytes + 16, (uint32_t)peers);
    raft_peers_encode(&s->peers, bytes + 20);
    if (s->data.len > 0)
        memcpy(bytes + 20 + peers, s->data.ptr, s->data.len);
    hash_sum(&f->key, slice_make(bytes, len - STORE_SUM_SIZE), bytes + len - STORE_SUM_SIZE);
    *out = (struct raft_snapshot_draft){.term = s->term, .index = s->index, .bytes = bytes, .len = len};
    return 0;
}

int raft_files_draft_snapshot(const struct raft_files *f, const struct raft_snapshot_file *s,
                              struct raft_snapshot_draft *out)
{
    struct raft_snapshot_file stored = *s;
    SCOPED_BUF sealed = {0};
    int rc = f->keys != NULL ? raft_snapshot_encrypt(f->keys, s->data, &sealed) : 0;
    if (sealed.len > 0)
        stored.data = buf_view(&sealed);
    if (rc == 0)
        rc = encode_snapshot(f, &stored, out);
    return rc;
}

/* A directory that the journal creates again after a power cut would be empty. */
static int put_snapshot(struct raft_files *f, const char *beside, const struct raft_snapshot_draft *d)
{
    char name[64];
    const struct iovec iov = {d->bytes, d->len};
    snprintf(name, sizeof name, "snap.%llu.%llu", (unsigned long long)d->term, (unsigned long long)d->index);
    int rc = f->names_lag ? raft_files_sync_names(f) : 0;
    if (rc != 0)
        return rc;
    f->names_lag = false;
    return replace_by(f, "/snapshots", beside, name, &iov, 1);
}

/* The owner may take the temporary file away, as a name that is no snapshot's: then this fails. */
int raft_files_save_draft(struct raft_files *f, const struct raft_snapshot_draft *d)
{
    return put_snapshot(f, "draft", d);
}

int raft_files_save_snapshot(struct raft_files *f, const struct raft_snapshot_file *s)
{
    struct raft_snapshot_draft d;
    int rc = raft_files_draft_snapshot(f, s, &d);
    if (rc != 0)
        return rc;
    rc = put_snapshot(f, "snap", &d);
    free(d.bytes);
    return rc;
}

int raft_files_write_snapshot_via_journal(const struct raft_files *f, struct storage_port *port,
                                          const struct raft_snapshot_file *s)
{
    char path[DISK_PATH_MAX];
    struct raft_snapshot_draft d;
    if (snprintf(path, sizeof path, "%s/snapshots/snap.%llu.%llu", f->dir, (unsigned long long)s->term,
                 (unsigned long long)s->index) >= DISK_PATH_MAX)
        return -ENAMETOOLONG;
    int rc = raft_files_draft_snapshot(f, s, &d);
    if (rc != 0)
        return rc;
    rc = storage_put_later(port, path, slice_make(d.bytes, d.len));
    free(d.bytes);
    return rc;
}

int raft_files_sync_snapshots(const struct raft_files *f)
{
    char dir[DISK_PATH_MAX];
    return path_of(f, "snapshots", dir) ? disk_sync_dir(f->disk, dir) : -ENAMETOOLONG;
}

bool raft_files_is_newest_snapshot(struct raft_files *f, uint64_t term, uint64_t index)
{
    struct search s = {.f = f, .most = UINT64_MAX};
    return scan(f, &s) == 0 && s.term == term && s.index == index;
}

int raft_files_drop_snapshots(struct raft_files *f, uint64_t term, uint64_t index)
{
    struct search s = {.f = f, .term = term, .index = index, .dropping = true};
    return scan(f, &s);
}
