/* Records in the stream's history what the stored messages do not show: where an upstream's consumer begins,
 * a position that has advanced without a stored message, and the identity of a mirror's origin. */
#include "jetstream/source/source_private.h"

enum {
    ACKNOWLEDGES = 1,
    CONTINUES = 2,
    NAMES_STREAM = 4,
    TRIMMED = 8,
    START_IS_SPENT = 16,
    YIELDS = 32,
    BEGAN_AT_START = 64
};

struct attachment attachment_of(const struct fact *f)
{
    struct byte_reader r = byte_reader_of(f->value);
    struct attachment a = {.start = take_uv(&r)};
    uint8_t flags = take_u8(&r);
    a.acknowledges = (flags & ACKNOWLEDGES) != 0;
    a.continues = (flags & CONTINUES) != 0;
    a.start_is_spent = (flags & START_IS_SPENT) != 0;
    a.began_at_start = (flags & BEGAN_AT_START) != 0;
    a.yields = (flags & YIELDS) != 0;
    if (a.start == UINT64_MAX)
        a.baseline = (struct baseline){(int64_t)take_uv(&r), (flags & TRIMMED) != 0};
    a.stream = take_bytes(&r, (flags & NAMES_STREAM) != 0 ? take_uv(&r) : 0);
    a.delete_subject = take_bytes(&r, reader_left(&r));
    return a;
}

static const struct fact *fact_of(const struct upstream *in, enum fact_kind kind)
{
    return facts_get(stream_facts(in->all->options.stream), kind, codec_out_slice(&in->name));
}

static bool record(const struct upstream *in, enum fact_kind kind, slice value)
{
    const struct fact *known = fact_of(in, kind);
    return slice_eq(value, known != NULL ? known->value : SLICE_EMPTY) ||
           stream_record(in->all->options.stream, kind, codec_out_slice(&in->name), value);
}

static enum fact_kind attachment_kind(const struct upstream *in)
{
    return upstream_is_mirror(in) ? FACT_MIRRORING : FACT_ATTACHMENT;
}

static bool record_attachment(const struct upstream *in)
{
    SCOPED_BUF value = {0};
    SCOPED_OUT to = MUST_OUT;
    codec_out_put(&to, superseded_subject(in));
    bool ok = in->config->has_consumer || in->rival.yields || to.len > 0 ||
              upstream_delete_subject(in, in->all->config, in->shares_origin, &to);
    buf_uv(&value, upstream_is_mirror(in) ? 0 : in->start);
    buf_u8(&value, (in->acknowledges ? ACKNOWLEDGES : 0) | (in->continues ? CONTINUES : 0) |
                       (in->baseline.trimmed ? TRIMMED : 0) | (in->start_is_spent ? START_IS_SPENT : 0) |
                       (in->rival.yields ? YIELDS : 0) | (in->began_at_start ? BEGAN_AT_START : 0) |
                       NAMES_STREAM);
    if (in->start == UINT64_MAX && !upstream_is_mirror(in))
        buf_uv(&value, (uint64_t)in->baseline.newest);
    buf_counted(&value, in->all->config->name);
    buf_slice(&value, ok ? codec_out_slice(&to) : SLICE_EMPTY);
    ok = ok && !value.failed && record(in, attachment_kind(in), buf_view(&value));
    return ok;
}

static bool record_position(const struct upstream *in)
{
    struct stream *stream = in->all->options.stream;
    const struct source_position known = stream_position(stream, codec_out_slice(&in->name));
    struct source_position p = {.seq = in->seq, .identity = codec_out_slice(&in->identity)};
    if (in->seq > 0 && in->last.seq == in->seq && in->last.by_origin_clock)
        p.times = (struct origin_times){in->last.ts, in->last.latest};
    return (known.seq == p.seq && slice_eq(known.identity, p.identity) && known.times.ts == p.times.ts) ||
           stream_record_position(stream, codec_out_slice(&in->name), &p);
}

/* The flags in the first byte of a FACT_STANDING, which records how a mirror compares with its origin. With
 * HAS_FIRST, the origin's first sequence follows. A mirror that has no flag set stores no such fact. */
enum { COMPLETE = 1, ORIGIN_ABSENT = 2, HOLDS_REMOVED = 4, HAS_FIRST = 8 };

static uint8_t load_mirror_flags(const struct stream *stream)
{
    const struct fact *f = facts_get(stream_facts(stream), FACT_STANDING, SLICE_EMPTY);
    return f != NULL && f->value.len > 0 ? f->value.ptr[0] : 0;
}

