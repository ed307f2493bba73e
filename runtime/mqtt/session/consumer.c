/* The requests that create, check, rewind and delete a feed's consumer.
 *
 * A shared subscription has one pull consumer for its whole group. Each member session has an empty message
 * on $MQTT.sess.$share.<consumer>.<session>, and the last one to leave deletes the consumer.
 * Before that it writes a notice on $MQTT.sess.$share.<consumer>_ending.<session>, and looks for members
 * again. A new member looks for notices after it has joined, so one of the two sees the other. */
#include "mqtt/session/session.h"

#include <stdio.h>
#include <stdlib.h>

static const char *stream_of(const struct mqtt_feed *f)
{
    return f->kind == MQTT_FEED_PUBREL ? "$MQTT_out" : "$MQTT_msgs";
}

static void put_filter_subject(const struct mqtt_feed *f, struct codec_json_writer *w)
{
    bool pubrel = f->kind == MQTT_FEED_PUBREL;
    SCOPED_OUT subject = pubrel ? MUST_JOIN(SLICE_LIT("$MQTT.out.pubrel."), slice_str(f->session->hash))
                                : MUST_JOIN(SLICE_LIT("$MQTT.msgs."), mqtt_feed_subject(f));
    codec_json_put_string(w, "filter_subject", codec_out_slice(&subject));
}

void mqtt_feed_write_config(const struct mqtt_feed *f, bool brief, struct codec_json_writer *w)
{
    const struct mqtt_consumer *c = f->consumer;
    if (f->config != NULL && !brief && f->state != MQTT_FEED_CREATE) {
        codec_json_raw(w, slice_str(f->config));
        return;
    }
    codec_json_object(w);
    codec_json_put_string(w, "durable_name", slice_str(c->durable));
    if (!brief || c->start != 0)
        codec_json_put_string(w, "deliver_policy", slice_str(c->start != 0 ? "by_start_sequence" : "new"));
    if (c->start != 0)
        codec_json_put_uint(w, "opt_start_seq", c->start);
    if (!brief) {
        codec_json_put_string(w, "ack_policy", SLICE_LIT("explicit"));
        codec_json_put_int(w, "ack_wait", c->ack_wait);
        put_filter_subject(f, w);
        codec_json_put_string(w, "replay_policy", SLICE_LIT("instant"));
        codec_json_put_int(w, "max_ack_pending", c->max_pending);
    }
    if (!f->shared)
        codec_json_put_string(w, "deliver_subject", slice_str(c->deliver));
    if (c->inactive > 0)
        codec_json_put_int(w, "inactive_threshold", c->inactive);
    if (!brief)
        codec_json_put_int(w, "num_replicas", 0);
    /* Allows for one pull request of each member, and one that a closed connection may have left. */
    if (f->shared)
        codec_json_put_int(w, "max_waiting", 65536);
    if (c->in_memory)
        codec_json_put_bool(w, "mem_storage", true);
    codec_json_object_end(w);
}

static void send_consumer_request(struct mqtt_feed *f, const char *kind, const char *verb, slice body,
                                  mqtt_session_reply_fn *fn)
{
    char subject[3 * MQTT_NAME];
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.%s.%s.%s", verb, stream_of(f), f->consumer->durable);
    const struct mqtt_request q = {.kind = kind, .subject = slice_str(subject), .body = body};
    mqtt_session_request(f->session, &q, fn, f);
}

/* Logs that a request for the feed's consumer has failed, and ends that request. */
static void fail(struct mqtt_feed *f, const struct mqtt_js_response *answer)
{
    struct mqtt_session *s = f->session;
    char why[MQTT_ERROR_MAX];
    mqtt_error_text(&answer->error, why);
    if (f->fresh && f->kind == MQTT_FEED_PUBREL)
        client_log(s->client, LOG_ERR, "failed to initialize PUBREL processing: %s", why);
    else if (f->fresh && f->filter != NULL)
        client_log(s->client, LOG_ERR,
                   "Unable to add JetStream consumer for subscription on \"%.*s\": err=%s",
                   LOG_SLICE(f->filter->link.key), why);
    else if (!s->closed)
        log_limited_key(s->account->host->clients->log, LOG_WRN, SLICE_LIT("mqtt consumer"),
                        "%s - Unable to resume JetStream consumer \"%s\", will retry: %s",
                        s->client != NULL ? s->client->label : "MQTT", f->consumer->durable, why);
    mqtt_feed_request_ended(f, false);
}

