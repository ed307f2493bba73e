/* permissions { publish, subscribe, allow_responses, and the grants } */
#include "account/grants.h"
#include "server/config/options_read_private.h"
#include <midge/subject.h>

/* ---- subjects ---------------------------------------------------------------------------------------------
 */

static bool is_space(uint8_t c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

/* The next field of *rest, empty at the end. */
static slice next_field(slice *rest)
{
    size_t at = 0;
    while (at < rest->len && is_space(rest->ptr[at]))
        at++;
    size_t end = at;
    while (end < rest->len && !is_space(rest->ptr[end]))
        end++;
    slice field = slice_make(rest->ptr + at, end - at);
    *rest = slice_from(*rest, end);
    return field;
}

/* "subject" or (with queues) "subject queue"; what is wrong is NULL or a text. */
static const char *parse_subject(struct opt_reader *r, slice text, bool queues, struct permission_entry *out)
{
    slice rest = text, subject = next_field(&rest), queue = next_field(&rest);
    if (!queues || next_field(&rest).len > 0 || queue.len == 0) {
        subject = text; /* as a whole, for it is no pair */
        queue = SLICE_EMPTY;
    }
    const char *what = NULL;
    if (!codec_subject_is_valid(subject))
        what = "subject";
    else if (queue.len > 0 && !codec_subject_is_valid(queue))
        what = "queue";
    *out = (struct permission_entry){.subject = arena_copy(r->arena, subject),
                                     .queue = arena_copy(r->arena, queue)};
    if (what == NULL)
        return NULL;
    slice bad = what[0] == 's' ? text : queue;
    return opt_message(
        arena_printf(r->report->arena, "%s %s is not a valid %s", what, opt_quote(r, bad), what));
}

/* What may be wrong with a subject or a list of them: an element that is no string has a place of its own. */
struct subjects_error {
    const char *text; /* NULL: nothing */
    const struct cfg_value *at;
};

static struct subjects_error read_subjects(struct opt_reader *r, const struct cfg_value *v, bool queues,
                                           struct permission_list *out)
{
    struct cfg_value *single = (struct cfg_value *)(uintptr_t)v, **items = &single;
    size_t count = 1;
    struct subjects_error error = {NULL, NULL};
    if (v->type == CFG_LIST) {
        items = v->list->items;
        count = v->list->count;
    } else if (v->type != CFG_STRING) {
        error.text = opt_message(arena_printf(
            r->report->arena, "Expected subject permissions to be a subject, or array of subjects, got %s",
            cfg_type_name(v->type)));
        return error;
    }
    for (size_t i = 0; i < count; i++)
        if (items[i]->type != CFG_STRING)
            return (struct subjects_error){"Subject in permissions array cannot be cast to string", items[i]};
    struct permission_entry *entries = arena_array(r->arena, count, sizeof *entries);
    for (size_t i = 0; i < count && entries != NULL && error.text == NULL; i++)
        error.text = parse_subject(r, items[i]->string, queues, &entries[i]);
    if (error.text == NULL && entries != NULL)
        *out = (struct permission_list){.items = entries, .count = count};
    return error;
}

/* ---- publish, subscribe -----------------------------------------------------------------------------------
 */

/* The map at work. */
struct rules {
    struct permission_rules *to;
    bool queues;
};

static bool set_list(struct opt_reader *r, const struct rules *rules, struct permission_list *list,
                     const struct cfg_entry *e)
{
    struct subjects_error error = read_subjects(r, e->value, rules->queues, list);
    if (error.text != NULL)
        opt_error(r, error.at != NULL ? error.at : e->value, "%s", error.text);
    return true;
}

static bool set_allow(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct rules *rules = into;
    return set_list(r, rules, &rules->to->allow, e);
}

static bool set_deny(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct rules *rules = into;
    return set_list(r, rules, &rules->to->deny, e);
}

static const struct opt_key rule_keys[] = {
    OPT_KEY("allow", OPT_SET("subject or list", set_allow), OPT_UNSET("everything"), OPT_AS_PARENT,
            "Subjects that are allowed. An empty list allows none. For `subscribe`, an entry may be "
            "`\"SUBJECT QUEUE\"`."),
    OPT_KEY("deny", OPT_SET("subject or list", set_deny), OPT_NONE, OPT_AS_PARENT,
            "Subjects that are denied, even if `allow` matches."),
};
static const struct opt_block rule_block = {
    OPT_KEYS("Allow and deny lists", rule_keys), .unknown_before = "Unknown field name ",
    .unknown_after = " parsing subject permissions, only 'allow' or 'deny' are permitted"};

/* A map, or in short what is allowed. Errors of the short form have no place, as in Go. */
static bool read_rules(struct opt_reader *r, struct permission_rules *to, bool queues,
                       const struct cfg_entry *e)
{
    struct rules rules = {to, queues};
    *to = (struct permission_rules){.restricted = false};
    if (e->value->type == CFG_MAP)
        return opt_read_block(r, &rule_block, &rules, e->value->map, NULL);
    struct subjects_error error = read_subjects(r, e->value, queues, &to->allow);
    if (error.text != NULL)
        opt_error(r, error.at, "%s", error.text);
    return true;
}

static bool set_publish(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_rules(r, &((struct permissions_config *)into)->publish, false, e);
}

static bool set_subscribe(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_rules(r, &((struct permissions_config *)into)->subscribe, true, e);
}

/* ---- allow_responses --------------------------------------------------------------------------------------
 */

static bool set_expires(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct permissions_config *p = into;
    if (e->value->type != CFG_STRING) {
        opt_error(r, e->value, "error parsing expires, not a duration string");
        return true;
    }
    const char *error = opt_duration_error(r, e->value->string, &p->response_ns);
    if (error != NULL)
        opt_error(r, e->value, "error parsing expires: %s", error);
    return true;
}

#define OPT_OWNER struct permissions_config
static const struct opt_key response_keys[] = {
    OPT_KEY("max max_msgs max_messages max_responses", OPT_FIELD(OPT_INTEGER, max_responses), OPT_UNSET("1"),
            OPT_AS_PARENT, "Replies to each request. A negative number means unlimited."),
    OPT_KEY("expires expiration ttl", OPT_SET("duration", set_expires), OPT_UNSET("2m"), OPT_AS_PARENT,
            "Time in which the replies must be sent. A negative duration means unlimited."),
};
#undef OPT_OWNER
static const struct opt_block response_block = {OPT_KEYS("Response permissions", response_keys),
                                                .unknown_before = "Unknown field ",
                                                .unknown_after = " parsing permissions"};

/* A conversion error inside ends only this map. */
static bool set_responses(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct permissions_config *p = into;
    p->max_responses = 0; /* 0 stands for the default in both */
    p->response_ns = 0;
    if (e->value->type == CFG_BOOL) {
        p->responses = e->value->boolean;
    } else if (e->value->type == CFG_MAP) {
        p->responses = opt_read_block(r, &response_block, p, e->value->map, NULL);
    } else {
        opt_error(r, e->value, "error parsing response permissions, expected a boolean or a map");
    }
    return true;
}

/* ---- grants ---- */

/* Each key in this section is ignored if the file uses it as a variable, because the Go server allows
 * variables with these names. */
static bool set_reply_subjects(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return e->value->used ||
           set_list(r, &(struct rules){.queues = false}, &((struct permissions_config *)into)->replies, e);
}

/* read_grants takes them all together, after the lists that they extend. */
static bool skip_grant(struct opt_reader *, void *, const struct cfg_entry *)
{
    return true;
}

/* Returns the kind of grant that the entry sets, or GRANT_KINDS. The block's first rows are the grants. */
static enum grant_kind kind_of(const struct cfg_entry *e)
{
    int index = opt_key_index(&opt_permission_block, e->key);
    return index >= 0 && index < GRANT_KINDS && !e->value->used ? (enum grant_kind)index : GRANT_KINDS;
}

/* Stores the entry's valid names, and returns their number. */
static size_t read_grant(struct opt_reader *r, const struct cfg_entry *e, struct grant *out)
{
    size_t n = 0;
    if (e->is_repeated)
        opt_error(r, e->value, "%.*s is given twice in one block: write one list", OPT_S(e->key));
    if (opt_value_count(e->value) == 0)
        opt_error(r, e->value, "the list %.*s is empty", OPT_S(e->key));
    for (size_t i = 0; i < opt_value_count(e->value); i++) {
        const struct cfg_value *v = e->value->type == CFG_LIST ? e->value->list->items[i] : e->value;
        out[n] = (struct grant){kind_of(e), v->type == CFG_STRING ? v->string : SLICE_EMPTY};
        const char *fault = v->type == CFG_STRING ? grant_fault(&out[n]) : "a name is a string, so quote it";
        if (fault != NULL)
            opt_error(r, v, "%.*s %s: %s", OPT_S(e->key), opt_show(r, v), fault);
        n += fault == NULL;
    }
    return n;
}

/* Returns false on allocation failure. */
static bool read_grants(struct opt_reader *r, const struct cfg_map *map, struct permissions_config *p)
{
    size_t room = 0, count = 0;
    for (const struct cfg_entry *e = map->first; e != NULL; e = e->next)
        room += kind_of(e) < GRANT_KINDS ? opt_value_count(e->value) + 1 : 0;
    struct grant *grants = room == 0 ? NULL : arena_array(r->arena, room, sizeof *grants);
    for (const struct cfg_entry *e = map->first; grants != NULL && e != NULL; e = e->next)
        count += kind_of(e) < GRANT_KINDS ? read_grant(r, e, grants + count) : 0;
    return count == 0 ? !arena_failed(r->arena) : grants_expand(grants, count, p, r->arena);
}

/* ---- the block --------------------------------------------------------------------------------------------
 */

#define GRANT_KEY(kind, key, flag, value, help)                                       \
    OPT_KEY(key, OPT_SET("`" value "` or list", skip_grant), OPT_NONE, OPT_AS_PARENT, \
            "midge only. A [grant](grants.md) to " help "."),
static const struct opt_key permission_keys[] = {
    GRANTS(GRANT_KEY) /* in the order of enum grant_kind */
    OPT_KEY("publish pub import", OPT_BLOCK("subject, list or block", set_publish, rule_block),
            OPT_UNSET("everything"), OPT_AS_PARENT,
            "Subjects that may be published to. A subject or a list is an `allow` list."),
    OPT_KEY("subscribe sub export", OPT_BLOCK("subject, list or block", set_subscribe, rule_block),
            OPT_UNSET("everything"), OPT_AS_PARENT, "Subjects that may be subscribed to."),
    OPT_KEY("allow_responses publish_allow_responses",
            OPT_BLOCK("boolean or block", set_responses, response_block), OPT_UNSET("`false`"), OPT_AS_PARENT,
            "Allow replies to received requests. Without a `publish` allow list, all other publishing is "
            "then denied."),
    OPT_KEY("reply_subjects", OPT_SET("subject or list", set_reply_subjects), OPT_NONE, OPT_AS_PARENT,
            "midge only. Subjects that pass `check_targets` as reply or deliver subjects if the user may "
            "subscribe to them, as inboxes do."),
};
const struct opt_block opt_permission_block = {OPT_KEYS("Permissions", permission_keys),
                                               .unknown_before = "Unknown field ",
                                               .unknown_after = " parsing permissions"};

/* Denies everything if the file has an allow list that is still empty after the grants are added. */
static void deny_all_if_allow_list_empty(struct opt_reader *r, const struct cfg_value *at, const char *name,
                                         struct permission_rules *rules)
{
    if (rules->restricted || rules->allow.items == NULL || rules->allow.count > 0)
        return;
    rules->restricted = true;
    if (!opt_denies_all(rules))
        opt_notice(r, at, "the empty allow list of `%s` allows nothing: remove it to allow everything", name);
}

bool opt_denies_all(const struct permission_rules *rules)
{
    bool all = false;
    for (size_t i = 0; i < rules->deny.count; i++)
        all |= slice_eq_str(rules->deny.items[i].subject, ">") && rules->deny.items[i].queue.len == 0;
    return all;
}

/* Whoever may answer and has no list of what to publish may publish nothing else. */
struct permissions_config *opt_read_permissions(struct opt_reader *r, const struct cfg_value *v)
{
    if (v->type != CFG_MAP) {
        opt_error(r, v, "Expected permissions to be a map/struct, got %s", opt_show(r, v));
        return NULL;
    }
    struct permissions_config *p = arena_alloc(r->arena, sizeof *p);
    if (p == NULL || !opt_read_block(r, &opt_permission_block, p, v->map, NULL) || !read_grants(r, v->map, p))
        return NULL;
    if (p->responses && p->publish.allow.count == 0)
        p->publish.restricted = true;
    deny_all_if_allow_list_empty(r, v, "publish", &p->publish);
    deny_all_if_allow_list_empty(r, v, "subscribe", &p->subscribe);
    return p;
}

const struct permissions_config *opt_replace_permissions(struct opt_reader *r, const struct cfg_entry *e,
                                                         const struct permissions_config *earlier)
{
    const struct permissions_config *p = opt_read_permissions(r, e->value);
    if ((earlier != NULL && earlier->has_grants) ||
        (p != NULL && p->has_grants && (earlier != NULL || e->is_repeated)))
        opt_error(r, e->value,
                  "%.*s replaces an earlier block of permissions: write the grants into one block",
                  OPT_S(e->key));
    return p;
}
