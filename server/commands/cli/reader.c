#include "server/commands/cli/reader.h"

#include "base/env.h"
#include "base/time_text.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/reader_private.h"

#include <stdio.h>

#define PULL_EXPIRES     (2 * NS_PER_SECOND)
#define PULL_EXPIRES_MIN (NS_PER_SECOND / 10)
#define PULL_TIMEOUT     (5 * NS_PER_SECOND)
#define INACTIVE         (60 * NS_PER_SECOND)

enum { BATCH = 256, ATTEMPTS = 5, STATUS_TIMEOUT = 408 };
enum step { STEP_MORE, STEP_DONE, STEP_LOST };

struct reader {
    const struct reader_options *o;
    slice name, inbox;
    const char *policy;
    char created[TIME_TEXT_MAX]; /* The creation time of the stream that `next` refers to. */
    bool again;                  /* The reader has created a consumer before. */
    int batch;                   /* The number of messages in one pull request. */
    int64_t active;              /* the time of the last message */
    uint64_t delivered;          /* The number of messages that the current consumer has delivered. */
    int64_t left;                /* If the reader ignores later messages, how many are still to be read. */
    uint64_t next; /* The stream sequence at which the next consumer must start, or 0 to start by `policy`. */
};

static slice call_stream_api(const struct reader *r, const char *verb, slice rest, slice body)
{
    slice subject = cli_format("%s.%s%.*s", verb, r->o->stream, CLI_S(rest));
    return api_check(r->again && r->o->follows ? api_try_through_outage(subject, body)
                                               : api_try(subject, body),
                     r->o->what);
}

/* Forgets the position if the stream has been created again, or has lost the messages up to it. */
static void check_position(struct reader *r)
{
    slice info = call_stream_api(r, "STREAM.INFO", SLICE_EMPTY, SLICE_EMPTY),
          created = json_get_text(info, "created");
    if (r->again && (!slice_eq_str(created, r->created) ||
                     r->next > (uint64_t)json_get_int(info, "state.last_seq") + 1)) {
        cli_note("%.*s has been replaced; reading it from the start", CLI_S(r->o->what));
        r->policy = r->o->replay != NULL ? r->o->replay : "last_per_subject";
        r->next = 0;
    }
    snprintf(r->created, sizeof r->created, "%.*s", CLI_S(created));
}

/* Returns the number of messages that the new consumer has to deliver. */
static int64_t create_consumer(struct reader *r)
{
    /* Without num_replicas, a server gives such a consumer one replica. On an interest stream it gives it the
     * stream's replicas, and refuses any other number. */
    slice config = cli_format("{\"ack_policy\":\"none\",\"mem_storage\":true,\"headers_only\":%s,"
                              "\"inactive_threshold\":%lld,\"deliver_policy\":\"%s\"}",
                              r->o->headers_only ? "true" : "false", (long long)INACTIVE,
                              r->next > 0 ? "by_start_sequence" : r->policy);
    config = json_set(config, "filter_subject", json_of_text(r->o->filter));
    if (r->next > 0)
        config = json_set(config, "opt_start_seq", json_of_int((int64_t)r->next));
    else if (strcmp(r->policy, "by_start_time") == 0)
        config = json_set(config, "opt_start_time", r->o->start_time);
    slice request = json_set(json_set(SLICE_LIT("{}"), "config", config), "stream_name",
                             json_of_text(slice_str(r->o->stream)));
    connection_expect_denial(true);
    slice info = call_stream_api(r, "CONSUMER.CREATE", SLICE_EMPTY, request);
    connection_expect_denial(false);
    /* The user may be allowed to create consumers only with certain filters, so retry with the filter in the
     * subject. */
    if (info.len == 0) {
        unsigned long long id;
        env_random(cli_env(), &id, sizeof id);
        info = call_stream_api(r, "CONSUMER.CREATE", cli_format(".%016llx.%.*s", id, CLI_S(r->o->filter)),
                               json_set(request, "config.name", cli_format("\"%016llx\"", id)));
    }
    r->left = r->again ? r->left : json_get_int(info, "num_pending");
    r->again = true;
    r->name = json_get_text(info, "name");
    r->delivered = 0;
    int64_t most = json_get_int(info, "config.max_batch"); /* the server's max_request_batch */
    int wanted = r->o->batch > 0 && r->o->batch < BATCH ? r->o->batch : BATCH;
    r->batch = most > 0 && most < wanted ? (int)most : wanted;
    if (r->next == 0 && strcmp(r->policy, "new") == 0)
        r->next = (uint64_t)json_get_int(info, "delivered.stream_seq") + 1;
    return json_get_int(info, "num_pending");
}