/* Returns whether the response to a deletion says that the consumer is gone, and logs it otherwise. */
static bool warn_unless_deleted(const struct mqtt_feed *f, const struct mqtt_js_response *answer)
{
    struct mqtt_session *s = f->session;
    char why[MQTT_ERROR_MAX];
    if (!answer->has_error || answer->outcome == MQTT_ABSENT || mqtt_stream_is_gone(s->account, answer))
        return true;
    if (!s->loop->stopping)
        log_limited_key(s->account->host->clients->log, LOG_WRN, SLICE_LIT("mqtt delete"),
                        "Unable to delete JetStream consumer \"%s\" of an MQTT session: %s",
                        f->consumer->durable, mqtt_error_text(&answer->error, why));
    return false;
}

/* ---- creating, checking and rewinding ---- */

static void apply_consumer_info(struct mqtt_feed *f, const struct mqtt_js_response *info)
{
    const struct mqtt_session *s = f->session;
    if (f->state == MQTT_FEED_CREATE && info->delivered.consumer_seq == 0 && info->num_ack_pending == 0 &&
        (f->cursor == 0 || f->was_lost))
        f->cursor = f->accepted = info->delivered.stream_seq;
    f->was_lost = false;
    f->floor = info->num_ack_pending > 0 ? info->ack_floor.stream_seq : info->delivered.stream_seq;
    if (s->uncertain && f->listener == NULL)
        f->maybe_sent = info->delivered.stream_seq;
    f->next_delivery = info->delivered.consumer_seq + 1;
    /* A connected feed is checked after a gap, when deliveries may be in flight, so it is always rewound. */
    bool rewind = !f->shared && (info->num_ack_pending > 0 || f->listener != NULL);
    f->state = rewind ? MQTT_FEED_REWIND : MQTT_FEED_READY;
    if (f->listener != NULL)
        f->next_delivery = 1;
    if (!f->shared && !f->fresh && !f->suspended && (f->kind != MQTT_FEED_PUBREL || s->adopted))
        mqtt_queue_set_backlog(f, info->num_pending + info->num_ack_pending);
}

static void on_info(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    struct mqtt_feed *f = ctx;
    if (f->state == MQTT_FEED_CHECK && answer->outcome == MQTT_ABSENT) {
        if (s->client != NULL && !s->queue_left)
            client_log(s->client, LOG_WRN,
                       "JetStream consumer \"%s\" of the session is gone; creating it again",
                       f->consumer->durable);
        f->state = MQTT_FEED_CREATE;
        /* If the session's old queue is still left, the consumer was not lost: the conversion to consumers
         * has yet to create it. */
        f->was_lost = !s->queue_left;
        f->consumer->start = f->was_lost ? 0 : f->consumer->start;
    } else if (f->shared && answer->error.err_code == MQTT_JS_PENDING_LIMIT && f->consumer->max_pending > 1) {
        /* Halves the value until the limit of the account or the server allows it. */
        f->consumer->max_pending /= 2;
    } else if (!mqtt_response_has(answer, answer->has_config)) {
        fail(f, answer);
        return;
    } else if (f->state != MQTT_FEED_DELETE) {
        apply_consumer_info(f, answer);
    }
    mqtt_feed_request_ended(f, true);
}

static void on_orphan_deleted(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    struct mqtt_feed *f = ctx;
    warn_unless_deleted(f, answer);
    s->abandoned = true;
    if (s->client != NULL && !s->closed)
        mqtt_fail_for(s->client, MQTT_TAKEN_OVER, "the session was taken over");
    mqtt_feed_request_ended(f, true);
}

/* Deletes a consumer that was created late if the session record no longer names it. A consumer enters the
 * record before it is created, so no session uses a consumer that the record lacks. */
