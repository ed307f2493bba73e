/* Reads `resolver`, which is MEMORY, URL(...) or a block for a directory, and `resolver_tls`. */
#include "server/config/options_operator.h"

#include "base/url.h"
#include "server/config/options_read_private.h"
#include <midge/duration.h>
#include <sys/stat.h>

/* ---- the string form ---- */

static size_t find_ignoring_case(slice text, const char *low)
{
    size_t n = strlen(low);
    for (size_t i = 0; i + n <= text.len; i++) {
        size_t k = 0;
        while (k < n && (text.ptr[i + k] | 0x20) == (uint8_t)low[k])
            k++;
        if (k == n)
            return i;
    }
    return SIZE_MAX;
}

/* Returns the address inside URL(...), without quotes, or an empty slice. */
static slice url_in(slice text)
{
    size_t at = find_ignoring_case(text, "url");
    slice rest = at == SIZE_MAX ? SLICE_EMPTY : slice_from(text, at + 3);
    if (rest.len == 0 || rest.ptr[0] != '(')
        return SLICE_EMPTY;
    rest = slice_from(rest, 1);
    while (rest.len > 0 && (rest.ptr[0] == ' ' || rest.ptr[0] == '"'))
        rest = slice_from(rest, 1);
    size_t n = 0;
    while (n < rest.len && strchr(" \t\")", rest.ptr[n]) == NULL)
        n++;
    return slice_first(rest, n);
}

static bool is_url(slice text)
{
    const struct url u = url_read(text, URL_SERVER);
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] <= ' ' || text.ptr[i] == 0x7f)
            return false;
    }
    return (slice_eq_str(u.scheme, "http") || slice_eq_str(u.scheme, "https")) && u.authority.len > 0;
}

static void read_resolver_string(struct opt_reader *r, const struct cfg_value *v, struct opt_resolver *to)
{
    slice url = url_in(v->string);
    *to = (struct opt_resolver){.tls = to->tls};
    if (find_ignoring_case(v->string, "mem") != SIZE_MAX) {
        to->kind = OPT_RESOLVER_MEMORY;
        return;
    }
    if (find_ignoring_case(v->string, "url") == SIZE_MAX) {
        opt_error(
            r, v,
            "error parsing account resolver, should be MEM or  URL(\"url\") or a map containing dir and type "
            "state=[FULL|CACHE])");
        return;
    }
    if (url.len == 0 || !is_url(url)) {
        opt_error(r, v, "error parsing account resolver url [%s]", opt_quote(r, url));
        return;
    }
    const slice parts[] = {url, url.ptr[url.len - 1] == '/' ? SLICE_EMPTY : SLICE_LIT("/")};
    to->kind = OPT_RESOLVER_URL;
    to->url = arena_concat(r->arena, parts, 2);
}

/* ---- the block form ---- */

struct folder {
    slice type;
    bool hard_set;
    const struct cfg_value *at;
    struct opt_resolver *to;
};

enum { KEY_TYPE, KEY_DIR, KEY_ALLOW_DELETE, KEY_HARD_DELETE, KEY_LIMIT, KEY_TTL, KEY_INTERVAL, KEY_TIMEOUT };
static const struct opt_key keys[] = {
    [KEY_TYPE] = OPT_KEY("type", OPT_BY_CALLER("string"), OPT_UNSET("required"),
                         OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
                         "`full` stores every account and synchronises with the other servers. `cache` "
                         "stores those in use and requests the rest. `memory` uses `resolver_preload`."),
    [KEY_DIR] = OPT_KEY("dir", OPT_BY_CALLER("string"), OPT_UNSET("required"),
                        OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
                        "Directory for the JWTs, one file for each account."),
    [KEY_ALLOW_DELETE] =
        OPT_KEY("allow_delete", OPT_BY_CALLER("boolean"), OPT_UNSET("`false`"),
                OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED), "`full` only: accept requests to delete accounts."),
    [KEY_HARD_DELETE] = OPT_KEY("hard_delete", OPT_BY_CALLER("boolean"), OPT_UNSET("`false`"),
                                OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
                                "`full` only: remove a deleted account's file instead of renaming it."),
    [KEY_LIMIT] = OPT_KEY("limit", OPT_BY_CALLER("integer"), OPT_UNSET("unlimited; 1000 for `cache`"),
                          OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED), "Number of JWTs to store."),
    [KEY_TTL] = OPT_KEY("ttl", OPT_BY_CALLER("duration"), OPT_NONE, OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
                        "`cache` only: time after which a JWT is dropped."),
    [KEY_INTERVAL] =
        OPT_KEY("interval", OPT_BY_CALLER("duration"), OPT_UNSET("1m"),
                OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED), "`full` only: time between synchronisations."),
    [KEY_TIMEOUT] = OPT_KEY("timeout", OPT_BY_CALLER("duration"), OPT_UNSET("1.9s"),
                            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
                            "Timeout of a request to other servers for an account."),
};
const struct opt_block opt_resolver_block = {OPT_KEYS("resolver", keys), .exact_case = true};

