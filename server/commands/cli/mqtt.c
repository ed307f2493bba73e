/* midge mqtt: lists and ends the persistent MQTT sessions of the user's account, through their JetStream
 * records. */
#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/settings.h"

#include "mqtt/queues/wire.h"
#include "mqtt/format/topic.h"
#include "server/commands/cli/question.h"
#include "store/format/hash.h"

#define SESSIONS "$MQTT_sess"

static const struct flag ls_flags[] = {FLAG_JSON, FLAGS_END};
static const struct flag rm_flags[] = {
    {"connected", FLAG_SWITCH, NULL, NULL, "without a system account, also if the client may be connected"},
    FLAG_FORCE,
    FLAGS_END};

/* A message of SESSIONS: the record of a session, or its membership in the group of a shared subscription. */
struct stored {
    int64_t seq;
    slice subject, json;
};

/* Sets `m` to the message that a request of STREAM.MSG.GET finds. Returns false if there is none. */
static bool get_stored(const char *stream, slice request, struct stored *m)
{
    slice reply = api_try(cli_format("STREAM.MSG.GET.%s", stream), request);
    if (api_error(reply) == API_NO_MESSAGE || api_error(reply) == API_STREAM_NOT_FOUND)
        return false;
    m->seq = json_get_int(api_check(reply, SLICE_LIT("MQTT sessions")), "message.seq");
    m->subject = json_get_text(reply, "message.subject");
    slice data = json_get_bytes(reply, "message.data");
    m->json = data.len > 0 ? data : SLICE_LIT("{}");
    return true;
}

/* Moves `m` to the next message of SESSIONS that matches the filter. Returns false at the end. */
static bool next_stored(slice filter, struct stored *m)
{
    return get_stored(SESSIONS,
                      json_set(cli_format("{\"seq\":%lld}", (long long)api_sum(m->seq, 1)), "next_by_subj",
                               json_of_text(filter)),
                      m);
}

static bool last_stored(const char *stream, slice filter, struct stored *m)
{
    return get_stored(stream, json_set(SLICE_LIT("{}"), "last_by_subj", json_of_text(filter)), m);
}

/* A walk over the subjects of a stream. A walk by sequence would meet each record again after it is
 * rewritten. */
struct subjects {
    const char *stream, *filter;
    struct json_walk page;
    int64_t offset, total;
};

/* Moves w->page.key to the next subject. Returns false at the end. */
static bool next_subject(struct subjects *w)
{
    if (w->offset == 0 || !json_next(&w->page)) {
        if (w->offset > 0 && w->offset >= w->total)
            return false;
        slice info = api_try(
            cli_format("STREAM.INFO.%s", w->stream),
            cli_format("{\"subjects_filter\":\"%s\",\"offset\":%lld}", w->filter, (long long)w->offset));
        if (api_error(info) == API_STREAM_NOT_FOUND)
            return false;
        w->total = json_get_int(api_check(info, SLICE_LIT("MQTT sessions")), "total");
        w->page = json_walk_of(json_get(info, "state.subjects"));
        if (!json_next(&w->page))
            return false;
    }
    w->offset++;
    return true;
}

#define ALL_QUEUES {.stream = QUEUES_STREAM, .filter = QUEUES_ENTRIES "*"}

/* Removes the last token and its dot from the subject, and returns the token. */
static slice take_last_token(slice *subject)
{
    size_t at = subject->len;
    while (at > 0 && subject->ptr[at - 1] != '.')
        at--;
    slice token = slice_from(*subject, at);
    subject->len = at > 0 ? at - 1 : 0;
    return token;
}

static bool has_shared_filter(slice record)
{
    for (struct json_walk w = json_walk_of(json_get(record, "subs")); json_next(&w);) {
        if (slice_starts(w.key, SLICE_LIT("$share.")))
            return true;
    }
    return false;
}

/* The memberships of the record on PREFIX.HASH are on PREFIX.$share.CONSUMER.HASH (mqtt/consumer.c). */
static bool next_membership(const struct stored *session, struct stored *membership)
{
    slice prefix = session->subject, hash = take_last_token(&prefix);
    return has_shared_filter(session->json) &&
           next_stored(cli_format("%.*s.$share.*.%.*s", CLI_S(prefix), CLI_S(hash)), membership);
}

static slice consumer_of(const struct stored *membership)
{
    slice subject = membership->subject;
    take_last_token(&subject);
    return take_last_token(&subject);
}