static bool record_standing(const struct upstream *in)
{
    const struct contents *c = &in->contents;
    uint8_t value[1 + UV_MAX_BYTES];
    value[0] = (in->complete && in->all->config->mirror_direct ? COMPLETE : 0) |
               (in->origin_absent && in->seq > 0 ? ORIGIN_ABSENT : 0) |
               (c->holds_removed ? HOLDS_REMOVED : 0) | (c->first > 0 ? HAS_FIRST : 0);
    size_t len = c->first > 0 ? 1 + put_uv(value + 1, c->first) : value[0] != 0;
    return record(in, FACT_STANDING, slice_make(value, len));
}

static struct contents load_origin_removals(const struct stream *stream)
{
    const struct fact *f = facts_get(stream_facts(stream), FACT_STANDING, SLICE_EMPTY);
    struct byte_reader r = byte_reader_of(f != NULL ? f->value : SLICE_EMPTY);
    uint8_t bits = take_u8(&r);
    return (struct contents){.first = (bits & HAS_FIRST) != 0 ? take_uv(&r) : 0,
                             .holds_removed = (bits & HOLDS_REMOVED) != 0};
}

/* Call this after recording the source's position. A crash in between then leaves the old list of server
 * runs, which at worst makes the source resume at too low a sequence. */
static bool record_origin_server_runs(const struct upstream *in)
{
    return in->check.step != CHECK_DONE || record(in, FACT_RUNS, codec_out_slice(&in->runs));
}

void upstream_set_absent(struct upstream *in, bool absent)
{
    in->unrecorded |= absent != in->origin_absent && upstream_is_mirror(in);
    in->origin_absent = absent;
}

bool sourcing_is_cut_off(const struct stream *stream)
{
    return stream_config(stream)->has_mirror && (load_mirror_flags(stream) & ORIGIN_ABSENT) != 0;
}

/* A source that restarts on a recreated origin keeps its old record until it has a consumer, so that a server
 * restart repeats that decision. */
void upstream_record(struct upstream *in)
{
    if (!in->unrecorded)
        return;
    if (upstream_is_mirror(in))
        in->unrecorded = !record(in, FACT_ORIGIN, codec_out_slice(&in->identity)) ||
                         ((in->acknowledges || in->rival.yields) && !record_attachment(in)) ||
                         !record_standing(in);
    else if (in->start == UINT64_MAX)
        in->unrecorded = !record_attachment(in);
    else if (in->state == UPSTREAM_RUNNING || !in->recreated)
        in->unrecorded = !record_position(in) || !record_attachment(in) || !record_origin_server_runs(in);
}

/* A Go server may have copied messages without recording a position, and the stream may have removed them. So
 * a source without a position resumes at the time of the stream's last message, as it does in Go. */
static void set_initial_resume_point(struct upstream *in)
{
    struct stream *stream = in->all->options.stream;
    struct store_state st;
    store_state(stream_store(stream), &st);
    int64_t newest = in->is_added || stream_facts(stream)->had_attachment ? 0 : stream_last_time(stream);
    if (st.last > 0 && st.last >= in->all->config->first_seq)
        in->baseline = (struct baseline){newest > 0 ? newest : 0, st.first > 1};
    handover_inherit(in);
}

void upstream_locate(struct upstream *in)
{
    struct stream *stream = in->all->options.stream;
    const struct fact *attached = fact_of(in, attachment_kind(in));
    const struct attachment a = attached != NULL ? attachment_of(attached) : (struct attachment){0};
    struct store_state st;
    if (!in->placed) {
        superseded_recover(in, &a);
        in->rival.yields = a.yields;
        in->contents = load_origin_removals(stream);
        in->complete = (load_mirror_flags(stream) & COMPLETE) != 0;
        in->origin_absent = sourcing_is_cut_off(stream);
    }
    if (upstream_is_mirror(in)) {
        store_state(stream_store(stream), &st);
        in->seq = st.last;
        return;
    }
    const struct source_position p = stream_position(stream, codec_out_slice(&in->name));
    in->seq = p.seq;
    in->identity.len = 0;
    codec_out_put(&in->identity, p.identity);
    if (p.times.latest != 0)
        in->last = (struct last_copied){.seq = p.seq,
                                        .ts = p.times.ts,
                                        .latest = p.times.latest,
                                        .copied = p.times.ts,
                                        .by_origin_clock = true};
    if (attached == NULL) {
        if (in->began == STORE_TIME_NONE)
            set_initial_resume_point(in);
        in->unrecorded |= in->start == UINT64_MAX;
        return;
    }
    in->start = a.start;
    in->baseline = a.baseline;
    in->acknowledges = a.acknowledges;
    in->continues = a.continues;
    in->start_is_spent = a.start_is_spent;
    in->began_at_start = a.began_at_start;
}
