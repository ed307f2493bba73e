/* Limits configurations to the size that their files and Raft entries can have (docs/errors.md). */
#include "jetstream/catalog/catalog_private.h"
#include "store/meta_file.h"

static size_t stream_size(const struct stream_config *c)
{
    struct codec_out counter = codec_out_on(NULL, 0);
    struct codec_json_writer w = codec_json_writer_on(&counter);
    stream_config_write(&w, c);
    return counter.len;
}

static size_t consumer_size(const struct consumer_config *c)
{
    struct codec_out counter = codec_out_on(NULL, 0);
    struct codec_json_writer w = codec_json_writer_on(&counter);
    consumer_config_write(&w, c);
    return counter.len;
}

static bool refuse(struct js_failure *f, enum js_error error, size_t size)
{
    return js_fail_text(f, error, "configuration too large: its JSON has %zu bytes, and the limit is %u",
                        size, META_CONFIG_MAX);
}

bool catalog_check_stream_size(const struct stream_config *old, const struct stream_config *c,
                               struct js_failure *f)
{
    size_t size = stream_size(c);
    return size <= META_CONFIG_MAX || (old != NULL && size <= stream_size(old)) ||
           refuse(f, JS_ERR_STREAM_INVALID_CONFIG, size);
}

bool catalog_check_consumer_size(const struct consumer_config *old, const struct consumer_config *c,
                                 struct js_failure *f)
{
    size_t size = consumer_size(c);
    return size <= META_CONFIG_MAX || (old != NULL && size <= consumer_size(old)) ||
           refuse(f, JS_ERR_CONSUMER_CREATE, size);
}
