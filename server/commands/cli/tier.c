/* midge tier: lists, verifies, recovers and cleans up the streams in a tier. `ls`, `verify`, `prune` and
 * `init` need no server. */
#include "base/time_text.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/tier_settings.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/replaced.h"
#include "server/commands/cli/tier_bucket.h"
#include "server/commands/cli/tier_consumers.h"
#include "tier/claim.h"

#include <sys/stat.h>
#include <unistd.h>

#define RECOVER_PATH   "metadata." TIER_RECOVER_KEY
#define TAKE_OVER_PATH "metadata." TIER_TAKE_OVER_KEY
#define READ_ONLY_PATH "metadata." TIER_READ_ONLY_KEY
#define RECLAIM_PATH   "metadata." TIER_RECLAIM_KEY
#define SKIP_PATH      "metadata." TIER_SKIP_KEY
#define PIN_PATH       "metadata." JS_PIN_KEY
#define WAIT           (60 * NS_PER_SECOND)
#define WAIT_FAILING   (3 * NS_PER_SECOND)

static const struct flag bucket_flags[] = {
    {"config c", FLAG_TEXT, "FILE", NULL, "a server's configuration, for the tier and the encryption key"},
    {"account", FLAG_TEXT, "NAME", NULL, "only the streams of this account"},
    {"id", FLAG_TEXT, "ID", NULL, "only the stream with this ID, where several have had one name"},
    FLAGS_END,
};
static const struct flag ls_flags[] = {
    {"checkpoints", FLAG_SWITCH, NULL, NULL, "list every checkpoint that can be recovered"},
    FLAG_JSON,
    FLAGS_END};
static const struct flag verify_flags[] = {{"quick", FLAG_SWITCH, NULL, NULL, "download only the indexes"},
                                           FLAGS_END};
static const struct flag recover_flags[] = {
    {"replicas", FLAG_NUMBER, "N", "num_replicas", "servers that keep a copy (as before)"},
    {"anywhere", FLAG_SWITCH, NULL, NULL, "drop the stream's placement"},
    {"read-only", FLAG_SWITCH, NULL, NULL,
     "change nothing in the tier, as for a rehearsal or a staging system"},
    {"checkpoint", FLAG_TEXT, "NAME", NULL, "an older checkpoint, or one of several histories"},
    {"replace", FLAG_SWITCH, NULL, NULL, "first delete the existing stream, but none of its objects"},
    FLAG_KEEP,
    FLAG_KEEP_IN,
    {"consumers", FLAG_TEXT, "DIRECTORY", NULL,
     "take the consumers from this backup of the stream or its account"},
    {"max-age", FLAG_DURATION, "DURATION", "max_age", "the age at which a message is removed (as before)"},
    {"max-bytes", FLAG_SIZE, "SIZE", "max_bytes", "bytes of all messages (as before)"},
    {"max-msgs", FLAG_NUMBER, "N", "max_msgs", "number of messages (as before)"},
    {"incomplete", FLAG_SWITCH, NULL, NULL, "give up the messages of segments that the tier lacks"},
    FLAG_FORCE,
    FLAGS_END,
};
static const struct flag force_flags[] = {FLAG_FORCE, FLAGS_END};
static const struct flag prune_flags[] = {
    {"all", FLAG_SWITCH, NULL, NULL, "delete the whole stream with that --id, whose servers are gone"},
    FLAG_FORCE,
    FLAGS_END};

static const char *config_file(void)
{
    if (!flag_given("config"))
        cli_fail(CLI_USAGE, "--config must name a server's configuration file");
    return flag_text("config");
}

static const char *implied_id; /* Replaces --id once `recover` has found the origin of a restored stream. */

static const struct tier_listing *list_selected_streams(void)
{
    const struct tier_listing *l = tier_list(config_file(), flag_text("account"), operand(0),
                                             implied_id != NULL ? implied_id : flag_text("id"));
    if (l->count == 0 && operand(0) != NULL)
        cli_fail(CLI_NOT_FOUND, "the tier has no stream %s", operand(0));
    return l;
}

/* ---- ls ---- */

static const char *state_of(const struct listed_stream *s, const struct listed_checkpoint *k)
{
    const struct listed_checkpoint *head = s->heads;
    while (head != NULL && !tier_object_eq(head->object, k->object))
        head = head->next;
    return tier_count_lacking(s, k) > 0 ? "incomplete"
           : head == NULL               ? "older"
           : head->abandoned            ? "abandoned"
           : head->deleted              ? "deleted"
           : head != s->current         ? "forked"
                                        : "current";
}

static const char *why_no_checkpoint(const struct listed_stream *s)
{
    return tier_is_being_deleted(s) ? "its objects are being deleted" : "it has no checkpoint";
}