static slice topic_filter_of(slice subject)
{
    struct codec_out text = cli_buffer();
    codec_out_put(&text, subject);
    return slice_make(text.ptr, mqtt_filter_of(text.ptr, text.len));
}

/* Returns the array of the session's topic filters. */
static slice filters_of(slice record)
{
    struct json_list filters = json_list_new();
    for (struct json_walk w = json_walk_of(json_get(record, "subs")); json_next(&w);)
        json_list_add(&filters, json_of_text(topic_filter_of(w.key)));
    return json_list_end(&filters);
}

/* Sends a request about the MQTT queue `name` (mqtt/queues/wire.h). Returns the reply, or "{}" if `name` is
 * empty or the server has no queues. *address starts empty, and caches the requests' subject prefix. */
static slice send_queue_request(slice *address, slice name, const char *verb)
{
    struct nats_message m;
    if (name.len > 0 && address->len == 0)
        *address = json_get_text(
            api_call(SLICE_LIT("MQTT messages"), SLICE_LIT("STREAM.INFO.$MQTT_msgs"), SLICE_EMPTY),
            "state.midge_queues.address");
    if (name.len == 0 || address->len == 0)
        return SLICE_LIT("{}");
    slice inbox = connection_inbox();
    connection_publish(cli_format("%.*s.%s", CLI_S(*address), verb), inbox, SLICE_EMPTY, name);
    if (!connection_await(inbox, &m, connection_deadline()) || m.status != 0)
        cli_fail(CLI_FAILED, "no reply on %.*s.%s", CLI_S(*address), verb);
    return cli_format("%.*s", CLI_S(m.payload));
}

/* Sends a request about the session's queue, and returns the reply, or "{}" if there is no queue. */
static slice request_about_session_queue(slice *address, slice record, const char *member, const char *verb)
{
    slice reply = send_queue_request(address, json_get_text(record, member), verb);
    return api_error(reply) == API_CONSUMER_NOT_FOUND ? SLICE_LIT("{}")
                                                      : api_check(reply, SLICE_LIT("the session's queue"));
}

static const char *form_of(slice record)
{
    bool queue = json_get_text(record, "queue").len > 0, consumers = json_get(record, "cons").len > 0;
    if (json_get_text(record, "queue_left").len > 0 || (queue && consumers))
        return "converting";
    return queue ? "queue" : consumers ? "consumers" : "none";
}

struct queued {
    int64_t count;
    bool at_most; /* The count may include expired messages. */
};

static void count_consumer_unacked_messages(slice *address, slice consumer, struct queued *q)
{
    slice info = api_try(cli_format("CONSUMER.INFO.$MQTT_msgs.%.*s", CLI_S(consumer)), SLICE_EMPTY);
    if (api_error(info) == API_CONSUMER_NOT_FOUND)
        return;
    int64_t pending = json_get_int(api_check(info, SLICE_LIT("an MQTT session")), "num_pending");
    slice unexpired = pending > 0 ? send_queue_request(address, consumer, "unexpired") : info;
    if (json_get(unexpired, "num_pending").len > 0)
        pending = json_get_int(unexpired, "num_pending");
    q->at_most |= api_error(unexpired) != 0;
    q->count = api_sum(q->count, api_sum(pending, json_get_int(info, "num_ack_pending")));
}

/* Counts the messages in the session's consumers and in those of its shared subscriptions. */
static void count_session_unacked_messages(slice *address, const struct stored *session, struct queued *q)
{
    for (struct json_walk w = json_walk_of(json_get(session->json, "cons")); json_next(&w);)
        count_consumer_unacked_messages(address, json_get_text(w.value, "durable_name"), q);
    for (struct stored membership = {0}; next_membership(session, &membership);)
        count_consumer_unacked_messages(address, consumer_of(&membership), q);
}

/* Finds the session record of the client ID with this hash. The record's subject may contain a JetStream
 * domain; the server's own domain is tried first. */
static bool find_record(slice hash, struct stored *session)
{
    slice own = connection_info()->domain;
    return (own.len > 0 &&
            last_stored(SESSIONS, cli_format("$MQTT.sess.%.*s.%.*s", CLI_S(own), CLI_S(hash)), session)) ||
           last_stored(SESSIONS, cli_format("$MQTT.sess.%.*s", CLI_S(hash)), session) ||
           last_stored(SESSIONS, cli_format("$MQTT.sess.*.%.*s", CLI_S(hash)), session);
}

/* Returns whether a record names the queue. */
static bool has_record(slice name)
{
    struct stored session;
    return find_record(name, &session) &&
           (json_get(session.json, "queue").len > 0 || json_get(session.json, "queue_left").len > 0);
}

