/* Records how far each source has been copied, and searches the messages for positions without a record. */
#include "jetstream/stream/stream_private.h"

#define STEP_SIZE    4096 /* messages that one call looks at */
#define IDENTITY_MAX 64
#define VALUE_MAX    (3 * UV_MAX_BYTES + IDENTITY_MAX)

/* ---- the facts ---- */

static slice encode(const struct source_position *p, uint8_t room[VALUE_MAX])
{
    size_t n = put_uv(room, p->seq), identity = p->identity.len <= IDENTITY_MAX ? p->identity.len : 0;
    n += put_uv(room + n, zigzag(p->times.ts));
    n += put_uv(room + n, zigzag(wrap_sub(p->times.latest, p->times.ts)));
    memcpy(room + n, slice_ptr(p->identity), identity);
    return slice_make(room, n + identity);
}

static struct source_position decode(const struct fact *f)
{
    struct byte_reader r = byte_reader_of(f != NULL ? f->value : SLICE_EMPTY);
    struct source_position p = {.seq = take_uv(&r)};
    p.times.ts = take_sv(&r);
    p.times.latest = wrap_add(p.times.ts, take_sv(&r));
    p.identity = take_bytes(&r, reader_left(&r));
    return p;
}

struct source_position stream_position(const struct stream *s, slice name)
{
    return decode(facts_get(&s->facts, FACT_POSITION, name));
}

bool stream_record_position(struct stream *s, slice name, const struct source_position *p)
{
    uint8_t room[VALUE_MAX];
    return stream_record(s, FACT_POSITION, name, encode(p, room));
}

bool position_is_outdated(const struct stream *s, const struct fact *f)
{
    const struct fact *known = facts_get(&s->facts, FACT_POSITION, f->name);
    return known != NULL && known->as_of > f->as_of && decode(known).seq != decode(f).seq;
}

bool positions_note(struct incoming *d)
{
    struct stream *s = d->s;
    struct source_header h;
    uint8_t room[VALUE_MAX];
    /* A replica can apply a sourced message before the meta group has delivered the source's configuration.
     * The FACT_ATTACHMENT in its log shows that there is a source. */
    if ((s->config.sources.count == 0 && s->source_names.len == 0 && !s->facts.had_attachment) ||
        !source_header_read(header_value(&d->headers, HEADER_STREAM_SOURCE), &h))
        return true;
    struct codec_out *name = &s->source_name;
    name->len = 0;
    source_header_name(&h, name);
    s->snapshot_last_ts = 0;
    const struct source_position p = {h.seq, h.identity, d->entry->decision.origin};
    return history_note(d, FACT_POSITION, codec_out_slice(name), encode(&p, room));
}

/* Records a position that lacks the origin's times, unless the facts have the same position or a later one.
 * Returns false on allocation failure. */
static bool import(struct stream *s, slice name, uint64_t seq, slice identity, uint64_t as_of)
{
    uint8_t room[VALUE_MAX];
    const struct fact *known = facts_get(&s->facts, FACT_POSITION, name);
    const struct source_position old = decode(known), p = {.seq = seq, .identity = identity};
    if (known != NULL && (known->as_of >= as_of || (old.seq == seq && slice_eq(old.identity, identity))))
        return true;
    return history_set(s, &(struct fact){FACT_POSITION, name, encode(&p, room), as_of});
}

/* ---- the search ---- */

static bool next_name(struct byte_reader *names, slice *name)
{
    *name = take_bytes(names, take_u32(names));
    return !names->bad;
}

static struct byte_reader tracked_names(const struct stream *s)
{
    return byte_reader_of(buf_view(&s->source_names));
}

/* Turns the result of a complete search into facts. Returns false on allocation failure. */
static bool end_search(struct stream *s)
{
    slice name, identity;
    uint64_t seq;
    if (s->search == NULL || !source_table_is_complete(s->search))
        return true;
    for (struct byte_reader r = tracked_names(s); next_name(&r, &name);) {
        if (source_table_find(s->search, name, &seq, &identity) &&
            !import(s, name, seq, identity, source_table_as_of(s->search, name)))
            return false;
    }
    if (facts_get(&s->facts, FACT_UNSEARCHED, SLICE_EMPTY) != NULL &&
        !history_set(s, &(struct fact){.kind = FACT_UNSEARCHED}))
        return false;
    source_table_free(s->search);
    s->search = NULL;
    buf_free(&s->saved_sources);
    return true;
}

static bool has_all_facts(const struct stream *s)
{
    slice name;
    for (struct byte_reader r = tracked_names(s); next_name(&r, &name);) {
        if (facts_get(&s->facts, FACT_POSITION, name) == NULL)
            return false;
    }
    return true;
}

enum store_rc positions_begin(struct stream *s)
{
    size_t count = 0;
    if (s->source_names.len == 0)
        return STORE_OK;
    slice *names = malloc((s->source_names.len / 4 + 1) * sizeof *names);
    for (struct byte_reader r = tracked_names(s); names != NULL && next_name(&r, &names[count]);)
        count++;
    struct source_table *table = names != NULL ? source_table_new(names, count) : NULL;
    const struct fact *unsearched = facts_get(&s->facts, FACT_UNSEARCHED, SLICE_EMPTY);
    if (table != NULL) {
        source_table_begin(table, s->store, buf_view(&s->saved_sources));
        if (unsearched != NULL && has_all_facts(s))
            source_table_stop_at(table, fact_number(unsearched));
        for (size_t i = 0; unsearched == NULL && i < count; i++) {
            if (facts_get(&s->facts, FACT_POSITION, names[i]) != NULL)
                source_table_skip(table, names[i]);
        }
        source_table_free(s->search);
        s->search = table;
    }
    free(names);
    return table != NULL && end_search(s) ? STORE_OK : STORE_NO_MEMORY;
}

