/* Remembers what a source has copied from origins that were replaced since, because a restore can bring those
 * messages back: a backup is restored twice, or after an application has created the stream again.
 *
 * A FACT_FORMER lists these origins, the newest first. Without a record, messages may be copied twice, but
 * none is lost. */
#include "jetstream/source/source_private.h"

#include "jetstream/stream/runs.h"

#include <stdio.h>

#define FORMER_BYTES_MAX 8192 /* the bytes of one source's records, which are enough for 300 origins */
#define KEY_MAX          (HASH_LEN + sizeof " = " + RUNS_TEXT_MAX)

/* A record of the sequences copied from a former origin. An origin that is rolled back keeps its identity, so
 * it can have several records. Each key says for which of the origin's backups the record is valid:
 *
 *   IDENTITY           The origin's first record, valid for every backup.
 *   IDENTITY = RUNS    The first record, valid only up to the end of the last common server run, if any.
 *   IDENTITY RUNS      A later record, valid only if the backup shares a server run with RUNS.
 *   IDENTITY ! MARK    A record after a rollback within one run needs the marker MARK (stream/runs.h).
 *   IDENTITY ?         A rollback within one run was seen. `copied.latest` is the last marker, or 0.
 */
struct former {
    slice key;
    struct copied_range copied;
};

struct byte_reader former_records(const struct sourcing *s, slice name)
{
    const struct fact *f = facts_get(stream_facts(s->options.stream), FACT_FORMER, name);
    return byte_reader_of(f != NULL ? f->value : SLICE_EMPTY);
}

static bool take_former(struct byte_reader *r, struct former *f)
{
    f->key = take_counted(r);
    f->copied.start = take_uv(r);
    f->copied.seq = take_uv(r);
    f->copied.latest = (int64_t)take_uv(r);
    return !r->bad;
}

static void put_former(struct byte_buf *out, const struct former *f)
{
    buf_counted(out, f->key);
    buf_uv(out, f->copied.start);
    buf_uv(out, f->copied.seq);
    buf_uv(out, (uint64_t)f->copied.latest);
}

static bool find_former(const struct upstream *in, slice key, struct former *f)
{
    for (struct byte_reader r = former_records(in->all, codec_out_slice(&in->name)); take_former(&r, f);) {
        if (slice_eq(f->key, key))
            return true;
    }
    return false;
}

static bool has_record_of_former_origin(const struct upstream *in, slice identity)
{
    struct former f;
    for (struct byte_reader r = former_records(in->all, codec_out_slice(&in->name)); take_former(&r, &f);) {
        if (slice_eq(source_take_word(&f.key), identity))
            return true;
    }
    return false;
}

static slice make_key(char text[KEY_MAX], slice identity, const char *kind, slice rest)
{
    return slice_make(text,
                      (size_t)snprintf(text, KEY_MAX, "%.*s%s%.*s", HASH_LEN, (const char *)identity.ptr,
                                       kind, (int)rest.len, (const char *)slice_ptr(rest)));
}

/* Returns the key under which to record the copied range, or an empty slice if it must not be recorded. After
 * a rollback, an origin reuses sequences. So the key of each record but the origin's first must say to which
 * backups it applies, by a list of server runs or by a rollback marker that no other record has. Otherwise
 * the source could skip messages that it has never copied. */
static slice choose_key_for_copied_range(const struct upstream *in, slice identity,
                                         const struct former *doubt, char text[KEY_MAX])
{
    struct former f;
    char mark[RUNS_MARK_LEN + 1];
    slice runs = runs_get_newest_origin_server_runs(in);
    if (doubt != NULL) {
        const slice key = make_key(text, identity, " ! ",
                                   runs_format_rollback_marker((uint32_t)doubt->copied.latest, mark));
        return doubt->copied.latest == 0 || find_former(in, key, &f) ? SLICE_EMPTY : key;
    }
    if (has_record_of_former_origin(in, identity))
        return runs.len > 0 ? make_key(text, identity, " ", runs) : SLICE_EMPTY;
    return runs_list_has_several_entries(runs) ? make_key(text, identity, " = ", runs) : identity;
}

/* Returns a new random rollback marker (stream/runs.h), or 0 if the origin does not support markers. */
static uint32_t new_rollback_marker(const struct upstream *in)
{
    uint32_t mark = 0;
    if (in->runs.len == 0)
        return 0;
    in->all->options.sink.random(in->all->options.sink.ctx, &mark, sizeof mark);
    return mark != 0 ? mark : 1;
}