/* Returns the JSON of one row of `tier ls`. `k` is NULL if the stream has no checkpoint. */
static slice describe(const struct listed_stream *s, const struct listed_checkpoint *k)
{
    char time[TIME_TEXT_MAX];
    const struct checkpoint *c = k != NULL && k->problem == NULL ? &k->c : NULL;
    struct codec_out out = cli_buffer();
    struct codec_json_writer w = codec_json_writer_on(&out);
    slice rest = slice_str(s->prefix), account = cli_split(&rest, '/'), name = cli_split(&rest, '/');
    uint64_t stored = 0, objects = 0;
    for (size_t i = 0; i < s->count; i++) {
        stored += s->objects[i].size;
        objects += s->objects[i].object.version != 0;
    }
    codec_json_object(&w);
    codec_json_put_string(&w, "account", c != NULL ? c->account : account);
    codec_json_put_string(&w, "stream", c != NULL ? c->stream : name);
    codec_json_put_string(&w, "id", slice_str(s->id));
    codec_json_put_uint(&w, "objects", objects);
    codec_json_put_uint(&w, "object_bytes", stored);
    if (c == NULL) {
        codec_json_put_string(&w, "problem", slice_str(k != NULL ? k->problem : why_no_checkpoint(s)));
    } else {
        codec_json_put_uint(&w, "messages", c->manifest.msgs);
        codec_json_put_uint(&w, "bytes", c->manifest.bytes);
        codec_json_put_uint(&w, "last_seq", c->manifest.uploaded);
        codec_json_put_string(&w, "checkpoint", time_text(c->time, time));
        codec_json_put_string(&w, "checkpoint_name", slice_str(k->name));
        codec_json_put_string(&w, "state", slice_str(state_of(s, k)));
    }
    codec_json_object_end(&w);
    return codec_out_slice(&out);
}

static void add_row(struct output_table *table, struct codec_json_writer *all, slice d)
{
    slice problem = json_get_text(d, "problem");
    const slice cells[] = {json_get_text(d, "account"),
                           json_get_text(d, "stream"),
                           json_get_text(d, "id"),
                           json_get(d, "messages"),
                           json_get(d, "last_seq"),
                           json_get(d, "objects"),
                           output_size(json_get_int(d, "object_bytes")),
                           problem.len > 0 ? problem : output_time(json_get_text(d, "checkpoint")),
                           json_get_text(d, "state"),
                           json_get_text(d, "checkpoint_name")};
    output_table_add(table, cells);
    codec_json_raw(all, d);
}

#define COLUMNS "Account,Stream,ID,Messages,Last sequence,Objects,Size,Checkpoint,State"

static void run_ls(void)
{
    const struct tier_listing *l = list_selected_streams();
    bool every = flag_on("checkpoints");
    struct output_table table = output_table_of(every ? COLUMNS ",Name" : COLUMNS);
    struct codec_out out = cli_buffer();
    struct codec_json_writer all = codec_json_writer_on(&out);
    codec_json_array(&all);
    for (const struct listed_stream *s = l->streams; s < l->streams + l->count; s++) {
        if (s->heads == NULL)
            add_row(&table, &all, describe(s, NULL));
        for (const struct listed_checkpoint *k = s->heads; !every && k != NULL; k = k->next)
            add_row(&table, &all, describe(s, k));
        for (size_t i = s->count; every && i-- > 0;) {
            if (!s->objects[i].object.is_checkpoint)
                continue;
            struct listed_checkpoint *k = tier_read_checkpoint(l, s, s->objects[i].object);
            add_row(&table, &all, describe(s, k));
            checkpoint_free(&k->c);
        }
    }
    codec_json_array_end(&all);
    if (flag_on("json"))
        json_print(codec_out_slice(&out));
    else
        output_table_print(&table, "The tier has no streams");
}

static void print_checkpoint(const struct listed_stream *s, const struct listed_checkpoint *k)
{
    char time[TIME_TEXT_MAX];
    const struct manifest *m = &k->c.manifest;
    slice when = time_text(k->c.time, time);
    if (k->problem != NULL)
        output_line("  %s: %s", k->name, k->problem);
    else
        output_line("  %s: %llu messages up to sequence %llu, of %.*s, by %s (%s)", k->name,
                    (unsigned long long)m->msgs, (unsigned long long)m->uploaded, CLI_S(when),
                    m->recoveries == 0 ? "the original stream"
                    : m->borrowed > 0  ? "a recovery or rehearsal"
                                       : "a take-over",
                    state_of(s, k));
}

static void print_histories(const struct listed_stream *s)
{
    if (s->heads == NULL || s->heads->next == NULL)
        return;
    output_line("%s has %s histories, which end at these checkpoints:", s->prefix,
                s->heads->next->next == NULL ? "two" : "several");
    for (const struct listed_checkpoint *k = s->heads; k != NULL; k = k->next)
        print_checkpoint(s, k);
    output_flush();
}

/* ---- verify ---- */

/* Returns the current checkpoint if no other stream may need the objects, and otherwise NULL. */
static const struct listed_checkpoint *sole_owner(const struct listed_stream *s)
{
    const struct listed_checkpoint *k = s->current;
    return k != NULL && k->problem == NULL && k->c.manifest.borrowed == 0 && !tier_is_disputed(s, k) &&
                   !tier_has_owner(s, k->c.manifest.recoveries + 1)
               ? k
               : NULL;
}

/* Returns whether the owner's checkpoint does not know the object. A checkpoint knows every object that was
 * announced up to its version. A newer object is no orphan, because its upload may be in flight. */
static bool is_orphan(const struct listed_checkpoint *owner, struct tier_object o)
{
    return owner != NULL && o.version != 0 && o.version <= owner->c.manifest.version &&
           !tier_checkpoint_names_object(owner, o);
}

/* Returns whether some history still needs the segment. A running stream may have dropped it since the
 * listing. */
static bool is_needed(const struct tier_listing *later, const struct listed_stream *stream,
                      const struct tier_segment *old)
{
    for (const struct listed_stream *s = later->streams; s < later->streams + later->count; s++) {
        for (const struct listed_checkpoint *k = s->heads;
             k != NULL && strcmp(s->prefix, stream->prefix) == 0; k = k->next) {
            const struct tier_segment *now = manifest_find(&k->c.manifest, old->first);
            if (!k->abandoned &&
                (k->problem != NULL || (now != NULL && tier_object_eq(now->object, old->object))))
                return true;
        }
    }
    return false;
}

