/* Orders the requests for one stream and its consumers, so that no state between them is refused, or removes
 * messages that the file's end state keeps. */
#include "base/array.h"
#include "server/commands/cli/declare/declare_private.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/stream_change.h"

static struct item **append(struct item **end, struct item *step)
{
    step->ordered = true;
    step->next_step = NULL;
    *end = step;
    return &step->next_step;
}

/* Appends a request that takes an item only part of the way, unless that changes nothing. */
static struct item **append_partial(struct item **end, const struct item *item, slice config)
{
    struct item *step = cli_alloc(sizeof *step);
    *step = (struct item){.kind = item->kind,
                          .name = item->name,
                          .stream = item->stream,
                          .declared = item->declared,
                          .places = item->places,
                          .info = item->info,
                          .wanted = config,
                          .partial = true};
    if (item->info.len == 0)
        return append(end, step);
    step->changes = config_compare(&(struct config_kind){.is_consumer = item->kind == ITEM_CONSUMER},
                                   json_get(item->info, "config"), config);
    return step->changes.count > 0 ? append(end, step) : end;
}

/* Returns whether an existing stream may get messages that it did not get before, or under other subjects. */
static bool gains_messages(const struct item *s)
{
    slice gained =
        subjects_outside(json_get(s->changes.after, "subjects"), json_get(s->changes.before, "subjects"));
    bool gains = json_item_count(gained) > 0;
    for (struct json_walk w = json_walk_of(s->changes.list); json_next(&w);) {
        slice field = json_get_text(w.value, "field");
        gains =
            gains || slice_eq_str(field, "sources") || slice_starts(field, SLICE_LIT("subject_transform"));
    }
    return gains;
}

/* Returns the stream's present configuration with only the changes that its consumers can depend on. */
static slice config_for_consumers_only(const struct item *s)
{
    slice config = json_get(s->info, "config");
    for (slice rest = SLICE_LIT("consumer_limits max_consumers num_replicas placement metadata");
         rest.len > 0;) {
        slice field = cli_split(&rest, ' ');
        config = json_set_key(config, field, json_get_key(s->wanted, field));
    }
    return config;
}

/* Returns the stream's new configuration without the changes that must wait until its consumers are
 * updated. */
static slice config_before_consumers(const struct item *s)
{
    static const char *const limits[] = {"consumer_limits.max_ack_pending",
                                         "consumer_limits.inactive_threshold", "num_replicas"};
    slice config = s->wanted, before = json_get(s->info, "config");
    if (s->planned.retention == RETENTION_INTEREST)
        config = gains_messages(s) ? config_for_consumers_only(s)
                                   : json_set(config, "retention", json_get(before, "retention"));
    for (size_t i = 0; i < countof(limits); i++) {
        int64_t was = json_get_int(before, limits[i]), is = json_get_int(config, limits[i]);
        if (is > 0 && (was <= 0 || is < was) && (i < 2 || s->planned.retention == RETENTION_LIMITS))
            config = json_set(config, limits[i], json_get(before, limits[i]));
    }
    return config;
}

/* Returns the consumer's new configuration with its old filters too. No filter may contain another. */
static slice config_with_old_filters_too(const struct item *c)
{
    slice next = subjects_filters_of(c->wanted),
          kept = subjects_outside(subjects_filters_of(json_get(c->info, "config")), next);
    struct json_list all = json_list_new();
    if (json_item_count(kept) == 0)
        return SLICE_EMPTY;
    for (int side = 0; side < 2; side++) {
        for (struct json_walk w = json_walk_of(side == 0 ? kept : subjects_outside(next, kept));
             json_next(&w);)
            json_list_add(&all, w.value);
    }
    return item_merge(c->wanted, json_set(SLICE_LIT("{}"), "filter_subjects", json_list_end(&all)));
}

/* Appends the steps for the consumers of an interest stream. All interest is added before any is removed, so
 * that no message loses its last consumer in between. */
