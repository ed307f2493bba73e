#include "part.h"

static bool uses_clock(const struct step *steps, size_t count)
{
    for (const struct step *step = steps; step < steps + count; step++) {
        if (step->peer == PEER_GO || step->with_go || step->release == RELEASE_OLD)
            continue;
        if (slice_eq_str(step->words[0], "sleep") || slice_eq_str(step->words[0], "elapsed") ||
            (step->word_count > 1 && slice_eq_str(step->words[1], "quiet")) ||
            (step->body != NULL && uses_clock(step->body, step->body_count)))
            return true;
    }
    return false;
}

enum part part_of(const struct scenario *scenario)
{
    if (scenario->is_virtual)
        return PART_VIRTUAL;
    bool is_timed = scenario->retry.len > 0 || scenario->serial ||
                    (scenario->steps != NULL && uses_clock(scenario->steps, scenario->step_count));
    return is_timed ? PART_TIMED : PART_QUICK;
}

enum part part_named(const char *name)
{
    static const char *const names[PART_COUNT] = {"virtual", "timed", "quick"};
    unsigned part = 0;
    while (part < PART_COUNT && strcmp(name, names[part]) != 0)
        part++;
    return (enum part)part;
}
