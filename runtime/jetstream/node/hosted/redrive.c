#include "jetstream/consumer/dead_copy.h"
#include "jetstream/node/core/account_subject.h"
#include "jetstream/node/hosted/hosted.h"

#define REDRIVE_PREFIX "$JSC.REDRIVE." /* The account and the stream follow. */

bool hosted_redrive_listen(struct hosted_stream *h, bool leads, uint32_t tag)
{
    struct account *system = leads && h->replica != NULL ? js_node_system(h->shard->node) : NULL;
    if (system == NULL && h->subs.redrives != NULL) {
        internal_sub_unsubscribe(&h->box, h->subs.redrives_in, h->subs.redrives);
        account_unref(h->subs.redrives_in, &h->shard->loop->reader);
        h->subs.redrives = NULL;
    }
    if (system == NULL || h->subs.redrives != NULL)
        return true;
    SCOPED_OUT subject = js_account_subject(REDRIVE_PREFIX, h->account->name, slice_str(h->name));
    h->subs.redrives = internal_sub_subscribe(&h->box, system, codec_out_slice(&subject), SLICE_EMPTY, tag);
    h->subs.redrives_in = h->subs.redrives != NULL ? account_ref(system) : NULL;
    return h->subs.redrives != NULL;
}

bool hosted_redrive_take(struct hosted_stream *h, const struct stream_message *m, int64_t now)
{
    struct stream_message redriven = *m;
    redriven.subject = dead_copy_redriven_subject(m->hdr);
    return redriven.subject.len == 0 || stream_redrive(h->engine, &redriven, now);
}

bool hosted_redrive_send(struct hosted_stream *h, const struct consumer_message *m, slice reply)
{
    if (h->replica == NULL) {
        const struct stream_message own = {.reply = reply, .hdr = m->hdr, .data = m->data};
        hosted_stream_wake(h);
        return hosted_redrive_take(h, &own, js_shard_now(h->shard));
    }
    struct account *system = js_node_system(h->shard->node);
    SCOPED_OUT to = js_account_subject(REDRIVE_PREFIX, h->account->name, slice_str(h->name));
    const struct js_outgoing out = {
        .to = codec_out_slice(&to), .reply = reply, .hdr = m->hdr, .data = m->data, .after = h->account};
    return system != NULL && js_shard_send(h->shard, system, &out) == DELIVERY_YES;
}
