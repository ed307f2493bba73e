/* firewall_clients PROXY_URL SERVER_URL: sends nats.c clients through examples/firewall.c, which blocks
 * "secret.>" and replaces "hunter2" with "***". Exits with 1 at the first check that fails. */
#include <nats/nats.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHECK(holds) ((holds) ? (void)0 : (printf("line %d: %s\n", __LINE__, #holds), exit(1)))
#define OK(call)     CHECK((call) == NATS_OK)

enum { TIMEOUT_MS = 60000, LARGE = 3000000 };

static void ignore_error(natsConnection *nc, natsSubscription *sub, natsStatus status, void *context)
{
    (void)nc, (void)sub, (void)status, (void)context;
}

static natsConnection *connect_to(const char *url)
{
    natsOptions *options;
    natsConnection *nc;
    OK(natsOptions_Create(&options));
    OK(natsOptions_SetURL(options, url));
    OK(natsOptions_SetTimeout(options, TIMEOUT_MS));
    OK(natsOptions_SetErrorHandler(options, ignore_error, NULL));
    OK(natsConnection_Connect(&nc, options));
    return nc;
}

static natsSubscription *subscribe(natsConnection *nc, const char *subject)
{
    natsSubscription *sub;
    OK(natsConnection_SubscribeSync(&sub, nc, subject));
    OK(natsConnection_FlushTimeout(nc, TIMEOUT_MS));
    return sub;
}

static natsMsg *expect(natsSubscription *sub, const char *subject, const char *body)
{
    natsMsg *msg;
    OK(natsSubscription_NextMsg(&msg, sub, TIMEOUT_MS));
    CHECK(strcmp(natsMsg_GetSubject(msg), subject) == 0 && strcmp(natsMsg_GetData(msg), body) == 0);
    return msg;
}

static bool was_denied(natsConnection *nc, const char *text)
{
    const char *error;
    OK(natsConnection_FlushTimeout(nc, TIMEOUT_MS));
    return natsConnection_GetLastError(nc, &error) == NATS_NOT_PERMITTED && strstr(error, text) != NULL;
}

int main(int argc, char **argv)
{
    static char large[LARGE + 1];
    CHECK(argc == 3);
    natsConnection *proxied = connect_to(argv[1]), *direct = connect_to(argv[2]);
    natsSubscription *at_server = subscribe(direct, "*.out"), *at_client = subscribe(proxied, "*.in");
    natsMsg *msg;
    const char *value;

    OK(natsConnection_PublishString(proxied, "secret.out", "blocked"));
    CHECK(was_denied(proxied, "Publish to \"secret.out\""));
    OK(natsMsg_Create(&msg, "open.out", "answer.in", "a hunter2, hunter2", 18));
    OK(natsMsgHeader_Set(msg, "Key", "hunter2"));
    OK(natsConnection_PublishMsg(proxied, msg));
    msg = expect(at_server, "open.out", "a ***, ***");
    OK(natsMsgHeader_Get(msg, "Key", &value));
    CHECK(strcmp(value, "hunter2") == 0);

    OK(natsConnection_PublishString(direct, "secret.in", "withheld"));
    OK(natsConnection_PublishString(direct, natsMsg_GetReply(msg), "hunter2"));
    expect(at_client, "answer.in", "hunter2");
    subscribe(proxied, "secret.*");
    CHECK(was_denied(proxied, "Subscription to \"secret.*\""));

    memset(large, 'x', LARGE); /* both directions are full at once */
    for (int i = 0; i < 4; i++)
        OK(natsConnection_PublishString(proxied, "large.in", large));
    for (int i = 0; i < 4; i++)
        expect(at_client, "large.in", large);
    return 0;
}
