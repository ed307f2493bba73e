/* Finds the history that a rolled-back origin has in common with what a source has copied, without a clock.
 *
 * The origin lists its server runs (stream/runs.h), and the source records them at each attachment. The two
 * histories are the same up to the end of the last run that both lists have. */
#include "jetstream/source/source_private.h"

#include "jetstream/stream/runs.h"

#define FORGOTTEN_MAX 8192 /* the most bytes that server_runs_no_longer_listed returns: about 400 runs */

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

static bool has_newest_server_run_of(slice list, slice other)
{
    uint64_t end;
    while (without_first_server_run(other).len > 0)
        other = without_first_server_run(other);
    return find_server_run(list, source_take_word(&other), &end);
}

/* Returns the server runs in `known` that precede the origin's list `offered`, up to FORGOTTEN_MAX bytes. */
static slice server_runs_no_longer_listed(slice known, slice offered)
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

bool runs_find_last_common_seq(slice known, slice offered, uint64_t *common)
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

static slice get_recorded_origin_server_runs(const struct upstream *in)
{
    const struct fact *f =
        facts_get(stream_facts(in->all->options.stream), FACT_RUNS, codec_out_slice(&in->name));
    return f != NULL && !upstream_is_mirror(in) ? f->value : SLICE_EMPTY;
}

slice runs_get_newest_origin_server_runs(const struct upstream *in)
{
    slice runs = get_recorded_origin_server_runs(in);
    while (runs.len > RUNS_TEXT_MAX)
        runs = without_first_server_run(runs);
    return runs;
}

static void compare(struct upstream *in, slice known, slice offered)
{
    if (!runs_find_last_common_seq(known, offered, &in->check.common))
        in->check.runs = RUNS_FOREIGN;
    else /* If both lists end in the same run, that proves nothing: a restored VM continues its run. */
        in->check.runs = in->check.common == UINT64_MAX ? RUNS_UNKNOWN : RUNS_SHARED;
}

/* For an origin that was restored from a backup, lowers the sequence up to which the backup counts as copied
 * to the end of the last server run in both `known` and `offered`. The backup's later messages may have been
 * lost in a rollback before the source saw them, so the source must still copy them. */
static void trust_backup_up_to_common_run(struct upstream *in, slice known, slice offered)
{
    struct origin_check *k = &in->check;
    uint64_t common;
    if (k->shared == ANCESTOR_OF_MIRROR || !runs_find_last_common_seq(known, offered, &common) ||
        common >= k->shared || common >= in->seq)
        return;
    k->runs = RUNS_SHARED;
    k->shared = k->common = common;
    k->descends = false;
}

void runs_adopt_origin_server_runs(struct upstream *in, slice offered)
{
    const slice known = get_recorded_origin_server_runs(in);
    in->check.runs = RUNS_UNKNOWN;
    if (known.len > 0 && offered.len > 0 &&
        slice_eq(codec_out_slice(&in->offered), codec_out_slice(&in->identity)))
        compare(in, known, offered);
    else if (in->check.shared > 0)
        trust_backup_up_to_common_run(in, known, offered);
    /* Keep the server runs that the leader sent to the probe: a consumer's replica may lack the latest. */
    if (in->check.probed && has_newest_server_run_of(codec_out_slice(&in->runs), offered))
        return;
    in->runs.len = 0;
    codec_out_put(&in->runs, server_runs_no_longer_listed(known, offered));
    codec_out_put(&in->runs, offered);
}
