/* Remembers what a source has copied from origins that were replaced since, because a restore can bring those
 * messages back: a backup is restored twice, or after an application has created the stream again.
 *
 * A FACT_FORMER lists these origins, the newest first. Without a record, messages may be copied twice, but
 * none is lost. */
#include "jetstream/source/source_private.h"

#include "jetstream/stream/runs.h"

#define FORMER_BYTES_MAX 8192 /* of the records of one source, which are about 300 origins */

struct former {
    slice identity; /* After the origin's first rollback, a space and its runs follow, or a question mark. */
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

/* An origin that is rolled back keeps its identity. The time of its first record excludes the messages that
 * have reused its sequences. That of a later record would include lost messages that were never copied, so
 * such a record holds only as far as a backup has the same runs. */
void former_record(const struct upstream *in, slice identity)
{
    const struct sourcing *s = in->all;
    slice name = codec_out_slice(&in->name);
    struct former f;
    struct byte_buf value = {0};
    if (upstream_is_mirror(in) || identity.len != HASH_LEN || in->seq <= in->start ||
        in->last.seq != in->seq || in->last.latest == STORE_TIME_NONE)
        return;
    char text[HASH_LEN + 1 + RUNS_TEXT_MAX], mark[] = "IDENTITY ?";
    const slice doubt = slice_make(memcpy(mark, identity.ptr, HASH_LEN), sizeof mark - 1);
    const bool is_later = find_former(in, identity, &f);
    const slice runs = is_later ? runs_newest_known(in) : SLICE_EMPTY;
    if (is_later && (runs.len == 0 || find_former(in, doubt, &f)))
        return;
    memcpy(text, mark, HASH_LEN + 1);
    memcpy(text + HASH_LEN + 1, slice_ptr(runs), runs.len);
    const slice key = slice_make(text, is_later ? HASH_LEN + 1 + runs.len : HASH_LEN);
    put_former(&value, &(struct former){key, {in->start, in->seq, in->last.latest}});
    /* After a rollback within one run, as of a whole machine, the runs do not tell the histories apart. */
    if (in->check.runs == RUNS_UNKNOWN && slice_eq(identity, codec_out_slice(&in->offered)))
        put_former(&value, &(struct former){.identity = doubt});
    for (struct byte_reader r = records_of(s, name); value.len < FORMER_BYTES_MAX && take_former(&r, &f);) {
        if (!slice_eq(f.identity, key))
            put_former(&value, &f);
    }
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

void former_note_backup(struct upstream *in, slice identity, uint64_t last, slice runs)
{
    struct former f;
    for (struct byte_reader r = records_of(in->all, codec_out_slice(&in->name)); take_former(&r, &f);) {
        slice known = f.identity;
        uint64_t common = last;
        if (!slice_eq(source_take_word(&known), identity) ||
            (known.len > 0 && !runs_find_common(known, runs, &common)))
            continue;
        common = last < common ? last : common;
        f.copied.seq = common < f.copied.seq ? common : f.copied.seq;
        struct copied_range *best = known.len > 0 ? &in->check.restored_runs : &in->check.restored;
        if (f.copied.seq > best->seq)
            *best = f.copied;
    }
}

static bool is_in(const struct copied_range *c, const struct codec_ack_reply *r)
{
    return r->stream_seq > c->start && r->stream_seq <= c->seq && r->timestamp <= c->latest;
}

bool former_has_copied(const struct upstream *in, const struct codec_ack_reply *r)
{
    return is_in(&in->check.restored, r) || is_in(&in->check.restored_runs, r);
}