/* verify_history and verify return the number of objects that cannot be read. */
static size_t verify_history(const struct tier_listing *l, const struct listed_stream *s,
                             struct checkpoint *c)
{
    struct manifest *m = &c->manifest;
    const char **wrong = cli_alloc((m->count + 1) * sizeof *wrong);
    const struct tier_listing *later = NULL;
    size_t faults = 0, intact = 0;
    for (size_t i = 0; i < m->count; i++)
        wrong[i] = tier_check_segment(l, s, m, m->segments[i], !flag_on("quick"));
    for (size_t i = 0; i < m->count; i++) {
        intact += wrong[i] == NULL;
        if (wrong[i] != NULL && later == NULL)
            later = tier_list(config_file(), flag_text("account"), operand(0), s->id);
        if (wrong[i] != NULL && is_needed(later, s, m->segments[i])) {
            output_line("%s", wrong[i]);
            faults++;
        }
    }
    output_line("%.*s > %.*s: %zu of %zu segments are intact, up to sequence %llu", CLI_S(c->account),
                CLI_S(c->stream), intact, intact + faults, (unsigned long long)m->uploaded);
    return faults;
}

static size_t verify(const struct tier_listing *l, const struct listed_stream *s)
{
    const struct listed_checkpoint *owner = sole_owner(s);
    size_t faults = s->heads == NULL && !tier_is_being_deleted(s);
    if (s->heads == NULL)
        output_line("%s: %s", s->prefix, why_no_checkpoint(s));
    print_histories(s);
    for (size_t i = 0; i < s->count; i++) {
        if (is_orphan(owner, s->objects[i].object))
            output_line("%s is not part of the stream; `midge tier prune` deletes it", s->objects[i].key);
    }
    for (struct listed_checkpoint *k = s->heads; k != NULL; k = k->next) {
        if (k->abandoned || (k->deleted && k != s->current))
            continue;
        if (k->problem != NULL)
            output_line("%s: %s", s->prefix, k->problem);
        faults += k->problem != NULL ? 1 : verify_history(l, s, &k->c);
    }
    return faults;
}

static void run_verify(void)
{
    const struct tier_listing *l = list_selected_streams();
    size_t faults = 0;
    bool forked = false;
    for (size_t i = 0; i < l->count; i++) {
        faults += verify(l, &l->streams[i]);
        forked |= l->streams[i].heads != NULL && l->streams[i].current == NULL;
    }
    if (l->count == 0 && (flag_given("account") || flag_given("id")))
        cli_fail(CLI_NOT_FOUND, "the tier has no stream with that --%s", flag_given("id") ? "id" : "account");
    if (l->count == 0)
        output_line("The tier has no streams");
    output_flush();
    if (faults > 0)
        cli_fail(CLI_FAILED, "%zu object%s cannot be read", faults, faults == 1 ? "" : "s");
    if (forked)
        cli_fail(CLI_FAILED,
                 "a stream has more than one history: run `midge tier take-over` for the right one");
}

/* ---- prune and init ---- */

static void require_writable(const struct tier_listing *l)
{
    if (l->read_only)
        cli_fail(CLI_FAILED, "%s makes the tier read-only", config_file());
}

/* Returns why the stream must not be pruned, or NULL. The reason is always that a clone may have written its
 * checkpoint. */
static const char *obstacle_to_pruning(const struct listed_stream *s)
{
    const struct listed_checkpoint *k = s->current;
    if (flag_on("all") || k == NULL || k->problem != NULL)
        return NULL;
    if (tier_is_disputed(s, k))
        return CLAIM_DISPUTE_TEXT;
    return tier_deletion_is_unsure(s, k) ? "a clone may have deleted it, and its original can still object; "
                                           "repeat this in three minutes, "
                                           "or use --id and --all if its servers are gone"
                                         : NULL;
}

/* Counts or deletes the objects that no stream needs, the checkpoints first. */
static size_t prune(const struct tier_listing *l, const struct listed_stream *s, bool deletes)
{
    const struct listed_checkpoint *owner = sole_owner(s);
    bool all = flag_on("all") || (owner != NULL && owner->deleted);
    char link[BUCKET_KEY_MAX];
    struct bucket_error e;
    size_t count = 0;
    /* An orphaned object may have the messages of a missing segment. */
    if (!all && owner != NULL && tier_count_lacking(s, owner) > 0)
        return 0;
    if (all && !deletes && s->current != NULL && s->current->problem == NULL) {
        output_line("%s is a whole stream with %llu messages (%s)", s->prefix,
                    (unsigned long long)s->current->c.manifest.msgs, state_of(s, s->current));
        output_flush();
    }
    for (size_t n = 0; n < 2 * s->count; n++) {
        const struct listed_object *o = &s->objects[n < s->count ? n : n - s->count];
        if (o->object.is_checkpoint != (n < s->count) || (!all && !is_orphan(owner, o->object)))
            continue;
        count++;
        tier_marker_key(s->prefix, o->object, CLAIM_NEXT, link);
        if (deletes && (!l->bucket->ops->remove(l->bucket, o->key, &e) ||
                        (o->object.is_checkpoint && !l->bucket->ops->remove(l->bucket, link, &e))))
            cli_fail(CLI_FAILED, "%s", e.text);
    }
    return count;
}

/* Counts or deletes the unneeded objects of all selected streams, and returns their number. Sets *skipped to
 * the number of streams that must not be pruned, and prints those when it only counts. */
