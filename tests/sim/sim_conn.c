#include "sim/sim_conn.h"

#include "sim/sim_bytes.h"

#define TIMEOUT INT64_C(5000000000)
/* A new subscription reaches the other servers within this time. */
#define PROPAGATION INT64_C(15000000)

enum { REPLY_SID = 0, LINE_WORDS = 6 };

void (*sim_conn_observer)(const char *subject, const char *headers, slice data);

/* ---- receiving ---- */

static const char *copy_part(char **to, slice part)
{
    char *start = *to;
    memcpy(start, slice_ptr(part), part.len);
    start[part.len] = '\0';
    *to += part.len + 1;
    return start;
}

static unsigned number_of(slice word)
{
    return (unsigned)strtoul((const char *)slice_ptr(word), NULL, 10);
}

/* Queues the message of a MSG or HMSG line. Returns the bytes of `rest` that belong to it, or 0 if some have
 * not arrived. */
static size_t read_message(struct sim_conn *c, slice line, slice rest)
{
    slice word[LINE_WORDS] = {0};
    unsigned words = 0, has_headers = line.ptr[0] == 'H';
    for (size_t at = 0, len; at < line.len && words < LINE_WORDS; at += len + 1) {
        len = strcspn((const char *)line.ptr + at, " \r");
        if (len > 0)
            word[words++] = slice_make(line.ptr + at, len);
    }
    if (words < 4 + has_headers)
        abort();
    size_t total = number_of(word[words - 1]), head = has_headers ? number_of(word[words - 2]) : 0;
    if (rest.len < total + 2)
        return 0;
    struct sim_msg *m = calloc(1, sizeof *m + line.len + total), **link = &c->queue;
    if (m == NULL)
        abort();
    char *to = m->bytes;
    m->subject = copy_part(&to, word[1]);
    m->reply = copy_part(&to, words == 5 + has_headers ? word[3] : SLICE_EMPTY);
    m->headers = copy_part(&to, slice_first(rest, head));
    m->size = total - head;
    m->data = copy_part(&to, slice_make(rest.ptr + head, m->size));
    m->status =
        slice_starts(slice_first(rest, head), SLICE_LIT("NATS/1.0 ")) ? number_of(slice_from(rest, 9)) : 0;
    m->inbox = number_of(word[2]);
    if (m->inbox == REPLY_SID && slice_starts(word[1], slice_str(c->prefix)))
        m->inbox = number_of(slice_from(word[1], strlen(c->prefix)));
    while (*link != NULL)
        link = &(*link)->next;
    *link = m;
    return total + 2;
}

bool sim_conn_poll(struct sim_conn *c)
{
    while (c->client != NULL) {
        slice in = sim_client_received(c->client);
        const uint8_t *end = memchr(slice_ptr(in), '\n', in.len);
        if (end == NULL)
            break;
        size_t len = (size_t)(end - in.ptr) + 1, payload = 0;
        if (slice_starts(in, SLICE_LIT("MSG ")) || slice_starts(in, SLICE_LIT("HMSG "))) {
            payload = read_message(c, slice_first(in, len - 2), slice_from(in, len));
            if (payload == 0)
                break;
        }
        if (slice_starts(in, SLICE_LIT("PING")))
            sim_client_put(c->client, SLICE_LIT("PONG\r\n"));
        c->pongs += slice_starts(in, SLICE_LIT("PONG"));
        sim_client_consume(c->client, len + payload);
    }
    return c->client != NULL && !sim_client_is_closed(c->client);
}

struct wait {
    struct sim_client *client;
    size_t unread;
};

static bool has_news(void *ctx)
{
    const struct wait *w = ctx;
    return sim_client_received(w->client).len != w->unread || sim_client_is_closed(w->client);
}

static int64_t now(const struct sim_conn *c)
{
    return sched_now(sim_server_sched(c->server));
}

/* Waits for more bytes and reads them. Returns false at the deadline, or if the connection was closed. */
static bool receive(struct sim_conn *c, int64_t deadline)
{
    struct wait w = {c->client, sim_client_received(c->client).len};
    if (sim_client_is_closed(c->client) || now(c) >= deadline)
        return false;
    (void)sim_run_until(sim_server_world(c->server), has_news, &w, deadline - now(c));
    (void)sim_conn_poll(c);
    return true;
}

