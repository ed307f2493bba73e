/* Compares the items of a file with the server, checks every change, and orders the streams. */
#include "base/names.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/declare/copies.h"
#include "server/commands/cli/declare/declare_private.h"
#include "server/commands/cli/declare/mistakes.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/stream_change.h"

static struct names streams;                   /* All streams by name, from the file and from the server. */
static struct item *omitted;                   /* the server's streams that the file does not have */
static struct owned_subjects planned_subjects; /* The subjects of all streams after the changes. */
static struct owned_subjects held_subjects;    /* The present subjects of the streams that change. */
static bool is_partial_view; /* The user may not list streams, so only those of the file are known. */

static void parse(slice json, struct stream_config *into)
{
    struct js_failure f;
    stream_config_free(into);
    if (json.len > 0 && !stream_config_read(json, false, into, &f))
        cli_fail(CLI_FAILED, "stream %.*s: %s", CLI_S(json_get_text(json, "name")), f.text);
}

static const struct stream_config *find_planned(void *, slice name)
{
    const struct item *item = names_get(&streams, name);
    return item != NULL ? &item->planned : NULL;
}

static void check_stream(struct item *s)
{
    const struct config_kind kind = {.find = find_planned};
    item_compare(s, &kind);
    item_check(s, &kind);
    parse(s->changes.after, &s->planned);
    if (item_is_changed(s) && s->planned.num_replicas > 1 && api_is_single_server())
        item_refuse(s, SLICE_LIT("num_replicas"), SLICE_LIT("more than one replica needs a cluster"));
    slice ignored = stream_ignored_setting(json_get(s->info, "config"), s->wanted);
    if (ignored.len > 0)
        item_refuse(s, SLICE_LIT("metadata"), ignored);
    declared_check_consumers(s);
}

/* Implements risks_planned_filters. The subjects that an existing consumer gains are left out, because it
 * does not go back for their older jobs. */
static slice planned_filters(slice stream)
{
    const struct item *s = names_get(&streams, stream);
    struct json_list all = json_list_new();
    bool differs = false;
    if (s == NULL || s->planned.retention != RETENTION_WORKQUEUE)
        return SLICE_EMPTY;
    for (int side = 0; side < 2; side++) {
        for (const struct item *c = side == 0 ? s->consumers : s->omitted; c != NULL; c = c->next) {
            slice filters = subjects_filters_of(c->wanted),
                  old = subjects_filters_of(json_get(c->info, "config"));
            bool narrows = c->info.len > 0 && risks_filter_narrows(&c->changes);
            differs = differs || narrows || (side == 0 && c->info.len == 0);
            if (c->info.len > 0)
                filters = narrows ? subjects_outside(filters, subjects_outside(filters, old)) : old;
            for (struct json_walk w = json_walk_of(filters); json_next(&w);)
                json_list_add(&all, w.value);
        }
    }
    return differs ? json_list_end(&all) : SLICE_EMPTY;
}

/* Asks the server which streams outside the file take the stream's new subjects. */
static void check_unlisted_subjects(const struct item *s)
{
    slice gained =
        subjects_outside(json_get(s->changes.after, "subjects"), json_get(s->info, "config.subjects"));
    for (struct json_walk w = json_walk_of(gained); json_next(&w);) {
        slice reply = api_optional(api_subject(SLICE_LIT("STREAM.NAMES")),
                                   json_set(SLICE_LIT("{}"), "subject", w.value));
        if (reply.len == 0 || api_error(reply) != 0) {
            cli_note("%.*s: this user cannot check whether another stream has its new subjects",
                     CLI_S(item_title(s)));
            return;
        }
        for (struct json_walk name = json_walk_of(json_get(reply, "streams")); json_next(&name);) {
            if (names_get(&streams, json_get_text(name.value, "")) == NULL)
                item_refuse(s, SLICE_LIT("subjects"),
                            cli_format("the subject %.*s overlaps with stream %.*s",
                                       CLI_S(json_get_text(w.value, "")),
                                       CLI_S(json_get_text(name.value, ""))));
        }
    }
}

static void check_subjects(const struct item *s)
{
    slice subject = SLICE_EMPTY;
    const struct item *other =
        item_is_changed(s) ? owned_subjects_find(&planned_subjects, json_get(s->changes.after, "subjects"),
                                                 subject_owner_differs, s, &subject)
                           : NULL;
    if (other != NULL)
        item_refuse(
            s, SLICE_LIT("subjects"),
            cli_format("the subject %.*s overlaps with %.*s", CLI_S(subject), CLI_S(item_title(other))));
    if (is_partial_view)
        check_unlisted_subjects(s);
}

