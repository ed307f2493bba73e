/* journal_fit.h: compares the journal that a start finds with the files that it is about to change.
 *
 * After a crash the files are no later than the journal, and have all that was fsynced in them. A copy of a
 * running store has neither property, because it reads each file at another time. A replay would then put old
 * bytes over new ones, or remove what only the missing writes had made unnecessary.
 *
 * A *misfit* is a stream, consumer or Raft group whose files are in a state that no crash leaves. A start
 * skips the entries that could destroy something of a misfit, and replays all others. The proofs are in
 * docs/internals/storage.md. They need no encryption key. Only a journal of release 0.4.0 or earlier, which
 * has no bases (journal_basis.h), is also judged by the times of files.
 *
 * The storage calls this before anything else uses the journal. It changes no file.
 *
 * Tests: test_copy_sim, test_copied_stores */
#ifndef STORE_JOURNAL_FIT_H
#define STORE_JOURNAL_FIT_H

#include "store/journal.h"

struct storage;

enum misfit_kind {
    MISFIT_LATER,      /* The files are later than the journal. */
    MISFIT_OTHER,      /* The files are a version that the journal has never seen, from before or after it. */
    MISFIT_EARLIER,    /* The journal is ahead of the files, which lack writes that it relies on. */
    MISFIT_INCOMPLETE, /* The files are not those of the journal, and lack a block that they list. */
    MISFIT_PUT_BACK,   /* The directory is an older copy, with files that the journal has removed. */
    MISFIT_STALE,      /* Segments are present that a later one records as retired. */
};

struct misfit {
    enum misfit_kind kind;
    slice dir; /* The directory as the journal names it. It is empty for MISFIT_STALE. */
};

/* The paths point into the journal, and are valid until journal_replayed. The caller frees `items`. */
struct misfits {
    struct misfit *items;
    size_t count;
};

struct fit_request {
    struct disk *disk;
    const char *dir;     /* The journal's directory. */
    const char *witness; /* NULL, or a file below `dir` that is older than the journal's groups */
    int64_t ended;       /* the latest time at which the journal can have been written, in ns */
    struct journal *journal;
    /* The storage puts a directory that may not be read on hold (storage_hold.h). That directory gets no
     * verdict. */
    struct storage *storage;
};

/* Finds the misfits. For the entries that must be skipped, it clears counts[i] of journal_edits, and drops
 * the claims. Returns 0 or -errno. A file that cannot be read because of damage proves nothing. */
int journal_find_misfits(const struct fit_request *, bool *counts, struct misfits *out);

/* Returns the end of a sentence that begins with the misfit's directory, or with "The store". */
const char *misfit_text(enum misfit_kind);

#endif