/* Moves `entry` to the next queue that no session record names, and fills it with JSON in the form of such a
 * record. `known` has the names of queues that need no check, with a space after each. Returns false at the
 * end. */
static bool next_orphan(struct subjects *queues, slice known, struct stored *entry)
{
    struct queue_spec spec;
    struct queue_filter_spec f;
    while (next_subject(queues)) {
        slice name = slice_from(queues->page.key, sizeof QUEUES_ENTRIES - 1);
        if (!queue_name_is_valid(name) ||
            memmem(slice_ptr(known), known.len, slice_ptr(name), name.len) != NULL || has_record(name) ||
            !last_stored(QUEUES_STREAM, queues->page.key, entry) || !queue_spec_read(entry->json, &spec))
            continue;
        struct codec_out out = cli_buffer();
        struct codec_json_writer w = codec_json_writer_on(&out);
        codec_json_object(&w);
        codec_json_put_string(&w, "id", spec.label);
        codec_json_put_string(&w, "queue", spec.name);
        codec_json_put_string(&w, "form",
                              spec.session == QUEUE_FOLLOWER ? SLICE_LIT("forwarding") : SLICE_LIT("orphan"));
        codec_json_key(&w, SLICE_LIT("subs"));
        codec_json_object(&w);
        for (struct byte_reader r = byte_reader_of(spec.filters); queue_filter_next(&r, &f);) {
            if (f.parent || slice_starts(f.subject, SLICE_LIT(QUEUES_PIN)))
                continue;
            codec_json_key(&w, f.subject);
            codec_json_int(&w, 1);
        }
        codec_json_object_end(&w);
        codec_json_object_end(&w);
        entry->json = codec_out_slice(&out);
        return true;
    }
    return false;
}

static void list_session(slice *address, const struct stored *session, const char *form,
                         struct output_table *t, struct codec_json_writer *all)
{
    slice record = session->json, id = json_get_text(record, "id"), filters = filters_of(record);
    if (id.len == 0)
        return;
    slice queue = request_about_session_queue(address, record, "queue", "info");
    struct queued waits = {json_get_int(queue, "num_pending"), json_get(queue, "at_most").len > 0};
    count_session_unacked_messages(address, session, &waits);
    const int64_t queued = waits.count, dropped = json_get_int(queue, "dropped");
    output_table_add(
        t, (slice[]){id, cli_format("%s%.*s", waits.at_most ? "up to " : "", CLI_S(output_count(queued))),
                     output_count(dropped), slice_str(form), json_get_list(filters, "")});
    codec_json_raw(
        all, cli_format("{\"id\":%.*s,\"queued\":%lld,\"filters\":%.*s,\"dropped\":%lld,\"form\":\"%s\"%s}",
                        CLI_S(json_of_text(id)), (long long)queued, CLI_S(filters), (long long)dropped, form,
                        waits.at_most ? ",\"queued_at_most\":true" : ""));
}

/* Fails if the API prefix is an import. Requests for queues and connections do not follow an import, and
 * would reach the user's own account. */
static void need_own_account(void)
{
    if (settings_get()->api_imported)
        cli_fail(CLI_USAGE, "MQTT sessions cannot be reached through an API prefix; log in to their account");
}

static void run_ls(void)
{
    need_own_account();
    struct output_table t = output_table_of("CLIENT ID,QUEUED,DROPPED,FORM,FILTERS");
    struct codec_out out = cli_buffer(), queues = cli_buffer();
    struct codec_json_writer all = codec_json_writer_on(&out);
    slice address = SLICE_EMPTY;
    codec_json_array(&all);
    struct stored session;
    for (struct subjects w = {.stream = SESSIONS, .filter = ">"}; next_subject(&w);) {
        if (!last_stored(SESSIONS, w.page.key, &session))
            continue;
        list_session(&address, &session, form_of(session.json), &t, &all);
        codec_out_put(&queues, json_get_text(session.json, "queue"));
        codec_out_byte(&queues, ' ');
    }
    for (struct subjects w = ALL_QUEUES; next_orphan(&w, codec_out_slice(&queues), &session);)
        list_session(&address, &session, cli_str(json_get_text(session.json, "form")), &t, &all);
    codec_json_array_end(&all);
    if (flag_on("json"))
        json_print(codec_out_slice(&out));
    else
        output_table_print(&t, "No sessions");
}

