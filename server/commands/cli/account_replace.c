/* Deletes the streams that `account restore --replace` replaces, after all checks that a client can make. */
#include "server/commands/cli/account.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/replaced.h"

#define UNCHANGED "no stream was deleted"

enum { API_MAX_STREAMS = 10027, API_SUBJECTS_OVERLAP = 10065 };

/* Fails if the server would refuse the stream's restore, without restoring anything. A server validates a
 * restore before it refuses a name that is in use. For a free name the request is empty, and tests only the
 * permission. Errors about space and subjects are ignored, because these may belong to streams that are about
 * to be deleted. */
static void check_request(const struct account_stream *s)
{
    cli_add_to_failure(
        UNCHANGED " (under hardening.check_targets, only a user without publish restrictions can restore)");
    slice reply = api_try(cli_format("STREAM.RESTORE.%s", s->name),
                          s->info.len > 0 ? backup_request(&s->backup, s->config) : SLICE_EMPTY);
    int64_t error = api_error(reply);
    cli_add_to_failure(UNCHANGED);
    if (s->info.len > 0 && error != API_NAME_IN_USE && error != API_MAX_STREAMS &&
        error != API_SUBJECTS_OVERLAP && !backup_lacks_room(reply))
        api_check(reply, cli_format("stream %s", s->name));
    connection_publish(cli_format("$JS.SNAPSHOT.RESTORE.%s.check", s->name), SLICE_EMPTY, SLICE_EMPTY,
                       SLICE_EMPTY);
    connection_flush();
}

static void check_subjects(struct account_streams all, const struct account_stream *s)
{
    for (struct json_walk subject = json_walk_of(json_get(s->config, "subjects")); json_next(&subject);) {
        slice owners = api_list(SLICE_LIT("streams"), SLICE_LIT("STREAM.NAMES"),
                                json_set(SLICE_LIT("{}"), "subject", subject.value), "streams");
        for (struct json_walk w = json_walk_of(owners); json_next(&w);) {
            if (account_find(all, json_get_text(w.value, "")) == NULL)
                cli_fail(CLI_FAILED, "stream %s: its subject %.*s overlaps with stream %.*s", s->name,
                         CLI_S(subject.value), CLI_S(w.value));
        }
    }
}

/* Returns the account's JetStream info, or an empty slice if the user may not read it. */
static slice account_info(void)
{
    struct nats_message m;
    connection_expect_denial(true);
    bool known = connection_request(api_subject(SLICE_LIT("INFO")), SLICE_EMPTY, SLICE_EMPTY, &m,
                                    connection_deadline()) &&
                 m.status == 0;
    connection_expect_denial(false);
    if (!known)
        cli_note("warning: the account's limits are not checked, because this user cannot read $JS.API.INFO");
    return known ? api_check(m.payload, SLICE_LIT("the limits of the account")) : SLICE_EMPTY;
}

/* Fails if `needed` exceeds the account's limit `key`, which `copies` replicas share. */
static void check_limit(const struct account_stream *s, slice limits, const char *key, int64_t needed,
                        int64_t copies)
{
    int64_t most = json_get_int(limits, key);
    if (most > 0 && needed > most / copies)
        cli_fail(CLI_FAILED, "stream %s exceeds the account's %s of %lld", s->name, key, (long long)most);
}

static void check_limits(const struct account_stream *s, slice account)
{
    int64_t replicas = json_get_int(s->config, "num_replicas");
    replicas = replicas > 1 ? replicas : 1;
    slice tier = json_get(account, cli_str(cli_format("tiers.R%lld", (long long)replicas)));
    slice limits = json_get(tier.len > 0 ? tier : account, "limits");
    const char *room =
        slice_eq_str(json_get_text(s->config, "storage"), "memory") ? "max_memory" : "max_storage";
    check_limit(s, limits, room, json_get_int(s->backup.state, "bytes"), tier.len > 0 ? 1 : replicas);
    check_limit(s, limits, room, json_get_int(s->config, "max_bytes"), tier.len > 0 ? 1 : replicas);
    check_limit(s, limits, "max_consumers", s->backup.consumer_count, 1);
    check_limit(s, limits, "max_ack_pending", s->backup.max_ack_pending, 1);
}

/* A mirror outside the backup stays as it is. It stops if it has copied more than its restored origin has. */
static void warn_of_mirrors(struct account_streams all)
{
    slice names = api_list(SLICE_LIT("streams"), SLICE_LIT("STREAM.NAMES"), SLICE_LIT("{}"), "streams");
    for (struct json_walk w = json_walk_of(names); json_next(&w);) {
        slice name = json_get_text(w.value, "");
        if (account_find(all, name) != NULL)
            continue;
        slice info = api_optional(api_subject(cli_format("STREAM.INFO.%.*s", CLI_S(name))), SLICE_EMPTY);
        const struct account_stream *origin = account_find(all, json_get_text(info, "config.mirror.name"));
        if (origin != NULL && json_get_text(info, "config.mirror.external.api").len == 0 &&
            json_get_int(info, "state.last_seq") > origin->backup.totals.last_seq)
            cli_note("warning: mirror %.*s will stop, because it is not restored and its origin %s goes back "
                     "to sequence %lld; save what only the mirror has, then delete it and create it again",
                     CLI_S(name), origin->name, (long long)origin->backup.totals.last_seq);
    }
}

/* All streams are deleted before the first restore, because deleting a mirror or sourcing stream deletes its
 * consumer on the origin. */
bool account_delete_existing(struct account_streams all, const char *directory)
{
    size_t count = 0;
    int64_t messages = 0;
    for (size_t i = 0; i < all.count; i++) {
        count += all.items[i].info.len > 0;
        messages = api_sum(messages, json_get_int(all.items[i].info, "state.messages"));
    }
    if (count == 0)
        return false;
    slice account = account_info();
    for (const struct account_stream *s = all.items; s < all.items + all.count; s++) {
        struct arena *outer = cli_scope_begin();
        check_request(s);
        check_subjects(all, s);
        check_limits(s, account);
        cli_scope_end(outer);
    }
    cli_add_to_failure(NULL);
    warn_of_mirrors(all);
    question_confirm("delete %zu streams with their %lld messages and their consumers", count,
                     (long long)messages);
    replaced_save(all, directory, true);
    for (struct account_stream *s = all.items; s < all.items + all.count; s++) {
        if (s->info.len == 0)
            continue;
        api_call(cli_format("stream %s", s->name), cli_format("STREAM.DELETE.%s", s->name), SLICE_EMPTY);
        cli_add_to_failure(
            replaced_are_kept() ? NULL : "streams have been deleted, so remove the cause and restore again");
        output_line("Deleted stream %s", s->name);
        interrupt_flush_output();
        s->info = SLICE_EMPTY;
    }
    return true;
}
