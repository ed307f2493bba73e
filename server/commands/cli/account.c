/* midge account backup, verify and restore. */
#include "server/commands/cli/account.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/files.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/replaced.h"
#include "server/commands/cli/settings.h"
#include "server/commands/cli/stream_change.h"

#include <stdlib.h>
#include <sys/stat.h>

#define FLAG_SKIP {"skip", FLAG_TEXT, "STREAM", NULL, "leave this stream out; may be repeated"}

static const struct flag save_flags[] = {
    FLAG_SKIP,
    {"lease", FLAG_SWITCH, NULL, NULL,
     "keep finished jobs until their queue is saved (on; --no-lease turns it off)"},
    {"critical-warnings w", FLAG_SWITCH, NULL, NULL, NULL},
    FLAGS_END,
};
static const struct flag verify_flags[] = {FLAG_SKIP, FLAGS_END};
static const struct flag replace_flags[] = {
    FLAG_SKIP,
    {"replace", FLAG_SWITCH, NULL, NULL, "replace the streams that have the names of the backup's"},
    {"from-account", FLAG_TEXT, "NAME", NULL, "let --replace use a backup of this other account"},
    FLAG_KEEP,
    FLAG_KEEP_IN,
    FLAG_FORCE,
    FLAGS_END,
};

static int compare_streams(const void *a, const void *b)
{
    return strcmp(((const struct account_stream *)a)->name, ((const struct account_stream *)b)->name);
}

void account_sort(struct account_streams all)
{
    qsort(all.items, all.count, sizeof *all.items, compare_streams);
}

struct account_stream *account_find(struct account_streams all, slice name)
{
    const struct account_stream key = {.name = cli_str(name)};
    return bsearch(&key, all.items, all.count, sizeof key, compare_streams);
}

bool account_skips(slice name)
{
    const char *skipped;
    size_t i = 0;
    while ((skipped = flag_text_at("skip", i)) != NULL && !slice_eq_str(name, skipped))
        i++;
    return skipped != NULL;
}

/* Returns the names of the account's streams. Unlike STREAM.LIST, this includes the streams that are
 * offline. */
static slice stream_names(void)
{
    return api_list(SLICE_LIT("streams"), SLICE_LIT("STREAM.NAMES"), SLICE_LIT("{}"), "streams");
}

/* Returns an object whose keys name the streams that a server has on disk and could not recover. */
static slice failed_streams(void)
{
    return json_get(api_call(SLICE_LIT("streams"), SLICE_LIT("STREAM.NAMES"), SLICE_LIT("{}")), "offline");
}

static void print_step(size_t step, struct account_streams all, const struct account_stream *s, slice result)
{
    output_line("[%zu/%zu] %s: %.*s", step, all.count, s->name, CLI_S(result));
    interrupt_flush_output();
}

static slice format_totals(struct backup_totals t)
{
    return cli_format("%lld messages, %.*s", (long long)t.messages, CLI_S(output_size(t.bytes)));
}

/* ---- backup ---- */

static void refuse_failed_streams(void)
{
    struct json_list names = json_list_new();
    for (struct json_walk w = json_walk_of(failed_streams()); json_next(&w);) {
        if (!account_skips(w.key))
            json_list_add(&names, json_of_text(w.key));
    }
    if (names.count > 0)
        cli_fail(
            CLI_FAILED,
            "nothing was backed up, because the server could not recover these streams (its log says why, "
            "--skip goes on without one, and `midge stream rm` gives one up): %.*s",
            CLI_S(json_get_list(json_list_end(&names), "")));
}

static struct account_streams list_account(void)
{
    refuse_failed_streams();
    slice names = stream_names();
    struct account_streams all = {cli_alloc(json_item_count(names) * sizeof *all.items), 0};
    for (struct json_walk w = json_walk_of(names); json_next(&w);) {
        const char *name = cli_str(json_get_text(w.value, ""));
        slice info;
        if (account_skips(slice_str(name)))
            continue;
        if (!name_is_token(name))
            cli_fail(CLI_FAILED, "the server lists a stream with the invalid name \"%s\"", name);
        if ((info = api_stream_info(name)).len > 0)
            all.items[all.count++] =
                (struct account_stream){.name = name, .config = json_get(info, "config"), .info = info};
    }
    if (all.count == 0)
        cli_fail(CLI_NOT_FOUND, "the account has no streams to back up");
    account_sort(all);
    return all;
}

