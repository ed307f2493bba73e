/* Lets MQTT clients make the writes that free storage, however far the account or the server is above its
 * limit. Refusing those writes would keep the store full.
 *
 * Such a write updates a session record, removes a retained value, or copies an unacknowledged message whose
 * consumer is to be deleted. These writes may enlarge their stream by STREAM_OVERDRAFT, counted from its size
 * when this replica first let one of them exceed a limit. A PUBREL of a session with consumers is accepted
 * while $MQTT_out stays within 1 MiB.
 *
 * New session records have a separate allowance above the limits (hosted_mqtt_max_bytes_over_quota). They may
 * use a full disk's headroom while their stream is no larger than STREAM_OVERDRAFT. */
#include "base/memory_budget.h"
#include "jetstream/stream/stream_private.h"
#include "mqtt/stream/stream.h"

#define PUBRELS_MAX (UINT64_C(1) << 20) /* Bytes, which is enough for about 10,000 pending PUBRELs. */

static uint64_t bytes_with_proposals(const struct stream *s)
{
    struct store_state st;
    store_state(s->store, &st);
    return st.bytes + s->inflight.growth.bytes;
}

/* Returns true if the stored message `seq` has at least `size` bytes. Returns false while the message is not
 * cached; the client's next attempt finds it loaded. */
static bool stored_size_is_at_least(struct stream *s, uint64_t seq, uint64_t size)
{
    struct store_msg m;
    return store_load(s->store, seq, &m) == STORE_OK &&
           message_size(s->config.storage, m.subject, m.hdr, m.data) >= size;
}

static bool may_grow_within_overdraft(struct stream *s, uint64_t size)
{
    uint64_t bytes = bytes_with_proposals(s);
    if (s->mqtt.drain_ceiling == 0)
        s->mqtt.drain_ceiling = bytes + STREAM_OVERDRAFT;
    return bytes + size <= s->mqtt.drain_ceiling;
}

static bool admits_replacement(const struct incoming *d, uint64_t size)
{
    struct stream *s = d->s;
    struct store_subject_state old = {0};
    if (s->config.max_msgs_per_subject != 1 || store_subject_state(s->store, d->subject, &old) != STORE_OK ||
        old.msgs == 0)
        return false;
    return may_grow_within_overdraft(s, size) || stored_size_is_at_least(s, old.last, size);
}

static bool is_copy_of_unacked_message(slice subject)
{
    size_t last = subject.len;
    while (last > 0 && subject.ptr[last - 1] != '.')
        last--;
    return slice_starts(slice_from(subject, last), SLICE_LIT("sent-"));
}

bool mqtt_may_exceed_storage_limit(const struct incoming *d)
{
    const struct stream_config *c = &d->s->config;
    const enum stream_kind kind = d->s->view.traits.kind;
    if (d->entry == NULL) /* The quota check at the commit of an atomic batch has no entry. */
        return false;
    if (c->storage == STORE_MEMORY && memory_budget_pressure(d->s->options.memory) >= MEMORY_EXHAUSTED)
        return false;
    uint64_t size = message_size(c->storage, d->subject, d->hdr, d->data);
    if (kind == STREAM_KIND_MQTT_RELEASES)
        return bytes_with_proposals(d->s) + size <= PUBRELS_MAX;
    if (kind == STREAM_KIND_MQTT_STAGED)
        return is_copy_of_unacked_message(d->subject) && may_grow_within_overdraft(d->s, size);
    bool is_removal = kind == STREAM_KIND_MQTT_RETAINED && d->data.len == 0;
    return (is_removal || kind == STREAM_KIND_MQTT_SESSIONS) && admits_replacement(d, size);
}

bool mqtt_drain_may_use_headroom(const struct incoming *d)
{
    const struct stream_config *c = &d->s->config;
    const enum stream_kind kind = d->s->view.traits.kind;
    if (mqtt_may_exceed_storage_limit(d))
        return true;
    return d->entry != NULL && kind == STREAM_KIND_MQTT_SESSIONS &&
           bytes_with_proposals(d->s) + message_size(c->storage, d->subject, d->hdr, d->data) <=
               STREAM_OVERDRAFT;
}

/* Once the server has room again, forgets how much of STREAM_OVERDRAFT the stream has used. */
void mqtt_drain_reset_overdraft(struct stream *s)
{
    if (s->options.quota.server_has_room(s->options.quota.ctx, false))
        s->mqtt.drain_ceiling = 0;
}