static size_t prune_all(bool deletes, size_t *skipped)
{
    const struct tier_listing *l = list_selected_streams();
    size_t count = 0;
    require_writable(l);
    *skipped = 0;
    for (const struct listed_stream *s = l->streams; s < l->streams + l->count; s++) {
        const char *obstacle = obstacle_to_pruning(s);
        if (obstacle != NULL && !deletes)
            output_line("%s stays, because %s", s->prefix, obstacle);
        *skipped += obstacle != NULL;
        count += obstacle == NULL ? prune(l, s, deletes) : 0;
    }
    return count;
}

/* The bucket is listed again after the prompt, because a stream may have been recovered meanwhile. */
static void run_prune(void)
{
    if (flag_on("all") && (!flag_given("id") || flag_text("id")[0] == '\0'))
        cli_fail(CLI_USAGE, "--all needs --id, which `midge tier ls` shows");
    size_t skipped, count = prune_all(false, &skipped);
    if (count > 0) {
        question_confirm_local("delete %zu objects for good", count);
        count = prune_all(true, &skipped);
    }
    output_line("Deleted %zu objects from the tier", count);
    output_flush();
    if (skipped > 0)
        cli_fail(CLI_FAILED, "%zu stream%s not pruned", skipped, skipped == 1 ? " was" : "s were");
}

static void run_init(void)
{
    struct bucket_error e;
    const struct tier_listing *l = tier_connect(config_file());
    require_writable(l);
    if (l->directory == NULL)
        cli_fail(CLI_FAILED, "only a directory needs this command");
    if (!l->bucket->ops->put(l->bucket, BUCKET_MARKER, SLICE_EMPTY, &e))
        cli_fail(CLI_FAILED, "%s", e.text);
    output_line("The servers now take the directory as it is for their tier");
}

/* ---- commands for a running stream, which travel in its metadata ---- */

static slice info_of(const char *name)
{
    return api_check(api_try_through_outage(cli_format("STREAM.INFO.%s", name), SLICE_EMPTY),
                     cli_format("stream %s", name));
}

static slice tier_of(const char *name)
{
    return json_get(info_of(name), "state.midge_tier");
}

static slice running_tier(const char *name)
{
    slice tier = tier_of(name);
    if (tier.len == 0 || slice_eq_str(json_get_text(tier, "state"), "recovering"))
        cli_fail(CLI_FAILED, "stream %s %s", name, tier.len == 0 ? "has no tier" : "is still recovering");
    return tier;
}

static void update(const char *name, slice config)
{
    api_call(cli_format("stream %s", name), cli_format("STREAM.UPDATE.%s", name), config);
}

static slice without_commands(slice config)
{
    static const char *const paths[] = {RECOVER_PATH, READ_ONLY_PATH, TAKE_OVER_PATH, RECLAIM_PATH,
                                        SKIP_PATH};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        config = json_set(config, paths[i], SLICE_EMPTY);
    return config;
}

static slice metadata_of(slice config, const char *key)
{
    return json_get_key(json_get(config, "metadata"), slice_str(key));
}

/* Removes the recovery's metadata keys from the stream. They are pinned, so that no application's update ends
 * the recovery, and only an update that unpins removes them. `former` is the configuration with the pin and
 * the seal that the stream should have afterwards. */
static void end_recovery(const char *name, slice former)
{
    slice config = without_commands(json_get(info_of(name), "config"));
    update(name, json_set(config, PIN_PATH, SLICE_LIT("\"false\"")));
    update(name, json_set(json_set(config, PIN_PATH, metadata_of(former, JS_PIN_KEY)), "sealed",
                          json_get(former, "sealed")));
}

/* Gives the stream a tier command: sets the metadata key at `path`, waits until `is_done` returns true for
 * `number`, and removes the key. Fails if the tier keeps reporting a problem, or after `timeout`. */
static void command(const char *name, const char *path, int64_t number,
                    bool (*is_done)(const char *name, int64_t), int64_t timeout)
{
    bool done;
    slice value = cli_format("\"%lld\"", (long long)number), problem = SLICE_EMPTY;
    update(name, json_set(json_get(info_of(name), "config"), path, value));
    for (int64_t began = cli_now();
         !(done = is_done(name, number)) && cli_now() - began < (problem.len > 0 ? WAIT / 4 : timeout);) {
        cli_sleep(NS_PER_SECOND / 20 + (cli_now() - began) / 20);
        problem = json_get_text(tier_of(name), "problem");
        began = slice_eq_str(problem, TIER_INSPECTING_TEXT) ? cli_now() : began;
    }
    update(name, json_set(json_get(info_of(name), "config"), path, SLICE_EMPTY));
    if (!done)
        cli_fail(CLI_FAILED, "stream %s %.*s", name,
                 CLI_S(problem.len > 0 ? problem : SLICE_LIT("has not done that; see its leader's log")));
}

static bool has_taken_over(const char *name, int64_t recovery)
{
    slice tier = tier_of(name);
    return json_get_int(tier, "recoveries") >= recovery && json_get(tier, "borrowed").len == 0;
}

/* Waits for a limited time until the stream's checkpoint is up to date, because the bucket shows a change
 * only with the next checkpoint. A busy stream may never reach that state. */
static void await_checkpoint(const char *name)
{
    for (int64_t began = cli_now(); cli_now() - began < WAIT / 4; cli_sleep(NS_PER_SECOND / 10)) {
        slice tier = tier_of(name);
        if (!slice_eq_str(json_get(tier, "checkpointed"), "false") ||
            !slice_eq_str(json_get_text(tier, "state"), "on"))
            return;
    }
}

