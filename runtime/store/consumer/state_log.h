/* state_log.h: o.log, the changes of a consumer's state since its last checkpoint.
 *
 * The first record is a copy of o.dat. Each further record holds the positions and the entries that have
 * changed, as values rather than operations, so reading it needs no policy. Each checksum covers the one
 * before it. A torn record therefore ends the log, and leftover records of an older log never verify.
 * docs/internals/file-formats.md has the bytes.
 *
 * The copy tells whether the log belongs to o.dat: another server rewrites o.dat and leaves the log. It also
 * is the state to fall back to when o.dat is empty or torn.
 *
 * o.next is a second log, for the changes that a sync interval confirms while the storage is replacing the
 * other two files. It starts with two *versions* of those files, the ones before and after that write, and is
 * valid only while the files have one of these versions. Any later write to them therefore outdates it.
 *
 * Any thread. The writers set out->failed on allocation failure. A `key` is NULL without encryption. */
#ifndef STORE_CONSUMER_STATE_LOG_H
#define STORE_CONSUMER_STATE_LOG_H

#include "store/consumer/consumer_state.h"
#include "store/file_store.h"
#include "store/format/crypt.h"

#define STATE_FILE      "o.dat"
#define STATE_LOG_FILE  "o.log"
#define STATE_NEXT_FILE "o.next"
#define STATE_LOG_SALT  8 /* random bytes before the checkpoint in the first record */

#define STATE_CHANGED_REMARK (UINT64_C(1) << 63)

#define STATE_VERSION_NONE 0 /* The version of a directory that has neither o.dat nor o.log. */

/* Where the next record goes. A size of 0 means that there is no log to continue. */
struct state_log {
    uint64_t size;
    uint64_t checkpoint_size; /* The size of the first record. */
    uint64_t sum;             /* The checksum of the last record, which is also the version of the files. */
};

/* Starts a log. Writes the bytes of o.dat to `file`, and the first record to `out`. */
void state_log_begin(struct state_log *, const struct store_host *, const struct crypt_key *key,
                     const struct consumer_state *, int64_t now, struct byte_buf *file, struct byte_buf *out);
/* Starts o.next, and writes its first record to `out`. */
void state_log_begin_next(struct state_log *, const struct store_host *, const struct crypt_key *key,
                          const struct consumer_state *, int64_t now, const uint64_t versions[2],
                          struct byte_buf *out);
/* Writes the next record to `out`. `changed` lists the stream sequences (u64) whose entries were set or
 * removed, or is NULL for all. Removals below the lowest remaining entry need not be listed. A changed
 * remark is listed as STATE_CHANGED_REMARK plus its kind, followed by its key. */
void state_log_add(struct state_log *, const struct store_host *, const struct crypt_key *key,
                   const struct consumer_state *, const slice *changed, struct byte_buf *out);

/* Returns a number that each delivery and each rise of the ack floor increases. Only a reset lowers it. */
static inline uint64_t state_progress(const struct consumer_state *s)
{
    return s->delivered.consumer + s->floor.consumer;
}

struct state_found {
    bool exists;     /* the directory held a state, which may be that of a new consumer */
    bool has_news;   /* The loaded state differs from the one in o.dat. */
    const char *bad; /* what is wrong with o.dat, or NULL. With `exists` the state is usable anyway. */
    char why[64];    /* The reason for STORE_BAD_STATE. */
    struct state_log log;
    uint64_t version; /* The version of o.dat and o.log together. */
};

/* Reads the state in a consumer's directory into an empty one, and changes no file. Returns STORE_BAD_STATE
 * if o.dat has an unknown version. */
enum store_rc state_log_load(struct disk *, const char *dir, const struct crypt_key *key,
                             struct consumer_state *, struct state_found *);
/* Works like state_log_load for files that may have been copied from a running store, and so may belong to
 * different checkpoints. */
enum store_rc state_log_load_copy(struct disk *, const char *dir, const struct crypt_key *key,
                                  struct consumer_state *, struct state_found *);

#endif