bool positions_open(struct stream *s, slice file, uint64_t last)
{
    uint8_t room[UV_MAX_BYTES];
    if (s->config.sources.count == 0)
        return true;
    struct side_reader r;
    if (side_open(&r, file) == SIDE_GOOD && r.stamp <= last + 1) /* The stream may grow before the search. */
        buf_slice(&s->saved_sources, file);
    const struct fact f = {.kind = FACT_UNSEARCHED,
                           .value = slice_make(room, put_uv(room, s->history.through + 1))};
    return !s->saved_sources.failed &&
           (s->history.through >= last || facts_get(&s->facts, f.kind, f.name) != NULL || history_set(s, &f));
}

bool positions_mark_unsearched(struct stream *s)
{
    return s->config.sources.count == 0 ||
           history_set(s, &(struct fact){.kind = FACT_UNSEARCHED, .value = SLICE_LIT("\1")});
}

/* A source without a recorded position is new, unless the stream has messages that its facts do not cover.
 * Only in that case does the search download from the tier. */
enum store_rc stream_track_step(struct stream *s)
{
    uint64_t looked_at;
    slice name;
    if (s->search == NULL)
        return STORE_OK;
    bool downloads =
        s->tier != NULL && !has_all_facts(s) &&
        (facts_get(&s->facts, FACT_UNSEARCHED, SLICE_EMPTY) != NULL || tiering_is_recovery_unfinished(s));
    for (struct byte_reader r = tracked_names(s);
         downloads && source_table_is_before(s->search, stream_tier_first_local(s)) &&
         next_name(&r, &name);) {
        if (facts_get(&s->facts, FACT_POSITION, name) != NULL)
            source_table_skip(s->search, name);
    }
    struct store *store = downloads ? s->store : store_local(s->store);
    enum store_rc rc = source_table_piece(s->search, store, STEP_SIZE, &looked_at);
    return rc != STORE_OK || end_search(s) ? rc : STORE_NO_MEMORY;
}

enum store_rc stream_track_sources(struct stream *s, const slice *names, size_t count)
{
    buf_free(&s->source_names);
    source_table_free(s->search);
    s->search = NULL;
    if (count > SOURCE_MAX)
        return STORE_TOO_MANY;
    for (size_t i = 0; i < count; i++) {
        buf_u32(&s->source_names, (uint32_t)names[i].len);
        buf_slice(&s->source_names, names[i]);
    }
    enum store_rc rc = s->source_names.failed ? STORE_NO_MEMORY : positions_begin(s);
    if (rc != STORE_OK)
        buf_free(&s->source_names);
    return rc;
}

bool stream_has_gained_first_sources(const struct stream *s)
{
    return s->history.gained_sources;
}

bool stream_knows_positions(const struct stream *s)
{
    return s->config.sources.count == 0 || (s->source_names.len > 0 && s->search == NULL);
}

bool stream_restore_position(struct stream *s, slice name, uint64_t seq, slice identity, uint64_t as_of)
{
    if (s->search != NULL)
        source_table_skip(s->search, name);
    return import(s, name, seq, identity, as_of) && end_search(s);
}

/* ---- the Go server's form ---- */

void stream_each_source(const struct stream *s, void *ctx,
                        void (*fn)(void *ctx, slice name, uint64_t seq, slice identity))
{
    slice name;
    for (struct byte_reader r = tracked_names(s); next_name(&r, &name);) {
        const struct source_position p = stream_position(s, name);
        fn(ctx, name, p.seq, p.identity);
    }
}

/* A list without positions is written too: it replaces an outdated file, and tells a restore that nothing was
 * copied. The stamp 0 makes a reader search the messages. */
void positions_write(const struct stream *s, slice backup_facts, slice backup_ids, struct byte_buf *out)
{
    SCOPED_BUF list = {0};
    bool backup = backup_facts.len > 0;
    uint64_t count = (uint64_t)backup + (backup_ids.len > 0),
             last = backup ? stream_last(s) : s->history.settled;
    slice name;
    for (struct byte_reader r = tracked_names(s); next_name(&r, &name);) {
        const struct source_position p =
            decode((backup ? facts_get : facts_get_settled)(&s->facts, FACT_POSITION, name));
        if (p.seq > 0)
            side_put_source(&list, &(struct source_entry){name, p.seq, p.identity});
        count += p.seq > 0;
    }
    if (backup)
        side_put_source(&list, &(struct source_entry){STREAM_FACTS_SOURCE, 0, backup_facts});
    if (backup_ids.len > 0)
        side_put_source(&list, &(struct source_entry){STREAM_IDS_SOURCE, 0, backup_ids});
    side_put_head(out, count, stream_knows_positions(s) ? last + 1 : 0);
    buf_slice(out, buf_view(&list));
    out->failed |= list.failed;
}
