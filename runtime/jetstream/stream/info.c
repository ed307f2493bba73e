/* Writes the `state` of a stream's info. */
#include "jetstream/stream/runs.h"
#include "jetstream/stream/stream_private.h"
#include "jetstream/stream/figures.h"

#include "jetstream/config/js_time.h"

#define COUNT_BUDGET 1000 /* the most messages that stream_match_count_upper_bound examines */

#define LOST_LISTED_MAX 100000 /* sequences */
#define LOST_MAX        256    /* ranges that a reply lists */

static void write_list(struct codec_json_writer *w, const char *key, slice json)
{
    if (json.len == 0)
        return;
    codec_json_key(w, slice_str(key));
    codec_json_raw(w, json);
}

static void write_lost(struct stream *s, struct codec_json_writer *w)
{
    struct store_lost lost[LOST_MAX];
    size_t count = 0;
    uint64_t bytes = 0;
    if (store_lost_data(s->store, lost, LOST_MAX, &count, &bytes) != STORE_OK || count == 0)
        return;
    codec_json_key(w, SLICE_LIT("lost"));
    codec_json_object(w);
    codec_json_key(w, SLICE_LIT("msgs"));
    codec_json_array(w);
    for (size_t i = 0, left = LOST_LISTED_MAX; i < count && i < LOST_MAX; i++) {
        for (uint64_t seq = lost[i].first; seq > 0 && seq <= lost[i].last && left > 0; seq++, left--)
            codec_json_uint(w, seq);
    }
    codec_json_array_end(w);
    codec_json_put_uint(w, "bytes", bytes);
    codec_json_object_end(w);
}

struct stream_figures stream_figures_of(struct stream *s)
{
    struct stream_figures f = {.consumers = stream_consumer_count(s),
                               .refused_copies = s->misses.counts[MISS_REFUSED_COPY]};
    store_state(s->store, &f.state);
    f.state.num_subjects += tiering_subjects_not_in_store_state(s);
    return f;
}

uint64_t stream_match_count_upper_bound(struct stream *s, struct store_filter filter)
{
    struct store_cursor cursor = {0};
    struct store_state st;
    const bool is_known = store_pending_piece(s->store, filter, 0, false, COUNT_BUDGET, &cursor) == STORE_OK;
    const uint64_t matches = cursor.count;
    store_abandon(s->store, &cursor);
    store_state(s->store, &st);
    return is_known ? matches : st.msgs;
}

void stream_write_tier_state(struct stream *s, struct codec_json_writer *w)
{
    if (s->tier == NULL)
        return;
    codec_json_key(w, SLICE_LIT("state"));
    codec_json_object(w);
    tiering_write(s, w);
    codec_json_object_end(w);
}

void stream_state_write(struct stream *s, struct codec_json_writer *w, const struct stream_info_options *o)
{
    const struct stream_figures f = stream_figures_of(s);
    const struct store_state st = f.state;
    codec_json_object(w);
    codec_json_put_uint(w, "messages", st.msgs);
    codec_json_put_uint(w, "bytes", st.bytes);
    codec_json_put_uint(w, "first_seq", st.first);
    js_time_put(w, "first_ts", st.first_ts);
    codec_json_put_uint(w, "last_seq", st.last);
    js_time_put(w, "last_ts", st.last_ts);
    if (st.num_subjects > 0)
        codec_json_put_uint(w, "num_subjects", st.num_subjects);
    if (o->lists != NULL)
        write_list(w, "subjects", o->lists->subjects);
    if (st.num_deleted > 0)
        codec_json_put_uint(w, "num_deleted", st.num_deleted);
    if (o->lists != NULL)
        write_list(w, "deleted", o->lists->deleted);
    write_lost(s, w);
    if (s->consumer_registry.holder != NULL)
        s->consumer_registry.holder->write_state(s->consumer_registry.holder, w);
    codec_json_put_uint(w, "consumer_count", o->consumers > 0 ? o->consumers : f.consumers);
    misses_write(s, w);
    tiering_write(s, w);
    if (o->runs)
        stream_write_server_runs(s, w);
    codec_json_object_end(w);
}
