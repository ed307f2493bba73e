/* Checks a stream's consumers, each alone and all together. */
#include "base/array.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/declare/declare_private.h"
#include "server/commands/cli/json.h"

#include <stdlib.h>

static const char *const inherited[] = {"max_ack_pending", "inactive_threshold"};

static int64_t limit_of(const struct item *stream, const char *field)
{
    return json_get_int(json_get(stream->changes.after, "consumer_limits"), field);
}

static slice setting_of(slice config, slice key)
{
    return json_get_key(json_get(config, "metadata"), key);
}

/* Returns the metadata that the stream would give a new consumer of this name and ack policy. */
static slice settings_offered(const struct item *c, slice stream)
{
    return json_get(config_inherit(stream, json_set(c->wanted, "metadata", SLICE_EMPTY)), "metadata");
}

/* Gives an existing consumer the `midge.` settings that the file declares on its stream, as a new one would
 * get them. A server does not replace the values that a consumer has inherited earlier. */
static void follow_stream_settings(struct item *c, const struct item *stream)
{
    const slice planned = stream->changes.after, offered = settings_offered(c, planned),
                to_all = settings_offered(c, json_set(planned, "metadata.midge.consumers", SLICE_EMPTY));
    for (struct json_walk w = json_walk_of(to_all); json_next(&w);) {
        slice own = setting_of(c->declared, w.key);
        if (setting_of(stream->declared, w.key).len == 0 ||
            (own.len > 0 && !(slice_eq_str(w.key, "midge.expire_after") && slice_eq_str(own, "\"auto\""))))
            continue;
        if (offered.len > 0)
            c->wanted = json_set(c->wanted, "metadata",
                                 json_set_key(json_get(c->wanted, "metadata"), w.key, w.value));
        else if (own.len == 0 && setting_of(c->wanted, w.key).len > 0)
            cli_note("warning: %.*s keeps its %.*s, although the stream's midge.consumers omits it; "
                     "`midge consumer edit --metadata %.*s=` removes it",
                     CLI_S(item_title(c)), CLI_S(w.key), CLI_S(w.key));
    }
}

/* Plans and checks the change of one consumer. With each update a consumer inherits the stream's
 * consumer_limits and `midge.` settings that it lacks. The inherited values are set explicitly, so that they
 * show as changes. */
static void check_consumer(struct item *c, const struct item *stream)
{
    const struct config_kind kind = {.is_consumer = true, .stream = stream->changes.after},
                             own = {.is_consumer = true,
                                    .stream = json_set(kind.stream, "consumer_limits", SLICE_EMPTY)};
    bool inherits = c->info.len > 0 && !api_is_go_server();
    c->wanted = item_wanted(c, c->declared);
    if (inherits)
        follow_stream_settings(c, stream);
    item_compare(c, &own);
    if (inherits && item_is_changed(c)) {
        c->wanted = config_inherit(kind.stream, c->wanted);
        item_compare(c, &own);
    }
    for (size_t i = 0; i < countof(inherited) && item_is_changed(c); i++) {
        if (limit_of(stream, inherited[i]) > 0 && json_get_int(c->wanted, inherited[i]) == 0) {
            c->wanted = json_set(c->wanted, inherited[i], json_of_int(limit_of(stream, inherited[i])));
            item_compare(c, &own);
        }
    }
    item_check(c, &kind);
    if (c->info.len > 0 && json_get_text(c->info, "config.durable_name").len == 0)
        item_refuse(c, SLICE_EMPTY, SLICE_LIT("an ephemeral consumer has this name"));
    if (item_is_changed(c) && api_needs_midge(c->wanted))
        item_refuse(c, SLICE_LIT("metadata"),
                    SLICE_LIT("ordering by key and dead letters need a midge server"));
    if (c->changes.count > 0)
        c->risks = risks_of_consumer(&c->changes, c->info, json_get_text(stream->changes.after, "retention"));
}

