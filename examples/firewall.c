/* firewall LISTEN_PORT HOST PORT PATTERN WORD REPLACEMENT: a NATS proxy that blocks subjects and changes
 * payloads.
 *
 *     firewall 4223 127.0.0.1 4222 'secret.>' hunter2 '***'
 *
 * Clients can neither publish nor receive messages whose subject matches PATTERN. In the bodies that they
 * publish, each WORD becomes REPLACEMENT. Each client gets a process. The proxy knows neither TLS nor
 * JetStream, whose API can read a stored message under another subject. */
#include <midge/reader.h>
#include <midge/subject.h>
#include <midge/writer.h>

#include <errno.h>
#include <poll.h>

#include "dial.h"

enum {
    MESSAGE_MAX = 9 << 20,  /* the largest max_payload that is recommended, and a control line */
    BACKLOG_SOFT = 1 << 20, /* while more waits for one end, the proxy does not read from the other */
    BACKLOG_MAX = 64 << 20,
};

struct end {
    int fd;
    struct codec_reader reader; /* of what this end sends */
    struct codec_out out;       /* what this end is sent */
    size_t sent;                /* bytes of `out` that the socket has taken */
    uint8_t buffer[MESSAGE_MAX];
};

static struct end client, server;
static slice pattern, word, replacement;

/* Lets an output grow. The library itself never allocates. */
static bool grow(struct codec_out *out, size_t need)
{
    uint8_t *larger = need <= BACKLOG_MAX ? realloc(out->ptr, 2 * need) : NULL;
    if (larger != NULL) {
        out->ptr = larger;
        out->cap = 2 * need;
    }
    return larger != NULL;
}

/* Returns the body with every word replaced. The result is valid until the next call. */
static slice replace_words(slice body)
{
    static struct codec_out changed = {.grow = grow};
    changed.len = 0;
    while (body.len > 0) {
        bool found = slice_starts(body, word);
        codec_out_put(&changed, found ? replacement : slice_first(body, 1));
        body = slice_from(body, found ? word.len : 1);
    }
    must(codec_out_ok(&changed) ? CODEC_ACCEPTED : CODEC_REFUSED_NO_ROOM);
    return codec_out_slice(&changed);
}

/* Sends the error that a server sends, so that client libraries report it and keep the connection. */
static void deny(const char *operation, slice subject)
{
    char text[512];
    slice shown = slice_first(subject, 400);
    snprintf(text, sizeof(text), "Permissions Violation for %s to \"%.*s\"", operation, (int)shown.len,
             (const char *)shown.ptr);
    must(codec_write_server(&client.out,
                            &(struct codec_server_event){.kind = CODEC_SERVER_ERR, .text = slice_str(text)}));
}

static void on_publish(const struct codec_client_pub *pub)
{
    slice headers = slice_first(pub->payload, pub->hdr_size), body = slice_from(pub->payload, pub->hdr_size);
    if (codec_subject_matches(pattern, pub->subject))
        deny("Publish", pub->subject);
    else if (codec_subject_matches(pattern, pub->reply)) /* a responder would publish there */
        deny("Publish", pub->reply);
    else
        must(codec_write_pub(&server.out, pub, headers, replace_words(body)));
}

static enum codec_rc from_client(slice *in)
{
    struct codec_client_event e;
    enum codec_rc rc = codec_read_client(&client.reader, in, &e);
    if (rc != CODEC_EVENT)
        return rc;
    if (e.kind == CODEC_CLIENT_PUB || e.kind == CODEC_CLIENT_HPUB)
        on_publish(&e.pub);
    else if (e.kind == CODEC_CLIENT_SUB && codec_subject_subset(e.sub.subject, pattern))
        deny("Subscription", e.sub.subject);
    else
        must(codec_write_client(&server.out, &e));
    return rc;
}

static enum codec_rc from_server(slice *in)
{
    static struct codec_out info = {.grow = grow};
    struct codec_server_event e;
    enum codec_rc rc = codec_read_server(&server.reader, in, &e);
    if (rc != CODEC_EVENT)
        return rc;
    if (e.kind == CODEC_SERVER_INFO) { /* Clients must not learn addresses that lead around the proxy. */
        info.len = 0;
        must(codec_write_json_member(&info, e.text, SLICE_LIT("connect_urls"), SLICE_EMPTY));
        e.text = codec_out_slice(&info);
    }
    /* A wider subscription, such as ">", is allowed, but does not get the blocked messages. */
    bool is_message = e.kind == CODEC_SERVER_MSG || e.kind == CODEC_SERVER_HMSG;
    if (!is_message || !codec_subject_matches(pattern, e.msg.subject))
        must(codec_write_server(&client.out, &e));
    return rc;
}

/* Reads a piece and passes its messages on. Returns false if the end has closed or has sent a malformed one.
 */
static bool receive(struct end *end)
{
    static uint8_t piece[1 << 16];
    ssize_t n = read(end->fd, piece, sizeof(piece));
    slice in = slice_make(piece, n > 0 ? (size_t)n : 0);
    enum codec_rc rc;
    while ((rc = end == &client ? from_client(&in) : from_server(&in)) == CODEC_EVENT)
        continue;
    if (rc == CODEC_ERROR)
        fprintf(stderr, "%s\n", codec_reader_error_text(&end->reader));
    return n > 0 && rc == CODEC_MORE;
}

/* Sends what the socket takes without waiting. Returns false if the end has closed. */
static bool flush(struct end *end)
{
    if (end->out.len == 0)
        return true;
    ssize_t n =
        send(end->fd, end->out.ptr + end->sent, end->out.len - end->sent, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (n > 0 && (end->sent += (size_t)n) == end->out.len)
        end->sent = end->out.len = 0;
    return n > 0 || errno == EAGAIN;
}

static struct pollfd wishes(const struct end *end, const struct end *other)
{
    int events = (other->out.len < BACKLOG_SOFT ? POLLIN : 0) | (end->out.len > 0 ? POLLOUT : 0);
    return (struct pollfd){.fd = end->fd, .events = (short)events};
}

int main(int argc, char **argv)
{
    if (argc != 7 || !codec_subject_is_valid(slice_str(argv[4])) || argv[5][0] == '\0')
        fail("usage: firewall LISTEN_PORT HOST PORT PATTERN WORD REPLACEMENT");
    pattern = slice_str(argv[4]);
    word = slice_str(argv[5]);
    replacement = slice_str(argv[6]);
    client.fd = fork_for_each_client(argv[1]);
    server.fd = dial(argv[2], argv[3]);
    client.out.grow = server.out.grow = grow;
    codec_reader_for_client(&client.reader, client.buffer, sizeof(client.buffer));
    codec_reader_for_server(&server.reader, server.buffer, sizeof(server.buffer));
    for (bool open = true; open;) {
        struct pollfd fds[] = {wishes(&client, &server), wishes(&server, &client)};
        if (poll(fds, 2, -1) < 0)
            die("poll");
        open = ((fds[0].revents & ~POLLOUT) == 0 || receive(&client)) &&
               ((fds[1].revents & ~POLLOUT) == 0 || receive(&server)) && flush(&client) && flush(&server);
    }
    /* The end that is still open gets the other's last messages, such as the server's reason for closing. */
    struct end *ends[] = {&server, &client};
    for (size_t i = 0; i < 2; i++) {
        struct pollfd writable = {.fd = ends[i]->fd, .events = POLLOUT};
        while (ends[i]->out.len > 0 && poll(&writable, 1, 10000) > 0 && flush(ends[i]))
            continue;
    }
    return 0;
}
