/* Reads a work queue or an interest stream without a consumer.
 *
 * A work queue refuses a reader's consumer. An interest stream removes a message when its last consumer has
 * passed it, so there a reader would remove those that no other consumer needs, as after a restore. */
#include "server/commands/cli/api.h"
#include "server/commands/cli/declare/claims.h"
#include "server/commands/cli/gets.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/reader_private.h"

#define POLL_PAUSE (NS_PER_SECOND / 10)

enum { POLLS_PER_CHECK = 10, COUNT_ATTEMPTS = 10 };

struct position {
    struct reader_options *o;
    int64_t next;     /* the sequence to get; 0: by the start time */
    int64_t lasts_to; /* up to this sequence, only the last message of each subject counts */
    int64_t end;      /* the last sequence when the reading began */
    int64_t created, active;
};

static slice optional_stream_request(const struct reader_options *o, const char *verb, slice body)
{
    return api_optional(api_subject(cli_format("%s.%s", verb, o->stream)), body);
}

static bool consumers_cover_all_messages(const struct reader_options *o, slice info)
{
    const int64_t messages = json_get_int(info, "state.messages");
    return messages <= 0 ||
           min_messages_needed_by_consumers(
               json_get(optional_stream_request(o, "CONSUMER.LIST", SLICE_EMPTY), "consumers"),
               SLICE_LIT("[\">\"]")) >= messages;
}

static bool consumer_is_harmless(const struct reader_options *o, slice info)
{
    slice retention = json_get_text(info, "config.retention");
    return slice_eq_str(retention, "limits") ||
           (slice_eq_str(retention, "interest") && consumers_cover_all_messages(o, info));
}

/* Returns the message that the request selects, or an empty slice if there is none. */
static slice get(const struct reader_options *o, slice request)
{
    slice suffix = cli_format("STREAM.MSG.GET.%s", o->stream);
    slice reply = o->follows ? api_try_through_outage(suffix, request) : api_try(suffix, request);
    return api_error(reply) == API_NO_MESSAGE ? SLICE_EMPTY : json_get(api_check(reply, o->what), "message");
}

static int64_t last_sequence_of(const struct reader_options *o, slice subject)
{
    return json_get_int(get(o, json_set(SLICE_LIT("{}"), "last_by_subj", json_of_text(subject))), "seq");
}

static void start(struct position *p, slice info, const char *policy, int64_t sequence)
{
    int64_t end = json_get_int(info, "state.last_seq"),
            last = strcmp(policy, "last") == 0
                       ? gets_request_last_sequence(p->o->stream, p->o->filter, p->o->what)
                       : 0;
    p->created = json_get_time(info, "created");
    p->end = end;
    p->lasts_to = strcmp(policy, "last_per_subject") == 0 ? end : 0;
    p->next = sequence > 0 ? sequence
              : last > 0   ? last
              : strcmp(policy, "new") == 0 || strcmp(policy, "last") == 0
                  ? api_sum(end, 1)
                  : strcmp(policy, "by_start_time") != 0;
}

struct nats_message reader_parse_message(const struct reader_options *o, slice stored,
                                         struct codec_ack_reply *place)
{
    *place = (struct codec_ack_reply){.stream_seq = (uint64_t)json_get_int(stored, "seq"),
                                      .timestamp = json_get_time(stored, "time")};
    return (struct nats_message){.subject = json_get_text(stored, "subject"),
                                 .headers = json_get_bytes(stored, "hdrs"),
                                 .payload = o->headers_only ? SLICE_EMPTY : json_get_bytes(stored, "data")};
}

/* Gets the next message and passes it to the `each` callback. Returns false if there is none, and sets *done
 * if the callback wants no more. */