void former_origin_record_copied_range(struct upstream *in, slice identity)
{
    const struct sourcing *s = in->all;
    slice name = codec_out_slice(&in->name);
    struct former f;
    SCOPED_BUF value = {0};
    if (upstream_is_mirror(in) || identity.len != HASH_LEN || in->seq <= in->start ||
        in->last.seq != in->seq || in->last.latest == STORE_TIME_NONE)
        return;
    char text[KEY_MAX], doubt_text[KEY_MAX];
    const slice doubt = make_key(doubt_text, identity, " ?", SLICE_EMPTY);
    const bool had_doubt = find_former(in, doubt, &f);
    const slice key = choose_key_for_copied_range(in, identity, had_doubt ? &f : NULL, text);
    /* An origin that was rolled back without a restart lists the same server runs, so it gets a marker. */
    const bool doubts =
        slice_eq(identity, codec_out_slice(&in->offered)) && (had_doubt || in->check.runs == RUNS_UNKNOWN);
    in->mark = doubts ? new_rollback_marker(in) : 0;
    if (key.len == 0 && in->mark == 0)
        return;
    if (key.len > 0)
        put_former(&value, &(struct former){key, {in->start, in->seq, in->last.latest}});
    if (doubts)
        put_former(&value, &(struct former){doubt, {.latest = in->mark}});
    for (struct byte_reader r = former_records(s, name);
         value.len < FORMER_BYTES_MAX && take_former(&r, &f);) {
        if (!slice_eq(f.key, key) && !(doubts && slice_eq(f.key, doubt)))
            put_former(&value, &f);
    }
    if (value.failed || !stream_record(s->options.stream, FACT_FORMER, name, buf_view(&value)))
        source_log(s, 2, "Stream '%.*s' may copy messages again if its source '%.*s' is restored",
                   (int)s->config->name.len, (const char *)s->config->name.ptr, (int)in->config->name.len,
                   (const char *)in->config->name.ptr);
}

bool former_origin_erase_records(const struct sourcing *s, slice name)
{
    return facts_get(stream_facts(s->options.stream), FACT_FORMER, name) == NULL ||
           stream_record(s->options.stream, FACT_FORMER, name, SLICE_EMPTY);
}

/* Returns the range in `in->check` to fill from a record of a former origin, or NULL if the record does not
 * apply to the backup from which the origin was restored. `rest` is the record's key without IDENTITY (see
 * struct former). Lowers *last to the last sequence that both origins share. */
static struct copied_range *find_range_for_former_origin(struct upstream *in, slice rest, slice runs,
                                                         slice marks, uint64_t *last)
{
    uint64_t common = UINT64_MAX;
    slice tail = rest;
    const slice kind = source_take_word(&tail);
    if (slice_eq_str(kind, "!"))
        return runs_has_rollback_marker(marks, tail) ? &in->check.restored_runs : NULL;
    const bool is_first = rest.len == 0 || slice_eq_str(kind, "=");
    if (!runs_find_last_common_seq(is_first ? tail : rest, runs, &common) && !is_first)
        return NULL;
    if (common < *last && !(is_first && *last == ANCESTOR_OF_MIRROR))
        *last = common;
    return is_first ? &in->check.restored : &in->check.restored_runs;
}

void former_origin_load_copied_ranges(struct upstream *in, slice identity, uint64_t last, slice runs,
                                      slice marks)
{
    struct former f;
    for (struct byte_reader r = former_records(in->all, codec_out_slice(&in->name)); take_former(&r, &f);) {
        uint64_t common = last;
        if (!slice_eq(source_take_word(&f.key), identity))
            continue;
        struct copied_range *best = find_range_for_former_origin(in, f.key, runs, marks, &common);
        f.copied.seq = common < f.copied.seq ? common : f.copied.seq;
        if (best != NULL && f.copied.seq > best->seq)
            *best = f.copied;
    }
}

static bool is_in(const struct copied_range *c, const struct codec_ack_reply *r)
{
    return r->stream_seq > c->start && r->stream_seq <= c->seq && r->timestamp <= c->latest;
}

bool former_origin_was_msg_copied(const struct upstream *in, const struct codec_ack_reply *r)
{
    return is_in(&in->check.restored, r) || is_in(&in->check.restored_runs, r);
}
