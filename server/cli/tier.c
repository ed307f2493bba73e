/* midge tier: lists, verifies and recovers the streams in a tier. `ls` and `verify` need no server. */
#include "base/time_text.h"
#include "jetstream/config/tier_settings.h"
#include "server/cli/api.h"
#include "server/cli/commands.h"
#include "server/cli/json.h"
#include "server/cli/output.h"
#include "server/cli/tier_bucket.h"

#define RECOVER_PATH   "metadata." TIER_RECOVER_KEY
#define TAKE_OVER_PATH "metadata." TIER_TAKE_OVER_KEY
#define WAIT           (60 * CLI_SECOND)
#define WAIT_FAILING   (3 * CLI_SECOND)

static const struct flag bucket_flags[] = {
    {"config c", FLAG_TEXT, "FILE", NULL, "a server's configuration, for the tier and the encryption key"},
    {"account", FLAG_TEXT, "NAME", NULL, "only the streams of this account"},
    {"id", FLAG_TEXT, "ID", NULL, "only the stream with this ID, where several have had one name"},
    FLAGS_END,
};
static const struct flag ls_flags[] = {FLAG_JSON, FLAGS_END};
static const struct flag verify_flags[] = {{"quick", FLAG_SWITCH, NULL, NULL, "download only the indexes"},
                                           FLAGS_END};
static const struct flag recover_flags[] = {
    {"replicas", FLAG_NUMBER, "N", "num_replicas", "servers that keep a copy (as before)"},
    {"anywhere", FLAG_SWITCH, NULL, NULL, "drop the stream's placement"},
    FLAG_FORCE,
    FLAGS_END,
};
static const struct flag take_over_flags[] = {FLAG_FORCE, FLAGS_END};

static const struct tier_listing *selected(void)
{
    if (!flag_given("config"))
        cli_fail(CLI_USAGE, "--config must name a server's configuration file");
    const struct tier_listing *l =
        tier_list(flag_text("config"), flag_text("account"), operand(0), flag_text("id"));
    if (l->count == 0 && operand(0) != NULL)
        cli_fail(CLI_NOT_FOUND, "the tier has no stream %s", operand(0));
    return l;
}

/* ---- ls ---- */

static slice describe(const struct listed_stream *s)
{
    char time[TIME_TEXT_MAX];
    const struct checkpoint *c = &s->checkpoint;
    struct codec_out out = cli_buffer();
    struct codec_json_writer w = codec_json_writer_on(&out);
    slice rest = slice_str(s->prefix), account = cli_split(&rest, '/'), name = cli_split(&rest, '/');
    uint64_t stored = 0;
    for (size_t i = 0; i < s->count; i++)
        stored += s->objects[i].size;
    codec_json_object(&w);
    codec_json_put_string(&w, "account", s->problem == NULL ? c->account : account);
    codec_json_put_string(&w, "stream", s->problem == NULL ? c->stream : name);
    codec_json_put_string(&w, "id", slice_str(s->id));
    codec_json_put_uint(&w, "objects", s->count);
    codec_json_put_uint(&w, "object_bytes", stored);
    if (s->problem != NULL) {
        codec_json_put_string(&w, "problem", slice_str(s->problem));
    } else {
        codec_json_put_uint(&w, "messages", c->manifest.msgs);
        codec_json_put_uint(&w, "bytes", c->manifest.bytes);
        codec_json_put_uint(&w, "last_seq", c->manifest.uploaded);
        codec_json_put_string(&w, "checkpoint", time_text(c->time, time));
    }
    codec_json_object_end(&w);
    return codec_out_slice(&out);
}

static void run_ls(void)
{
    const struct tier_listing *l = selected();
    struct output_table table =
        output_table_of("Account,Stream,ID,Messages,Last sequence,Objects,Size,Checkpoint");
    struct codec_out out = cli_buffer();
    struct codec_json_writer all = codec_json_writer_on(&out);
    codec_json_array(&all);
    for (const struct listed_stream *s = l->streams; s < l->streams + l->count; s++) {
        slice d = describe(s);
        const slice cells[] = {json_get_text(d, "account"),
                               json_get_text(d, "stream"),
                               slice_str(s->id),
                               json_get(d, "messages"),
                               json_get(d, "last_seq"),
                               json_get(d, "objects"),
                               output_size(json_get_int(d, "object_bytes")),
                               s->problem != NULL ? slice_str(s->problem)
                                                  : output_time(json_get_text(d, "checkpoint"))};
        output_table_add(&table, cells);
        codec_json_raw(&all, d);
    }
    codec_json_array_end(&all);
    if (flag_on("json"))
        json_print(codec_out_slice(&out));
    else
        output_table_print(&table, "The tier has no streams");
}