static void run_account_backup(void)
{
    slice began = json_of_time(0);
    if (!path_exists(operand(0)))
        account_files_refuse_inside(operand(0));
    struct account_streams all = list_account();
    const char *writing = account_files_begin(operand(0));
    size_t step = 0, saved = 0;
    bool has_leases = false;
    const struct account_stream *unleased = NULL;
    account_order_backup(all);
    for (struct account_stream *s; (s = account_order_next(all)) != NULL;) {
        if (api_stream_info(s->name).len == 0) {
            print_step(++step, all, s, SLICE_LIT("was deleted meanwhile"));
            continue;
        }
        /* A mirror needs no backup lease, so take the leases only when the first non-mirror is saved. */
        if (!has_leases && json_get(s->config, "mirror").len == 0) {
            unleased = account_leases_take(all);
            has_leases = true;
        }
        s->directory = path_in(writing, s->name);
        path_check(mkdir(s->directory, 0700) == 0, "create", s->directory);
        account_redrives_before(s);
        struct arena *outer = cli_scope_begin();
        s->backup.totals = backup_save(slice_str(s->name), s->directory, true, s->lease);
        account_leases_release(all, s);
        account_redrives_after(all, s);
        print_step(++step, all, s, format_totals(s->backup.totals));
        cli_scope_end(outer);
        saved++;
    }
    if (saved == 0)
        cli_fail(CLI_NOT_FOUND, "the account has no streams to back up");
    account_files_commit(operand(0), all, began);
    account_leases_warn_if_missing(unleased);
    output_line("Backed up %zu streams to %s", saved, operand(0));
}

/* ---- verify ---- */

static void run_account_verify(void)
{
    struct account_streams all = account_files_open(operand(0));
    slice began = json_get_text(all.items->record, "began");
    for (size_t i = 0; i < all.count; i++) {
        account_files_check(&all.items[i]);
        print_step(i + 1, all, &all.items[i], format_totals(all.items[i].backup.totals));
    }
    output_line("The backup of %zu streams is intact%s", all.count,
                began.len > 0 ? cli_str(cli_format("; it began at %.*s", CLI_S(output_time(began)))) : "");
}

/* ---- restore ---- */

static void choose_config(struct account_stream *s)
{
    s->config = backup_config(&s->backup);
    if (flag_given("cluster"))
        s->backup.cluster = SLICE_EMPTY;
    /* A stream with asynchronous persistence cannot have replicas. */
    if (slice_eq_str(json_get_text(s->config, "persist_mode"), "async"))
        s->config = json_set(s->config, "num_replicas", json_of_int(1));
    if (json_get_int(s->config, "num_replicas") > 1 && connection_info()->cluster.len == 0 &&
        strcmp(settings_get()->api_prefix, "$JS.API") == 0)
        cli_fail(CLI_FAILED, "stream %s needs a cluster for its replicas: use --replicas 1", s->name);
}

/* Sets the `info` of each stream of the backup that exists on the server. The request is retried, because a
 * cluster lists an interrupted restore, and may not reply about that stream until it has abandoned the
 * restore. */
static void find_existing(struct account_streams all)
{
    for (struct json_walk w = json_walk_of(stream_names()); json_next(&w);) {
        struct account_stream *s = account_find(all, json_get_text(w.value, ""));
        if (s == NULL)
            continue;
        slice reply = api_try_through_outage(cli_format("STREAM.INFO.%s", s->name), SLICE_EMPTY);
        /* A stream that a standalone server could not recover counts as absent: a restore moves it away. */
        bool has_failed = api_error(reply) == API_STREAM_OFFLINE_REASON && failed_streams().len > 0;
        s->info = api_error(reply) == API_STREAM_NOT_FOUND || has_failed ? SLICE_EMPTY : reply;
        if (api_error(s->info) == API_STREAM_OFFLINE_REASON &&
            replaced_are_kept()) /* An offline stream cannot be backed up before it is replaced. */
            api_check(s->info, cli_format("nothing was restored, because stream %s exists", s->name));
        s->backup.sought = (uint64_t)json_get_int(s->info, "state.first_seq");
    }
}

/* Fails if the backup has a stream that the server could not recover. A restore would make the server move
 * that stream's files aside. */
static void refuse_replacing_failed(struct account_streams all)
{
    struct json_list names = json_list_new();
    for (struct json_walk w = json_walk_of(failed_streams()); json_next(&w);) {
        if (account_find(all, w.key) != NULL && !api_lacks_directory(w.value))
            json_list_add(&names, json_of_text(w.key));
    }
    if (names.count > 0)
        cli_fail(
            CLI_FAILED,
            "nothing was restored, because the server has files of these streams that it could not recover "
            "(--skip keeps one, and --replace sets the others aside): %.*s",
            CLI_S(json_get_list(json_list_end(&names), "")));
}