static void check_in_work_queue(const struct item *c, struct owned_subjects *filters)
{
    slice field =
        slice_str(json_get(c->declared, "filter_subject").len > 0 ? "filter_subject" : "filter_subjects");
    if (slice_eq_str(json_get_text(c->wanted, "ack_policy"),
                     "flow_control")) /* It feeds a mirror or source. */
        return;
    if (c->info.len == 0 && !slice_eq_str(json_get_text(c->changes.after, "deliver_policy"), "all"))
        item_refuse(c, SLICE_LIT("deliver_policy"), SLICE_LIT("a consumer of a work queue must deliver all"));
    if (c->info.len == 0 && !slice_eq_str(json_get_text(c->changes.after, "ack_policy"), "explicit"))
        item_refuse(c, SLICE_LIT("ack_policy"), SLICE_LIT("a consumer of a work queue needs explicit acks"));
    const struct item *other =
        item_is_changed(c)
            ? owned_subjects_find(filters, subjects_filters_of(c->wanted), subject_owner_differs, c, NULL)
            : NULL;
    if (other != NULL)
        item_refuse(c, field,
                    cli_format("in a work queue its filter must not overlap with that of %s", other->name));
}

/* Fails if a listed consumer exceeds a changed consumer_limits value of the stream. Returns the number of
 * consumers in the list. */
static int64_t check_limits(const struct item *stream, const struct item *consumers)
{
    int64_t count = 0;
    for (const struct item *c = consumers; c != NULL; c = c->next, count++) {
        for (size_t i = 0; i < countof(inherited); i++) {
            int64_t limit = limit_of(stream, inherited[i]);
            if (limit > 0 && json_get_int(c->wanted, inherited[i]) > limit &&
                limit != json_get_int(json_get(stream->changes.before, "consumer_limits"), inherited[i]))
                item_refuse(stream, SLICE_LIT("consumer_limits"),
                            cli_format("its consumer %s has a higher %s", c->name, inherited[i]));
        }
    }
    return count;
}

/* Sets the `info` of the declared consumers that exist. Returns a list of the stream's undeclared consumers,
 * without those of mirrors and sources. */
static struct item *find_existing(const struct item *stream)
{
    static struct names declared;
    struct item *omitted = NULL;
    bool matters =
        stream->info.len > 0 && (stream->consumers != NULL || stream->changes.count > 0 || flag_on("check"));
    for (struct item *c = stream->consumers; c != NULL; c = c->next)
        item_index(&declared, c->name, c);
    for (struct json_walk w = json_walk_of(matters ? item_infos(stream->stream) : SLICE_EMPTY);
         json_next(&w);) {
        slice name = json_get_text(w.value, "name"), config = json_get(w.value, "config");
        struct item *c = names_get(&declared, name);
        if (c != NULL) {
            c->info = w.value;
        } else if (!json_get_bool(config, "direct") && !json_get_bool(config, "sourcing")) {
            c = cli_alloc(sizeof *c);
            *c = (struct item){.next = omitted,
                               .kind = ITEM_CONSUMER,
                               .name = cli_str(name),
                               .stream = stream->stream,
                               .wanted = config};
            omitted = c;
        }
    }
    free(declared.items);
    memset(&declared, 0, sizeof declared);
    return omitted;
}

void declared_check_consumers(struct item *stream)
{
    stream->omitted = find_existing(stream);
    const struct item *omitted = stream->omitted, *created = NULL;
    struct owned_subjects filters = {.index.count = 0};
    bool is_queue = stream->planned.retention == RETENTION_WORKQUEUE;
    for (struct item *c = stream->consumers; c != NULL; c = c->next) {
        check_consumer(c, stream);
        created = c->info.len == 0 ? c : created;
    }
    for (int side = 0; side < 2 && is_queue; side++) {
        for (const struct item *c = side == 0 ? stream->consumers : omitted; c != NULL; c = c->next)
            owned_subjects_add(&filters, subjects_filters_of(c->wanted), c);
    }
    for (const struct item *c = stream->consumers; c != NULL && is_queue; c = c->next)
        check_in_work_queue(c, &filters);
    int64_t count = check_limits(stream, stream->consumers) + check_limits(stream, omitted);
    if (created != NULL && stream->planned.max_consumers > 0 && count > stream->planned.max_consumers)
        item_refuse(created, SLICE_EMPTY,
                    cli_format("the stream would have %lld consumers, more than its max_consumers",
                               (long long)count));
}
