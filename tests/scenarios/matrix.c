#include "matrix.h"

bool matrix_read_topologies(const char *list, unsigned *mask)
{
    *mask = 0;
    if (strcmp(list, "all") == 0) {
        *mask = (1u << TOPOLOGY_COUNT) - 1;
        return true;
    }
    for (const char *at = list; *at != '\0';) {
        size_t len = strcspn(at, ",");
        enum topology topology = topology_named(slice_make(at, len));
        if (topology == TOPOLOGY_COUNT)
            return false;
        *mask |= 1u << topology;
        at += len + (at[len] == ',');
    }
    return *mask != 0;
}

bool matrix_samples(struct cell cell, unsigned every)
{
    unsigned sum = cell.topology;
    for (size_t i = 0; i < cell.scenario->title.len; i++)
        sum += cell.scenario->title.ptr[i];
    return every <= 1 || (sum % every == 0 && cell.scenario->retry.len == 0);
}

static unsigned count_servers(const struct step *steps, size_t count)
{
    unsigned servers = 0;
    for (size_t i = 0; i < count; i++) {
        servers += steps[i].word_count > 0 && slice_eq(steps[i].words[0], SLICE_LIT("server"));
        servers += count_servers(steps[i].body, steps[i].body_count);
    }
    return servers;
}

unsigned cell_processes(struct cell cell)
{
    /* A topology has its servers and the proxy. */
    static const unsigned per_server[TOPOLOGY_COUNT] = {[TOPOLOGY_SINGLE] = 1,
                                                        [TOPOLOGY_CLUSTER] = 4,
                                                        [TOPOLOGY_OPERATOR] = 4,
                                                        [TOPOLOGY_LEAF] = 3,
                                                        [TOPOLOGY_GATEWAY] = 5};
    unsigned servers = count_servers(cell.scenario->steps, cell.scenario->step_count);
    return servers == 0 ? 1 : servers * per_server[cell.topology];
}