/* ---- verify ---- */

static int by_nonce(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

/* Prints the objects that the checkpoint does not know. They are newer, or were when a recovery took place.
 */
static void print_unknown(const struct listed_stream *s)
{
    char key[BUCKET_KEY_MAX];
    const struct manifest *m = &s->checkpoint.manifest;
    uint64_t *known = cli_alloc((m->count + m->garbage_count + 3) * sizeof *known);
    size_t count = 0;
    known[count++] = s->newest.nonce;
    known[count++] = m->checkpoint.nonce;
    known[count++] = m->pending.nonce;
    for (size_t i = 0; i < m->count; i++)
        known[count++] = m->segments[i]->object.nonce;
    for (size_t i = 0; i < m->garbage_count; i++)
        known[count++] = m->garbage[i].object.nonce;
    qsort(known, count, sizeof *known, by_nonce);
    for (const struct listed_object *o = s->objects; o < s->objects + s->count; o++) {
        tier_key(s->prefix, o->object, key);
        if (bsearch(&o->object.nonce, known, count, sizeof *known, by_nonce) == NULL)
            output_line("%s is %s", key,
                        o->object.version > s->newest.version ? "newer than the checkpoint"
                                                              : "not part of the stream");
    }
}

/* Returns the number of faults. */
static size_t verify(const struct tier_listing *l, struct listed_stream *s)
{
    const struct checkpoint *c = &s->checkpoint;
    size_t faults = 0;
    if (s->problem != NULL) {
        output_line("%s: %s", s->prefix, s->problem);
        return 1;
    }
    for (size_t i = 0; i < c->manifest.count; i++) {
        const char *wrong = tier_check_segment(l, s, c->manifest.segments[i], !flag_on("quick"));
        faults += wrong != NULL;
        if (wrong != NULL)
            output_line("%s", wrong);
    }
    print_unknown(s);
    output_line("%.*s > %.*s: %zu of %zu segments are intact, up to sequence %llu", CLI_S(c->account),
                CLI_S(c->stream), c->manifest.count - faults, c->manifest.count,
                (unsigned long long)c->manifest.uploaded);
    return faults;
}

static void run_verify(void)
{
    const struct tier_listing *l = selected();
    size_t faults = 0;
    for (size_t i = 0; i < l->count; i++)
        faults += verify(l, &l->streams[i]);
    if (l->count == 0)
        output_line("The tier has no streams");
    output_flush();
    if (faults > 0)
        cli_fail(CLI_FAILED, "%zu object%s cannot be read", faults, faults == 1 ? "" : "s");
}

/* ---- recover ---- */

/* A stream that has moved to another account keeps its prefix, which the server cannot derive from the id. */
static const char *location_of(const struct listed_stream *s)
{
    char usual[TIER_PREFIX_MAX];
    tier_prefix(s->checkpoint.account, s->checkpoint.stream, 0, usual);
    return strncmp(usual, s->prefix, strlen(usual) - TIER_ID_LEN) == 0 ? s->id : s->prefix;
}

static slice origin_of(const struct listed_stream *s)
{
    char key[BUCKET_KEY_MAX];
    tier_key(location_of(s), s->newest, key);
    return cli_format("%s/%016llx", key, (unsigned long long)s->checkpoint.manifest.uploaded);
}

/* Returns whether an earlier, interrupted run has created the stream. Fails if another stream has its name.
 */
static bool has_begun(const struct listed_stream *s, const char *name, slice what)
{
    slice info = api_try(cli_format("STREAM.INFO.%s", name), SLICE_EMPTY);
    if (api_error(info) == API_STREAM_NOT_FOUND)
        return false;
    slice metadata = json_get(api_check(info, what), "config.metadata");
    if (!slice_starts(json_get_text(json_get_key(metadata, SLICE_LIT(TIER_RECOVER_KEY)), ""),
                      slice_str(location_of(s))))
        cli_fail(CLI_FAILED, "stream %s exists already", name);
    return true;
}

/* Returns the stream's info once it has read the checkpoint. */
static slice await_adoption(const struct listed_stream *s, const char *name, slice what)
{
    for (int64_t began = cli_now();; cli_sleep(CLI_SECOND / 10)) {
        slice info = api_check(api_try_through_outage(cli_format("STREAM.INFO.%s", name), SLICE_EMPTY), what);
        slice tier = json_get(info, "state.midge_tier"), problem = json_get_text(tier, "problem");
        if (slice_eq_str(json_get_text(tier, "prefix"), s->prefix))
            return info;
        if (tier.len == 0)
            cli_fail(CLI_FAILED,
                     "stream %s was created empty, because its server does not know tiered storage", name);
        if (cli_now() - began > (problem.len > 0 ? WAIT_FAILING : WAIT))
            cli_fail(CLI_FAILED,
                     "stream %s %.*s. It needs a login of account %.*s, and servers with this tier and key. "
                     "It keeps trying; run this command again to finish. If the login was wrong, delete the "
                     "new stream",
                     name, CLI_S(problem.len > 0 ? problem : SLICE_LIT("is still recovering")),
                     CLI_S(s->checkpoint.account));
    }
}

static void run_recover(void)
{
    const char *name = operand_name(0, "stream");
    const struct tier_listing *l = selected();
    const struct listed_stream *s = l->streams;
    slice what = cli_format("stream %s", name);
    if (l->count > 1)
        cli_fail(CLI_USAGE,
                 "the tier has %zu streams %s: choose with --account or --id, which `midge tier ls` shows",
                 l->count, name);
    if (s->problem != NULL)
        cli_fail(CLI_FAILED, "stream %s: %s", name, s->problem);
    if (!has_begun(s, name, what)) {
        output_confirm("recover stream %s, which stops the uploads of the old stream", name);
        slice config = json_set(flags_apply(s->checkpoint.config), "sealed", SLICE_EMPTY);
        config = json_set(config, TAKE_OVER_PATH, SLICE_EMPTY);
        config = flag_on("anywhere") ? json_set(config, "placement", SLICE_EMPTY) : config;
        api_call(what, cli_format("STREAM.CREATE.%s", name),
                 json_set(config, RECOVER_PATH, json_of_text(origin_of(s))));
    }
    slice info = await_adoption(s, name, what),
          config = json_set(json_get(info, "config"), RECOVER_PATH, SLICE_EMPTY);
    api_call(what, cli_format("STREAM.UPDATE.%s", name),
             json_set(config, "sealed", json_get(s->checkpoint.config, "sealed")));
    output_line("Stream %s was recovered with %lld messages, up to sequence %llu", name,
                (long long)json_get_int(info, "state.messages"),
                (unsigned long long)s->checkpoint.manifest.uploaded);
    output_line("It deletes nothing from the tier yet. If the old stream is gone for good, run `midge tier "
                "take-over %s`",
                name);
}

/* ---- take-over ---- */

static void run_take_over(void)
{
    const char *name = operand_name(0, "stream");
    slice what = cli_format("stream %s", name), update = cli_format("STREAM.UPDATE.%s", name);
    slice request = cli_format("STREAM.INFO.%s", name), info = api_call(what, request, SLICE_EMPTY);
    slice state = json_get_text(json_get(info, "state.midge_tier"), "state");
    if (state.len == 0 || slice_eq_str(state, "recovering"))
        cli_fail(CLI_FAILED, "stream %s %s", name, state.len == 0 ? "has no tier" : "is still recovering");
    output_confirm("let stream %s delete the objects of the stream that it was recovered from", name);
    api_call(what, update, json_set(json_get(info, "config"), TAKE_OVER_PATH, SLICE_LIT("\"true\"")));
    for (int64_t began = cli_now(); json_get(json_get(info, "state.midge_tier"), "borrowed").len > 0;) {
        if (cli_now() - began > WAIT)
            cli_fail(CLI_FAILED, "stream %s keeps trying; run this command again to finish", name);
        cli_sleep(CLI_SECOND / 10);
        info = api_check(api_try_through_outage(request, SLICE_EMPTY), what);
    }
    api_call(what, update, json_set(json_get(info, "config"), TAKE_OVER_PATH, SLICE_EMPTY));
    output_line("Stream %s owns its objects in the tier", name);
}

const struct command tier_commands[] = {
    {"ls list", "[STREAM]", run_ls, bucket_flags, ls_flags, "List the streams in a tier.", NULL},
    {"verify", "[STREAM]", run_verify, bucket_flags, verify_flags,
     "Download the objects of streams, and check them.", NULL},
    {"recover", "STREAM", run_recover, bucket_flags, recover_flags,
     "Create a lost stream from its objects in the tier.", NULL},
    {"take-over", "STREAM", run_take_over, take_over_flags, NULL,
     "Let a recovered stream delete objects from the tier.", NULL},
    COMMANDS_END,
};