static void on_record(struct mqtt_session *, void *ctx, struct mqtt_js_response *answer)
{
    struct mqtt_feed *f = ctx;
    const slice record = answer->message.data, name = slice_str(f->consumer->durable);
    if (answer->has_message ? memmem(slice_ptr(record), record.len, slice_ptr(name), name.len) == NULL
                            : answer->outcome == MQTT_ABSENT)
        send_consumer_request(f, "CD", "DELETE", SLICE_EMPTY, on_orphan_deleted);
    else
        mqtt_feed_request_ended(f, true);
}

/* Another server may have taken the session over and deleted the consumer before a late creation took effect.
 * After such a creation, the record is checked. */
static void on_created(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    struct mqtt_feed *f = ctx;
    bool is_late = answer->repeated || s->abandoned || f->was_lost;
    if (!is_late || s->account->host->alone || f->shared || f->state != MQTT_FEED_CREATE ||
        answer->has_error || !answer->has_config) {
        on_info(s, f, answer);
        return;
    }
    apply_consumer_info(f, answer);
    mqtt_session_load(s, on_record, f);
}

static void create(struct mqtt_feed *f)
{
    SCOPED_OUT body = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&body);
    codec_json_object(&w);
    codec_json_put_string(&w, "stream_name", slice_str(stream_of(f)));
    codec_json_key(&w, SLICE_LIT("config"));
    mqtt_feed_write_config(f, false, &w);
    codec_json_put_string(&w, "action", SLICE_EMPTY);
    codec_json_object_end(&w);
    send_consumer_request(f, "CC", "DURABLE.CREATE", codec_out_slice(&body), on_created);
}

static void on_rewound(struct mqtt_session *, void *ctx, struct mqtt_js_response *answer)
{
    struct mqtt_feed *f = ctx;
    if (f->state == MQTT_FEED_REWIND)
        f->state = answer->has_error ? MQTT_FEED_CHECK : MQTT_FEED_READY;
    if (answer->has_error)
        fail(f, answer);
    else
        mqtt_feed_request_ended(f, true);
}

/* ---- deleting ---- */

static void end_delete(struct mqtt_feed *f, const struct mqtt_js_response *answer)
{
    f->session->abandoned |= !warn_unless_deleted(f, answer);
    f->state = MQTT_FEED_DELETED;
    mqtt_feed_request_ended(f, true);
}

static void on_deleted(struct mqtt_session *, void *ctx, struct mqtt_js_response *answer)
{
    end_delete(ctx, answer);
}

/* ---- the members of a group ---- */

#define MEMBER ""
#define NOTICE "_ending"

enum group_verb { GROUP_WRITE, GROUP_FIND, GROUP_PURGE };

/* Sends a request about the group's MEMBER or NOTICE messages of a session, which may be "*". */
static void send_group_request(struct mqtt_feed *f, enum group_verb verb, const char *kind,
                               const char *session, mqtt_session_reply_fn *fn)
{
    char last[2 * MQTT_NAME], subject[MQTT_RECORD_SUBJECT], body[MQTT_RECORD_GET];
    snprintf(last, sizeof last, "$share.%s%s.%s", f->consumer->durable, kind, session);
    struct mqtt_request q = {.kind = "MS",
                             .subject = mqtt_record_subject(f->session->account, last, subject)};
    if (verb == GROUP_FIND) {
        q = mqtt_record_get(f->session->account, last, body);
    } else if (verb == GROUP_PURGE) {
        struct codec_out out = codec_out_on(body, sizeof body);
        struct codec_json_writer w = codec_json_writer_on(&out);
        codec_json_object(&w);
        codec_json_put_string(&w, "filter", q.subject);
        codec_json_object_end(&w);
        q = (struct mqtt_request){.kind = "SG",
                                  .subject = SLICE_LIT("$JS.API.STREAM.PURGE.$MQTT_sess"),
                                  .body = codec_out_slice(&out)};
    }
    mqtt_session_request(f->session, &q, fn, f);
}

static void on_deletion_notice_reply(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer);