static void run_take_over(void)
{
    const char *name = operand_name(0, "stream");
    slice tier = running_tier(name);
    question_confirm(
        "make stream %s the only owner of its objects, and give up what any other copy has added", name);
    slice config = json_get(info_of(name), "config");
    if (metadata_of(config, TIER_RECOVER_KEY).len > 0) /* `recover` was interrupted. */
        end_recovery(name, config);
    command(name, TAKE_OVER_PATH, json_get_int(tier, "recoveries") + 1, has_taken_over, WAIT);
    await_checkpoint(name);
    output_line("Stream %s owns its objects in the tier. `midge tier prune` deletes those of other histories",
                name);
}

static bool has_reclaimed(const char *name, int64_t version)
{
    (void)version;
    return json_get_int(tier_of(name), "retained_objects") == 0;
}

static void run_reclaim(void)
{
    const char *name = operand_name(0, "stream");
    slice tier = running_tier(name);
    if (json_get(tier, "read_only").len + json_get(tier, "borrowed").len > 0)
        cli_fail(CLI_FAILED, "stream %s does not own its objects; see `midge tier take-over`", name);
    bool is_behind = json_get_int(tier, "pending_bytes") > 0 && json_get_text(tier, "problem").len > 0;
    question_confirm("delete the removed data of stream %s for good%s", name,
                     is_behind ? ", although newer messages that may replace it are not uploaded" : "");
    await_checkpoint(name);
    command(name, RECLAIM_PATH, json_get_int(tier_of(name), "version") + 1, has_reclaimed, 60 * WAIT);
    output_line("Stream %s has no objects that wait for their deletion", name);
}

static bool has_skipped(const char *name, int64_t seq)
{
    enum { NO_MESSAGE = 10037 };
    return api_error(api_try_through_outage(cli_format("STREAM.MSG.GET.%s", name),
                                            cli_format("{\"seq\":%lld}", (long long)seq))) == NO_MESSAGE;
}

static void run_skip(void)
{
    const char *name = operand_name(0, "stream");
    int64_t seq = operand_number(1, "sequence");
    /* The stream may have to upload the part of the segment that its disk has. */
    bool uploads =
        slice_starts(json_get_text(running_tier(name), "problem"), SLICE_LIT("waits for the lost object"));
    question_confirm("give up the lost messages of the segment with sequence %lld", (long long)seq);
    command(name, SKIP_PATH, seq, has_skipped, uploads ? WAIT : WAIT_FAILING);
    output_line("Readers of stream %s now pass sequence %lld", name, (long long)seq);
}

/* ---- recover ---- */

struct choice {
    const struct listed_stream *stream;
    const struct listed_checkpoint *checkpoint;
};

static struct choice choose_named(const struct tier_listing *l, const char *wanted)
{
    for (const struct listed_stream *s = l->streams; s < l->streams + l->count; s++) {
        for (const struct listed_object *o = s->objects; o < s->objects + s->count; o++) {
            if (o->object.is_checkpoint && strcmp(strrchr(o->key, '/') + 1, wanted) == 0)
                return (struct choice){s, tier_read_checkpoint(l, s, o->object)};
        }
    }
    cli_fail(CLI_NOT_FOUND, "the stream has no checkpoint %s; `midge tier ls --checkpoints` shows the names",
             wanted);
}

/* Returns whether the stream with this info was restored from a backup of the checkpoint's stream, and has
 * taken no message since. Its last message is then older than itself, and fits the segment with that
 * sequence. */
static bool is_restored_from(slice info, struct choice c)
{
    slice state = json_get(info, "state");
    uint64_t last = (uint64_t)json_get_int(state, "last_seq");
    int64_t time = json_get_time(state, "last_ts");
    const struct tier_segment *s = manifest_find(&c.checkpoint->c.manifest, last);
    return s != NULL && time <= s->newest_ts && time >= (s->oldest <= last ? s->oldest_ts : 1) &&
           time < json_get_time(info, "created") && json_get_int(state, "midge_tier.recoveries") == 0 &&
           !slice_eq_str(json_get_text(state, "midge_tier.prefix"), c.stream->prefix);
}

/* Returns the only stream in the tier that continues the restored stream, or NULL. The restored stream itself
 * uploads under a new prefix. */
static const struct listed_stream *origin_of_restored(const struct tier_listing *l, const char *name)
{
    slice info = api_try(cli_format("STREAM.INFO.%s", name), SLICE_EMPTY);
    const struct listed_stream *origin = NULL;
    size_t count = 0;
    for (const struct listed_stream *s = l->streams; s < l->streams + l->count; s++) {
        if (s->current != NULL && is_restored_from(info, (struct choice){s, s->current})) {
            origin = s;
            count++;
        }
    }
    return count == 1 ? origin : NULL;
}

/* Returns whether a deleted recovery has messages of its own, and the current history has not gone on since.
 * The bucket does not tell whether that was a rehearsal, or the stream's successor. */
static bool has_deleted_successor(const struct listed_stream *s)
{
    for (const struct listed_checkpoint *k = s->heads; k != NULL; k = k->next) {
        const struct manifest *m = &k->c.manifest;
        if (k == s->current || k->abandoned || !k->deleted || k->c.time < s->current->c.time)
            continue;
        for (size_t i = 0; i < m->count; i++) {
            if (m->segments[i]->object.version > m->borrowed && !tier_segment_is_missing(s, m->segments[i]))
                return true;
        }
    }
    return false;
}

/* Chooses the stream and checkpoint to recover, or fails if the choice is ambiguous. A deleted stream is a
 * candidate only if no other has its name, or with --replace, because the stream to be replaced may have been
 * created by an application after the deletion. */
