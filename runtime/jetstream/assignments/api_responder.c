#include "jetstream/assignments/api_responder.h"

static enum js_disposition refuse_leaderless(struct js_failure *f, enum js_disposition how)
{
    js_fail(f, JS_ERR_CLUSTER_NOT_AVAIL);
    return how;
}

static size_t count_online(const struct api_view *s, const struct asset_group *g)
{
    size_t online = 0;
    for (size_t i = 0; i < g->peers.count; i++)
        online += s->online(s->ctx, g->peers.items[i]);
    return online;
}

/* Returns the disposition of a request that the meta leader handles. */
static enum js_disposition meta_disposition(const struct api_view *s, struct js_failure *f)
{
    if (s->leader)
        return JS_HANDLE_HERE;
    return s->leaderless ? refuse_leaderless(f, JS_REFUSE) : JS_HANDLE_ELSEWHERE;
}

/* A stream or consumer in the assignment table. `question` marks an info request, which gets a reply in more
 * cases than a change. */
struct asset {
    const struct asset_stream *stream;
    const struct asset_consumer *consumer; /* NULL: it is the stream */
    const struct asset_group *group;
    const char *stopped;
    bool question;
};

static enum js_disposition asset_disposition(const struct api_view *s, const struct asset *a,
                                             struct js_failure *f)
{
    enum js_disposition error = a->question ? JS_REFUSE_LATER : JS_REFUSE;
    enum api_role part = s->part(s->ctx, a->stream, a->consumer);
    if (a->question && a->stopped != NULL && part != API_ABSENT) {
        js_fail_text(f, a->consumer != NULL ? JS_ERR_CONSUMER_OFFLINE_REASON : JS_ERR_STREAM_OFFLINE_REASON,
                     "%s", a->stopped);
        return error;
    }
    if (a->question && s->leader && count_online(s, a->group) == 0) {
        js_fail(f, a->consumer != NULL ? JS_ERR_CONSUMER_OFFLINE : JS_ERR_STREAM_OFFLINE);
        return error;
    }
    if (part == API_LEADS)
        return JS_HANDLE_HERE;
    /* A group with a quorum online needs no meta leader, and may have a leader that this server does not know
     * of yet. */
    bool may_be_led = !a->question && count_online(s, a->group) > a->group->peers.count / 2;
    if (part == API_LEADERLESS && a->question && a->consumer == NULL)
        return JS_HANDLE_HERE; /* Its members still know the stream's state. */
    if (part == API_LEADERLESS)
        return refuse_leaderless(f, may_be_led ? JS_REFUSE_LATER : JS_REFUSE);
    return s->leaderless && !may_be_led ? refuse_leaderless(f, error) : JS_HANDLE_ELSEWHERE;
}

enum js_disposition api_responder(const struct api_view *s, enum js_request_scope asked, slice account,
                                  slice stream, slice consumer, struct js_failure *f)
{
    const struct asset_stream *in = meta_engine_stream(s->table, account, stream);
    struct asset a = {.stream = in,
                      .question = asked == JS_SCOPE_STREAM_INFO || asked == JS_SCOPE_CONSUMER_INFO};
    if (asked == JS_SCOPE_META)
        return meta_disposition(s, f);
    if (asked == JS_SCOPE_SYSTEM)
        return s->leader ? JS_HANDLE_HERE : JS_HANDLE_ELSEWHERE;
    /* A consumer that was removed during staging is still listed, without an assignment. */
    if (in != NULL && (asked == JS_SCOPE_CONSUMER || asked == JS_SCOPE_CONSUMER_INFO) &&
        meta_engine_consumer(in, consumer) != NULL)
        a.consumer = names_get(&in->consumers, consumer);
    bool there =
        in != NULL && (a.consumer != NULL || asked == JS_SCOPE_STREAM || asked == JS_SCOPE_STREAM_INFO);
    if (there) {
        a.group = a.consumer != NULL ? &a.consumer->now->group : &in->now->group;
        a.stopped = a.consumer != NULL ? a.consumer->stopped : in->stopped;
        return asset_disposition(s, &a, f);
    }
    if (s->leader) /* The meta leader replies that the stream or consumer does not exist. */
        return JS_HANDLE_HERE;
    /* This server's table may be behind, so the asset's leader gets the time to reply first. */
    return s->leaderless ? refuse_leaderless(f, JS_REFUSE_LATER) : JS_HANDLE_ELSEWHERE;
}
