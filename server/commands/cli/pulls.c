#include "server/commands/cli/pulls.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/settings.h"

#include <midge/headers.h>
#include <stdio.h>

enum { STATUS_NO_MESSAGES = 404, STATUS_TIMEOUT = 408, STATUS_WRONG_PIN = 423 };
#define RETRY_PAUSE (NS_PER_SECOND / 10)

slice consumer_label(void)
{
    return cli_format("consumer %s > %s", operand_name(0, "stream"), operand_name(1, "consumer"));
}

slice consumer_call(const char *verb, slice body)
{
    slice what = consumer_label();
    return api_call(what, cli_format("CONSUMER.%s.%s.%s", verb, operand(0), operand(1)), body);
}

struct puller puller_open(void)
{
    struct puller p = {.config = json_get(consumer_call("INFO", SLICE_EMPTY), "config")};
    struct json_walk groups = json_walk_of(json_get(p.config, "priority_groups"));
    const int64_t timeout = settings_get()->timeout, most = json_get_int(p.config, "max_expires");
    p.request = flags_apply(
        json_set(SLICE_LIT("{\"batch\":1}"), "group", json_next(&groups) ? groups.value : SLICE_EMPTY));
    p.inbox = cli_format("%.*s.next", CLI_S(connection_inbox()));
    p.wait = most > 0 && most < timeout ? most : timeout;
    /* A delivery has the subject of its message, not of the inbox, so it needs a subscription of its own to
     * be recognized. */
    connection_subscribe(p.inbox, NULL);
    return p;
}

bool puller_next(struct puller *p, struct nats_message *m)
{
    slice subject = api_subject(cli_format("CONSUMER.MSG.NEXT.%s.%s", operand(0), operand(1))), id;
    for (int64_t end = cli_now() + p->wait, left = p->wait; left > 0; left = end - cli_now()) {
        const slice pin = p->pin[0] != '\0' ? json_of_text(slice_str(p->pin)) : SLICE_EMPTY;
        bool got;
        connection_publish(subject, p->inbox, SLICE_EMPTY,
                           json_set(json_set(p->request, "id", pin), "expires", json_of_int(left)));
        while ((got = connection_next(m, end + NS_PER_SECOND)) && m->sid == CONNECTION_INBOX_SID) {
        }
        if (!got || m->status == STATUS_NO_MESSAGES || m->status == STATUS_TIMEOUT)
            break;
        if (m->status == 0 && codec_headers_get(m->headers, SLICE_LIT("Nats-Pin-Id"), &id))
            snprintf(p->pin, sizeof p->pin, "%.*s", CLI_S(id));
        if (m->status == 0)
            return true;
        if (m->status == STATUS_WRONG_PIN)
            p->pin[0] = '\0';
        else if (m->status != STATUS_NO_RESPONDERS && !slice_eq_str(m->description, "Leadership Change") &&
                 !slice_eq_str(m->description, "Server Shutdown"))
            cli_fail(CLI_FAILED, "%.*s: %u %.*s", CLI_S(consumer_label()), m->status, CLI_S(m->description));
        connection_sleep(RETRY_PAUSE);
    }
    return false;
}

static slice optional_call(const char *verb, slice body)
{
    return api_optional(api_subject(cli_format("CONSUMER.%s.%s.%s", verb, operand(0), operand(1))), body);
}

void puller_close(const struct puller *p)
{
    const slice info = p->pin[0] != '\0' ? optional_call("INFO", SLICE_EMPTY) : SLICE_EMPTY;
    for (struct json_walk w = json_walk_of(json_get(info, "priority_groups")); json_next(&w);) {
        if (!slice_eq_str(json_get_text(w.value, "pinned_client_id"), p->pin))
            continue;
        const slice reply =
            optional_call("UNPIN", json_set(SLICE_LIT("{}"), "group", json_get(w.value, "group")));
        if (reply.len == 0 || api_error(reply) != 0)
            cli_note("warning: %.*s could not be unpinned, so other clients wait for its priority_timeout",
                     CLI_S(consumer_label()));
    }
}

bool puller_ack(const struct nats_message *m, slice ack)
{
    struct nats_message confirmation;
    return connection_request(m->reply, SLICE_EMPTY, ack, &confirmation, connection_deadline()) &&
           confirmation.status == 0;
}
