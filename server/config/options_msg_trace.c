/* msg_trace of an account: where traces of messages with W3C trace headers go. */
#include "server/config/options_exports_private.h"

#include <inttypes.h>
#include <midge/subject.h>

static bool read_dest(struct opt_reader *r, slice key, const struct cfg_value *v, struct account_config *out)
{
    if (v->type != CFG_STRING)
        opt_error(r, v, "Field %s should be a string, got %s", opt_quote(r, key), cfg_type_name(v->type));
    else if (!codec_subject_is_literal(v->string))
        opt_error(r, v, "Trace destination %s is not valid", opt_quote(r, v->string));
    else
        out->trace_dest = arena_copy(r->arena, v->string);
    return out->trace_dest.len > 0;
}

static bool read_sampling(struct opt_reader *r, slice key, const struct cfg_value *v,
                          struct account_config *out)
{
    int64_t n = v->type == CFG_INTEGER ? v->integer : 0;
    slice digits;
    if (v->type == CFG_STRING && !opt_percent(v->string, &digits, &n)) {
        opt_error(r, v, "Invalid trace destination sampling value %s", opt_quote(r, v->string));
        return false;
    }
    if (v->type != CFG_STRING && v->type != CFG_INTEGER) {
        opt_error(r, v, "Trace destination sampling field %s should be an integer or a percentage, got %s",
                  opt_quote(r, key), cfg_type_name(v->type));
        return false;
    }
    if (n <= 0 || n > 100) {
        opt_error(r, v, "Ttrace destination sampling value %" PRId64 " is invalid, needs to be [1..100]", n);
        return false;
    }
    out->trace_sampling = (int)n;
    return true;
}

enum { KEY_DEST, KEY_SAMPLING };
static const struct opt_key keys[] = {
    [KEY_DEST] = OPT_KEY("dest", OPT_BY_CALLER("subject"), OPT_NONE, OPT_LIVE,
                         "Subject to which trace events are published."),
    [KEY_SAMPLING] = OPT_KEY("sampling", OPT_BY_CALLER("percentage"), OPT_UNSET("100"), OPT_LIVE,
                             "Share of the messages that are traced, 1 to 100."),
};
const struct opt_block opt_msg_trace_block = {OPT_KEYS("accounts.NAME.msg_trace", keys)};

/* Reads the map form of msg_trace. Returns false at the first error. */
static bool read_map(struct opt_reader *r, const struct cfg_entry *e, struct account_config *out)
{
    for (const struct cfg_entry *in = e->value->map->first; in != NULL; in = in->next) {
        int key = opt_key_index(&opt_msg_trace_block, in->key);
        bool ok = true;
        if (key == KEY_DEST)
            ok = read_dest(r, in->key, in->value, out);
        else if (key == KEY_SAMPLING)
            ok = read_sampling(r, in->key, in->value, out);
        else if (!in->value->used) {
            opt_error(r, in->value, "Unknown field %s parsing account message trace map/struct %s",
                      opt_quote(r, in->key), opt_quote(r, e->key));
            ok = false;
        }
        if (!ok)
            return false;
    }
    return true;
}

void opt_read_msg_trace(struct opt_reader *r, const struct cfg_entry *e, struct account_config *out)
{
    bool ok = false;
    if (e->value->type == CFG_STRING)
        ok = read_dest(r, e->key, e->value, out);
    else if (e->value->type == CFG_MAP)
        ok = read_map(r, e, out);
    else
        opt_error(r, e->value, "Expected account message trace %s to be a string or a map/struct, got %s",
                  opt_quote(r, e->key), cfg_type_name(e->value->type));
    if (!ok)
        return;
    if (out->trace_dest.len > 0 && out->trace_sampling == 0)
        out->trace_sampling = 100;
    else if (out->trace_dest.len == 0 && out->trace_sampling > 0)
        opt_warning(r, e->value, "Trace destination sampling ignored since no destination was set");
}
