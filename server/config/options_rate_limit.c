/* rate_limit {msgs, bytes, burst}, at the top level, in an account and in a user. */
#include "server/config/options_read_private.h"

static bool read_amount(struct opt_reader *r, const struct cfg_entry *e, int64_t *out)
{
    const struct cfg_value *v = e->value;
    if (v->type == CFG_INTEGER && v->integer >= 0 && v->integer <= RATE_LIMIT_MAX)
        *out = v->integer;
    else
        opt_error(r, v, "rate_limit: %.*s must be a whole number from 0 to %lld, got %s", OPT_S(e->key),
                  (long long)RATE_LIMIT_MAX, opt_show(r, v));
    return true;
}

static bool set_msgs(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_amount(r, e, &((struct rate_limit *)into)->msgs);
}

static bool set_bytes(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_amount(r, e, &((struct rate_limit *)into)->bytes);
}

static bool set_burst(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return read_amount(r, e, &((struct rate_limit *)into)->burst);
}

#define OPT_OWNER struct rate_limit
static const struct opt_key keys[] = {
    OPT_KEY("msgs", OPT_FIELD_SET(OPT_INTEGER, msgs, set_msgs), OPT_UNSET("unlimited"), OPT_AS_PARENT,
            "Messages that may be published each second."),
    OPT_KEY("bytes", OPT_FIELD_SET(OPT_SIZE, bytes, set_bytes), OPT_UNSET("unlimited"), OPT_AS_PARENT,
            "Bytes of headers and payloads that may be published each second."),
    OPT_KEY("burst", OPT_FIELD_SET(OPT_INTEGER, burst, set_burst), OPT_UNSET("those of one second"),
            OPT_AS_PARENT, "Messages that pass at once after a pause. Without `msgs` it counts bytes."),
};
#undef OPT_OWNER
const struct opt_block opt_rate_limit_block = {
    OPT_KEYS("rate_limit", keys), .unknown_before = "unknown field ", .unknown_after = " in rate_limit"};

bool opt_read_rate_limit(struct opt_reader *r, const struct cfg_entry *e, struct rate_limit *out)
{
    if (e->value->used && e->value->type != CFG_MAP)
        return true; /* The Go server allows a configuration variable with this name. */
    if (e->value->type != CFG_MAP) {
        opt_error(r, e->value, "rate_limit must be a block such as {msgs: 1000, bytes: 10MB}, got %s",
                  opt_show(r, e->value));
        return true;
    }
    size_t errors = r->report->errors.count;
    *out = (struct rate_limit){.given = true};
    opt_read_block(r, &opt_rate_limit_block, out, e->value->map, NULL);
    if (out->burst > 0 && !rate_limit_applies(out) && r->report->errors.count == errors)
        opt_error(r, e->value, "rate_limit: burst needs msgs or bytes");
    return true;
}
