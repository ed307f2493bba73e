/* ocsp, ocsp_cache, and ocsp_peer of a tls block. */
#include "codec/bytes.h"
#include "server/config/options_read_private.h"

#define IN_PEER  "error parsing tls peer config, "
#define IN_CACHE "error parsing OCSP peer cache config, "

/* ---- ocsp ---- */

static bool read_mode(struct opt_reader *r, const struct cfg_value *v, enum opt_ocsp_mode *out)
{
    static const struct {
        const char *name;
        enum opt_ocsp_mode mode;
    } modes[] = {{"always", OPT_OCSP_ALWAYS},
                 {"must", OPT_OCSP_MUST},
                 {"never", OPT_OCSP_NEVER},
                 {"auto", OPT_OCSP_AUTO}};
    slice name;
    if (!opt_string(r, v, &name))
        return false;
    for (size_t i = 0; i < countof(modes); i++) {
        if (bytes_equal_folded(name, slice_str(modes[i].name))) {
            *out = modes[i].mode;
            return true;
        }
    }
    opt_error(r, v, "error parsing ocsp config: unsupported ocsp mode string");
    return true;
}

static bool read_allowed_clock_skew(struct opt_reader *r, const struct cfg_value *v, struct options *o)
{
    int64_t ns = -1;
    if (v->type == CFG_INTEGER && v->integer >= 0 && v->integer <= 300)
        ns = OPT_SECONDS(v->integer);
    if ((v->type == CFG_STRING && opt_duration_error(r, v->string, &ns) != NULL) || ns < 0 ||
        ns > OPT_SECONDS(300))
        opt_error(r, v, "error parsing ocsp allowed_clockskew: %s is not between 0 and 5m0s", opt_show(r, v));
    o->has_ocsp_skew = true;
    o->ocsp_skew_s = ns / NS_PER_SECOND;
    return true;
}

enum { STAPLE_MODE, STAPLE_URL, STAPLE_URLS, STAPLE_SKEW };
static const struct opt_key staple_keys[] = {
    [STAPLE_MODE] = OPT_KEY(
        "mode", OPT_BY_CALLER("string"), OPT_UNSET("`auto`"), OPT_REACH(OPT_LIVE, OPT_KEEP),
        "`auto` staples if the certificate demands it. `must` also stops the server when that certificate is "
        "revoked. `always` does both for every certificate. `never` turns stapling off."),
    [STAPLE_URL] = OPT_KEY("url", OPT_BY_CALLER("URL"), OPT_UNSET("the certificate's"),
                           OPT_REACH(OPT_LIVE, OPT_KEEP), "The OCSP responder."),
    [STAPLE_URLS] = OPT_KEY("urls", OPT_BY_CALLER("any"), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_KEEP),
                            "Always an error, as in the Go server. Use `url`."),
    [STAPLE_SKEW] = OPT_KEY(
        "allowed_clockskew", OPT_BY_CALLER("duration"), OPT_UNSET("30s"), OPT_REACH(OPT_LIVE, OPT_KEEP),
        "Tolerance, at most 5 minutes, for the times in this server's staples and in those of its peers."),
};
const struct opt_block opt_ocsp_block = {OPT_KEYS("ocsp", staple_keys), .exact_case = true};

bool opt_read_ocsp(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct options *o = into;
    const struct cfg_value *v = e->value;
    if (v->type == CFG_BOOL) {
        o->ocsp = v->boolean ? OPT_OCSP_AUTO : OPT_OCSP_NEVER;
        return true;
    }
    if (v->type != CFG_MAP) {
        opt_error(r, v, "error parsing ocsp config: unsupported type %s", cfg_type_name(v->type));
        return true;
    }
    o->ocsp = OPT_OCSP_AUTO;
    for (const struct cfg_entry *k = v->map->first; k != NULL; k = k->next) {
        int key = opt_key_index(&opt_ocsp_block, k->key);
        bool ok = true;
        /* A wrong type is reported at the position of the enclosing block. */
        struct cfg_value here = *k->value;
        here.line = v->line;
        here.col = v->col;
        if (key == STAPLE_MODE) {
            ok = read_mode(r, k->value->type == CFG_STRING ? k->value : &here, &o->ocsp);
        } else if (key == STAPLE_SKEW) {
            ok = read_allowed_clock_skew(r, k->value, o);
        } else if (key == STAPLE_URL) {
            ok = opt_string(r, &here, &o->ocsp_url);
        } else if (key == STAPLE_URLS) { /* The Go server accepts no value for `urls`, not even a list. */
            opt_error(r, v, "interface conversion: interface {} is %s, not []string",
                      cfg_type_name(k->value->type));
            ok = false;
        } else {
            opt_error(r, k->value, "error parsing ocsp config: unsupported field string");
            ok = false;
        }
        if (!ok)
            return false;
    }
    return true;
}

