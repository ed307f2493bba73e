#include "fabric/link/compression.h"

#define MS INT64_C(1000000)

static const char *const texts[] = {[COMPRESSION_UNSUPPORTED] = "not supported",
                                    [COMPRESSION_OFF] = "off",
                                    [COMPRESSION_ACCEPT] = "accept",
                                    [COMPRESSION_AUTO] = "s2_auto",
                                    [COMPRESSION_PLAIN] = "s2_uncompressed",
                                    [COMPRESSION_FAST] = "s2_fast",
                                    [COMPRESSION_BETTER] = "s2_better",
                                    [COMPRESSION_BEST] = "s2_best"};

enum compression_mode compression_read(slice text)
{
    int mode = COMPRESSION_UNSUPPORTED;
    while (mode < COMPRESSION_INVALID && !slice_eq_str(text, texts[mode]))
        mode++;
    return text.len == 0 ? COMPRESSION_UNSUPPORTED : (enum compression_mode)mode;
}

slice compression_text(enum compression_mode mode)
{
    return mode < COMPRESSION_INVALID ? slice_str(texts[mode]) : SLICE_EMPTY;
}

enum compression_mode compression_negotiate(enum compression_mode own, slice text)
{
    enum compression_mode theirs = compression_read(text);
    if (!compression_possible(own))
        return own;
    if (!compression_possible(theirs))
        return theirs;
    if (own != COMPRESSION_ACCEPT)
        return own;
    return theirs == COMPRESSION_ACCEPT ? COMPRESSION_OFF
           : theirs == COMPRESSION_AUTO ? COMPRESSION_FAST
                                        : theirs;
}

const struct compression *compression_steps(const struct compression *c)
{
    static const struct compression usual = {.rtt = {10 * MS, 50 * MS, 100 * MS}, .steps = 3};
    return c->steps > 0 ? c : &usual;
}

bool compression_same(const struct compression *a, const struct compression *b)
{
    const struct compression *p = compression_steps(a), *q = compression_steps(b);
    bool same = a->mode == b->mode && p->steps == q->steps;
    for (unsigned i = 0; same && i < p->steps; i++)
        same = p->rtt[i] == q->rtt[i];
    return same;
}

enum compression_mode compression_level(const struct compression *c, int64_t rtt)
{
    const struct compression *by = compression_steps(c);
    for (unsigned i = 0; i < by->steps; i++) {
        if (rtt <= by->rtt[i])
            return (enum compression_mode)(COMPRESSION_PLAIN + i);
    }
    unsigned last = by->steps >= 3 ? COMPRESSION_STEPS - 1 : by->steps - 1;
    return (enum compression_mode)(COMPRESSION_PLAIN + last);
}
