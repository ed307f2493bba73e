/* mappings { source: destination }, of the whole server and of accounts */
#include "server/config/options_exports_private.h"

#include "account/account_hashes.h"
#include <midge/subject.h>

bool opt_percent(slice text, slice *digits, int64_t *n)
{
    if (text.len > 0 && text.ptr[text.len - 1] == '%')
        text.len--;
    *digits = text;
    bool negative = text.len > 0 && text.ptr[0] == '-';
    if (text.len > 0 && (negative || text.ptr[0] == '+'))
        text = slice_from(text, 1);
    *n = 0;
    for (size_t i = 0; i < text.len; i++) {
        unsigned digit = text.ptr[i] - (unsigned)'0';
        if (digit > 9 || *n > (INT64_MAX - 9) / 10)
            return false;
        *n = *n * 10 + digit;
    }
    *n = negative ? -*n : *n;
    return text.len > 0;
}

/* ---- one destination, which is dropped at its first error ---- */

struct destination {
    struct mapping_destination config;
    bool weighted, wrong;
};

static bool refuse(struct destination *d)
{
    d->wrong = true;
    return false;
}

static bool set_weight(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct destination *d = into;
    const struct cfg_value *v = e->value;
    int64_t n = 0;
    slice digits;
    if (v->type == CFG_INTEGER) {
        n = v->integer;
    } else if (v->type != CFG_STRING) {
        opt_error(r, v, "Unknown entry type for weight of %s\n", opt_show(r, v));
        return refuse(d);
    } else if (!opt_percent(v->string, &digits, &n)) {
        opt_error(r, v, "Invalid weight %s for mapping destination", opt_quote(r, digits));
        return refuse(d);
    }
    if (n < 0 || n > 100) {
        opt_error(r, v, "Invalid weight %lld for mapping destination", (long long)n);
        return refuse(d);
    }
    d->config.weight = (int)n;
    d->weighted = true;
    return true;
}

#define OPT_OWNER struct destination
static const struct opt_key destination_keys[] = {
    OPT_KEY("destination dest", OPT_FIELD(OPT_STRING, config.subject), OPT_UNSET("required"), OPT_LIVE,
            "Subject to map to. It may use `$1` or functions such as `{{wildcard(1)}}` and "
            "`{{partition(3,1)}}`."),
    OPT_KEY("weight", OPT_SET("percentage", set_weight), OPT_UNSET("required"), OPT_LIVE,
            "Share of the messages, 0 to 100. What is left of 100 keeps its subject."),
    OPT_KEY("cluster", OPT_FIELD(OPT_STRING, config.cluster), OPT_UNSET("all"), OPT_LIVE,
            "Apply this destination only in the cluster of that name."),
};
#undef OPT_OWNER
const struct opt_block opt_destination_block = {
    OPT_KEYS("Mapping destinations", destination_keys), .unknown_before = "Unknown field ",
    .unknown_after = " for mapping destination", .unknown_if_used = true, .unknown_ends = true};

/* Reads one weighted destination. Returns false if it is invalid and must be left out. */
static bool read_destination(struct opt_reader *r, const struct cfg_value *v, struct mapping_destination *out)
{
    struct destination d = {.weighted = false};
    if (v->type != CFG_MAP) {
        opt_error(r, v, "Expected an entry for the mapping destination");
        return false;
    }
    if (!opt_read_block(r, &opt_destination_block, &d, v->map, NULL))
        return false;
    if (!d.weighted)
        opt_error(r, v, "Missing weight for mapping destination %s", opt_quote(r, d.config.subject));
    *out = d.config;
    return d.weighted;
}

/* ---- the list of mappings ---- */

static struct mapping_destination *read_destinations(struct opt_reader *r, const struct cfg_value *v,
                                                     struct mapping_config *m)
{
    const struct cfg_value *const one = v;
    const struct cfg_value *const *items =
        v->type == CFG_LIST ? (const struct cfg_value *const *)v->list->items : &one;
    size_t count = opt_value_count(v);
    struct mapping_destination *to = arena_array(r->arena, count + 1, sizeof *to);
    m->destinations = to;
    for (size_t i = 0; to != NULL && i < count; i++)
        m->count += read_destination(r, items[i], &to[m->count]);
    return to;
}

static bool read_mapping(struct opt_reader *r, const struct cfg_entry *e, slice account,
                         struct mapping_config *m)
{
    char room[MAPPING_ERROR_MAX];
    const struct hashed_accounts names = {.own = account};
    struct mapping_destination *to;
    const struct cfg_value *v = e->value;
    m->source = arena_copy(r->arena, e->key);
    if (v->type == CFG_STRING) {
        to = arena_alloc(r->arena, sizeof *to);
        if (to == NULL)
            return false;
        *to = (struct mapping_destination){.subject = arena_copy(r->arena, v->string), .weight = 100};
        m->destinations = to;
        m->count = 1;
    } else {
        to = read_destinations(r, v, m);
        if (m->count == 0 && v->type != CFG_LIST)
            return false;
    }
    const char *err = account_hashes_resolve(&m->source, &names, r->arena);
    for (size_t i = 0; err == NULL && i < m->count; i++)
        err = account_hashes_resolve(&to[i].subject, &names, r->arena);
    if (err == NULL && mapping_check(m, room, sizeof room))
        return true;
    err = err != NULL ? err : room;
    if (v->type == CFG_STRING)
        opt_error(r, v, "Error adding mapping for %s to %s : %s", opt_quote(r, e->key),
                  opt_quote(r, v->string), err);
    else
        opt_error(r, v, "Error adding mapping for %s : %s", opt_quote(r, e->key), err);
    return false;
}

bool opt_read_mappings(struct opt_reader *r, const struct cfg_value *v, slice account,
                       const struct mapping_config **out, size_t *count)
{
    const struct cfg_map *map;
    if (!opt_map(r, v, &map))
        return false;
    struct mapping_config *list = arena_array(r->arena, map->count + 1, sizeof *list);
    *out = list;
    *count = 0;
    for (const struct cfg_entry *e = map->first; list != NULL && e != NULL; e = e->next) {
        if (!codec_subject_is_valid(e->key))
            opt_error(r, v, "Subject %s is not a valid subject", opt_quote(r, e->key));
        else if (read_mapping(r, e, account, &list[*count]))
            ++*count;
        else
            list[*count] = (struct mapping_config){.count = 0};
    }
    return true;
}

bool opt_read_stamp_subjects(struct opt_reader *r, const struct cfg_value *v, struct stamped_subjects *out)
{
    const size_t count = opt_value_count(v);
    slice *subjects = arena_array(r->arena, count + 1, sizeof *subjects);
    for (size_t i = 0; subjects != NULL && i < count; i++) {
        const struct cfg_value *item = v->type == CFG_LIST ? v->list->items[i] : v;
        if (item->type != CFG_STRING || !codec_subject_is_valid(item->string)) {
            opt_error(r, item, "stamp_publisher takes a list of subjects, such as [\"orders.>\"]");
            return true;
        }
        subjects[i] = arena_copy(r->arena, item->string);
    }
    *out = (struct stamped_subjects){.subjects = subjects, .count = subjects != NULL ? count : 0};
    return subjects != NULL;
}
