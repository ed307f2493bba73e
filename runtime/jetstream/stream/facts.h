/* facts.h: a table of what a stream must remember after the messages that showed it are gone.
 *
 * A fact has a kind, a name and a value, and holds *as of* a sequence of the stream. The table keeps a
 * replaced value until facts_settle reports that sequence as durable, so that a fact is undone together with
 * its message. history.h makes the table durable.
 *
 * One thread owns a table. Zeroed memory with a random `index.seed` is an empty one. Returned facts are valid
 * until the table changes. */
#ifndef JETSTREAM_STREAM_FACTS_H
#define JETSTREAM_STREAM_FACTS_H

#include "base/table.h"
#include "store/format/bytes.h"

/* These values are stored. Only the capital letters travel in snapshots and backups. */
enum fact_kind {
    FACT_POSITION = 'P',   /* Named by source: how far the source has been copied. */
    FACT_ATTACHMENT = 'A', /* Named by source: where its consumer on the origin began. */
    FACT_ORIGIN = 'O',     /* the identity of a mirror's origin */
    FACT_MIRRORING = 'M',  /* a mirror's durable consumer on its origin */
    FACT_STANDING = 'N',   /* how a mirror compares with its origin, and whether the origin replies */
    /* Named by stream identity: the last sequence of the stream that a backup was taken from. */
    FACT_ANCESTOR = 'I',
    /* Named by source: what the source has copied from origins that have been replaced since. */
    FACT_FORMER = 'F',
    FACT_RUNS = 'U',     /* The stream's server runs (runs.h); under a source's name, its origin's runs. */
    FACT_MARKS = 'K',    /* random IDs sent by sources that saw this stream rolled back (runs.h) */
    FACT_AWAITED = 'C',  /* the digest of the consumers' filters at a backup, and its last sequence */
    FACT_SCHEDULE = 'S', /* Named by subject: when its schedule fires next, or that it was cancelled. */
    /* The consumer and subject of a redriven message, keyed by its sequence (redriven_copies.h). */
    FACT_REDRIVEN = 'R',
    /* The digest of the filters of a work queue's consumers, except those of mirrors and sources. */
    FACT_WORKERS = 'W',
    /* Named by slot: a term of the stream's Raft group that began after `as_of` (epoch_facts.h). */
    FACT_EPOCH = 'E',
    /* Its name is an erased message's sequence, its value the erase's log index (stream_group_erases.c). */
    FACT_ERASED = 'X',
    FACT_LEASED = 'L',   /* The leader postpones removals for a backup (stream_lease_take). */
    FACT_UNCOPIED = 'Q', /* The first republished MQTT message whose copy in $MQTT_msgs is unconfirmed. */
    /* The next two belong to $MQTT_msgs, for responses through service imports (forward_responses.c). */
    FACT_REPLY_SECRET = 'Y',
    FACT_DEADLINE = 'D', /* The deadline of a request's next response, keyed by account and request. */
    /* Named by a durable consumer with mem_storage: whether a restart has ended it, and its filters. */
    FACT_VOLATILE = 'v',
    FACT_LAST_ID = 'l',    /* the ID of the message `as_of` */
    FACT_BATCH = 'b',      /* the length and timestamp of the atomic batch that begins at `as_of` */
    FACT_ROLLUP = 'r',     /* Named by slot: what the message `as_of` replaces. */
    FACT_UNSEARCHED = 'u', /* the first message that may show a newer position than the facts do */
};

struct fact {
    enum fact_kind kind;
    slice name;
    slice value; /* empty: the fact is erased */
    uint64_t as_of;
};

struct facts {
    struct table index;
    struct fact_version *oldest, *newest; /* the changes that can be undone */
    uint64_t settled_through;             /* No settled fact has a higher `as_of`. */
    bool had_attachment;                  /* a FACT_ATTACHMENT was set, so the stream has or had a source */
    bool had_redriven;                    /* a FACT_REDRIVEN was set */
};

static inline bool fact_is_shared(enum fact_kind kind)
{
    return kind >= 'A' && kind <= 'Z';
}

/* Returns the varint at the start of a fact's value. */
static inline uint64_t fact_number(const struct fact *f)
{
    struct byte_reader r = byte_reader_of(f->value);
    return take_uv(&r);
}

/* Copies the fact into the table. Returns false and changes nothing on allocation failure. */
bool facts_set(struct facts *, const struct fact *);
/* facts_get returns the current fact, and facts_get_settled the latest one that cannot be undone. Both return
 * NULL if there is none. */
const struct fact *facts_get(const struct facts *, enum fact_kind, slice name);
const struct fact *facts_get_settled(const struct facts *, enum fact_kind, slice name);
/* Returns the fact that facts_undo with `last` would leave, or NULL. */
const struct fact *facts_get_as_of(const struct facts *, enum fact_kind, slice name, uint64_t last);
/* Returns the current fact that follows `after`, the first one for NULL, and NULL at the end. */
const struct fact *facts_next(const struct facts *, const struct fact *after);

/* Makes the changes through sequence `durable` final. */
void facts_settle(struct facts *, uint64_t durable);
/* Undoes the changes after sequence `last`. A settled fact after `last` is removed. */
void facts_undo(struct facts *, uint64_t last);
/* Removes the settled facts for which `is_obsolete` returns true. */
void facts_prune(struct facts *, bool (*is_obsolete)(void *ctx, const struct fact *), void *ctx);
void facts_free(struct facts *);

/* Encodes a fact. Its first byte is the kind. */
void fact_write(struct byte_buf *, const struct fact *);
/* Decodes a fact, whose slices point into the reader's bytes. The caller checks `bad`. */
struct fact fact_read(struct byte_reader *);
/* Encodes the settled facts, and then the other changes in their order. */
void facts_write_versions(const struct facts *, struct byte_buf *);

#endif