static bool deliver_next_message(struct position *p, bool *done)
{
    const struct reader_options *o = p->o;
    slice request = json_set(SLICE_LIT("{}"), "next_by_subj", json_of_text(o->filter));
    slice stored = get(o, p->next > 0 ? json_set(request, "seq", json_of_int(p->next))
                                      : json_set(request, "start_time", o->start_time));
    int64_t seq = json_get_int(stored, "seq");
    if (seq < 1 || seq < p->next || (o->ends_as_begun && seq > p->end))
        return false;
    struct codec_ack_reply place;
    const struct nats_message m = reader_parse_message(o, stored, &place);
    p->next = api_sum(seq, 1);
    p->active = cli_now();
    if (seq >= p->lasts_to || last_sequence_of(o, m.subject) == seq)
        *done = !o->each(o->ctx, &m, &place);
    return true;
}

/* Restarts the reading if the stream has been replaced. Returns whether a consumer can safely take over from
 * this position. */
static bool check_stream(struct position *p)
{
    slice info = optional_stream_request(p->o, "STREAM.INFO", SLICE_EMPTY);
    if (json_get(info, "config").len == 0)
        return false;
    if (json_get_time(info, "created") != p->created) {
        cli_note("%.*s has been replaced; reading it from the start", CLI_S(p->o->what));
        start(p, info, p->o->replay != NULL ? p->o->replay : "last_per_subject", 0);
    }
    return p->lasts_to < p->next + (p->next == 0) && consumer_is_harmless(p->o, info);
}

/* Returns true if the user may not get messages, and so must read through a consumer. Fails if reading might
 * remove messages. It cannot in an interest stream whose other consumers still need every message. That is
 * judged by comparing two counts, and retried, because acks can arrive between their requests. */
static bool must_use_consumer(const struct reader_options *o, slice info)
{
    if (optional_stream_request(o, "STREAM.MSG.GET", SLICE_LIT("{\"seq\":1}")).len > 0)
        return false;
    for (int i = 0; i < COUNT_ATTEMPTS && slice_eq_str(json_get_text(info, "config.retention"), "interest");
         i++) {
        if (consumer_is_harmless(o, optional_stream_request(o, "STREAM.INFO", SLICE_EMPTY)))
            return true;
    }
    cli_fail(CLI_FAILED, "%.*s: reading it without removing messages needs the right to publish to %.*s",
             CLI_S(o->what), CLI_S(api_subject(cli_format("STREAM.MSG.GET.%s", o->stream))));
}

bool reader_run_by_gets(struct reader_options *o)
{
    struct position p = {.o = o, .active = cli_now()};
    connection_expect_denial(true);
    slice info = api_try(cli_format("STREAM.INFO.%s", o->stream), SLICE_EMPTY);
    connection_expect_denial(false);
    if (consumer_is_harmless(o, api_check(info, o->what)) || must_use_consumer(o, info))
        return false;
    /* The user may not read the stream's info, so the last sequence is taken from the last message. */
    if (info.len == 0)
        info = cli_format("{\"state\":{\"last_seq\":%lld}}",
                          (long long)gets_request_last_sequence(o->stream, SLICE_LIT(">"), o->what));
    if (o->follows && slice_eq_str(json_get_text(info, "config.retention"), "workqueue"))
        cli_note("%.*s is a work queue, so a message that a worker finishes at once is not shown",
                 CLI_S(o->what));
    start(&p, info, o->policy, (int64_t)o->start_seq);
    bool done = false, hands_over = false;
    for (unsigned polls = 0; !done && !hands_over;) {
        struct arena *outer = cli_scope_begin();
        if (!deliver_next_message(&p, &done)) {
            done = !o->follows || (o->idle > 0 && cli_now() - p.active >= o->idle);
            hands_over = !done && polls++ % POLLS_PER_CHECK == 0 && p.created != 0 && check_stream(&p);
            connection_sleep(done || hands_over ? 0 : POLL_PAUSE);
        }
        cli_scope_end(outer);
    }
    o->start_seq = (uint64_t)p.next;
    return done;
}
