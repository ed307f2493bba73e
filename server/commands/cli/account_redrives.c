/* Detects a redrive between the backup of a stream and that of its dead-letter stream. */
#include "server/commands/cli/account.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/json.h"

struct letter_route {
    struct letter_route *next;
    const struct account_stream *dead;
    /* The number of messages that had been removed from `dead` before the origin's backup. */
    int64_t removed;
};

void account_redrives_watch(struct account_stream *origin, struct account_stream *dead)
{
    struct letter_route *r = origin->routes;
    while (r != NULL && r->dead != dead)
        r = r->next;
    if (r != NULL || origin == dead)
        return;
    r = cli_alloc(sizeof *r);
    *r = (struct letter_route){origin->routes, dead, 0};
    origin->routes = r;
}

static int64_t removed_from(const struct account_stream *s)
{
    slice state = json_get(api_stream_info(s->name), "state");
    return (int64_t)((uint64_t)json_get_int(state, "last_seq") - (uint64_t)json_get_int(state, "messages"));
}

static slice consumers_of(const struct account_stream *s)
{
    return api_list(cli_format("stream %s", s->name), cli_format("CONSUMER.LIST.%s", s->name),
                    SLICE_LIT("{}"), "consumers");
}

void account_redrives_before(struct account_stream *s)
{
    if (s->lease.len > 0) /* A backup lease has fixed the consumers' state, so a later redrive is harmless. */
        return;
    for (struct letter_route *r = s->routes; r != NULL; r = r->next)
        r->removed = removed_from(r->dead);
    if (s->routes != NULL)
        s->consumers = consumers_of(s);
}

/* Fails if a consumer of `origin` has redriven dead letters since the origin's backup. A change of the
 * consumer's leader counts as a redrive, because the new leader does not know what its predecessor has
 * done. */
static void check_consumers(const struct account_stream *origin, const struct account_stream *dead)
{
    static const char mark[] = "midge_dead_letter.no_redrive_since";
    slice now = api_stream_info(origin->name).len > 0 ? consumers_of(origin) : SLICE_EMPTY;
    for (struct json_walk was = json_walk_of(origin->consumers); json_next(&was);) {
        slice name = json_get(was.value, "name"), since = json_get(was.value, mark);
        for (struct json_walk is = json_walk_of(now); since.len > 0 && json_next(&is);) {
            if (slice_eq(json_get(is.value, "name"), name) && !slice_eq(json_get(is.value, mark), since))
                cli_fail(
                    CLI_FAILED,
                    "the backup may lack jobs, because consumer %s > %.*s has redriven dead letters from "
                    "%s or changed its leader meanwhile: repeat the backup",
                    origin->name, CLI_S(json_get_text(name, "")), dead->name);
        }
    }
}

void account_redrives_after(struct account_streams all, const struct account_stream *dead)
{
    for (const struct account_stream *s = all.items; s < all.items + all.count; s++) {
        for (const struct letter_route *r = s->routes; r != NULL && s->consumers.len > 0; r = r->next) {
            if (r->dead == dead && removed_from(dead) != r->removed)
                check_consumers(s, dead);
        }
    }
}