static struct item **order_by_interest(struct item **end, const struct item *s)
{
    size_t narrowing = 0;
    for (struct item *c = s->consumers; c != NULL; c = c->next) {
        if (c->info.len == 0 || c->changes.count == 0 || config_with_old_filters_too(c).len == 0)
            end = append(end, c);
        else
            narrowing++;
    }
    for (struct item *c = s->consumers; c != NULL && narrowing > 1; c = c->next)
        end = c->ordered ? end : append_partial(end, c, config_with_old_filters_too(c));
    for (struct item *c = s->consumers; c != NULL; c = c->next)
        end = c->ordered ? end : append(end, c);
    return end;
}

bool item_is_other_and_unordered(const void *other, const void *item)
{
    return other != item && !((const struct item *)other)->ordered;
}

static bool awaits_filter(const struct item *c, struct owned_subjects *held)
{
    return item_is_changed(c) && owned_subjects_find(held, subjects_filters_of(c->wanted),
                                                     item_is_other_and_unordered, c, NULL) != NULL;
}

/* Appends the steps for the consumers of a work queue, where one consumer must give up a subject before
 * another takes it. */
static struct item **order_in_work_queue(struct item **end, const struct item *s)
{
    struct owned_subjects held = {.index.count = 0};
    for (const struct item *c = s->consumers; c != NULL; c = c->next) {
        if (c->changes.count > 0)
            owned_subjects_add(&held, subjects_filters_of(json_get(c->info, "config")), c);
    }
    for (struct item **before = NULL; before != end;) {
        before = end;
        for (struct item *c = s->consumers; c != NULL; c = c->next)
            end = c->ordered || awaits_filter(c, &held) ? end : append(end, c);
    }
    for (const struct item *c = s->consumers; c != NULL; c = c->next) {
        if (!c->ordered)
            item_refuse(
                c, SLICE_EMPTY,
                SLICE_LIT("consumers of a work queue cannot swap subjects in one step; first give one "
                          "of them another filter"));
    }
    return end;
}

/* Returns the configuration with which a new interest stream drops no message before its consumers exist. A
 * mirror cannot be added later, so such a stream has limits retention until then. */
static slice config_of_prepared(const struct item *s, bool (*is_taken)(slice subject))
{
    slice config = stream_config_undo_sealing(s->wanted), placeholder = item_placeholder(s);
    if (s->planned.has_mirror || is_taken(placeholder))
        return json_set(config, "retention", SLICE_LIT("\"limits\""));
    for (slice rest = SLICE_LIT("sources subject_transform republish"); rest.len > 0;)
        config = json_set_key(config, cli_split(&rest, ' '), SLICE_EMPTY);
    return json_set(config, "subjects", json_push(SLICE_EMPTY, json_of_text(placeholder)));
}

struct item **declared_preparation(struct item **end, struct item *s, bool (*is_taken)(slice subject))
{
    if (s->prepared || s->info.len > 0 || s->consumers == NULL || s->planned.retention != RETENTION_INTEREST)
        return end;
    s->prepared = true;
    end = append_partial(end, s, config_of_prepared(s, is_taken));
    for (struct item *c = s->consumers; c != NULL; c = c->next)
        end = append(end, c);
    return end;
}

struct item **declared_steps(struct item **end, struct item *s)
{
    if (s->prepared)
        return append(end, s);
    bool consumers_change = false;
    for (const struct item *c = s->consumers; c != NULL; c = c->next)
        consumers_change = consumers_change || item_is_changed(c);
    bool waits =
        consumers_change && s->info.len > 0 && !slice_eq(config_before_consumers(s), s->wanted) &&
        config_compare(&(struct config_kind){.is_consumer = false}, config_before_consumers(s), s->wanted)
                .count > 0;
    end = waits ? append_partial(end, s, config_before_consumers(s)) : append(end, s);
    if (s->planned.retention == RETENTION_WORKQUEUE) {
        end = order_in_work_queue(end, s);
    } else if (s->present.retention == RETENTION_INTEREST) {
        end = order_by_interest(end, s);
    } else {
        for (struct item *c = s->consumers; c != NULL; c = c->next)
            end = append(end, c);
    }
    return waits ? append(end, s) : end;
}
