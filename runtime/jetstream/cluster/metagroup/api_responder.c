#include "jetstream/cluster/metagroup/api_responder.h"

static enum js_disposition refuse_leaderless(struct js_failure *f, enum js_disposition how)
{
    js_fail(f, JS_ERR_CLUSTER_NOT_AVAIL);
    return how;
}

static bool is_offline(const struct api_view *s, const struct asset_group *g)
{
    for (size_t i = 0; i < g->peers.count; i++) {
        if (s->online(s->ctx, g->peers.items[i]))
            return false;
    }
    return true;
}

/* What the leader of the cluster knows. */
static enum js_disposition meta_disposition(const struct api_view *s, struct js_failure *f)
{
    if (s->leader)
        return JS_HANDLE_HERE;
    return s->leaderless ? refuse_leaderless(f, JS_REFUSE) : JS_HANDLE_ELSEWHERE;
}

/* One that the table has. Questions are answered in more cases than orders are carried out. */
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
    if (a->question && s->leader && is_offline(s, a->group)) {
        js_fail(f, a->consumer != NULL ? JS_ERR_CONSUMER_OFFLINE : JS_ERR_STREAM_OFFLINE);
        return error;
    }
    if (part == API_LEADS)
        return JS_HANDLE_HERE;
    if (part == API_LEADERLESS) /* its members still know how a stream is */
        return a->question && a->consumer == NULL ? JS_HANDLE_HERE : refuse_leaderless(f, JS_REFUSE);
    return s->leaderless ? refuse_leaderless(f, error) : JS_HANDLE_ELSEWHERE;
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
    if (in != NULL && (asked == JS_SCOPE_CONSUMER || asked == JS_SCOPE_CONSUMER_INFO))
        a.consumer = names_get(&in->consumers, consumer);
    bool there =
        in != NULL && (a.consumer != NULL || asked == JS_SCOPE_STREAM || asked == JS_SCOPE_STREAM_INFO);
    if (there) {
        a.group = a.consumer != NULL ? &a.consumer->now->group : &in->now->group;
        a.stopped = a.consumer != NULL ? a.consumer->stopped : in->stopped;
        return asset_disposition(s, &a, f);
    }
    if (s->leader) /* who says that it is not there */
        return JS_HANDLE_HERE;
    return s->leaderless ? refuse_leaderless(f, a.question ? JS_REFUSE_LATER : JS_REFUSE)
                         : JS_HANDLE_ELSEWHERE;
}