struct sim_msg *sim_conn_take(struct sim_conn *c, unsigned inbox, int64_t timeout)
{
    if (c->client == NULL)
        return NULL;
    int64_t deadline = now(c) + timeout;
    (void)sim_conn_poll(c);
    do {
        for (struct sim_msg **link = &c->queue, *m; (m = *link) != NULL; link = &m->next) {
            if (m->inbox == inbox) {
                *link = m->next;
                return m;
            }
        }
    } while (receive(c, deadline));
    return NULL;
}

struct json *sim_conn_take_json(struct sim_conn *c, unsigned inbox, int64_t timeout)
{
    char error[48];
    struct sim_msg *m = sim_conn_take(c, inbox, timeout);
    unsigned code = m == NULL ? SIM_NO_REPLY : m->status;
    if (code != 0)
        snprintf(error, sizeof error, "{\"error\":{\"err_code\":%u}}", code);
    struct json *reply = json_parse(code != 0 ? error : m->size == 0 ? "{}" : m->data);
    free(m);
    return reply;
}

/* ---- the connection ---- */

void sim_conn_open_as(struct sim_conn *c, struct sim_server *server, const char *user, const char *password)
{
    char login[128] = "";
    if (user != NULL)
        snprintf(login, sizeof login, ",\"user\":\"%s\",\"pass\":\"%s\"", user, password);
    sim_conn_close(c);
    *c = (struct sim_conn){.server = server, .client = sim_peer_new(server, 4222), .inboxes = c->inboxes};
    snprintf(c->prefix, sizeof c->prefix, "_I.%llx.", (unsigned long long)now(c));
    sim_client_send(
        c->client,
        "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true%s}\r\nSUB %s* %d\r\nPING\r\n",
        login, c->prefix, REPLY_SID);
    for (int64_t deadline = now(c) + TIMEOUT; c->pongs == 0 && receive(c, deadline);) {
    }
    sim_server_run(server, PROPAGATION);
}

void sim_conn_open(struct sim_conn *c, struct sim_server *server, bool system)
{
    sim_conn_open_as(c, server, system ? "s" : NULL, "s");
}

void sim_conn_close(struct sim_conn *c)
{
    if (c->client != NULL)
        sim_client_close(c->client);
    c->client = NULL;
    while (c->queue != NULL) {
        struct sim_msg *m = c->queue;
        c->queue = m->next;
        free(m);
    }
}

/* ---- sending ---- */

unsigned sim_conn_subscribe(struct sim_conn *c, const char *subject)
{
    c->inboxes++;
    if (c->client != NULL) {
        sim_client_send(c->client, "SUB %s %u\r\n", subject, c->inboxes);
        sim_server_run(c->server, PROPAGATION);
    }
    return c->inboxes;
}

void sim_conn_unsubscribe(struct sim_conn *c, unsigned inbox)
{
    if (c->client != NULL)
        sim_client_send(c->client, "UNSUB %u\r\n", inbox);
}

void sim_conn_publish(struct sim_conn *c, const char *subject, const char *reply, const char *headers,
                      slice data)
{
    size_t block = strlen("NATS/1.0\r\n\r\n") + strlen(headers);
    if (c->client == NULL)
        return;
    if (sim_conn_observer != NULL)
        sim_conn_observer(subject, headers, data);
    if (headers[0] == '\0')
        sim_client_send(c->client, "PUB %s %s %zu\r\n", subject, reply, data.len);
    else
        sim_client_send(c->client, "HPUB %s %s %zu %zu\r\nNATS/1.0\r\n%s\r\n", subject, reply, block,
                        block + data.len, headers);
    sim_client_put(c->client, data);
    sim_client_put(c->client, SLICE_LIT("\r\n"));
}

unsigned sim_conn_request(struct sim_conn *c, const char *subject, const char *headers, slice data)
{
    char reply[48];
    snprintf(reply, sizeof reply, "%s%u", c->prefix, ++c->inboxes);
    sim_conn_publish(c, subject, reply, headers, data);
    return c->inboxes;
}

unsigned sim_conn_send_api(struct sim_conn *c, const char *endpoint, const char *body)
{
    char subject[256];
    snprintf(subject, sizeof subject, "$JS.API.%s", endpoint);
    return sim_conn_request(c, subject, "", slice_str(body));
}

struct json *sim_conn_api(struct sim_conn *c, const char *endpoint, const char *body)
{
    return sim_conn_take_json(c, sim_conn_send_api(c, endpoint, body), TIMEOUT);
}
