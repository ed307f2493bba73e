/* `midge tier recover`. */
#include "server/commands/cli/tier_private.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/replaced.h"
#include "server/commands/cli/tier_consumers.h"
#include "tier/claim.h"

#include <sys/stat.h>
#include <unistd.h>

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

/* Returns whether another stream was recovered from this stream's objects, got new messages and was deleted,
 * while this stream got none. The bucket does not show whether that was a test or the real successor. */
static bool was_recovered_copy_deleted(const struct listed_stream *s)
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
        tier_implied_id = origin->id;
        return (struct choice){origin, origin->current};
    }
    if (l->count > 1 && (live != 1 || flag_on("replace")))
        cli_fail(CLI_USAGE,
                 "the tier has %zu streams %s: choose with --account or --id, which `midge tier ls` shows",
                 l->count, name);
    if (s->heads == NULL)
        cli_fail(CLI_FAILED, "stream %s: %s", name, tier_explain_no_checkpoint(s));
    if (s->current == NULL || was_recovered_copy_deleted(s)) {
        tier_print_diverged_checkpoints(s);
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
            tier_print_checkpoint(c.stream, k);
            output_flush();
            return;
        }
        checkpoint_free(&k->c);
    }
}

static struct choice choose_checkpoint(const char *name)
{
    const struct tier_listing *l = tier_list_selected_streams();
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
    slice config = tier_strip_commands_from_config(json_set(flags_apply(k->c.config), "sealed", SLICE_EMPTY));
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
        slice info = tier_request_stream_info(name), tier = json_get(info, "state.midge_tier"),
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

/* Returns whether the error in `info` rules out that the stream is running or waiting for its servers. */
static bool is_stream_missing_or_damaged(slice info)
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
    if (error != 0 && !is_stream_missing_or_damaged(info) && replaced_are_kept())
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
    const struct tier_listing *l = tier_list_selected_streams();
    if (flag_on("read-only"))
        cli_fail(CLI_USAGE, "--replace writes to the tier, which --read-only forbids");
    tier_require_writable(l);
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
    if (is_stream_missing_or_damaged(info) && replaced_are_kept() && is_damaged(name)) {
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

void tier_run_recover_command(void)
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
    tier_print_diverged_checkpoints(c.stream);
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
            tier_send_command_via_metadata(name, SKIP_PATH, (int64_t)m->segments[i]->oldest,
                                           tier_is_skipped_message_gone, WAIT);
    }
    size_t consumer_count = consumers_create(name, consumers, (int64_t)m->uploaded);
    slice info = tier_request_stream_info(name);
    tier_end_recovery(name, c.checkpoint->c.config);
    replaced_drop();
    output_line(
        "Stream %s was recovered with %lld messages, up to sequence %llu, from this checkpoint:", name,
        (long long)json_get_int(info, "state.messages"), (unsigned long long)(m->uploaded - m->open_batch));
    tier_print_checkpoint(c.stream, c.checkpoint);
    if (consumers.len > 0)
        output_line("%zu consumers continue at their first unacknowledged message", consumer_count);
    if (json_get(json_get(info, "state.midge_tier"), "read_only").len > 0)
        output_line("It changes nothing in the tier, and keeps new messages on its disks");
    else
        output_line("It deletes nothing from the tier yet. If the old stream is gone for good, run `midge "
                    "tier take-over %s`",
                    name);
}
