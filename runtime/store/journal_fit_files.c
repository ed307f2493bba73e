/* Checks the journal against the small files that have checksums: meta.inf, o.log and blocks.db.
 *
 * A power cut leaves such a file as the first edit has found it, as one of the edits has written it, or torn.
 * A file that is intact and none of these versions is from another time than the journal. */
#include "store/journal_fit_private.h"

#include "store/consumer/state_log.h"
#include "store/storage_private.h"

#include <stdio.h>

/* ---- versions ---- */

/* How often one version of a file occurs in the journal's history of that file. */
struct sightings {
    /* The number of edits that wrote this version, plus 1 if the file had it before them. */
    unsigned count;
    bool is_complete; /* The history names every version that a crash can have left. */
};

static struct sightings find_version_in_history(const struct fit *f, struct history h, uint64_t version,
                                                uint64_t (*version_of)(slice content))
{
    struct sightings s = {.is_complete = h.is_from_birth};
    bool is_unread = false;
    for (size_t i = h.first; i != NO_EDIT; i = f->next[i]) {
        const struct journal_entry *e = &f->edits[i];
        bool is_basis = e->kind == JOURNAL_BASIS;
        s.is_complete |= is_basis;
        is_unread |= is_basis && e->offset == BASIS_UNKNOWN;
        s.count += is_basis ? s.count == 0 && e->offset == version
                            : journal_replaces(e) && version_of(e->bytes) == version;
    }
    s.count += is_unread; /* A basis that could not be read may be any version. */
    return s;
}

/* Returns true if the intact file is a version that its history lacks. */
static bool is_unknown_version(struct fit *f, slice dir, const char *name, struct sightings s,
                               struct verdict *v)
{
    struct disk_stat there;
    if (s.count > 0)
        return false;
    v->kind = s.is_complete ? MISFIT_OTHER : MISFIT_LATER;
    v->is_by_time = !s.is_complete;
    return s.is_complete || (fit_stat(f, dir, name, &there) == 0 && there.mtime_ns > f->q->ended);
}

/* ---- the directory ---- */

/* A changed directory identity (base/disk.h) alone proves nothing, since moving the store also changes it. So
 * the directory counts as an old copy only if it still has a file that the journal records as removed. */
bool fit_was_dir_replaced_by_old_copy(struct fit *f, const struct fit_path *dir, struct verdict *v)
{
    char name[48];
    struct disk_stat there, file;
    if (f->q->storage->origin != STORAGE_IN_PLACE || dir->first == NO_EDIT ||
        fit_stat(f, dir->item.key, ".", &there) != 0 || there.identity == 0)
        return false;
    bool has_removed_file = false;
    for (size_t i = dir->first; i != NO_EDIT; i = f->next[i]) {
        const struct journal_entry *e = &f->edits[i];
        if (e->kind != JOURNAL_BASIS) { /* A new or removed directory voids the earlier entries. */
            has_removed_file = false;
        } else if (e->offset == there.identity || e->offset == BASIS_UNKNOWN) {
            return false;
        } else if (!has_removed_file && e->offset != BASIS_ABSENT && i + 1 < f->count && f->counts[i + 1] &&
                   basis_is_block_or_index_removal(e + 1)) {
            snprintf(name, sizeof name, "msgs/%.*s", (int)path_name(e[1].path).len,
                     (const char *)path_name(e[1].path).ptr);
            has_removed_file = fit_stat(f, dir->item.key, name, &file) == 0;
        }
    }
    if (has_removed_file)
        *v = (struct verdict){.kind = MISFIT_PUT_BACK, .edits = SKIPS_TREE};
    return has_removed_file;
}

/* ---- meta.inf ---- */

static bool has_sum(const struct hash_key *key, slice content, slice sum)
{
    char hex[16];
    hash_hex(key, content, hex);
    return slice_eq(sum, slice_make(hex, sizeof hex));
}

/* The directory is a stream's, or STREAM/obs/CONSUMER. */
static bool is_intact_meta(struct fit *f, slice dir, slice content)
{
    SCOPED_BUF sum = {0};
    const slice name = path_name(dir), stream = path_name(storage_parent(storage_parent(dir)));
    if (name.len + stream.len + 1 > HASH_NAME_MAX)
        return false;
    const struct hash_key of_stream = hash_key_of(name), of_consumer = hash_key_consumer(stream, name);
    return fit_read(f, dir, "meta.sum", &sum) == 0 &&
           (has_sum(&of_stream, content, buf_view(&sum)) || has_sum(&of_consumer, content, buf_view(&sum)));
}

/* A meta.inf that the journal does not know may belong to another stream with the same name, so all entries
 * for its directory are skipped. */
bool fit_check_meta(struct fit *f, const struct fit_path *dir, struct verdict *v)
{
    SCOPED_BUF file = {0};
    const struct history h = fit_history(f, dir->item.key, "meta.inf");
    bool is_removed = dir->last != NO_EDIT && f->counts[dir->last] &&
                      f->edits[dir->last].kind == JOURNAL_REMOVE && f->edits[dir->last].offset > 0;
    *v = (struct verdict){.edits = SKIPS_TREE};
    return (is_removed || h.replacement != NO_EDIT) && fit_read(f, dir->item.key, "meta.inf", &file) == 0 &&
           is_unknown_version(f, dir->item.key, "meta.inf",
                              find_version_in_history(f, h, basis_of_meta(buf_view(&file)), basis_of_meta),
                              v) &&
           is_intact_meta(f, dir->item.key, buf_view(&file));
}

/* ---- logs: records of a u32 length, a body and a checksum ---- */

struct log_file {
    const char *name;
    /* The checksum key of blocks.db. It is NULL for o.log, whose checksums form a chain. */
    const struct hash_key *key;
    struct history history;
    struct byte_buf bytes;
    size_t intact; /* the length of its intact records */
};

