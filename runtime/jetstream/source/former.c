/* Remembers what a source has copied from origins that were replaced since, because a restore can bring those
 * messages back: a backup is restored twice, or after an application has created the stream again.
 *
 * A FACT_FORMER lists these origins, the newest first. Without a record, messages may be copied twice, but
 * none is lost. */
#include "jetstream/source/source_private.h"

#define FORMER_MAX 256 /* The most former origins that are remembered for one source. */

struct former {
    slice identity;
    struct copied_range copied;
};

static struct byte_reader records_of(const struct sourcing *s, slice name)
{
    const struct fact *f = facts_get(stream_facts(s->options.stream), FACT_FORMER, name);
    return byte_reader_of(f != NULL ? f->value : SLICE_EMPTY);
}

static bool take_former(struct byte_reader *r, struct former *f)
{
    f->identity = take_bytes(r, take_uv(r));
    f->copied.start = take_uv(r);
    f->copied.seq = take_uv(r);
    f->copied.latest = (int64_t)take_uv(r);
    return !r->bad;
}

static void put_former(struct byte_buf *out, const struct former *f)
{
    buf_uv(out, f->identity.len);
    buf_slice(out, f->identity);
    buf_uv(out, f->copied.start);
    buf_uv(out, f->copied.seq);
    buf_uv(out, (uint64_t)f->copied.latest);
}

static bool find_former(const struct upstream *in, slice identity, struct former *f)
{
    for (struct byte_reader r = records_of(in->all, codec_out_slice(&in->name)); take_former(&r, f);) {
        if (slice_eq(f->identity, identity))
            return true;
    }
    return false;
}

/* An origin that is rolled back keeps its identity. Only the first record of an identity is kept, because its
 * time excludes the messages that have reused its sequences. */
void former_record(const struct upstream *in, slice identity)
{
    const struct sourcing *s = in->all;
    slice name = codec_out_slice(&in->name);
    struct former f;
    struct byte_buf value = {0};
    if (upstream_is_mirror(in) || identity.len != HASH_LEN || in->seq <= in->start ||
        in->last.seq != in->seq || in->last.latest == STORE_TIME_NONE || find_former(in, identity, &f))
        return;
    put_former(&value, &(struct former){identity, {in->start, in->seq, in->last.latest}});
    struct byte_reader r = records_of(s, name);
    for (unsigned n = 1; n < FORMER_MAX && take_former(&r, &f); n++)
        put_former(&value, &f);
    if (value.failed || !stream_record(s->options.stream, FACT_FORMER, name, buf_view(&value)))
        source_log(s, 2, "Stream '%.*s' may copy messages again if its source '%.*s' is restored",
                   (int)s->config->name.len, (const char *)s->config->name.ptr, (int)in->config->name.len,
                   (const char *)in->config->name.ptr);
    buf_free(&value);
}

bool former_erase(const struct sourcing *s, slice name)
{
    return facts_get(stream_facts(s->options.stream), FACT_FORMER, name) == NULL ||
           stream_record(s->options.stream, FACT_FORMER, name, SLICE_EMPTY);
}

void former_note_backup(struct upstream *in, slice identity, uint64_t last)
{
    struct former f;
    if (!find_former(in, identity, &f))
        return;
    f.copied.seq = last < f.copied.seq ? last : f.copied.seq;
    if (f.copied.seq > in->check.restored.seq)
        in->check.restored = f.copied;
}

bool former_has_copied(const struct upstream *in, const struct codec_ack_reply *r)
{
    const struct copied_range *c = &in->check.restored;
    return r->stream_seq > c->start && r->stream_seq <= c->seq && r->timestamp <= c->latest;
}