static void poll_deletion_notice(void *ctx, const struct mqtt_reply *)
{
    struct mqtt_feed *f = ctx;
    struct mqtt_session *s = f->session;
    send_group_request(f, GROUP_FIND, NOTICE, "*", on_deletion_notice_reply);
    mqtt_session_settle(s);
}

/* Creates the group's consumer once no member has announced its deletion. A notice that stays for five
 * seconds was left by a crash, and is purged. */
static void on_deletion_notice_reply(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    enum { POLLS_MAX = 100 };
    struct mqtt_feed *f = ctx;
    if (answer->has_error && answer->outcome != MQTT_ABSENT)
        fail(f, answer);
    else if (f->state != MQTT_FEED_CREATE || s->closed)
        mqtt_feed_request_ended(f, true);
    else if (!answer->has_message)
        create(f);
    else if (++f->polls >= POLLS_MAX)
        send_group_request(f, GROUP_PURGE, NOTICE, "*", on_deletion_notice_reply);
    else if (mqtt_pause(s->account, s->loop, MQTT_SHORT_RETRY_TIMEOUT / POLLS_MAX, poll_deletion_notice, f,
                        NULL))
        mqtt_session_hold(s);
    else
        fail(f, &MQTT_NO_MEMORY);
}

static void on_joined(struct mqtt_session *, void *ctx, struct mqtt_js_response *answer)
{
    if (mqtt_response_has(answer, answer->seq > 0))
        send_group_request(ctx, GROUP_FIND, NOTICE, "*", on_deletion_notice_reply);
    else
        fail(ctx, answer);
}

/* Registers the session as a member of the shared subscription's group. The group's consumer is created
 * afterwards. */
static void join(struct mqtt_feed *f)
{
    f->polls = 0;
    send_group_request(f, GROUP_WRITE, MEMBER, f->session->hash, on_joined);
}

/* Removes this session's notice that it is about to delete the group's consumer. That is also needed if
 * another member was found, because an earlier attempt may have left a notice. */
static void withdraw_notice(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    if (answer->has_error && answer->outcome != MQTT_ABSENT)
        end_delete(ctx, answer);
    else
        send_group_request(ctx, GROUP_PURGE, NOTICE, s->hash, on_deleted);
}

static void on_second_member_check(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    if (answer->outcome == MQTT_ABSENT)
        send_consumer_request(ctx, "CD", "DELETE", SLICE_EMPTY, withdraw_notice);
    else
        withdraw_notice(s, ctx, answer);
}

/* The deletion continues if a full store has refused the notice: that store accepts no new member either, and
 * the deletion makes room. */
static void on_notice_written(struct mqtt_session *, void *ctx, struct mqtt_js_response *answer)
{
    if (answer->has_error && answer->outcome != MQTT_FULL)
        end_delete(ctx, answer);
    else
        send_group_request(ctx, GROUP_FIND, MEMBER, "*", on_second_member_check);
}

static void on_first_member_check(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    if (answer->outcome == MQTT_ABSENT)
        send_group_request(ctx, GROUP_WRITE, NOTICE, s->hash, on_notice_written);
    else
        withdraw_notice(s, ctx, answer);
}

static void on_membership_purged(struct mqtt_session *, void *ctx, struct mqtt_js_response *answer)
{
    if (answer->has_error)
        end_delete(ctx, answer);
    else
        send_group_request(ctx, GROUP_FIND, MEMBER, "*", on_first_member_check);
}

void mqtt_consumer_request(struct mqtt_feed *f)
{
    if (f->state == MQTT_FEED_CHECK) {
        send_consumer_request(f, "CI", "INFO", SLICE_EMPTY, on_info);
    } else if (f->state == MQTT_FEED_REWIND) {
        f->next_delivery = 1;
        send_consumer_request(f, "CR", "RESET", SLICE_EMPTY, on_rewound);
    } else if (f->state == MQTT_FEED_CREATE) {
        (f->shared ? join : create)(f);
    } else if (f->shared) {
        send_group_request(f, GROUP_PURGE, MEMBER, f->session->hash, on_membership_purged);
    } else {
        send_consumer_request(f, "CD", "DELETE", SLICE_EMPTY, on_deleted);
    }
}
