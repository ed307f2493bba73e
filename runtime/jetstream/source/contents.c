/* Decides whether a mirror may serve direct gets for its origin, by comparing their contents.
 *
 * A mirror keeps messages that its origin removes. About once a second, when it has sent every message, the
 * origin reports its first sequence and its counts. The mirror hides its messages below that sequence. If the
 * remaining counts differ, the mirror cannot tell which messages differ, and leaves the gets to the origin.
 */
#include "jetstream/source/source_private.h"

#include "base/duration.h"
#include "jetstream/config/probe.h"

#include <midge/headers.h>

/* After a mismatch, this many of the origin's reports must match before the mirror serves gets again. This
 * avoids frequent switching, which can lose a get each time. Brief mismatches are common, because the two
 * streams expire messages at slightly different times. */
#define AGREEMENTS 3
#define REPORT_AGE (3 * NS_PER_SECOND) /* An older report is ignored while the origin is reachable. */
#define GAPS_MAX   4096                /* The most ranges of removed sequences that one comparison visits. */

struct report {
    uint64_t first, msgs, subjects, per_subject;
};

struct gaps {
    uint64_t below, sequences;
    unsigned ranges;
};

static bool add_gap(void *ctx, uint64_t first, uint64_t last)
{
    struct gaps *g = ctx;
    if (first >= g->below)
        return false;
    g->sequences += (last < g->below ? last + 1 : g->below) - first;
    return ++g->ranges < GAPS_MAX;
}

/* Returns how many messages the mirror has from sequence `first` on. If it cannot find all its gaps below
 * that sequence, the result is too low. */
static uint64_t count_messages_from(struct store *store, const struct store_state *st, uint64_t first)
{
    struct gaps g = {.below = first};
    if (first <= st->first || first > st->last)
        return first > st->last ? 0 : st->msgs;
    if (st->num_deleted > 0)
        (void)store_deleted(store, add_gap, &g);
    uint64_t below = first - st->first - g.sequences;
    return below < st->msgs ? st->msgs - below : 0;
}

static void compare(struct upstream *in, const struct report *origin)
{
    const struct sourcing *s = in->all;
    struct contents *c = &in->contents;
    struct store *store = stream_store(s->options.stream);
    struct store_state st;
    store_state(store, &st);
    uint64_t first = st.msgs > 0 && origin->first > st.first ? origin->first : 0;
    uint64_t msgs = count_messages_from(store, &st, first);
    /* Compare the subject counts only if the mirror has no messages below the origin's first sequence. */
    bool more_subjects = first == 0 && st.num_subjects > origin->subjects;
    /* A mirror with a higher max_msgs_per_subject than its origin has extra old values of keys. These are
     * harmless, so it may still serve gets while the origin is down. */
    bool keeps_earlier_values = origin->per_subject > 0 && st.num_subjects == origin->subjects &&
                                (s->config->max_msgs_per_subject <= 0 ||
                                 (uint64_t)s->config->max_msgs_per_subject > origin->per_subject);
    bool holds_removed = more_subjects || (msgs > origin->msgs && !keeps_earlier_values);
    in->unrecorded |= first != c->first || holds_removed != c->holds_removed;
    c->first = first;
    c->holds_removed = holds_removed;
    c->doubts = holds_removed || msgs != origin->msgs ? AGREEMENTS : c->doubts - (c->doubts > 0);
}

static uint64_t take_number(slice *text)
{
    return (uint64_t)source_parse_number(source_take_word(text));
}

bool contents_compare_on_heartbeat(struct upstream *in, slice hdr, int64_t now)
{
    const struct sourcing *s = in->all;
    slice text;
    if (!upstream_is_mirror(in) || !s->config->mirror_direct || in->check.step != CHECK_DONE ||
        !source_mirrors_all(s->config) ||
        !codec_headers_get_unchecked(hdr, SLICE_LIT(CONTENTS_HEADER), &text))
        return true;
    if (!stream_has_committed(s->options.stream, stream_proposal_mark(s->options.stream)))
        return false;
    struct report origin = {.first = take_number(&text)};
    origin.msgs = take_number(&text);
    origin.subjects = take_number(&text);
    origin.per_subject = take_number(&text);
    compare(in, &origin);
    in->contents.has_report = true;
    in->contents.reported_at = now;
    return true;
}

bool contents_does_mirror_match_origin(const struct upstream *in)
{
    const struct contents *c = &in->contents;
    return !c->has_report || (c->doubts == 0 && in->last_received - c->reported_at < REPORT_AGE);
}
