#include "server/commands/cli/pulls.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/settings.h"

#include <midge/headers.h>
#include <stdio.h>

enum { STATUS_NO_MESSAGES = 404, STATUS_TIMEOUT = 408, STATUS_WRONG_PIN = 423 };
#define RETRY_PAUSE (NS_PER_SECOND / 10)

#define SIGNAL_POLL (NS_PER_SECOND / 10)

/* The state that must be cleaned up when the process ends. */
static struct {
    bool may_be_pinned;
    unsigned sid;
    char pin[64];
    void (*undo)(void);
} open_puller;

slice consumer_label(void)
{
    return cli_format("consumer %s > %s", operand_name(0, "stream"), operand_name(1, "consumer"));
}

slice consumer_api_request(const char *verb, slice body)
{
    slice what = consumer_label();
    return api_call(what, cli_format("CONSUMER.%s.%s.%s", verb, operand(0), operand(1)), body);
}

struct puller puller_open_for_consumer(void)
{
    struct puller p = {.config = json_get(consumer_api_request("INFO", SLICE_EMPTY), "config")};
    struct json_walk groups = json_walk_of(json_get(p.config, "priority_groups"));
    const int64_t timeout = settings_get()->timeout, most = json_get_int(p.config, "max_expires");
    p.request = flags_apply(
        json_set(SLICE_LIT("{\"batch\":1}"), "group", json_next(&groups) ? groups.value : SLICE_EMPTY));
    p.inbox = cli_format("%.*s.next", CLI_S(connection_inbox()));
    p.wait = most > 0 && most < timeout ? most : timeout;
    /* A delivery has the subject of its message, not of the inbox, so it needs a subscription of its own to
     * be recognized. */
    open_puller.sid = connection_subscribe(p.inbox, NULL);
    open_puller.may_be_pinned = slice_eq_str(json_get_text(p.config, "priority_policy"), "pinned_client");
    puller_set_undo_hook(NULL);
    return p;
}

static void undo_and_unpin_before_exit(void)
{
    if (open_puller.undo != NULL)
        open_puller.undo();
    puller_close();
}

void puller_set_undo_hook(void (*undo)(void))
{
    open_puller.undo = undo;
    interrupt_undo_with(undo != NULL || open_puller.may_be_pinned ? undo_and_unpin_before_exit : NULL);
    interrupt_check();
}

/* Returns the deadline of the next wait, at most `end`. Signals are checked only between waits. */
static int64_t next_wait_deadline(int64_t end)
{
    interrupt_check();
    return open_puller.may_be_pinned && end - cli_now() > SIGNAL_POLL ? cli_now() + SIGNAL_POLL : end;
}

void puller_sleep(int64_t ns)
{
    for (const int64_t end = api_sum(cli_now(), ns); cli_now() < end;)
        connection_sleep(next_wait_deadline(end) - cli_now());
}

static bool await_delivery(struct nats_message *m, int64_t end)
{
    while (cli_now() < end) {
        if (connection_next(m, next_wait_deadline(end)) && m->sid != CONNECTION_INBOX_SID)
            return true;
    }
    return false;
}

bool puller_next(struct puller *p, struct nats_message *m)
{
    slice subject = api_subject(cli_format("CONSUMER.MSG.NEXT.%s.%s", operand(0), operand(1))), id;
    for (int64_t end = cli_now() + p->wait, left = p->wait; left > 0; left = end - cli_now()) {
        const slice pin = open_puller.pin[0] != '\0' ? json_of_text(slice_str(open_puller.pin)) : SLICE_EMPTY;
        connection_publish(subject, p->inbox, SLICE_EMPTY,
                           json_set(json_set(p->request, "id", pin), "expires", json_of_int(left)));
        if (!await_delivery(m, end + NS_PER_SECOND) || m->status == STATUS_NO_MESSAGES ||
            m->status == STATUS_TIMEOUT)
            break;
        if (m->status == 0 && codec_headers_get(m->headers, SLICE_LIT("Nats-Pin-Id"), &id))
            snprintf(open_puller.pin, sizeof open_puller.pin, "%.*s", CLI_S(id));
        if (m->status == 0)
            return true;
        if (m->status == STATUS_WRONG_PIN)
            open_puller.pin[0] = '\0';
        else if (m->status != STATUS_NO_RESPONDERS && !slice_eq_str(m->description, "Leadership Change") &&
                 !slice_eq_str(m->description, "Server Shutdown"))
            cli_fail(CLI_FAILED, "%.*s: %u %.*s", CLI_S(consumer_label()), m->status, CLI_S(m->description));
        connection_sleep(RETRY_PAUSE);
    }
    return false;
}

static slice request_consumer_api_if_permitted(const char *verb, slice body)
{
    return api_optional(api_subject(cli_format("CONSUMER.%s.%s.%s", verb, operand(0), operand(1))), body);
}

void puller_close(void)
{
    if (open_puller.pin[0] == '\0')
        return;
    connection_unsubscribe(open_puller.sid); /* Otherwise a waiting pull would get the pin again. */
    const slice info = request_consumer_api_if_permitted("INFO", SLICE_EMPTY);
    for (struct json_walk w = json_walk_of(json_get(info, "priority_groups")); json_next(&w);) {
        if (!slice_eq_str(json_get_text(w.value, "pinned_client_id"), open_puller.pin))
            continue;
        const slice reply = request_consumer_api_if_permitted(
            "UNPIN", json_set(SLICE_LIT("{}"), "group", json_get(w.value, "group")));
        if (reply.len == 0 || api_error(reply) != 0)
            cli_note("warning: %.*s could not be unpinned, so other clients wait for its priority_timeout",
                     CLI_S(consumer_label()));
    }
    open_puller.pin[0] = '\0';
}

bool puller_ack(const struct nats_message *m, slice headers, slice ack)
{
    struct nats_message confirmation;
    return connection_request(m->reply, headers, ack, &confirmation, connection_deadline()) &&
           confirmation.status == 0;
}
