#include "server/commands/cli/declare/claims.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/declare/subjects.h"
#include "server/commands/cli/json.h"

#include <stdlib.h>

struct claim {
    slice filters;
    int64_t messages;
    bool is_counted;
};

static int by_messages_descending(const void *a, const void *b)
{
    const int64_t x = ((const struct claim *)a)->messages, y = ((const struct claim *)b)->messages;
    return (x < y) - (x > y);
}

static bool is_counted(const void *claim, [[maybe_unused]] const void *ctx)
{
    return ((const struct claim *)claim)->is_counted;
}

/* Returns a lower bound of the messages within `filters` that durable consumers still need. Consumers with
 * overlapping filters may need the same messages, so of those only the one that needs the most is counted. */
int64_t min_messages_needed_by_consumers(slice consumers, slice filters)
{
    struct claim *all = cli_alloc((json_item_count(consumers) + 1) * sizeof *all);
    struct owned_subjects owned = {};
    size_t count = 0;
    int64_t sum = 0;
    for (struct json_walk w = json_walk_of(consumers); json_next(&w);) {
        const struct claim c = {.filters = subjects_filters_of(json_get(w.value, "config")),
                                .messages = api_sum(json_get_int(w.value, "num_pending"),
                                                    json_get_int(w.value, "num_ack_pending"))};
        /* An ephemeral consumer does not count, because it may be about to go away. */
        if (c.messages > 0 && json_get(w.value, "config.durable_name").len > 0 &&
            json_item_count(subjects_outside(c.filters, filters)) == 0)
            all[count++] = c;
    }
    qsort(all, count, sizeof *all, by_messages_descending);
    for (size_t i = 0; i < count; i++)
        owned_subjects_add(&owned, all[i].filters, &all[i]);
    for (size_t i = 0; i < count; i++) {
        all[i].is_counted =
            owned_subjects_find(&owned, all[i].filters, is_counted, nullptr, nullptr) == nullptr;
        sum = all[i].is_counted ? api_sum(sum, all[i].messages) : sum;
    }
    return sum;
}