/* Returns the name of the i-th source or, for `i` equal to their number, of the mirror's origin. The name is
 * empty for an external origin. */
static slice origin_of(const struct item *s, size_t i)
{
    const struct stream_source *from =
        i < s->planned.sources.count ? stream_config_source(&s->planned, i) : &s->planned.mirror;
    return from->has_external ? SLICE_EMPTY : from->name;
}

static bool awaits_origin(const struct item *s)
{
    for (size_t i = 0; i <= s->planned.sources.count; i++) {
        const struct item *origin = names_get(&streams, origin_of(s, i));
        if (origin != NULL && origin != s && !origin->ordered)
            return true;
    }
    return false;
}

static bool is_absent(slice name)
{
    return names_get(&streams, name) == NULL &&
           (!is_partial_view ||
            api_error(api_optional(api_subject(cli_format("STREAM.INFO.%.*s", CLI_S(name))), SLICE_EMPTY)) ==
                API_STREAM_NOT_FOUND);
}

/* A server accepts an origin that does not exist yet, so a mistyped one would go unnoticed. */
static void note_absent_origins(const struct item *s)
{
    for (size_t i = 0; i <= s->planned.sources.count && item_is_changed(s); i++) {
        if (origin_of(s, i).len > 0 && is_absent(origin_of(s, i)))
            cli_note("%.*s copies the stream %.*s, which does not exist", CLI_S(item_title(s)),
                     CLI_S(origin_of(s, i)));
    }
}

static bool is_planned_subject(slice subject)
{
    return owned_subjects_find(&planned_subjects, json_push(SLICE_EMPTY, json_of_text(subject)),
                               subject_owner_differs, NULL, NULL) != NULL;
}

/* Like is_planned_subject, but also asks for the streams that the user may not list. */
static bool is_stored_subject(slice subject)
{
    return is_planned_subject(subject) || (is_partial_view && mistakes_server_stores(subject));
}

static slice consumer_config_after_apply(slice info)
{
    const struct item *s = names_get(&streams, json_get_text(info, "stream_name"));
    for (const struct item *c = s != NULL ? s->consumers : NULL; c != NULL; c = c->next) {
        if (slice_eq_str(json_get_text(info, "name"), c->name))
            return c->wanted;
    }
    return json_get(info, "config");
}

/* Warns of likely mistakes in the stream and its consumers. A new consumer beside an undeclared one often
 * means a renaming, which leaves the old one behind. */
static void note_mistakes(const struct item *s)
{
    const struct item *created = NULL;
    if (item_is_changed(s))
        mistakes_of_stream(item_title(s), s->info.len > 0 ? s->changes.before : SLICE_EMPTY,
                           s->changes.after);
    if (s->changes.count > 0 && s->info.len > 0)
        mistakes_warn_of_unstored_dead_letters(
            item_title(s), s->changes.before, s->changes.after,
            &(struct mistakes_plan){is_planned_subject, consumer_config_after_apply});
    note_absent_origins(s);
    for (const struct item *c = s->consumers; c != NULL; c = c->next) {
        created = c->info.len == 0 ? c : created;
        mistakes_of_ack_wait(item_title(c), c->declared, c->wanted);
        if (item_is_changed(c))
            mistakes_of_consumer(item_title(c), c->info, c->wanted, s->changes.after, is_stored_subject);
    }
    for (const struct item *c = s->omitted; c != NULL && created != NULL; c = c->next) {
        if (json_get_text(c->wanted, "durable_name").len > 0)
            cli_note("warning: %.*s is not in the file, and remains; if %s replaces it, delete it with "
                     "`midge consumer rm`",
                     CLI_S(item_title(c)), created->name);
    }
}

/* Returns whether another stream must give up a subject before this one can take it. */
static bool awaits_subject_release(const struct item *s)
{
    return item_is_changed(s) && owned_subjects_find(&held_subjects, json_get(s->changes.after, "subjects"),
                                                     item_is_other_and_unordered, s, NULL) != NULL;
}

static struct item *order_streams(struct item *waiting)
{
    struct item *first = NULL, **end = &first;
    /* Streams may source each other in a cycle, which is broken when a pass makes no progress. */
    for (bool stuck = false; waiting != NULL;) {
        struct item **before = end;
        for (struct item **at = &waiting, *s; (s = *at) != NULL;) {
            if ((awaits_origin(s) && !(stuck && end == before)) || awaits_subject_release(s)) {
                at = &s->next;
                continue;
            }
            *at = s->next;
            s->next = NULL;
            s->ordered = true;
            *end = s;
            end = &s->next;
        }
        if (stuck && end == before)
            item_refuse(
                waiting, SLICE_LIT("subjects"),
                SLICE_LIT("streams cannot swap subjects in one step; first remove them from one stream"));
        stuck = end == before;
    }
    return first;
}