/* Returns whether the stream is an MQTT stream that has never had a message on the server, but has in the
 * backup. The MQTT broker creates such empty streams when it starts, so they can be deleted. */
static bool is_unused_by_mqtt(const struct account_stream *s)
{
    return s->info.len > 0 && slice_starts(slice_str(s->name), SLICE_LIT("$MQTT_")) &&
           json_get_int(s->info, "state.last_seq") == 0 && s->backup.totals.last_seq > 0;
}

static void delete_unused(struct account_streams all)
{
    for (struct account_stream *s = all.items; s < all.items + all.count; s++) {
        if (is_unused_by_mqtt(s)) /* The stream may have received a message while the backup was checked. */
            s->info = api_stream_info(s->name);
        if (!is_unused_by_mqtt(s))
            continue;
        api_call(cli_format("stream %s", s->name), cli_format("STREAM.DELETE.%s", s->name), SLICE_EMPTY);
        s->info = SLICE_EMPTY;
    }
}

/* Returns whether an earlier restore of this backup has created the existing stream. Such a stream was
 * created after the backup, and any of its messages that predate its creation come from the backup. It may
 * have stored and removed messages since. */
static bool is_already_restored(const struct account_stream *s)
{
    const struct stream_backup *b = &s->backup;
    slice state = json_get(s->info, "state");
    int64_t created = json_get_time(s->info, "created"), last = json_get_int(state, "last_seq");
    bool ends_earlier = json_get_time(state, "last_ts") < created;
    bool is_mirror = json_get(s->config, "mirror").len > 0;
    if (created <= json_get_time(b->state, "last_ts") || created <= json_get_time(s->record, "began") ||
        last < b->totals.last_seq || (last > b->totals.last_seq && ends_earlier && !is_mirror) ||
        !slice_eq(json_get_list(s->info, "config.subjects"), json_get_list(s->config, "subjects")))
        return false;
    bool overlaps =
        json_get_int(state, "messages") > 0 && json_get_int(state, "first_seq") <= b->totals.last_seq;
    bool matches = overlaps ? json_get_time(state, "first_ts") == b->sought_time
                            : b->totals.messages == 0 || ends_earlier;
    return matches && backup_missing_consumer(b, b->name).len == 0;
}

static bool may_have_expired_messages(const struct account_stream *s)
{
    int64_t age = json_get_int(s->config, "max_age");
    return json_get_bool(s->config, "allow_msg_ttl") ||
           (age > 0 && s->backup.time_before > 0 &&
            json_get_time(s->info, "ts") - s->backup.time_before >= age);
}

/* Fails if a stream of the backup exists, unless an earlier attempt has restored it with all its messages. A
 * work queue or interest stream may lack messages if a restored mirror or source consumes it. So may a stream
 * whose messages may have expired, if the earlier attempt is unfinished. */
static void refuse_existing_streams(struct account_streams all)
{
    bool unfinished = false;
    for (size_t i = 0; i < all.count; i++)
        unfinished |= all.items[i].info.len == 0 || is_unused_by_mqtt(&all.items[i]);
    struct json_list names = json_list_new();
    for (const struct account_stream *s = all.items; s < all.items + all.count; s++) {
        bool has_fewer = json_get_int(s->info, "state.messages") < s->backup.totals.messages &&
                         !account_is_drained_by_other_stream(all, s);
        if (s->info.len > 0 && !is_unused_by_mqtt(s) &&
            (!is_already_restored(s) || (has_fewer && !(unfinished && may_have_expired_messages(s)))))
            json_list_add(&names, json_of_text(s->backup.name));
    }
    if (names.count > 0)
        cli_fail(CLI_FAILED,
                 "nothing was restored, because these streams exist (--skip keeps one, and --replace deletes "
                 "the others): %.*s",
                 CLI_S(json_get_list(json_list_end(&names), "")));
}

/* Fails if a --skip names no known stream. With a mistyped name, --replace would delete the stream that was
 * to be kept. */
static void check_skipped(const char *directory, struct account_streams all)
{
    const char *name;
    for (size_t i = 0; (name = flag_text_at("skip", i)) != NULL; i++) {
        bool known = name_is_token(name) && path_exists(path_in(directory, name));
        /* The skipped stream's directory may be lost, so the other streams' records are searched too. */
        for (size_t k = 0; !known && k < all.count; k++)
            known = name[0] != '\0' && slice_eq_str(json_get_text(all.items[k].record, "next"), name);
        for (struct json_walk w = json_walk_of(stream_names()); !known && json_next(&w);)
            known = slice_eq_str(json_get_text(w.value, ""), name);
        if (!known && json_get_key(failed_streams(), slice_str(name)).len == 0)
            cli_fail(CLI_NOT_FOUND,
                     "--skip %s names no stream of the backup or the account; nothing was changed", name);
    }
}

