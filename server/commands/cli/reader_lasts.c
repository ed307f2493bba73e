/* Reads the last message of each subject, and ends where the stream ended when the reading began.
 *
 * A subject that is written meanwhile can lose its message before the reader gets there, and under traffic
 * the reader may never reach its successor. So the reading stops at the first later message, and then gets
 * the present message of each subject that it has not seen. */
#include "base/env.h"
#include "base/must.h"
#include "base/table.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/reader_private.h"

/* The most subjects that are listed in advance. With more, they are listed only after a later message has
 * arrived, and then include those that are new by then. */
enum { LISTED_FIRST_MAX = 10000 };

struct seen_subject {
    struct table_item item;
    char name[];
};

struct lasts {
    const struct reader_options *o;
    struct table seen;
    uint64_t end;   /* the stream's last sequence when the reading began */
    uint64_t later; /* the sequence of the first later message that has arrived, or 0 */
};

static bool take_message(struct lasts *l, const struct nats_message *m, const struct codec_ack_reply *place)
{
    if (table_get(&l->seen, m->subject) == NULL) {
        struct seen_subject *s = must_calloc(1, sizeof *s + m->subject.len);
        memcpy(s->name, slice_ptr(m->subject), m->subject.len);
        table_put(&l->seen, &s->item, slice_make(s->name, m->subject.len));
    }
    return l->o->each(l->o->ctx, m, place);
}

static bool take_message_unless_past_end(void *ctx, const struct nats_message *m,
                                         const struct codec_ack_reply *place)
{
    struct lasts *l = ctx;
    if (place->stream_seq <= l->end)
        return take_message(l, m, place);
    l->later = place->stream_seq;
    return false;
}

/* Returns the reply, or an empty slice if the user lacks the permission. */
static slice request_if_allowed(const struct reader_options *o, const char *verb, slice body)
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
        const slice info =
            request_if_allowed(o, "INFO", json_set(request, "offset", json_of_int((int64_t)before)));
        for (struct json_walk w = json_walk_of(json_get(info, "state.subjects")); json_next(&w);)
            json_list_add(&all, json_of_text(w.key));
        more = all.count > before && (int64_t)all.count < json_get_int(info, "total");
    }
    return json_list_end(&all);
}

/* Returns false if the user may not get messages. */
static bool get_last_messages_of_unseen_subjects(struct lasts *l, slice subjects)
{
    bool goes_on = true, may_get = true;
    for (struct json_walk w = json_walk_of(subjects); goes_on && may_get && json_next(&w);) {
        struct arena *outer = cli_scope_begin();
        if (table_get(&l->seen, json_get_text(w.value, "")) == NULL) {
            const slice reply = request_if_allowed(l->o, "MSG.GET",
                                                   json_set(SLICE_LIT("{}"), "last_by_subj", w.value)),
                        stored = json_get(reply, "message");
            struct codec_ack_reply place;
            const struct nats_message m = reader_message_of(l->o, stored, &place);
            may_get = reply.len > 0;
            goes_on = stored.len == 0 || take_message(l, &m, &place);
        }
        cli_scope_end(outer);
    }
    return may_get;
}

void reader_read_last_per_subject(const struct reader_options *o)
{
    static struct lasts l; /* Static, so that a leak checker can reach it when a failure exits. */
    const slice state = json_get(request_if_allowed(o, "INFO", SLICE_EMPTY), "state");
    const int64_t count = json_get_int(state, "num_subjects");
    const slice subjects = count > 0 && count <= LISTED_FIRST_MAX ? list_subjects(o) : SLICE_EMPTY;
    l = (struct lasts){.o = o, .end = state.len > 0 ? (uint64_t)json_get_int(state, "last_seq") : UINT64_MAX};
    env_random(cli_env(), &l.seen.seed, sizeof l.seen.seed);
    struct reader_options pass = *o;
    pass.each = take_message_unless_past_end;
    pass.ctx = &l;
    reader_run_in_order(&pass);
    if (l.later > 0 && (int64_t)l.seen.count < count &&
        !get_last_messages_of_unseen_subjects(&l, subjects.len > 0 ? subjects : list_subjects(o))) {
        /* A user who may not get messages finds the replaced ones only by reading on to the stream's end. */
        pass = *o;
        pass.start_seq = l.later;
        pass.policy = "all";
        reader_run_in_order(&pass);
    }
    table_free_items(&l.seen);
}