/* Fails unless this reply to CONNZ lists no connection. Returns whether it is from the server `origin`. */
static bool check_connections(slice reply, slice origin)
{
    char hash[8];
    if (json_get_int(api_check(reply, SLICE_LIT("the list of connections")), "data.num_connections") > 0)
        cli_fail(CLI_FAILED, "the client %s is connected; its session can be ended after it has left",
                 operand(0));
    hash_name8(json_get_text(reply, "server.name"), hash);
    return slice_eq(origin, slice_make(hash, sizeof hash));
}

/* Waits for the next CONNZ reply. Returns false for "no responders", and fails after the timeout. */
static bool await_connections(slice inbox, struct nats_message *m)
{
    if (!connection_await(inbox, m, connection_deadline()))
        cli_fail(CLI_NO_REPLY, "the client %s may be connected: its server does not reply", operand(0));
    return m->status != STATUS_NO_RESPONDERS;
}

/* Fails if the session is still open on the server that wrote its record. This replaces CONNZ, which needs a
 * system account. That server replies only to a reply subject with the prefix of MQTT's own requests
 * (mqtt/session/takeover.c). The request is repeated, because a session stays open for a moment after its
 * client has left. */
static void need_closed_session(slice id, slice origin)
{
    enum { POLLS = 10 };
    char hash[QUEUE_NAME];
    if (origin.len == 0 || flag_on("connected"))
        return;
    hash_name8(id, hash);
    slice inbox = cli_format("$MQTT.JSA.commands.PR.%.*s", CLI_S(cli_random_text(22)));
    slice subject = connection_subject(
        cli_str(cli_format("$MQTT.JSA.%.*s.PR.open.%.*s", CLI_S(origin), (int)sizeof hash, hash)), false);
    unsigned sid = connection_subscribe(inbox, NULL);
    for (int i = 0; i < POLLS; i++, connection_sleep(NS_PER_SECOND / 10)) {
        struct nats_message m;
        bool got;
        connection_publish(subject, inbox, SLICE_EMPTY, SLICE_EMPTY);
        for (int64_t deadline = connection_deadline();
             (got = connection_next(&m, deadline)) && m.sid != sid;) {
        }
        if (!got)
            break;
        if (m.status == STATUS_NO_RESPONDERS || json_get_bool(m.payload, "success"))
            return;
    }
    cli_fail(
        CLI_FAILED,
        "the client %s is connected, or its server is too old to say; --connected ends the session anyway",
        operand(0));
}

/* Fails if any server has a connection of the account with this client ID. If the record shows no disconnect,
 * the server that wrote it must reply, or be gone. */
static void need_disconnected(slice id, slice record)
{
    slice inbox = connection_inbox(), origin = json_get_text(record, "origin");
    bool settled = json_get_int(record, "connected") == 0 || json_get_int(record, "left") != 0;
    struct nats_message m;
    connection_publish(SLICE_LIT("$SYS.REQ.ACCOUNT.PING.CONNZ"), inbox, SLICE_EMPTY,
                       json_set(SLICE_LIT("{}"), "mqtt_client", json_of_text(id)));
    if (!await_connections(inbox, &m)) {
        need_closed_session(id, origin);
        return;
    }
    do
        settled |= check_connections(m.payload, origin);
    while (connection_await(inbox, &m, cli_now() + NS_PER_SECOND / 2));
    if (!settled) /* A running server subscribes to this subject, and ignores the request of a client. */
        connection_publish(
            connection_subject(cli_str(cli_format("$MQTT.JSA.%.*s.PR.alive", CLI_S(origin))), false), inbox,
            SLICE_EMPTY, SLICE_EMPTY);
    while (!settled && await_connections(inbox, &m))
        settled = check_connections(m.payload, origin);
}

static void delete_consumer(const char *stream, slice name)
{
    slice reply = name.len == 0
                      ? SLICE_EMPTY
                      : api_try(cli_format("CONSUMER.DELETE.%s.%.*s", stream, CLI_S(name)), SLICE_EMPTY);
    if (api_error(reply) != API_CONSUMER_NOT_FOUND)
        api_check(reply, SLICE_LIT("the session's consumer"));
}

static void delete_stored(const struct stored *m)
{
    api_call(SLICE_LIT("the session's record"), SLICE_LIT("STREAM.MSG.DELETE." SESSIONS),
             cli_format("{\"seq\":%lld,\"no_erase\":true}", (long long)m->seq));
}