/* ---- ocsp_peer: an error has the block's position, followed by the key's ---- */

struct place {
    struct opt_reader *r;
    const struct cfg_value *block;
};

__attribute__((format(printf, 3, 4))) static bool fail(const struct place *p, const struct cfg_value *at,
                                                       const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    slice text = arena_vprintf(p->r->report->arena, fmt, args);
    va_end(args);
    if (p->block == NULL)
        opt_error(p->r, at, "%.*s", OPT_S(text));
    else
        opt_error(p->r, p->block, "%s%.*s", opt_place(p->r, at), OPT_S(text));
    return false;
}

static bool read_peer_bool(const struct place *p, const struct cfg_entry *k, bool *out)
{
    if (k->value->type != CFG_BOOL)
        return fail(p, k->value, IN_PEER "unknown field [%s]", opt_quote(p->r, k->key));
    *out = k->value->boolean;
    return true;
}

/* Reads a number of seconds. A negative value keeps the default. */
static bool peer_seconds(const struct place *p, const struct cfg_entry *k, bool vague, double *out)
{
    double s = 0;
    const char *error = opt_seconds(p->r, k->value, &s);
    if (error != NULL)
        return fail(p, k->value, IN_PEER "conversion error: %s",
                    vague || k->value->type != CFG_STRING ? "unexpected type" : error);
    if (s >= 0)
        *out = s;
    return true;
}

enum { PEER_VERIFY, PEER_WARN_ONLY, PEER_UNKNOWN, PEER_UNREACHABLE, PEER_TIMEOUT, PEER_SKEW, PEER_TTL };
static const struct opt_key peer_keys[] = {
    [PEER_VERIFY] =
        OPT_KEY("verify", OPT_BY_CALLER("boolean"), OPT_UNSET("`false`"), OPT_REACH(OPT_AS_PARENT, OPT_KEEP),
                "Turns the check on. For clients it needs `verify` in the `tls` block."),
    [PEER_WARN_ONLY] =
        OPT_KEY("warn_only", OPT_BY_CALLER("boolean"), OPT_UNSET("`false`"),
                OPT_REACH(OPT_AS_PARENT, OPT_KEEP), "Log a failed check, but accept the peer."),
    [PEER_UNKNOWN] =
        OPT_KEY("unknown_is_good", OPT_BY_CALLER("boolean"), OPT_UNSET("`false`"),
                OPT_REACH(OPT_AS_PARENT, OPT_KEEP), "Accept a certificate that the responder does not know."),
    [PEER_UNREACHABLE] = OPT_KEY(
        "allow_when_ca_unreachable", OPT_BY_CALLER("boolean"), OPT_UNSET("`false`"),
        OPT_REACH(OPT_AS_PARENT, OPT_KEEP),
        "Accept the peer when the responder does not reply, unless the certificate is known to be revoked."),
    [PEER_TIMEOUT] = OPT_KEY("ca_timeout", OPT_BY_CALLER("seconds"), OPT_UNSET("2"),
                             OPT_REACH(OPT_AS_PARENT, OPT_KEEP), "Time in which the responder must reply."),
    [PEER_SKEW] =
        OPT_KEY("allowed_clockskew", OPT_BY_CALLER("seconds"), OPT_UNSET("30"),
                OPT_REACH(OPT_AS_PARENT, OPT_KEEP), "Tolerance on the validity period of a response."),
    [PEER_TTL] = OPT_KEY("cache_ttl_when_next_update_unset", OPT_BY_CALLER("seconds"), OPT_UNSET("3600"),
                         OPT_REACH(OPT_AS_PARENT, OPT_KEEP), "Lifetime of a response that states none."),
};
const struct opt_block opt_ocsp_peer_block = {OPT_KEYS("tls.ocsp_peer", peer_keys)};