/* Keys are compared with case, and unknown keys are ignored, as in the Go server. */
static bool read_members(struct opt_reader *r, const struct cfg_map *map, struct folder *f)
{
    static const struct {
        int key;
        size_t at;
    } times[] = {{KEY_TTL, offsetof(struct opt_resolver, ttl_ns)},
                 {KEY_INTERVAL, offsetof(struct opt_resolver, interval_ns)},
                 {KEY_TIMEOUT, offsetof(struct opt_resolver, timeout_ns)}};
    const struct cfg_value *v;
    if ((v = opt_get(map, &keys[KEY_DIR])) != NULL && !opt_string(r, v, &f->to->dir))
        return false;
    if ((v = opt_get(map, &keys[KEY_TYPE])) != NULL && !opt_string(r, v, &f->type))
        return false;
    if ((v = opt_get(map, &keys[KEY_ALLOW_DELETE])) != NULL && !opt_bool(r, v, &f->to->allow_delete))
        return false;
    if ((v = opt_get(map, &keys[KEY_HARD_DELETE])) != NULL && !opt_bool(r, v, &f->to->hard_delete))
        return false;
    f->hard_set = v != NULL;
    if ((v = opt_get(map, &keys[KEY_LIMIT])) != NULL && !opt_integer(r, v, &f->to->limit))
        return false;
    for (size_t i = 0; i < countof(times); i++) {
        slice text;
        if ((v = opt_get(map, &keys[times[i].key])) == NULL)
            continue;
        if (!opt_string(r, v, &text))
            return false;
        const char *wrong = opt_duration_error(r, text, (int64_t *)(void *)((char *)f->to + times[i].at));
        if (wrong != NULL) {
            opt_error(r, f->at, "%s", wrong);
            return false;
        }
        if (i == 2 && f->to->timeout_ns <= 0) {
            char shown[CODEC_DURATION_TEXT];
            codec_duration_text(f->to->timeout_ns, shown);
            opt_error(r, f->at, "Fetch timeout %s is too smal", shown);
            return false;
        }
    }
    return true;
}

static void check_resolver_directory(struct opt_reader *r, const struct cfg_value *v, slice dir)
{
    struct stat s;
    if (dir.len == 0)
        opt_error(r, v, "dir has no value and needs to point to a directory");
    else if (stat((const char *)dir.ptr, &s) == 0 && (!S_ISDIR(s.st_mode) || (s.st_mode & S_IWUSR) == 0))
        opt_error(r, v, "dir needs to point to an accessible directory");
}

static void read_resolver_block(struct opt_reader *r, const struct cfg_value *v, struct opt_resolver *to)
{
    struct folder f = {.at = v, .to = to};
    *to = (struct opt_resolver){.tls = to->tls};
    if (!read_members(r, v->map, &f))
        return;
    if (f.type.len == 4 && find_ignoring_case(f.type, "full") == 0) {
        to->kind = OPT_RESOLVER_FULL;
        check_resolver_directory(r, v, to->dir);
        if (to->ttl_ns != 0)
            opt_error(r, v, "FULL does not accept ttl");
        if (f.hard_set && !to->allow_delete)
            opt_error(r, v, "hard_delete has no effect without delete");
    } else if (f.type.len == 5 && find_ignoring_case(f.type, "cache") == 0) {
        to->kind = OPT_RESOLVER_CACHE;
        check_resolver_directory(r, v, to->dir);
        if (to->interval_ns != 0)
            opt_error(r, v, "CACHE does not accept sync");
        if (to->allow_delete)
            opt_error(r, v, "CACHE does not accept allow_delete");
        if (f.hard_set)
            opt_error(r, v, "CACHE does not accept hard_delete");
    } else if (find_ignoring_case(f.type, "mem") == 0) {
        to->kind = OPT_RESOLVER_MEMORY;
    } else {
        opt_error(
            r, v,
            "error parsing account resolver, should be MEM or  URL(\"url\") or a map containing dir and type "
            "state=[FULL|CACHE])");
    }
}

bool opt_read_resolver(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_resolver *to = &((struct options *)into)->operator.resolver;
    if (e->value->type == CFG_STRING)
        read_resolver_string(r, e->value, to);
    else if (e->value->type == CFG_MAP)
        read_resolver_block(r, e->value, to);
    else
        opt_error(r, e->value, "error parsing operator resolver, wrong type %s",
                  cfg_type_name(e->value->type));
    return true;
}

bool opt_read_resolver_tls(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    ((struct options *)into)->operator.resolver.tls = opt_read_tls(r, e->value);
    return true;
}
