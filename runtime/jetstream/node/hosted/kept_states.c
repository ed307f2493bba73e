/* Carries the states of consumers with one replica over the deletion of a diverged stream replica. */
#include "jetstream/group_log/consumer_state_json.h"
#include "jetstream/node/hosted/hosted.h"

struct kept_state {
    struct codec_out json;
    int64_t created;
    char name[];
};

static void free_state(struct kept_state *k)
{
    if (k != NULL)
        free(k->json.ptr);
    free(k);
}

static bool keep(struct hosted_stream *h, struct consumer *c, const struct consumer_state *state)
{
    slice name = consumer_name(c);
    struct kept_state *k = malloc(sizeof *k + name.len);
    if (k == NULL)
        return false;
    k->json = js_out();
    k->created = consumer_created(c);
    memcpy(k->name, name.ptr, name.len);
    struct codec_json_writer w = codec_json_writer_on(&k->json);
    if (consumer_state_put_json(&w, state) && codec_out_ok(&k->json) &&
        names_put(&h->kept_states, slice_make(k->name, name.len), k))
        return true;
    free_state(k);
    return false;
}

void hosted_states_keep(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    for (size_t i = 0; i < h->consumers.count; i++) {
        const struct hosted_consumer *c = h->consumers.items[i].value;
        if (c->replica != NULL)
            continue;
        const struct store_state st = hosted_store_state(h);
        const struct consumer_state *state = consumer_store_state(consumer_state_store(c->engine));
        /* The consumer may have followed a purge that the other replicas did not make. */
        bool doubtful = st.msgs == 0 && st.last > 0 && state->delivered.stream == st.last;
        hosted_states_forget(h, consumer_name(c->engine));
        if (doubtful || !keep(h, c->engine, state))
            log_wrn(h->shard->node->options.log, "JetStream consumer '%.*s > %s > %.*s' starts over: %s",
                    LOG_SLICE(h->account->name), h->name, LOG_SLICE(consumer_name(c->engine)),
                    doubtful ? "its position is the end of a diverged replica" : "out of memory");
    }
}

slice hosted_states_find(const struct hosted_stream *h, slice consumer, int64_t created)
{
    const struct kept_state *k = names_get(&h->kept_states, consumer);
    return k != NULL && k->created == created ? codec_out_slice(&k->json) : SLICE_EMPTY;
}

void hosted_states_forget(struct hosted_stream *h, slice consumer)
{
    free_state(names_take(&h->kept_states, consumer));
}

void hosted_states_free(struct hosted_stream *h)
{
    for (size_t i = 0; i < h->kept_states.count; i++)
        free_state(h->kept_states.items[i].value);
    free(h->kept_states.items);
}
