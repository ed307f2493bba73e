/* What a history leaves out on the Go server, because that server departs from the model there. Each of these
 * has a line in docs/differences/consumers.md. All return false for other targets. */
#include "sim/history/history_private.h"

static bool acks_ranges(const struct model_consumer *c)
{
    return c->config.ack == MODEL_ACK_ALL || c->config.ack == MODEL_ACK_FLOW_CONTROL;
}

/* Any purge forgets which messages are due or exhausted. One with a filter also moves floors past pending
 * messages that it kept, and leaves pending some that it removed. A rollup is a purge there. */
bool go_mishandles_purge(const struct play *p, bool filtered)
{
    bool wrong = false;
    for (const struct model_consumer *c = p->stream.consumers; c < p->stream.consumers + MODEL_CONSUMERS;
         c++) {
        wrong |= model_in_state(c, MODEL_DUE) + model_in_state(c, MODEL_EXHAUSTED) > 0;
        wrong |= filtered && model_num_ack_pending(c) > 0;
    }
    return wrong && p->target->reference;
}

/* After a purge of exactly one message, num_pending may still count that message. */
bool go_miscounts_purge(const struct play *p, unsigned filter, unsigned below, unsigned keep)
{
    static struct model_stream trial;
    if (!p->target->reference)
        return false;
    trial = p->stream;
    return model_purge(&trial, filter, below, keep) == 1;
}

/* The removal of a pending message counts as its ack, which with these policies settles earlier ones too. */
bool go_mishandles_removal(const struct play *p)
{
    bool wrong = false;
    for (const struct model_consumer *c = p->stream.consumers; c < p->stream.consumers + MODEL_CONSUMERS; c++)
        wrong |= acks_ranges(c) && model_num_ack_pending(c) > 1;
    return wrong && p->target->reference;
}