static struct choice choose_current(const struct tier_listing *l, const char *name)
{
    const struct listed_stream *s = l->streams;
    size_t live = 0;
    for (size_t i = 0; i < l->count; i++) {
        if (l->streams[i].current == NULL || !l->streams[i].current->deleted) {
            s = &l->streams[i];
            live++;
        }
    }
    const struct listed_stream *origin =
        l->count > 1 && flag_on("replace") ? origin_of_restored(l, name) : NULL;
    if (origin != NULL) {
        implied_id = origin->id;
        return (struct choice){origin, origin->current};
    }
    if (l->count > 1 && (live != 1 || flag_on("replace")))
        cli_fail(CLI_USAGE,
                 "the tier has %zu streams %s: choose with --account or --id, which `midge tier ls` shows",
                 l->count, name);
    if (s->heads == NULL)
        cli_fail(CLI_FAILED, "stream %s: %s", name, why_no_checkpoint(s));
    if (s->current == NULL || has_deleted_successor(s)) {
        print_histories(s);
        cli_fail(CLI_USAGE, "stream %s has more than one history: choose with --checkpoint", name);
    }
    return (struct choice){s, s->current};
}

static bool mentions(slice text, const char *part)
{
    return memmem(slice_ptr(text), text.len, part, strlen(part)) != NULL;
}

/* Returns whether this is the last checkpoint of a tier that was turned off, which has no messages. */
static bool is_turned_off(const struct listed_checkpoint *k)
{
    slice metadata = json_get(k->c.config, "metadata");
    return k->problem == NULL && !mentions(metadata, "midge.tier.local_") &&
           !mentions(metadata, "midge.tier.upload_interval") && k->c.manifest.count == 0;
}

static void suggest_older_checkpoint(const struct tier_listing *l, struct choice c)
{
    for (size_t i = c.stream->count; i-- > 0;) {
        const struct tier_object o = c.stream->objects[i].object;
        if (!o.is_checkpoint || o.version >= c.checkpoint->object.version)
            continue;
        struct listed_checkpoint *k = tier_read_checkpoint(l, c.stream, o);
        if (k->problem == NULL && tier_count_lacking(c.stream, k) == 0 && !is_turned_off(k)) {
            output_line("This older checkpoint is complete, and --checkpoint takes it:");
            print_checkpoint(c.stream, k);
            output_flush();
            return;
        }
        checkpoint_free(&k->c);
    }
}

static struct choice choose_checkpoint(const char *name)
{
    const struct tier_listing *l = list_selected_streams();
    const struct choice c =
        flag_given("checkpoint") ? choose_named(l, flag_text("checkpoint")) : choose_current(l, name);
    size_t lacking = flag_on("incomplete") ? 0 : tier_count_lacking(c.stream, c.checkpoint);
    if (lacking > 0 || c.checkpoint->problem != NULL || is_turned_off(c.checkpoint))
        suggest_older_checkpoint(l, c);
    if (is_turned_off(c.checkpoint))
        cli_fail(CLI_FAILED, "the tier of stream %s was turned off, so this checkpoint has no messages",
                 name);
    if (c.checkpoint->problem != NULL)
        cli_fail(CLI_FAILED, "stream %s: %s", name, c.checkpoint->problem);
    if (lacking > 0)
        cli_fail(CLI_FAILED,
                 "%zu of %zu segments of stream %s are missing: wait if the bucket is still being copied, or "
                 "give them up with --incomplete",
                 lacking, c.checkpoint->c.manifest.count, name);
    return c;
}

/* Returns the stream's ID, or its whole prefix if the stream has moved to another account. It then keeps its
 * prefix, which the server cannot derive from the ID. */
static const char *location_of(struct choice c)
{
    char usual[TIER_PREFIX_MAX];
    tier_prefix(c.checkpoint->c.account, c.checkpoint->c.stream, 0, usual);
    return strncmp(usual, c.stream->prefix, strlen(usual) - TIER_ID_LEN) == 0 ? c.stream->id
                                                                              : c.stream->prefix;
}

static void create(struct choice c, const char *name)
{
    const struct listed_checkpoint *k = c.checkpoint;
    slice origin =
        cli_format("%s/%s/%016llx", location_of(c), k->name, (unsigned long long)k->c.manifest.uploaded);
    slice config = without_commands(json_set(flags_apply(k->c.config), "sealed", SLICE_EMPTY));
    config = json_set(config, PIN_PATH, SLICE_LIT("\"true\""));
    config = flag_on("anywhere") ? json_set(config, "placement", SLICE_EMPTY) : config;
    config = flag_on("read-only") ? json_set(config, READ_ONLY_PATH, SLICE_LIT("\"true\"")) : config;
    api_call(cli_format("stream %s", name), cli_format("STREAM.CREATE.%s", name),
             json_set(config, RECOVER_PATH, json_of_text(origin)));
}

/* Deletes the stream if it has neither read its checkpoint nor been used. Returns whether it was deleted. */
static bool delete_unused_recovery(const char *name, slice info)
{
    slice state = json_get(info, "state");
    bool is_unused = slice_eq_str(json_get_text(json_get(state, "midge_tier"), "state"), "recovering") &&
                     json_get_int(state, "messages") == 0 && json_get_int(state, "consumer_count") == 0;
    if (is_unused)
        api_call(cli_format("stream %s", name), cli_format("STREAM.DELETE.%s", name), SLICE_EMPTY);
    return is_unused;
}

/* Returns whether an earlier, interrupted run has created the stream. Fails if another stream has its name.
 */
