/* Finds the history that a rolled-back origin has in common with what a source has copied, without a clock.
 *
 * The origin names its runs (stream/runs.h), and the source records them at each attachment. The two
 * histories are the same up to the end of the last run that both lists have. */
#include "jetstream/source/source_private.h"

/* Returns true if the list has the run. *end is then the sequence after which the next run began, or
 * UINT64_MAX if there is none. */
static bool find_run(slice list, slice id, uint64_t *end)
{
    while (list.len > 0) {
        bool found = slice_eq(source_take_word(&list), id);
        (void)source_take_word(&list);
        if (found) {
            (void)source_take_word(&list);
            *end = list.len > 0 ? (uint64_t)source_number(source_take_word(&list)) : UINT64_MAX;
            return true;
        }
    }
    return false;
}

void runs_compare(struct upstream *in)
{
    const struct fact *f =
        facts_get(stream_facts(in->all->options.stream), FACT_RUNS, codec_out_slice(&in->name));
    const slice offered = codec_out_ok(&in->runs) ? codec_out_slice(&in->runs) : SLICE_EMPTY;
    in->check.runs = RUNS_UNKNOWN;
    if (upstream_is_mirror(in) || f == NULL || offered.len == 0 ||
        !slice_eq(codec_out_slice(&in->offered), codec_out_slice(&in->identity)))
        return;
    in->check.runs = RUNS_FOREIGN;
    for (slice rest = f->value; rest.len > 0; (void)source_take_word(&rest)) {
        slice id = source_take_word(&rest);
        uint64_t here, there;
        if (find_run(offered, id, &there) && find_run(f->value, id, &here)) {
            in->check.common = here < there ? here : there;
            /* The origin is still in the known run, as after a snapshot of its whole machine. */
            in->check.runs = in->check.common == UINT64_MAX ? RUNS_UNKNOWN : RUNS_SHARED;
        }
    }
}