static enum step handle_delivery(struct reader *r, const struct nats_message *m)
{
    struct codec_ack_reply place;
    if (!codec_ack_reply_read(m->reply, &place) || place.consumer_seq != r->delivered + 1)
        return STEP_LOST;
    r->delivered++;
    r->active = cli_now();
    r->next = place.stream_seq + 1;
    const bool has_more = place.pending > 0 && (!r->o->ends_as_begun || --r->left > 0);
    return r->o->each(r->o->ctx, m, &place) && (r->o->follows || has_more) ? STEP_MORE : STEP_DONE;
}

static enum step pull(struct reader *r, unsigned sid)
{
    enum step step = STEP_MORE;
    bool expired = false;
    int64_t left = r->o->idle > 0 ? r->active + r->o->idle - cli_now() : PULL_EXPIRES;
    int64_t expires = left > PULL_EXPIRES ? PULL_EXPIRES : left > PULL_EXPIRES_MIN ? left : PULL_EXPIRES_MIN;
    struct arena *outer = cli_scope_begin();
    connection_publish(api_subject(cli_format("CONSUMER.MSG.NEXT.%s.%.*s", r->o->stream, CLI_S(r->name))),
                       r->inbox, SLICE_EMPTY,
                       cli_format("{\"batch\":%d,\"expires\":%lld}", r->batch, (long long)expires));
    cli_scope_end(outer);
    for (int n = 0; n < r->batch && step == STEP_MORE && !expired;) {
        struct nats_message m;
        outer = cli_scope_begin();
        if (!connection_next(&m, cli_now() + PULL_TIMEOUT)) {
            step = STEP_LOST;
        } else if (m.sid == sid) {
            n++;
            expired = m.status == STATUS_TIMEOUT;
            step = expired ? STEP_MORE : m.status != 0 ? STEP_LOST : handle_delivery(r, &m);
        }
        cli_scope_end(outer);
    }
    if (expired && r->o->follows && r->o->idle > 0 && cli_now() - r->active >= r->o->idle)
        return STEP_DONE;
    /* Messages that were counted may have been removed since. A new consumer counts again. */
    return expired && !r->o->follows ? STEP_LOST : step;
}

void reader_run_in_order(const struct reader_options *given)
{
    struct reader_options options = *given, *o = &options;
    if (reader_run_by_gets(o))
        return;
    struct reader r = {.o = o, .policy = o->policy, .next = o->start_seq, .active = cli_now()};
    enum step step = STEP_LOST;
    for (int failures = 0; step == STEP_LOST;) {
        struct arena *outer = cli_scope_begin();
        if (o->follows)
            check_position(&r);
        step = create_consumer(&r) == 0 && !o->follows ? STEP_DONE : STEP_MORE;
        r.inbox = cli_format("%.*s.read", CLI_S(connection_inbox()));
        unsigned sid = connection_subscribe(r.inbox, NULL);
        bool worked = false;
        while (step == STEP_MORE) {
            step = pull(&r, sid);
            worked = worked || step == STEP_MORE;
        }
        connection_unsubscribe(sid);
        /* If this request is lost, the server deletes the consumer after its inactive_threshold. */
        connection_publish(api_subject(cli_format("CONSUMER.DELETE.%s.%.*s", o->stream, CLI_S(r.name))),
                           connection_inbox(), SLICE_EMPTY, SLICE_EMPTY);
        failures = worked || r.delivered > 0 ? 0 : failures + 1;
        if (step == STEP_LOST && failures == ATTEMPTS)
            cli_fail(CLI_NO_REPLY, "%.*s: its messages do not arrive", CLI_S(o->what));
        cli_scope_end(outer);
    }
    connection_flush();
}

void reader_run(const struct reader_options *o)
{
    if (!o->follows && o->start_seq == 0 && strcmp(o->policy, "last_per_subject") == 0)
        reader_read_last_per_subject(o);
    else
        reader_run_in_order(o);
}