static bool recovery_has_begun(struct choice c, const char *name)
{
    slice info = api_stream_info(name);
    if (info.len == 0)
        return false;
    slice metadata = json_get(info, "config.metadata");
    if (!slice_starts(json_get_text(json_get_key(metadata, SLICE_LIT(TIER_RECOVER_KEY)), ""),
                      slice_str(location_of(c))))
        cli_fail(CLI_FAILED, "stream %s exists already; see --replace", name);
    return !delete_unused_recovery(name, info);
}

/* Waits until the new stream has read the checkpoint, and returns true. If the old stream has replaced that
 * checkpoint meanwhile, it deletes the new stream and returns false, so that the caller can retry. */
static bool await_checkpoint_loaded(struct choice c, const char *name, bool may_repeat)
{
    for (int64_t began = cli_now();; cli_sleep(NS_PER_SECOND / 10)) {
        slice info = info_of(name), tier = json_get(info, "state.midge_tier"),
              problem = json_get_text(tier, "problem");
        if (slice_eq_str(json_get_text(tier, "prefix"), c.stream->prefix))
            return true;
        if (tier.len == 0)
            cli_fail(CLI_FAILED,
                     "stream %s was created empty, because its server does not know tiered storage", name);
        if (cli_now() - began <= (problem.len > 0 ? WAIT_FAILING : WAIT))
            continue;
        bool is_withdrawn = (mentions(problem, TIER_ABSENT_TEXT) || mentions(problem, TIER_FOREIGN_TEXT)) &&
                            delete_unused_recovery(name, info);
        if (is_withdrawn && may_repeat &&
            !tier_object_eq(choose_checkpoint(name).checkpoint->object, c.checkpoint->object))
            return false;
        cli_fail(CLI_FAILED,
                 "stream %s %.*s. It needs a login of account %.*s, and servers with this tier and key. %s",
                 name, CLI_S(problem.len > 0 ? problem : SLICE_LIT("is still recovering")),
                 CLI_S(c.checkpoint->c.account),
                 is_withdrawn ? "No stream is left behind"
                              : "It keeps trying; run this command again to finish");
    }
}

/* Fails if root runs the command on a directory tier of another user, because the servers could not read a
 * marker that root creates. No check is needed for other users, who cannot read the checkpoint. */
static void require_same_user(const struct tier_listing *l, struct choice c)
{
    struct stat st;
    if (l->directory != NULL && geteuid() == 0 &&
        stat(cli_str(cli_format("%s/%s/%s", l->directory, c.stream->prefix, c.checkpoint->name)), &st) == 0 &&
        st.st_uid != 0)
        cli_fail(CLI_FAILED, "the tier belongs to another user: run the command as the user with ID %u",
                 (unsigned)st.st_uid);
}

/* Returns whether the error says that no stream of that name runs or waits for its servers. */
static bool is_missing_or_damaged(slice info)
{
    return api_error(info) == API_STREAM_NOT_FOUND ||
           slice_starts(json_get_text(info, "error.description"),
                        SLICE_LIT("stream is offline: it could not be recovered"));
}

/* Returns the info of the stream to be replaced, which holds an error if the stream is missing or damaged. An
 * offline stream can be neither compared nor saved. */
static slice info_of_replaced(const char *name)
{
    enum { OFFLINE = 10118, OFFLINE_WITH_REASON = 10194 };
    slice info = api_try(cli_format("STREAM.INFO.%s", name), SLICE_EMPTY);
    int64_t error = api_error(info);
    if (error != OFFLINE && error != OFFLINE_WITH_REASON && error != API_STREAM_NOT_FOUND)
        api_check(info, cli_format("stream %s", name));
    if (error != 0 && !is_missing_or_damaged(info) && replaced_are_kept())
        cli_fail(CLI_FAILED,
                 "the existing stream %s is offline, and may not be the one of this checkpoint: start its "
                 "servers, or give it up with --no-keep --force",
                 name);
    return info;
}

static bool is_damaged(const char *name)
{
    slice names = api_optional(api_subject(SLICE_LIT("STREAM.NAMES")), SLICE_LIT("{}"));
    slice reason = json_get_key(json_get(names, "offline"), slice_str(name));
    return reason.len > 0 && !api_lacks_directory(reason);
}

/* Fails unless the stream is empty, missing, the checkpoint's own, or restored from a backup of that. Returns
 * true in the last case. */
static bool require_same_stream(struct choice c, const char *name, slice info)
{
    bool is_restored = is_restored_from(info, c);
    if (!is_restored && json_get_int(info, "state.messages") > 0 &&
        !slice_eq_str(json_get_text(info, "state.midge_tier.prefix"), c.stream->prefix))
        cli_fail(CLI_FAILED,
                 "the existing stream %s has messages, and is not the one of this checkpoint; "
                 "copy what you need of them, and delete it first",
                 name);
    return is_restored;
}

/* Deletes the existing stream for --replace. It first writes a new owner marker, which ends the stream's
 * claim, so that the deletion removes no object, even from a full bucket or without a grace period. The
 * consumers of a restored stream are saved in *consumers if that is empty. */
