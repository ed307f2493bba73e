/* Finds the history that a rolled-back origin has in common with what a source has copied, without a clock.
 *
 * The origin names its runs (stream/runs.h), and the source records them at each attachment. The two
 * histories are the same up to the end of the last run that both lists have. */
#include "jetstream/source/source_private.h"

#include "jetstream/stream/runs.h"

#define FORGOTTEN_MAX 8192 /* bytes of about 400 server runs that the origin has forgotten */

/* Returns true if the list has the server run with this ID. *end is then the sequence after which the next
 * run began, or UINT64_MAX if there is none. */
static bool find_server_run(slice list, slice id, uint64_t *end)
{
    while (list.len > 0) {
        bool found = slice_eq(source_take_word(&list), id);
        (void)source_take_word(&list);
        if (found) {
            (void)source_take_word(&list);
            *end = list.len > 0 ? (uint64_t)source_parse_number(source_take_word(&list)) : UINT64_MAX;
            return true;
        }
    }
    return false;
}

static slice without_first_server_run(slice list)
{
    (void)source_take_word(&list);
    (void)source_take_word(&list);
    return list;
}

bool runs_list_has_several_entries(slice runs)
{
    return without_first_server_run(runs).len > 0;
}

static bool has_last_server_run_of(slice list, slice other)
{
    uint64_t end;
    while (without_first_server_run(other).len > 0)
        other = without_first_server_run(other);
    return find_server_run(list, source_take_word(&other), &end);
}

/* Returns the newest known server runs that precede the offered ones, which the origin has forgotten. */
static slice forgotten_runs(slice known, slice offered)
{
    const slice first = source_take_word(&offered);
    slice rest = known;
    for (slice run = rest; rest.len > 0 && !slice_eq(source_take_word(&run), first); run = rest)
        rest = without_first_server_run(rest);
    slice before = rest.len > 0 ? slice_first(known, known.len - rest.len) : SLICE_EMPTY;
    while (before.len > FORGOTTEN_MAX)
        before = without_first_server_run(before);
    return before;
}

bool runs_find_common(slice known, slice offered, uint64_t *common)
{
    bool found = false;
    for (slice rest = known; rest.len > 0; (void)source_take_word(&rest)) {
        slice id = source_take_word(&rest);
        uint64_t here, there;
        if (find_server_run(offered, id, &there) && find_server_run(known, id, &here)) {
            *common = here < there ? here : there;
            found = true;
        }
    }
    return found;
}

static slice known_runs(const struct upstream *in)
{
    const struct fact *f =
        facts_get(stream_facts(in->all->options.stream), FACT_RUNS, codec_out_slice(&in->name));
    return f != NULL && !upstream_is_mirror(in) ? f->value : SLICE_EMPTY;
}

slice runs_newest_known(const struct upstream *in)
{
    slice runs = known_runs(in);
    while (runs.len > RUNS_TEXT_MAX)
        runs = without_first_server_run(runs);
    return runs;
}

static void compare(struct upstream *in, slice known, slice offered)
{
    if (!runs_find_common(known, offered, &in->check.common))
        in->check.runs = RUNS_FOREIGN;
    else /* The origin can still be in the known server run, as after a snapshot of its whole machine. */
        in->check.runs = in->check.common == UINT64_MAX ? RUNS_UNKNOWN : RUNS_SHARED;
}

/* A backup may hold messages that the origin lost in a rollback, and that the source must still copy. */
static void compare_backup_server_runs(struct upstream *in, slice known, slice offered)
{
    struct origin_check *k = &in->check;
    uint64_t common;
    if (k->shared == ANCESTOR_OF_MIRROR || !runs_find_common(known, offered, &common) ||
        common >= k->shared || common >= in->seq)
        return;
    k->runs = RUNS_SHARED;
    k->shared = k->common = common;
    k->descends = false;
}

void runs_adopt_origin_list(struct upstream *in, slice offered)
{
    const slice known = known_runs(in);
    in->check.runs = RUNS_UNKNOWN;
    if (known.len > 0 && offered.len > 0 &&
        slice_eq(codec_out_slice(&in->offered), codec_out_slice(&in->identity)))
        compare(in, known, offered);
    else if (in->check.shared > 0)
        compare_backup_server_runs(in, known, offered);
    /* The leader replied to the probe, but a durable consumer's replica may lack later server runs. */
    if (in->check.probed && has_last_server_run_of(codec_out_slice(&in->runs), offered))
        return;
    in->runs.len = 0;
    codec_out_put(&in->runs, forgotten_runs(known, offered));
    codec_out_put(&in->runs, offered);
}