static bool has_other_member(const struct stored *membership)
{
    slice group = membership->subject;
    take_last_token(&group);
    for (struct stored other = {0}; next_stored(cli_format("%.*s.*", CLI_S(group)), &other);) {
        if (other.seq != membership->seq)
            return true;
    }
    return false;
}

/* Removes a membership in a shared subscription. The last member deletes the group's consumer first, because
 * only the membership record names that consumer. Any other member checks again afterwards, because the rest
 * may have left at the same time. */
static void leave_group(const struct stored *membership)
{
    bool is_last = !has_other_member(membership);
    if (is_last)
        delete_consumer("$MQTT_msgs", consumer_of(membership));
    delete_stored(membership);
    if (!is_last && !has_other_member(membership))
        delete_consumer("$MQTT_msgs", consumer_of(membership));
}

/* Returns the session with this client ID, or fails. For an orphaned queue, which has no record, `seq` is
 * 0. */
static struct stored find_session(slice id)
{
    char hash[QUEUE_NAME];
    struct stored session, entry;
    hash_name8(id, hash);
    if (find_record(slice_make(hash, sizeof hash), &session) &&
        slice_eq(json_get_text(session.json, "id"), id))
        return session;
    for (struct subjects w = ALL_QUEUES; next_orphan(&w, SLICE_EMPTY, &entry);) {
        if (slice_eq(json_get_text(entry.json, "id"), id))
            return (struct stored){.json = entry.json};
    }
    cli_fail(CLI_NOT_FOUND, "there is no MQTT session %.*s", CLI_S(id));
}

/* Ends a session that has a will, which only a server can publish. It marks the record as expired, with a
 * reply subject that notifies the servers of the write (mqtt/takeover.c), and waits until a server has
 * deleted the record. */
static void end_with_will(struct stored *session)
{
    enum { POLLS = 100 };
    int64_t connected = json_get_int(session->json, "connected");
    /* Read the record again, because a closing connection may have saved it meanwhile. */
    if (!last_stored(SESSIONS, session->subject, session))
        return;
    if (json_get_int(session->json, "connected") != connected)
        cli_fail(CLI_FAILED, "the client %s has connected again", operand(0));
    slice prefix = session->subject, hash = take_last_token(&prefix), one = SLICE_LIT("1");
    slice record = json_set(json_set(session->json, "clean", SLICE_LIT("true")), "left", one);
    if (json_get(record, "will").len > 0)
        record = json_set(record, "will.due", one);
    struct stored now;
    connection_publish(
        connection_subject(cli_str(session->subject), false),
        cli_format("$MQTT.JSA.commands.SP.%.*s.0", CLI_S(hash)),
        cli_format("NATS/1.0\r\nNats-Expected-Last-Subject-Sequence:%lld\r\n\r\n", (long long)session->seq),
        record);
    for (int i = 0; last_stored(SESSIONS, session->subject, &now); i++) {
        if (i == POLLS)
            cli_fail(CLI_FAILED, "no server has published the will of %s and ended its session yet",
                     operand(0));
        connection_sleep(NS_PER_SECOND / 10);
    }
}

/* The session's record is deleted last, so an interrupted command can be run again. */
static void run_rm(void)
{
    need_own_account();
    slice id = slice_str(operand(0));
    if (!slice_eq_str(connection_info()->go, "midge"))
        cli_fail(CLI_FAILED,
                 "the Go server keeps sessions in its memory, so only their clients can end them");
    struct stored session = find_session(id);
    slice record = session.json, address = SLICE_EMPTY;
    question_confirm("end the MQTT session %s, with its queued messages", operand(0));
    need_disconnected(id, record);
    for (struct json_walk w = json_walk_of(json_get(record, "cons")); json_next(&w);)
        delete_consumer("$MQTT_msgs", json_get_text(w.value, "durable_name"));
    for (struct stored membership = {0}; next_membership(&session, &membership);)
        leave_group(&membership);
    request_about_session_queue(&address, record, "queue", "delete");
    request_about_session_queue(&address, record, "queue_left", "delete");
    delete_consumer("$MQTT_out", json_get_text(record, "pubrel.durable_name"));
    if (json_get(record, "will").len > 0)
        end_with_will(&session);
    else if (session.seq != 0)
        delete_stored(&session);
    output_line("Session %s was ended", operand(0));
}

const struct command mqtt_commands[] = {
    {"ls list", "", run_ls, ls_flags, NULL, "List the sessions and their queued messages.", NULL},
    {"rm end", "CLIENT_ID", run_rm, rm_flags, NULL, "End the session of a client that is not connected.",
     NULL},
    COMMANDS_END,
};