static void remove_existing(struct choice c, const char *name, slice *consumers)
{
    char key[BUCKET_KEY_MAX];
    struct bucket_error e;
    const struct tier_listing *l = list_selected_streams();
    if (flag_on("read-only"))
        cli_fail(CLI_USAGE, "--replace writes to the tier, which --read-only forbids");
    require_writable(l);
    require_same_user(l, c);
    slice info = info_of_replaced(name);
    bool is_restored = require_same_stream(c, name, info);
    if (json_get_int(flags_apply(c.checkpoint->c.config), "num_replicas") > 1 && api_is_single_server())
        cli_fail(CLI_FAILED,
                 "stream %s needs a cluster for its replicas: use --replicas 1; it was not deleted", name);
    if (is_restored)
        question_confirm("replace the restored stream %s by the one in the tier, up to sequence %llu", name,
                         (unsigned long long)c.checkpoint->c.manifest.uploaded);
    else
        question_confirm("delete stream %s with its consumers and the messages that its tier lacks", name);
    if (is_restored && consumers->len == 0)
        *consumers = consumers_of_stream(name);
    /* A restored stream still has its backup, and the tier has all messages up to the checkpoint. */
    if (!is_restored && (json_get_int(info, "state.consumer_count") > 0 ||
                         (uint64_t)json_get_int(info, "state.last_seq") > c.checkpoint->c.manifest.uploaded))
        replaced_save((struct account_streams){&(struct account_stream){.name = name, .info = info}, 1}, NULL,
                      false);
    uint32_t next = c.checkpoint->c.manifest.recoveries + 1;
    while (tier_has_owner(c.stream, next))
        next++;
    tier_owner_key(c.stream->prefix, next, key);
    if (!l->bucket->ops->create(l->bucket, key, SLICE_LIT(CLAIM_ANONYMOUS), &e))
        cli_fail(CLI_FAILED, "%s", e.text);
    /* Check again, because the checkpoint may have been deleted before the marker was written. */
    (void)choose_checkpoint(name);
    if (is_missing_or_damaged(info) && replaced_are_kept() && is_damaged(name)) {
        replaced_set_aside(name);
        output_line("The server has set the files of the damaged stream %s aside", name);
        return;
    }
    slice reply = api_try(cli_format("STREAM.DELETE.%s", name), SLICE_EMPTY);
    if (api_error(reply) == API_STREAM_NOT_FOUND)
        return;
    api_check(reply, cli_format("stream %s", name));
    output_line(
        "Deleted stream %s, but none of its objects. If the recovery fails, repeat it without --replace%s",
        name, is_restored ? ", and name the backup with --consumers" : "");
    interrupt_flush_output();
}

static void warn_of_expiry(const struct checkpoint *c)
{
    int64_t age = json_get_int(flags_apply(c->config), "max_age");
    if (age > 0 && c->manifest.count > 0 && c->manifest.segments[0]->oldest_ts < env_wall_ns(cli_env()) - age)
        cli_note("warning: messages of this checkpoint are older than max_age, and expire at once; --max-age "
                 "keeps them");
}

static void run_recover(void)
{
    enum { ATTEMPTS = 3 };
    const char *name = operand_name(0, "stream");
    struct choice c = choose_checkpoint(name);
    warn_of_expiry(&c.checkpoint->c);
    slice consumers = flag_given("consumers")
                          ? consumers_of_backup(flag_text("consumers"), name, c.stream->prefix)
                          : SLICE_EMPTY;
    if (flag_on("replace"))
        remove_existing(c, name, &consumers);
    bool exists = recovery_has_begun(c, name);
    print_histories(c.stream);
    if (!exists && !flag_on("read-only") && !flag_on("replace") && !question_is_skipped()) {
        question_confirm("recover stream %s, which stops the uploads of the old stream", name);
        c = choose_checkpoint(name);
    }
    if (!exists)
        create(c, name);
    for (int attempt = 1; !await_checkpoint_loaded(c, name, attempt < ATTEMPTS); attempt++)
        create(c = choose_checkpoint(name), name);
    const struct manifest *m = &c.checkpoint->c.manifest;
    for (size_t i = 0; i < m->count; i++) {
        if (tier_segment_is_missing(c.stream, m->segments[i]))
            command(name, SKIP_PATH, (int64_t)m->segments[i]->oldest, has_skipped, WAIT);
    }
    size_t consumer_count = consumers_create(name, consumers, (int64_t)m->uploaded);
    slice info = info_of(name);
    end_recovery(name, c.checkpoint->c.config);
    replaced_drop();
    output_line(
        "Stream %s was recovered with %lld messages, up to sequence %llu, from this checkpoint:", name,
        (long long)json_get_int(info, "state.messages"), (unsigned long long)(m->uploaded - m->open_batch));
    print_checkpoint(c.stream, c.checkpoint);
    if (consumers.len > 0)
        output_line("%zu consumers continue at their first unacknowledged message", consumer_count);
    if (json_get(json_get(info, "state.midge_tier"), "read_only").len > 0)
        output_line("It changes nothing in the tier, and keeps new messages on its disks");
    else
        output_line("It deletes nothing from the tier yet. If the old stream is gone for good, run `midge "
                    "tier take-over %s`",
                    name);
}

const struct command tier_commands[] = {
    {"ls list", "[STREAM]", run_ls, bucket_flags, ls_flags, "List the streams in a tier.", NULL},
    {"verify", "[STREAM]", run_verify, bucket_flags, verify_flags,
     "Download the objects of streams, and check them.", NULL},
    {"recover", "STREAM", run_recover, bucket_flags, recover_flags,
     "Create a lost stream from its objects in the tier.", NULL},
    {"take-over", "STREAM", run_take_over, force_flags, NULL,
     "Make a recovered, moved or read-only stream the owner of its objects.", NULL},
    {"reclaim", "STREAM", run_reclaim, force_flags, NULL,
     "Delete a stream's removed data without the grace period.", NULL},
    {"prune", "[STREAM]", run_prune, bucket_flags, prune_flags,
     "Delete the objects of deleted streams, and those that no stream names.", NULL},
    {"skip", "STREAM SEQUENCE", run_skip, force_flags, NULL, "Give up a segment whose object is lost.", NULL},
    {"init", "", run_init, bucket_flags, NULL, "Accept an empty directory as the tier.", NULL},
    COMMANDS_END,
};