static size_t intact_length(slice file, const struct hash_key *key)
{
    struct byte_reader in = byte_reader_of(file);
    uint64_t before = 0;
    if (file.ptr == NULL)
        return 0;
    for (size_t end = 0;; end = file.len - reader_left(&in)) {
        slice body = take_bytes(&in, take_u32(&in));
        uint64_t sum = take_u64(&in);
        if (in.bad || sum != (key != NULL ? hash64(key, slice_ptr(body), body.len)
                                          : hash_chained(before, slice_make(file.ptr + end,
                                                                            sizeof(uint32_t) + body.len))))
            return end;
        before = sum;
    }
}

/* Returns true if the journal changes the file, and its first record is intact. */
static bool read_log(struct fit *f, slice dir, struct log_file *l)
{
    l->history = fit_history(f, dir, l->name);
    if (l->history.last == NO_EDIT || f->edits[l->history.last].kind == JOURNAL_REMOVE ||
        fit_read(f, dir, l->name, &l->bytes) != 0)
        return false;
    l->intact = intact_length(buf_view(&l->bytes), l->key);
    return l->intact > 0;
}

static bool has_last_edit(const struct fit *f, const struct log_file *l)
{
    const struct journal_entry *e = &f->edits[l->history.last];
    return e->offset <= l->intact &&
           slice_starts(slice_from(slice_first(buf_view(&l->bytes), l->intact), (size_t)e->offset), e->bytes);
}

static struct sightings find_log_in_history(const struct fit *f, const struct log_file *l)
{
    return find_version_in_history(f, l->history, basis_of_log(buf_view(&l->bytes)), basis_of_log);
}

/* Returns true if the file is another log than the one that the journal replaces or continues. */
static bool is_other_log(struct fit *f, slice dir, const struct log_file *l, struct verdict *v)
{
    if (l->history.replacement != NO_EDIT)
        return is_unknown_version(f, dir, l->name, find_log_in_history(f, l), v);
    v->kind = MISFIT_OTHER;
    return f->edits[l->history.last].offset < l->intact && !has_last_edit(f, l);
}

/* Returns the deliveries and acks of the checkpoint with which a plain o.log begins, or 0. */
static uint64_t progress_of(slice log)
{
    if (log.ptr == NULL)
        return 0;
    char why[64];
    struct consumer_state state = {0};
    struct byte_reader in = byte_reader_of(log);
    const slice record = take_bytes(&in, take_u32(&in));
    bool is_read =
        record.len > STATE_LOG_SALT &&
        consumer_state_decode(&state, slice_from(record, STATE_LOG_SALT), why, sizeof why) == STORE_OK;
    uint64_t progress = is_read ? state_progress(&state) : 0;
    consumer_state_free(&state);
    return progress;
}

/* Returns true if the journal has no basis for the file, and the file's checkpoint is ahead of the journal's
 * last one. Only a reset moves a consumer back, and that leaves a progress of 0. */
static bool has_later_checkpoint(const struct fit *f, const struct log_file *l)
{
    if (l->history.replacement == NO_EDIT)
        return false;
    const struct sightings s = find_log_in_history(f, l);
    const uint64_t journaled =
        s.count == 0 && !s.is_complete ? progress_of(f->edits[l->history.replacement].bytes) : 0;
    return journaled > 0 && progress_of(buf_view(&l->bytes)) > journaled;
}

bool fit_check_consumer_log(struct fit *f, const struct fit_path *dir, struct verdict *v)
{
    struct log_file l = {.name = STATE_LOG_FILE};
    *v = (struct verdict){.kind = MISFIT_LATER, .edits = SKIPS_TREE};
    bool is_misfit = read_log(f, dir->item.key, &l) &&
                     (has_later_checkpoint(f, &l) || is_other_log(f, dir->item.key, &l, v));
    buf_free(&l.bytes);
    return is_misfit;
}

/* Returns true if blocks.db has frames after the journal's last one. Only the journal writes that file, so it
 * is then later than the journal. The version must be unique: two versions can begin alike, and the earlier
 * one may be the longer. */
static bool continues_journal(const struct fit *f, const struct log_file *l)
{
    const struct journal_entry *e = &f->edits[l->history.last];
    const size_t replacement = l->history.replacement;
    return has_last_edit(f, l) && l->intact > e->offset + e->bytes.len &&
           (replacement == NO_EDIT || (slice_starts(buf_view(&l->bytes), f->edits[replacement].bytes) &&
                                       find_log_in_history(f, l).count == 1));
}

/* Returns true if the file is whole, and ends before the journal's first frame. */
static bool ends_before_journal(const struct fit *f, const struct log_file *l)
{
    size_t i = l->history.first;
    while (i != NO_EDIT && !f->counts[i])
        i = f->next[i];
    return i != NO_EDIT && l->intact == l->bytes.len && f->edits[i].offset > l->intact;
}

bool fit_check_block_list(struct fit *f, const struct fit_path *dir, struct verdict *v)
{
    const struct hash_key key = hash_key_of(slice_first(path_name(dir->item.key), HASH_NAME_MAX));
    struct log_file l = {.name = "blocks.db", .key = &key};
    bool is_misfit = read_log(f, dir->item.key, &l);
    *v = (struct verdict){.kind = MISFIT_OTHER, .edits = SKIPS_MESSAGES};
    if (is_misfit && continues_journal(f, &l))
        v->kind = MISFIT_LATER;
    else if (is_misfit && !ends_before_journal(f, &l))
        is_misfit = is_other_log(f, dir->item.key, &l, v);
    buf_free(&l.bytes);
    if (is_misfit)
        fit_restore_missing_blocks(f, dir, v);
    return is_misfit;
}
