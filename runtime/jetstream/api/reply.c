/* Writes the parts that API replies share: the type, and the infos of streams and consumers. */
#include "jetstream/api/api_private.h"
#include "jetstream/config/metadata.h"
#include <stdlib.h>

void reply_type(struct codec_json_writer *w, const char *type)
{
    char text[96] = "io.nats.jetstream.api.v1.";
    strncat(text, type, sizeof(text) - 1 - strlen(text));
    codec_json_put_string(w, "type", slice_str(text));
}

void reply_fields(struct codec_json_writer *w, slice members)
{
    if (members.len == 0)
        return;
    if (w->comma)
        codec_out_byte(w->out, ',');
    codec_out_put(w->out, members);
    w->comma = true;
}

struct codec_json_writer reply_begin(const struct js_call *call, struct codec_out *out)
{
    *out = js_out();
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    reply_type(&w, call->route->type);
    return w;
}

void reply_end(struct js_call *call, struct codec_json_writer *w)
{
    codec_json_object_end(w);
    call_reply(call, w->out);
}

void reply_success(struct js_call *call)
{
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    codec_json_put_bool(&w, "success", true);
    reply_end(call, &w);
}

void reply_bare(struct js_call *call, struct codec_out *out)
{
    call->unaudited = true;
    call_reply(call, out);
}

static void put_raw(struct codec_json_writer *w, const char *key, slice json)
{
    if (json.len == 0)
        return;
    codec_json_key(w, slice_str(key));
    codec_json_raw(w, json);
}

/* ---------------------------------------------------------------------------------------------- streams */

static void put_stream_config(const struct js_api *api, struct codec_json_writer *w,
                              struct stream_config shown, bool versions)
{
    struct codec_json_pair *metadata =
        versions ? js_metadata_for_reply(&shown.metadata, api->options.version) : NULL;
    codec_json_key(w, SLICE_LIT("config"));
    stream_config_write(w, &shown);
    free(metadata);
}

void reply_stream_info(const struct js_api *api, int64_t now, struct codec_json_writer *w,
                       const struct catalog_stream *s, const struct js_task_result *a, int parts)
{
    const struct js_api_options *o = &api->options;
    put_stream_config(api, w, s->config, (parts & STREAM_VERSIONS) != 0);
    js_time_put(w, "created", s->created);
    put_raw(w, "state", a->state);
    if ((parts & STREAM_DOMAIN) != 0 && o->domain.len > 0)
        codec_json_put_string(w, "domain", o->domain);
    if (a->cluster.len > 0) {
        put_raw(w, "cluster", a->cluster);
    } else if ((parts & STREAM_CLUSTER) != 0) {
        codec_json_key(w, SLICE_LIT("cluster"));
        codec_json_object(w);
        if (o->cluster.len > 0)
            codec_json_put_string(w, "name", o->cluster);
        codec_json_put_string(w, "leader", o->server);
        codec_json_object_end(w);
    }
    put_raw(w, "mirror", a->mirror);
    put_raw(w, "sources", a->sources);
    if ((parts & STREAM_NO_TIME) == 0)
        js_time_put(w, "ts", now);
}

/* -------------------------------------------------------------------------------------------- consumers */

static void put_consumer_config(struct codec_json_writer *w, struct consumer_config shown, slice version)
{
    struct codec_json_pair *metadata = js_metadata_for_reply(&shown.metadata, version);
    consumer_config_write(w, &shown);
    free(metadata);
}

void reply_consumer_info(struct codec_json_writer *w, const struct consumer_config *config, slice version,
                         slice object)
{
    struct codec_json p;
    struct codec_json_token token;
    codec_json_init(&p, object);
    if (codec_json_next(&p, &token) != CODEC_JSON_OBJECT)
        return;
    while (codec_json_next(&p, &token) == CODEC_JSON_KEY) {
        slice key = slice_make(token.text.ptr + 1, token.text.len - 2), value;
        enum codec_json_event first = codec_json_next(&p, &token);
        if (!codec_json_skip(&p, first, &token, &value))
            return;
        codec_json_key(w, key);
        if (slice_eq_str(key, "config"))
            put_consumer_config(w, *config, version);
        else
            codec_json_raw(w, value);
    }
}