/* Returns the infos of the server's streams. A user who may not list them gets those of the file. */
static slice present_streams(const struct item *declared)
{
    slice all = api_streams_if_allowed();
    struct json_list found = json_list_new();
    is_partial_view = all.len == 0;
    if (!is_partial_view)
        return all;
    for (const struct item *s = declared; s != NULL; s = s->next) {
        slice info = api_stream_info(s->stream);
        if (info.len > 0)
            json_list_add(&found, info);
    }
    cli_note(
        "this user may not list streams, so those outside the file are not %schecked for cycles of sources",
        flag_on("check") ? "named, and not " : "");
    return json_list_end(&found);
}

/* Implements copies_lookup. An origin that the file declares may not exist yet. */
static slice origin_config_after_apply(slice source)
{
    const struct item *s = json_get_text(source, "external.api").len == 0
                               ? names_get(&streams, json_get_text(source, "name"))
                               : NULL;
    return s == NULL         ? copies_request_origin_config(source)
           : s->info.len > 0 ? json_get(s->info, "config")
                             : item_new_config(s, s->declared);
}

bool declared_risks_have_grown(struct item *step, slice info)
{
    const struct risks confirmed = step->risks;
    const struct item *stream = names_get(&streams, slice_str(step->stream));
    step->risks =
        step->kind == ITEM_CONSUMER
            ? risks_of_consumer(&step->changes, info, json_get_text(stream->changes.after, "retention"))
            : risks_of_planned_stream(&step->changes, info, planned_filters);
    return risks_exceed_confirmed(&confirmed, &step->risks, item_title(step));
}

struct item *declared_plan(struct item *declared)
{
    for (struct item *s = declared; s != NULL; s = s->next)
        item_index(&streams, s->stream, s);
    for (struct json_walk w = json_walk_of(present_streams(declared)); json_next(&w);) {
        const char *name = cli_str(json_get_text(w.value, "config.name"));
        struct item *s = names_get(&streams, slice_str(name));
        if (s == NULL) {
            s = cli_alloc(sizeof *s);
            *s = item_of_stream(name);
            s->next = omitted;
            s->ordered = true;
            owned_subjects_add(&planned_subjects, json_get(w.value, "config.subjects"), s);
            item_index(&streams, name, s);
            parse(json_get(w.value, "config"), &s->planned);
            omitted = s;
        }
        s->info = w.value;
    }
    for (struct item *s = declared; s != NULL; s = s->next) {
        if (s->kind != ITEM_STREAM)
            s->declared = copies_add_bucket_transforms(s->stream, json_get(s->info, "config"), s->declared,
                                                       origin_config_after_apply);
        s->wanted = item_wanted(s, s->declared);
        parse(json_get(s->info, "config"), &s->present);
        parse(s->wanted, &s->planned);
    }
    for (struct item *s = declared; s != NULL; s = s->next) {
        check_stream(s);
        owned_subjects_add(&planned_subjects, json_get(s->changes.after, "subjects"), s);
        owned_subjects_add(&held_subjects,
                           s->changes.count > 0 ? json_get(s->info, "config.subjects") : SLICE_EMPTY, s);
    }
    for (struct item *s = declared; s != NULL; s = s->next) {
        check_subjects(s);
        s->risks = risks_of_planned_stream(&s->changes, s->info, planned_filters);
    }
    struct item *ordered = order_streams(declared), *steps = NULL, **end = &steps;
    /* A stream that takes over a subject is prepared first, so that the subject is without a stream only
     * briefly. */
    for (struct item *s = ordered; s != NULL; s = s->next) {
        if (owned_subjects_find(&held_subjects, json_get(s->changes.after, "subjects"), subject_owner_differs,
                                s, NULL) != NULL)
            end = declared_preparation(end, s, is_planned_subject);
    }
    for (struct item *s = ordered; s != NULL; s = s->next)
        end = declared_steps(declared_preparation(end, s, is_planned_subject), s);
    for (const struct item *s = ordered; s != NULL; s = s->next)
        note_mistakes(s);
    return steps;
}

const struct item *declared_omitted(void)
{
    return omitted;
}