/* Fails if --replace would overwrite existing streams with another account's backup. Backups made by the
 * `nats` tool or by release 0.6.0 do not name their account, and so pass. */
static void refuse_replace_from_other_account(struct account_streams all)
{
    slice theirs = json_get_text(all.items->record, "account"), own = account_files_target_account_name();
    bool replaces = false;
    if (theirs.len == 0 || slice_eq(theirs, own) ||
        (flag_given("from-account") && slice_eq_str(theirs, flag_text("from-account"))))
        return;
    for (size_t i = 0; i < all.count; i++)
        replaces |= all.items[i].info.len > 0;
    for (struct json_walk w = json_walk_of(failed_streams()); json_next(&w);)
        replaces |= account_find(all, w.key) != NULL;
    if (replaces)
        cli_fail(CLI_FAILED,
                 "nothing was replaced, because the backup is of account %.*s, and this login is of %.*s; if "
                 "that is intended, add --from-account '%.*s'",
                 CLI_S(theirs), CLI_S(own.len > 0 ? own : SLICE_LIT("an unknown one")), CLI_S(theirs));
}

static bool is_origin_outside_backup(struct account_streams all, slice origin)
{
    return json_get_text(origin, "external.api").len > 0 ||
           account_find(all, json_get_text(origin, "name")) == NULL;
}

/* Returns whether the stream mirrors or sources a stream outside the backup. A stream that is restored with
 * all its origins takes from them only what it would have taken before. */
static bool has_origin_outside_backup(struct account_streams all, const struct account_stream *s)
{
    slice mirror = json_get(s->config, "mirror");
    bool outside = mirror.len > 0 && is_origin_outside_backup(all, mirror);
    for (struct json_walk w = json_walk_of(json_get(s->config, "sources")); json_next(&w);)
        outside |= is_origin_outside_backup(all, w.value);
    return outside;
}

static void run_account_restore(void)
{
    struct account_streams all = account_files_open(operand(0));
    size_t step = 0, restored = 0;
    if (flag_on("replace"))
        check_skipped(operand(0), all);
    else
        refuse_replacing_failed(all);
    find_existing(all);
    if (flag_on("replace"))
        refuse_replace_from_other_account(all);
    for (size_t i = 0; i < all.count; i++) {
        choose_config(&all.items[i]);
        account_files_check(&all.items[i]);
    }
    for (const struct account_stream *s = all.items; s < all.items + all.count; s++) {
        if (has_origin_outside_backup(all, s))
            stream_confirm_creation("restore", cli_format("stream %s", s->name), s->config, s->backup.state);
    }
    bool deleted = flag_on("replace") && account_delete_existing(all, operand(0));
    for (size_t i = 0; deleted && i < all.count; i++)
        all.items[i].backup.room_expected_until = cli_now() + BACKUP_USAGE_DELAY;
    refuse_existing_streams(all);
    delete_unused(all);
    refuse_existing_streams(all);
    account_order_restore(all);
    for (const struct account_stream *s; (s = account_order_next(all)) != NULL;) {
        struct arena *outer = cli_scope_begin();
        /* A broker has created this stream at its start, and the backup has nothing to add. */
        bool is_ready = s->info.len > 0 && slice_starts(slice_str(s->name), SLICE_LIT("$MQTT_")) &&
                        s->backup.totals.last_seq == 0;
        restored += s->info.len == 0 || is_ready;
        print_step(++step, all, s,
                   is_ready ? SLICE_LIT("0 messages")
                   : s->info.len > 0
                       ? cli_format("was restored already, and has %lld messages",
                                    (long long)json_get_int(s->info, "state.messages"))
                       : cli_format("%lld messages", (long long)backup_restore(&s->backup, s->config, true)));
        cli_scope_end(outer);
    }
    replaced_drop();
    output_line("Restored %zu streams from %s", restored, operand(0));
}

const struct command account_commands[] = {
    {"info nfo", "", run_account_info, account_info_flags, NULL,
     "Show the user, the server, and the use and limits of JetStream.", NULL},
    {"backup snapshot", "DIRECTORY", run_account_backup, backup_flags, save_flags,
     "Back up all streams, buckets, consumers and MQTT sessions.", NULL},
    {"verify", "DIRECTORY", run_account_verify, verify_flags, NULL, "Check such a backup, without a server.",
     NULL},
    {"restore", "DIRECTORY", run_account_restore, restore_flags, replace_flags,
     "Create the streams of such a backup.", NULL},
    COMMANDS_END,
};
