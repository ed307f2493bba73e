/* journal_fit_private.h: what the parts of the comparison share (journal_fit.h).
 *
 *   journal_fit.c         the journal's history of each path, the verdicts, and what they skip
 *   journal_fit_files.c   meta.inf, o.log and blocks.db
 *   journal_fit_blocks.c  the blocks of streams and the logs of Raft groups
 *
 * All paths are as the journal names them. A function that fails sets `rc`, and its result proves nothing. */
#ifndef STORE_JOURNAL_FIT_PRIVATE_H
#define STORE_JOURNAL_FIT_PRIVATE_H

#include "base/table.h"
#include "store/format/hash.h"
#include "store/journal_basis.h"
#include "store/journal_fit.h"
#include "store/storage_edit.h"

#define NO_EDIT    SIZE_MAX
#define ALL_CLAIMS (UINT64_C(1) << 32)

/* The edits that a verdict skips. Each value includes those before it. */
enum skipped_edits {
    SKIPS_NO_EDIT,
    SKIPS_REMOVALS, /* Skips the removals of blocks and of their keys. */
    SKIPS_MESSAGES, /* Skips all edits of a stream except those of its configuration and its consumers. */
    SKIPS_TREE,
};

struct verdict {
    enum misfit_kind kind;
    enum skipped_edits edits;
    uint64_t claims_below; /* The claims of this block and of later ones are skipped. */
    uint64_t
        creates_below; /* Lower blocks that the journal creates are exempt from `edits`, with their keys. */
    bool is_by_time;   /* Only a file's modification time supports the verdict. */
};

/* A path that the journal names, or a directory of such paths. */
struct fit_path {
    struct table_item item; /* The first member. Its key points into the journal. */
    /* The indexes of the path's first and last edit or basis, or NO_EDIT. fit.next links them. */
    size_t first, last;
    size_t boundary; /* The index of the path's last MKDIR or FORGET, or NO_EDIT. */
    bool has_claims;
    bool has_block_removal; /* The replay would remove a block of this directory. */
    bool has_doomed_block;  /* A block that the replay would remove still exists. */
    struct verdict verdict;
};

struct fit {
    const struct fit_request *q;
    const struct journal_entry *edits;
    size_t count;
    bool *counts;
    size_t *next;
    struct table paths;
    int rc;
};

/* The edits and bases of one file since the last MKDIR or FORGET at or above its path. */
struct history {
    size_t first;       /* The index of the first entry, or NO_EDIT. */
    size_t replacement; /* The last replacement of the file that the replay applies, or NO_EDIT. */
    size_t last;        /* The last edit that the replay applies, or NO_EDIT. */
    bool is_from_birth; /* The journal has the creation of the directory, and so every version of the file. */
};

/* ---- journal_fit.c ---- */
/* Returns the history of dir/name. */
struct history fit_history(const struct fit *, slice dir, const char *name);
/* Writes the full path of dir/name to `out`. Returns false if it is too long. */
bool fit_full_path(struct fit *, slice dir, const char *name, char out[DISK_PATH_MAX]);
/* These return 0, -ENOENT, or another error if the file is damaged or the call has failed. */
int fit_read(struct fit *, slice dir, const char *name, struct byte_buf *out);
int fit_stat(struct fit *, slice dir, const char *name, struct disk_stat *out);

/* ---- journal_fit_files.c ---- */
/* Returns true, and fills *verdict, if the directory has been replaced by an old copy of itself, which still
 * has a file that the journal records as removed. */
bool fit_was_dir_replaced_by_old_copy(struct fit *, const struct fit_path *dir, struct verdict *);
/* Each returns true with a verdict if the file in the directory proves a misfit. */
bool fit_check_meta(struct fit *, const struct fit_path *dir, struct verdict *);
bool fit_check_consumer_log(struct fit *, const struct fit_path *dir, struct verdict *);
bool fit_check_block_list(struct fit *, const struct fit_path *dir, struct verdict *);

/* ---- journal_fit_blocks.c ---- */
bool fit_check_blocks(struct fit *, const struct fit_path *dir, struct verdict *);
bool fit_check_raft_group(struct fit *, const struct fit_path *dir, struct verdict *);
/* Narrows a verdict on blocks.db if that file lists a block that is missing. */
void fit_restore_missing_blocks(struct fit *, const struct fit_path *dir, struct verdict *);

#endif