bool opt_read_ocsp_peer(struct opt_reader *r, const struct cfg_entry *e, struct opt_ocsp_peer *out)
{
    const struct place p = {r, e->value};
    const struct cfg_value *v = e->value;
    *out = (struct opt_ocsp_peer){.timeout_s = 2, .skew_s = 30, .ttl_s = 3600};
    if (v->type == CFG_BOOL) {
        out->verify = v->boolean;
        return true;
    }
    /* The Go server's message names the type of the enclosing block, not that of the value. */
    if (v->type != CFG_MAP) {
        opt_error(r, v, "error parsing ocsp peer config: unsupported type %s", cfg_type_name(CFG_MAP));
        return false;
    }
    for (const struct cfg_entry *k = v->map->first; k != NULL; k = k->next) {
        int key = opt_key_index(&opt_ocsp_peer_block, k->key);
        bool ok;
        if (key == PEER_VERIFY)
            ok = read_peer_bool(&p, k, &out->verify);
        else if (key == PEER_WARN_ONLY)
            ok = read_peer_bool(&p, k, &out->warn_only);
        else if (key == PEER_UNKNOWN)
            ok = read_peer_bool(&p, k, &out->unknown_is_good);
        else if (key == PEER_UNREACHABLE)
            ok = read_peer_bool(&p, k, &out->allow_unreachable);
        else if (key == PEER_TIMEOUT)
            ok = peer_seconds(&p, k, false, &out->timeout_s);
        else if (key == PEER_SKEW)
            ok = peer_seconds(&p, k, true, &out->skew_s);
        else if (key == PEER_TTL)
            ok = peer_seconds(&p, k, false, &out->ttl_s);
        else
            ok = fail(&p, k->value, IN_PEER "unknown field [%s]", opt_quote(r, k->key));
        if (!ok)
            return false;
    }
    return true;
}

/* ---- ocsp_cache ---- */

static bool cache_type(struct opt_reader *r, const struct cfg_value *v, struct opt_ocsp_cache *out)
{
    out->none = bytes_equal_folded(v->string, SLICE_LIT("none"));
    if (out->none || bytes_equal_folded(v->string, SLICE_LIT("local")))
        return true;
    opt_error(r, v, IN_CACHE "unknown type [%.*s]", OPT_S(v->string));
    return false;
}

static bool cache_interval(struct opt_reader *r, const struct cfg_value *v, struct opt_ocsp_cache *out)
{
    double s = 0;
    const char *error = opt_seconds(r, v, &s);
    if (error != NULL && v->type == CFG_STRING)
        /* The Go server's message has this wrong prefix too. */
        opt_error(r, v, IN_PEER "conversion error: %s", error);
    else if (error != NULL)
        opt_error(r, v, IN_CACHE "conversion error: unexpected type");
    out->save_s = s < 1 ? 1 : s > 1e9 ? (int64_t)1e9 : (int64_t)s;
    return error == NULL;
}

enum { CACHE_TYPE, CACHE_STORE, CACHE_PRESERVE, CACHE_INTERVAL };
static const struct opt_key cache_keys[] = {
    [CACHE_TYPE] = OPT_KEY("type", OPT_BY_CALLER("string"), OPT_UNSET("`local`"),
                           OPT_REACH(OPT_LIVE, OPT_UNRELATED), "`local` or `none`."),
    [CACHE_STORE] = OPT_KEY("local_store", OPT_BY_CALLER("string"), OPT_UNSET("`_rc_`"),
                            OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Directory in which the cache is saved."),
    [CACHE_PRESERVE] = OPT_KEY("preserve_revoked", OPT_BY_CALLER("boolean"), OPT_UNSET("`false`"),
                               OPT_REACH(OPT_LIVE, OPT_UNRELATED),
                               "Never drop a response that says a certificate is revoked."),
    [CACHE_INTERVAL] = OPT_KEY("save_interval", OPT_BY_CALLER("seconds"), OPT_UNSET("300"),
                               OPT_REACH(OPT_LIVE, OPT_UNRELATED), "Time between saves, at least 1."),
};
const struct opt_block opt_ocsp_cache_block = {OPT_KEYS("ocsp_cache", cache_keys)};

bool opt_read_ocsp_cache(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_ocsp_cache *out = &((struct options *)into)->ocsp_cache;
    const struct cfg_value *v = e->value;
    if (v->type == CFG_BOOL) {
        out->none = !v->boolean;
        return true;
    }
    if (v->type != CFG_MAP) {
        /* The Go server's message also says "tags". */
        opt_error(r, v, "error parsing tags: unsupported type %s", cfg_type_name(v->type));
        return true;
    }
    for (const struct cfg_entry *k = v->map->first; k != NULL; k = k->next) {
        int key = opt_key_index(&opt_ocsp_cache_block, k->key);
        bool text = k->value->type == CFG_STRING, ok = true;
        if (key == CACHE_TYPE && text) {
            ok = cache_type(r, k->value, out);
        } else if (key == CACHE_STORE && text) {
            out->dir = arena_copy(r->arena, k->value->string);
        } else if (key == CACHE_PRESERVE && k->value->type == CFG_BOOL) {
            out->keeps = k->value->boolean;
        } else if (key == CACHE_INTERVAL) {
            ok = cache_interval(r, k->value, out);
        } else {
            opt_error(r, k->value, IN_CACHE "unknown field [%s]", opt_quote(r, k->key));
            ok = false;
        }
        if (!ok)
            return true;
    }
    return true;
}
