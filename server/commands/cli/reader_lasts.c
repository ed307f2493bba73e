/* Reads the last message of each subject, up to the stream's last sequence when the reading began.
 *
 * A concurrent write can replace a subject's message before the reader reaches it, and under load the reader
 * may never catch up. So it stops at the first message beyond that sequence, and then fetches the current
 * message of each subject that it has not seen. */
#include "base/env.h"
#include "base/must.h"
#include "base/table.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/reader_private.h"

/* To find the subjects that it has missed, the reader lists them all: up to this many before it reads. More
 * are listed afterwards, and only if messages have arrived, so that list may include new subjects. */
enum { LISTED_FIRST_MAX = 10000 };

struct seen_subject {
    struct table_item item;
    char name[];
};

struct lasts {
    const struct reader_options *o;
    struct table seen;
    uint64_t end;   /* the stream's last sequence when the reading began */
    uint64_t later; /* the sequence of the first message received beyond `end`, or 0 */
};

static bool deliver_and_mark_seen(struct lasts *l, const struct nats_message *m,
                                  const struct codec_ack_reply *place)
{
    if (table_get(&l->seen, m->subject) == NULL) {
        struct seen_subject *s = must_calloc(1, sizeof *s + m->subject.len);
        memcpy(s->name, slice_ptr(m->subject), m->subject.len);
        table_put(&l->seen, &s->item, slice_make(s->name, m->subject.len));
    }
    return l->o->each(l->o->ctx, m, place);
}

static bool deliver_unless_past_end(void *ctx, const struct nats_message *m,
                                    const struct codec_ack_reply *place)
{
    struct lasts *l = ctx;
    if (place->stream_seq <= l->end)
        return deliver_and_mark_seen(l, m, place);
    l->later = place->stream_seq;
    return false;
}

/* Returns the reply, or an empty slice if the user lacks the permission. */
static slice request_stream_api_if_allowed(const struct reader_options *o, const char *verb, slice body)
{
    connection_expect_denial(true);
    const slice reply = api_try(cli_format("STREAM.%s.%s", verb, o->stream), body);
    connection_expect_denial(false);
    return api_error(reply) == API_NO_MESSAGE ? reply : api_check(reply, o->what);
}

static slice list_subjects(const struct reader_options *o)
{
    const slice request = json_set(SLICE_LIT("{}"), "subjects_filter", json_of_text(o->filter));
    struct json_list all = json_list_new();
    for (bool more = true; more;) {
        const size_t before = all.count;
        const slice info = request_stream_api_if_allowed(
            o, "INFO", json_set(request, "offset", json_of_int((int64_t)before)));
        for (struct json_walk w = json_walk_of(json_get(info, "state.subjects")); json_next(&w);)
            json_list_add(&all, json_of_text(w.key));
        more = all.count > before && (int64_t)all.count < json_get_int(info, "total");
    }
    return json_list_end(&all);
}

/* Gets and delivers the last message of each subject not in l->seen. Returns false if gets are forbidden. */
static bool fetch_unseen_subjects(struct lasts *l, slice subjects)
{
    bool goes_on = true, may_get = true;
    for (struct json_walk w = json_walk_of(subjects); goes_on && may_get && json_next(&w);) {
        struct arena *outer = cli_scope_begin();
        if (table_get(&l->seen, json_get_text(w.value, "")) == NULL) {
            const slice reply = request_stream_api_if_allowed(
                            l->o, "MSG.GET", json_set(SLICE_LIT("{}"), "last_by_subj", w.value)),
                        stored = json_get(reply, "message");
            struct codec_ack_reply place;
            const struct nats_message m = reader_parse_message(l->o, stored, &place);
            may_get = reply.len > 0;
            goes_on = stored.len == 0 || deliver_and_mark_seen(l, &m, &place);
        }
        cli_scope_end(outer);
    }
    return may_get;
}

void reader_read_last_per_subject(const struct reader_options *o)
{
    static struct lasts l; /* Static, so that a leak checker can reach it when a failure exits. */
    const slice state = json_get(request_stream_api_if_allowed(o, "INFO", SLICE_EMPTY), "state");
    const int64_t count = json_get_int(state, "num_subjects");
    const slice subjects = count > 0 && count <= LISTED_FIRST_MAX ? list_subjects(o) : SLICE_EMPTY;
    l = (struct lasts){.o = o, .end = state.len > 0 ? (uint64_t)json_get_int(state, "last_seq") : UINT64_MAX};
    env_random(cli_env(), &l.seen.seed, sizeof l.seen.seed);
    struct reader_options pass = *o;
    pass.each = deliver_unless_past_end;
    pass.ctx = &l;
    reader_run_in_order(&pass);
    if (l.later > 0 && (int64_t)l.seen.count < count &&
        !fetch_unseen_subjects(&l, subjects.len > 0 ? subjects : list_subjects(o))) {
        /* Without the permission to get messages, the unseen subjects are found by reading to the end. */
        pass = *o;
        pass.start_seq = l.later;
        pass.policy = "all";
        reader_run_in_order(&pass);
    }
    table_free_items(&l.seen);
}
