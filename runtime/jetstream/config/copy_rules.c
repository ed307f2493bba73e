#include "jetstream/config/copy_rules.h"

#include "base/array.h"
#include "base/header_lines.h"

#include <strings.h>

static bool allows_ttl(const struct stream_config *c)
{
    return c->allow_msg_ttl;
}

static bool allows_counter(const struct stream_config *c)
{
    return c->allow_msg_counter;
}

static bool allows_rollup(const struct stream_config *c)
{
    return c->allow_rollup_hdrs && !c->deny_purge;
}

enum { KEEP = COPY_KEEP, DROP = COPY_DROP, NAME = COPY_RENAME, IF /* kept if the stream allows it */ };

/* The first row whose text begins the line decides, and other lines are kept. Afterwards a source sets its
 * own Nats-Stream-Source. The consumer gives a redriven message its renamed headers back when it delivers it.
 */
/* clang-format off */
static const struct header_rule {
    const char *start;
    uint8_t action[COPY_KINDS];
    bool (*allowed)(const struct stream_config *);
} header_rules[] = {
    /*                       client schedule source mirror republish dead  redrive marker */
    {"Nats-Expected-",      {KEEP,  DROP,    DROP,  DROP,  DROP,     NAME, DROP,   DROP}, NULL},
    {"Nats-Batch-",         {KEEP,  DROP,    DROP,  DROP,  DROP,     NAME, DROP,   DROP}, NULL},
    {"Nats-Msg-Id:",        {KEEP,  DROP,    KEEP,  KEEP,  KEEP,     NAME, DROP,   DROP}, NULL},
    {"Nats-TTL:",           {KEEP,  DROP,    KEEP,  KEEP,  IF,       NAME, DROP,   DROP}, allows_ttl},
    {"Nats-Rollup:",        {KEEP,  DROP,    KEEP,  KEEP,  IF,       NAME, DROP,   DROP}, allows_rollup},
    {"Nats-Incr:",          {KEEP,  KEEP,    KEEP,  KEEP,  IF,       NAME, DROP,   DROP}, allows_counter},
    {"Nats-Scheduler:",     {KEEP,  DROP,    KEEP,  KEEP,  DROP,     NAME, DROP,   DROP}, NULL},
    {"Nats-Schedule-Next:", {KEEP,  DROP,    KEEP,  KEEP,  DROP,     NAME, DROP,   DROP}, NULL},
    {"Nats-Schedule",       {KEEP,  DROP,    KEEP,  KEEP,  KEEP,     NAME, DROP,   DROP}, NULL},
    {"Nats-Stream-Source:", {KEEP,  DROP,    KEEP,  KEEP,  DROP,     NAME, DROP,   DROP}, NULL},
    {"Nats-",               {KEEP,  KEEP,    KEEP,  KEEP,  KEEP,     NAME, DROP,   DROP}, NULL},
    {"KV-Operation",        {KEEP,  KEEP,    KEEP,  KEEP,  KEEP,     NAME, DROP,   DROP}, NULL},
    {"Midge-Source-Time:",  {KEEP,  KEEP,    DROP,  DROP,  KEEP,     KEEP, KEEP,   DROP}, NULL},
    {"Midge-Dead-Letter-",  {KEEP,  KEEP,    KEEP,  KEEP,  KEEP,     DROP, DROP,   DROP}, NULL},
};
/* clang-format on */

struct copy_limits copy_limits_of(enum copy_kind kind)
{
    static const struct copy_limits limits[COPY_KINDS] = {
        [COPY_REDRIVE] = {.body_only = true, .never_evicts = true},
        [COPY_MARKER] = {.body_only = true, .replaces = true},
    };
    return limits[kind];
}

/* Streams match names exactly. Some client libraries do not, so dead letters ignore the case. */
static bool begins(enum copy_kind kind, slice line, const char *start)
{
    if (kind != COPY_DEAD_LETTER && kind != COPY_REDRIVE)
        return line.len > 0 && line.ptr[0] == (uint8_t)start[0] && slice_starts(line, slice_str(start));
    return line.len >= strlen(start) && strncasecmp((const char *)slice_ptr(line), start, strlen(start)) == 0;
}

enum copy_action copy_action_for(enum copy_kind kind, slice line, const struct stream_config *to)
{
    for (size_t i = 0; i < countof(header_rules); i++) {
        const struct header_rule *r = &header_rules[i];
        if (begins(kind, line, r->start))
            return r->action[kind] != IF ? (enum copy_action)r->action[kind]
                   : r->allowed(to)      ? COPY_KEEP
                                         : COPY_DROP;
    }
    return COPY_KEEP;
}

bool copy_header_lines(struct codec_out *out, enum copy_kind kind, slice lines,
                       const struct stream_config *to)
{
    const slice block = lines;
    bool dropped = false, is_dropping = false;
    while (lines.len > 0) {
        const uint8_t *end = memchr(lines.ptr, '\n', lines.len);
        slice line = end == NULL ? lines : slice_first(lines, (size_t)(end - lines.ptr) + 1);
        /* A bare LF does not end a dropped header, so drop its continuation too, but keep the final CRLF. */
        is_dropping = (is_dropping && header_line_follows_bare_lf(block, line) && line.len > 2) ||
                      copy_action_for(kind, line, to) != COPY_KEEP;
        if (!is_dropping)
            codec_out_put(out, line);
        dropped |= is_dropping;
        lines = slice_from(lines, line.len);
    }
    return dropped;
}
