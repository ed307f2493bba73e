/* Derives the names of sources and of their consumers, in the same way on every server. */
#include "jetstream/source/source_private.h"

#include "base/must.h"
#include "store/format/hash.h"

#include <stdlib.h>

#define ALL SLICE_LIT(">")

static void put_hash(struct codec_out *out, slice of)
{
    char hash[HASH_LEN];
    hash_name8(of, hash);
    codec_out_put(out, slice_make(hash, HASH_LEN));
}

/* Appends the source filters of all transforms, or their `destinations`, separated by form feeds. */
static void put_transform_subjects(struct codec_out *out, const struct stream_source *c, bool destinations)
{
    const struct subject_mapping *m = c->subject_transforms.items;
    for (size_t i = 0; i < c->subject_transforms.count; i++) {
        slice side = destinations ? m[i].dest : m[i].src;
        if (i > 0)
            codec_out_byte(out, '\f');
        codec_out_put(out, side.len > 0 ? side : ALL);
    }
}

void source_name(const struct stream_source *c, struct codec_out *out)
{
    bool transforms = c->subject_transforms.count > 0;
    codec_out_put(out, c->name);
    if (c->has_external) {
        codec_out_byte(out, ':');
        put_hash(out, c->external.api);
    }
    if (c->has_consumer) {
        codec_out_put(out, SLICE_LIT(":C="));
        put_hash(out, c->consumer.name);
    }
    codec_out_byte(out, ' ');
    if (transforms)
        put_transform_subjects(out, c, false);
    else
        codec_out_put(out, c->filter_subject.len > 0 ? c->filter_subject : ALL);
    codec_out_byte(out, ' ');
    if (transforms)
        put_transform_subjects(out, c, true);
    else
        codec_out_put(out, ALL);
}

bool sourcing_track(struct stream *stream)
{
    const struct stream_config *config = stream_config(stream);
    size_t count = config->sources.count, at = 0;
    SCOPED_OUT text = MUST_OUT;
    slice *names = must_calloc(count + 1, sizeof *names);
    for (size_t i = 0; i < count; i++) {
        size_t start = text.len;
        source_name(stream_config_source(config, i), &text);
        names[i].len = text.len - start;
    }
    for (size_t i = 0; i < count; i++) {
        names[i].ptr = text.ptr + at;
        at += names[i].len;
    }
    bool ok = stream_track_sources(stream, names, count) == STORE_OK;
    free(names);
    return ok;
}

/* Appends the name, account and domain of the stream that is being filled, which are the same on all its
 * servers. */
static void put_own_name(slice account, slice domain, const struct stream_config *config,
                         struct codec_out *out)
{
    codec_out_put(out, config->name);
    codec_out_byte(out, ' ');
    codec_out_put(out, account);
    if (domain.len > 0) {
        codec_out_byte(out, ' ');
        codec_out_put(out, domain);
    }
}

void source_consumer_name(slice account, slice domain, const struct stream_config *config,
                          const struct stream_source *c, bool shares_origin, struct codec_out *out)
{
    SCOPED_OUT own = MUST_OUT, id = MUST_OUT;
    bool mirror = c == &config->mirror;
    put_own_name(account, domain, config, &own);
    put_hash(&id, codec_out_slice(&own));
    if (shares_origin) {
        codec_out_byte(&id, ' ');
        source_name(c, &id);
    }
    codec_out_put(out, mirror ? SLICE_LIT("JS_MIRROR_") : SLICE_LIT("JS_SRC_"));
    if (mirror)
        codec_out_put(out, codec_out_slice(&id));
    else
        put_hash(out, codec_out_slice(&id));
}

static bool shares_origin(const struct stream_config *config, const struct stream_source *c)
{
    for (size_t i = 0; i < config->sources.count; i++) {
        if (stream_config_source(config, i) != c && slice_eq(stream_config_source(config, i)->name, c->name))
            return true;
    }
    return false;
}

void sourcing_list_consumers_on_origin(const struct stream_config *config, slice account, slice domain,
                                       slice origin, struct byte_buf *names)
{
    for (size_t i = 0; !config->sealed && i < config->sources.count + config->has_mirror; i++) {
        const struct stream_source *c =
            i < config->sources.count ? stream_config_source(config, i) : &config->mirror;
        if (!slice_eq(c->name, origin) || c->has_consumer || (c->has_external && c->external.api.len > 0))
            continue;
        SCOPED_OUT name = MUST_OUT;
        source_consumer_name(account, domain, config, c, shares_origin(config, c), &name);
        buf_uv(names, name.len);
        buf_slice(names, codec_out_slice(&name));
    }
}

/* Appends the text, and collapses consecutive dots, because an API prefix may end in a dot. */
static void put_collapsing_dots(struct codec_out *out, slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] != '.' || out->len == 0 || out->ptr[out->len - 1] != '.')
            codec_out_byte(out, (char)text.ptr[i]);
    }
}

void source_api_subject(const struct stream_source *c, slice subject, struct codec_out *out)
{
    if (c->has_external && c->external.api.len > 0) {
        put_collapsing_dots(out, c->external.api);
        put_collapsing_dots(out, slice_from(subject, sizeof "$JS.API" - 1));
    } else {
        codec_out_put(out, subject);
    }
}

slice source_take_until(slice *rest, char separator)
{
    const uint8_t *end = rest->len == 0 ? NULL : memchr(rest->ptr, separator, rest->len);
    slice part = end == NULL ? *rest : slice_first(*rest, (size_t)(end - rest->ptr));
    *rest = slice_from(*rest, part.len + 1);
    return part;
}

int64_t source_parse_number(slice text)
{
    char digits[24] = "";
    if (text.len < sizeof digits)
        memcpy(digits, slice_ptr(text), text.len);
    return strtoll(digits, NULL, 10);
}

void source_random(const struct sourcing *s, struct codec_out *out)
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    uint8_t random[HASH_LEN];
    s->options.sink.random(s->options.sink.ctx, random, sizeof(random));
    for (size_t i = 0; i < HASH_LEN; i++)
        codec_out_byte(out, digits[random[i] % (sizeof(digits) - 1)]);
}
