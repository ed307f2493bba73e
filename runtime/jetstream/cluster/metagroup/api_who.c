#include "jetstream/cluster/metagroup/api_who.h"

static enum js_share nobody_leads(struct js_failure *f, enum js_share how)
{
    js_fail(f, JS_ERR_CLUSTER_NOT_AVAIL);
    return how;
}

static bool is_offline(const struct api_scene *s, const struct asset_group *g)
{
    for (size_t i = 0; i < g->peers.count; i++) {
        if (s->online(s->ctx, g->peers.items[i]))
            return false;
    }
    return true;
}

/* What the leader of the cluster knows. */
static enum js_share whose_meta(const struct api_scene *s, struct js_failure *f)
{
    if (s->leader)
        return JS_SHARE_OURS;
    return s->leaderless ? nobody_leads(f, JS_SHARE_ERROR) : JS_SHARE_OTHERS;
}

/* One that the table has. Questions are answered in more cases than orders are carried out. */
struct asset {
    const struct asset_stream *stream;
    const struct asset_consumer *consumer; /* NULL: it is the stream */
    const struct asset_group *group;
    const char *stopped;
    bool question;
};

static enum js_share whose_asset(const struct api_scene *s, const struct asset *a, struct js_failure *f)
{
    enum js_share error = a->question ? JS_SHARE_LATE_ERROR : JS_SHARE_ERROR;
    enum api_part part = s->part(s->ctx, a->stream, a->consumer);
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
        return JS_SHARE_OURS;
    if (part == API_LEADERLESS) /* its members still know how a stream is */
        return a->question && a->consumer == NULL ? JS_SHARE_OURS : nobody_leads(f, JS_SHARE_ERROR);
    return s->leaderless ? nobody_leads(f, error) : JS_SHARE_OTHERS;
}

enum js_share api_whose(const struct api_scene *s, enum js_asked asked, slice account, slice stream,
                        slice consumer, struct js_failure *f)
{
    const struct asset_stream *in = meta_engine_stream(s->table, account, stream);
    struct asset a = {.stream = in,
                      .question = asked == JS_ASKED_STREAM_INFO || asked == JS_ASKED_CONSUMER_INFO};
    if (asked == JS_ASKED_META)
        return whose_meta(s, f);
    if (asked == JS_ASKED_SYSTEM)
        return s->leader ? JS_SHARE_OURS : JS_SHARE_OTHERS;
    if (in != NULL && (asked == JS_ASKED_CONSUMER || asked == JS_ASKED_CONSUMER_INFO))
        a.consumer = names_get(&in->consumers, consumer);
    bool there =
        in != NULL && (a.consumer != NULL || asked == JS_ASKED_STREAM || asked == JS_ASKED_STREAM_INFO);
    if (there) {
        a.group = a.consumer != NULL ? &a.consumer->now->group : &in->now->group;
        a.stopped = a.consumer != NULL ? a.consumer->stopped : in->stopped;
        return whose_asset(s, &a, f);
    }
    if (s->leader) /* who says that it is not there */
        return JS_SHARE_OURS;
    return s->leaderless ? nobody_leads(f, a.question ? JS_SHARE_LATE_ERROR : JS_SHARE_ERROR)
                         : JS_SHARE_OTHERS;
}
