#include "server/commands/cli/tier_consumers.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/backup.h"
#include "server/commands/cli/files.h"
#include "server/commands/cli/json.h"

/* A new consumer is paused until it has been reset to its saved position, so that it repeats no messages.
 * This `pause_until` marks such a pause. */
#define UNPLACED "\"2199-12-31T00:00:00Z\""

/* ---- lists ---- */

static void add(struct codec_out *list, slice config, slice state, bool has_pending)
{
    bool is_ephemeral =
        json_get_text(config, "durable_name").len == 0 && json_get_int(config, "inactive_threshold") > 0;
    if (is_ephemeral || json_get_bool(config, "direct") || json_get_bool(config, "sourcing"))
        return;
    int64_t done = json_get_int(state, has_pending ? "ack_floor.stream_seq" : "delivered.stream_seq");
    codec_out_put(list, cli_format("%s{\"config\":%.*s,\"next\":%lld}", list->len > 0 ? "," : "",
                                   CLI_S(config), (long long)api_sum(done, 1)));
}

static slice finish(const struct codec_out *list)
{
    return cli_format("[%.*s]", CLI_S(codec_out_slice(list)));
}

static void add_saved(void *list, slice json)
{
    slice state = json_get(json, "state");
    add(list, json_get(json, "config"), state, json_item_count(json_get(state, "pending")) > 0);
}

slice consumers_of_backup(const char *directory, const char *stream, const char *prefix)
{
    struct codec_out list = cli_buffer();
    const char *of_account = path_in(directory, stream);
    struct stream_backup b =
        backup_open(path_exists(path_in(of_account, BACKUP_METADATA)) ? of_account : directory);
    slice saved_prefix = json_get_text(b.state, "midge_tier.prefix");
    if (!slice_eq_str(b.name, stream) || (saved_prefix.len > 0 && !slice_eq_str(saved_prefix, prefix)))
        cli_fail(CLI_FAILED, "%s is the backup of another stream than %s", b.metadata, prefix);
    b.on_consumer = add_saved;
    b.ctx = &list;
    backup_check(&b);
    if (b.consumer_count == 0 && json_get_int(b.state, "consumer_count") > 0)
        cli_fail(CLI_FAILED, "%s has no consumers that this command can read", b.archive);
    return finish(&list);
}

slice consumers_of_stream(const char *stream)
{
    struct codec_out list = cli_buffer();
    slice infos = api_list(cli_format("stream %s", stream), cli_format("CONSUMER.LIST.%s", stream),
                           SLICE_LIT("{}"), "consumers");
    for (struct json_walk w = json_walk_of(infos); json_next(&w);)
        add(&list, json_get(w.value, "config"), w.value, json_get_int(w.value, "num_ack_pending") > 0);
    return finish(&list);
}

/* ---- creating ---- */

struct target {
    const char *stream;
    slice name, what;
};

static slice request(const struct target *t, const char *verb, slice body)
{
    return api_try(cli_format("CONSUMER.%s.%s.%.*s", verb, t->stream, CLI_S(t->name)), body);
}

/* Returns the configuration with a deliver policy that allows a reset. A server does not reset a consumer
 * that starts at the stream's end, so such a consumer gets by_start_sequence. */
static slice with_resettable_policy(const struct target *t, slice config, int64_t next)
{
    slice policy = json_get_text(config, "deliver_policy");
    if (!slice_starts(policy, SLICE_LIT("last")) && !slice_eq_str(policy, "new"))
        return config;
    cli_note("warning: %.*s gets the deliver policy by_start_sequence in place of %.*s, to keep its position",
             CLI_S(t->what), CLI_S(policy));
    return json_set(json_set(config, "deliver_policy", SLICE_LIT("\"by_start_sequence\"")), "opt_start_seq",
                    json_of_int(next));
}

/* Creates a consumer and moves it to the sequence `next`. Returns false if the consumer exists already,
 * unless it is still paused with UNPLACED. */
static bool create_one(const char *stream, slice config, int64_t next)
{
    slice durable = json_get_text(config, "durable_name");
    struct target t = {stream, .name = durable.len > 0 ? durable : json_get_text(config, "name")};
    t.what = cli_format("consumer %s > %.*s", stream, CLI_S(t.name));
    slice info = request(&t, "INFO", SLICE_EMPTY);
    if (api_error(info) == API_CONSUMER_NOT_FOUND) {
        slice body =
            json_set(SLICE_LIT("{\"action\":\"create\"}"), "stream_name", json_of_text(slice_str(stream)));
        slice paused = json_set(with_resettable_policy(&t, config, next), "pause_until", SLICE_LIT(UNPLACED));
        info = request(&t, "CREATE", json_set(body, "config", paused));
    }
    if (!slice_eq_str(json_get(api_check(info, t.what), "config.pause_until"), UNPLACED)) {
        cli_note("%.*s exists already, and stays as it is", CLI_S(t.what));
        return false;
    }
    if (next > api_sum(json_get_int(info, "delivered.stream_seq"), 1))
        api_check(request(&t, "RESET", json_set(SLICE_LIT("{}"), "seq", json_of_int(next))), t.what);
    api_check(request(&t, "PAUSE", json_set(SLICE_LIT("{}"), "pause_until", json_get(config, "pause_until"))),
              t.what);
    return true;
}

size_t consumers_create(const char *stream, slice list, int64_t last)
{
    size_t count = 0;
    cli_add_to_failure("the stream is recovered; repeat the command with --consumers and without --replace");
    for (struct json_walk w = json_walk_of(list); json_next(&w);) {
        struct arena *outer = cli_scope_begin();
        int64_t next = json_get_int(w.value, "next");
        count += create_one(stream, json_get(w.value, "config"), next <= last ? next : last + 1);
        cli_scope_end(outer);
    }
    cli_add_to_failure(NULL);
    return count;
}
