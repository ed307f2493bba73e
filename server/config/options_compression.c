/* How routes and leaf nodes compress: docs/spec/config.md 2.4, docs/spec/fabric.md 2.1. */
#include "server/config/options_compression.h"

#include "codec/bytes.h"
#include "server/config/options_read_private.h"

#include <midge/duration.h>

static bool set_mode(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_string(r, e->value, &((struct opt_compression *)into)->mode);
}

static bool set_rtt(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_compression *c = into;
    const struct cfg_list *list;
    if (!opt_list(r, e->value, &list))
        return false;
    c->rtt = arena_array(r->arena, list->count + 1, sizeof *c->rtt);
    c->rtt_count = 0;
    for (size_t i = 0; c->rtt != NULL && i < list->count; i++) {
        slice text;
        if (!opt_string(r, list->items[i], &text))
            return false;
        const char *error = opt_duration_error(r, text, &c->rtt[c->rtt_count++]);
        if (error != NULL) {
            opt_error(r, list->items[i], "%s", error);
            return true;
        }
    }
    return true;
}

static const struct opt_key keys[] = {
    OPT_KEY("mode", OPT_SET("string", set_mode), OPT_NONE, OPT_REACH(OPT_AS_PARENT, OPT_MAY_CLOSE),
            "`off`, `accept` (only if the peer asks), `s2_uncompressed`, `s2_fast`, `s2_better`, `s2_best` "
            "or `s2_auto`. midge compresses `s2_better` and `s2_best` like `s2_fast`."),
    OPT_KEY(
        "rtt_thresholds thresholds rtts rtt", OPT_SET("list of durations", set_rtt),
        OPT_UNSET("10ms, 50ms, 100ms"), OPT_AS_PARENT,
        "Round-trip times at which `s2_auto` moves to the next mode. Below the first it does not compress."),
};
const struct opt_block opt_compression_block = {OPT_KEYS("Compression", keys),
                                                .unknown_before = "unknown field ", .unknown_after = ""};

bool opt_read_compression(struct opt_reader *r, const struct cfg_entry *e, struct opt_compression *out)
{
    const struct cfg_value *v = e->value;
    *out = (struct opt_compression){.mode = SLICE_EMPTY};
    if (v->type == CFG_STRING)
        return opt_string(r, v, &out->mode);
    if (v->type == CFG_BOOL)
        out->mode = v->boolean ? SLICE_LIT("on") : SLICE_LIT("off");
    else if (v->type == CFG_MAP)
        return opt_read_block(r, &opt_compression_block, out, v->map, NULL);
    else
        opt_error(r, v, "field \"compression\" should be a boolean or a structure, got %s",
                  cfg_type_name(v->type));
    return true;
}

/* ---- conversion to settings ---- */

static enum compression_mode mode_of(slice text, enum compression_mode on)
{
    static const struct {
        const char *text;
        enum compression_mode mode;
    } all[] = {{"not supported", COMPRESSION_UNSUPPORTED},
               {"not_supported", COMPRESSION_UNSUPPORTED},
               {"disabled", COMPRESSION_OFF},
               {"off", COMPRESSION_OFF},
               {"false", COMPRESSION_OFF},
               {"accept", COMPRESSION_ACCEPT},
               {"auto", COMPRESSION_AUTO},
               {"s2_auto", COMPRESSION_AUTO},
               {"fast", COMPRESSION_FAST},
               {"s2_fast", COMPRESSION_FAST},
               {"better", COMPRESSION_BETTER},
               {"s2_better", COMPRESSION_BETTER},
               {"best", COMPRESSION_BEST},
               {"s2_best", COMPRESSION_BEST}};
    for (size_t i = 0; i < countof(all); i++) {
        if (bytes_equal_folded(text, slice_str(all[i].text)))
            return all[i].mode;
    }
    bool is_on = bytes_equal_folded(text, SLICE_LIT("on")) ||
                 bytes_equal_folded(text, SLICE_LIT("enabled")) ||
                 bytes_equal_folded(text, SLICE_LIT("true"));
    return is_on ? on : COMPRESSION_INVALID;
}

/* Formats the RTT thresholds for an error message, such as "[10ms 50ms]". */
static slice format_rtt_thresholds(const struct opt_compression *c, struct arena *a)
{
    slice text = SLICE_LIT("[");
    for (size_t i = 0; i < c->rtt_count; i++) {
        char one[CODEC_DURATION_TEXT];
        codec_duration_text(c->rtt[i], one);
        text = arena_printf(a, "%.*s%s%s", OPT_S(text), i > 0 ? " " : "", one);
    }
    return arena_printf(a, "%.*s]", OPT_S(text));
}

static const char *take_thresholds(const struct opt_compression *c, struct compression *out, struct arena *a)
{
    int64_t most = 0;
    size_t used = 0;
    for (size_t i = 0; i < c->rtt_count; i++) {
        int64_t ns = c->rtt[i] < 0 ? 0 : c->rtt[i];
        if (ns != 0 && ns < most)
            return opt_message(arena_printf(a, "RTT threshold values %.*s should be in ascending order",
                                            OPT_S(format_rtt_thresholds(c, a))));
        most = ns > most ? ns : most;
        used = ns != 0 ? i + 1 : used;
        if (i < COMPRESSION_STEPS)
            out->rtt[i] = ns;
    }
    if (used > COMPRESSION_STEPS)
        return opt_message(
            arena_printf(a, "compression mode \"%.*s\" should have no more than 4 RTT thresholds: %.*s",
                         OPT_S(c->mode), OPT_S(format_rtt_thresholds(c, a))));
    if (used == 0 && c->rtt_count > 0)
        return opt_message(
            arena_printf(a, "compression mode \"%.*s\" requires at least one RTT threshold", OPT_S(c->mode)));
    out->steps = (unsigned)used;
    return NULL;
}

const char *opt_compression_of(const struct opt_compression *c, enum compression_mode on,
                               enum compression_mode unset, struct compression *out, struct arena *a)
{
    *out = (struct compression){.mode = c->mode.len == 0 ? unset : mode_of(c->mode, on)};
    if (out->mode == COMPRESSION_INVALID)
        return opt_message(arena_printf(a, "unsupported compression mode \"%.*s\"", OPT_S(c->mode)));
    return out->mode == COMPRESSION_AUTO ? take_thresholds(c, out, a) : NULL;
}
