/* notes DIRECTORY TEXT: keeps notes in a JetStream stream, with a server that runs inside this process and
 * opens no port. Each run stores one note, and then prints all of them through a pull consumer.
 *
 * The connection is an ordinary socket that speaks the NATS protocol. This program needs so little of it that
 * it reads lines with stdio; libmidge-codec has a complete parser. */
#define _POSIX_C_SOURCE 200809L /* NOLINT: for fdopen */

#include <midge.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

enum { TEXT_MAX = 4096 };

struct client {
    int fd;
    FILE *in;
    char body[TEXT_MAX + 2]; /* of the last reply */
};

static void print_problem(void *user, enum midge_log_level level, const char *text, size_t len)
{
    (void)user;
    if (level <= MIDGE_LOG_ERROR)
        fprintf(stderr, "server: %.*s\n", (int)len, text);
}

static bool put(struct client *c, const char *text)
{
    return send(c->fd, text, strlen(text), MSG_NOSIGNAL) == (ssize_t)strlen(text);
}

/* Reads the next message into c->body. Its size is the last word of its control line. */
static bool receive(struct client *c)
{
    char line[TEXT_MAX];
    while (fgets(line, sizeof line, c->in) != NULL && strncmp(line, "-ERR", 4) != 0) {
        if (strncmp(line, "PING", 4) == 0 && !put(c, "PONG\r\n"))
            break;
        if (strncmp(line, "MSG ", 4) != 0)
            continue;
        size_t size = strtoul(strrchr(line, ' '), NULL, 10);
        if (size > TEXT_MAX || fread(c->body, 1, size + 2, c->in) != size + 2)
            break;
        c->body[size] = '\0';
        return true;
    }
    strcpy(c->body, "the connection has failed");
    return false;
}

static bool request(struct client *c, const char *subject, const char *body)
{
    char line[256];
    snprintf(line, sizeof line, "PUB %s _INBOX.notes %zu\r\n", subject, strlen(body));
    return put(c, line) && put(c, body) && put(c, "\r\n") && receive(c);
}

/* A request whose reply is a JSON document of JetStream. */
static bool call(struct client *c, const char *subject, const char *body)
{
    return request(c, subject, body) && strstr(c->body, "\"error\":") == NULL;
}

static bool store_and_list(struct client *c, const char *note)
{
    /* Creating a stream that exists with the same configuration is no error. */
    if (!put(c, "CONNECT {\"verbose\":false}\r\nSUB _INBOX.notes 1\r\n") ||
        !call(c, "$JS.API.STREAM.CREATE.NOTES",
              "{\"name\":\"NOTES\",\"subjects\":[\"notes\"],\"max_msg_size\":4096}") ||
        !call(c, "notes", note))
        return false;
    printf("stored: %s\n", c->body);

    if (!call(c, "$JS.API.CONSUMER.CREATE.NOTES.reader",
              "{\"stream_name\":\"NOTES\",\"config\":{\"name\":\"reader\",\"ack_policy\":\"none\",\"mem_"
              "storage\":true}}"))
        return false;
    const char *pending = strstr(c->body, "\"num_pending\":");
    long count = pending == NULL ? 0 : strtol(strchr(pending, ':') + 1, NULL, 10);
    for (long i = 1; i <= count; i++) {
        if (!request(c, "$JS.API.CONSUMER.MSG.NEXT.NOTES.reader", "{\"batch\":1}"))
            return false;
        printf("%ld: %s\n", i, c->body);
    }
    return call(c, "$JS.API.CONSUMER.DELETE.NOTES.reader", "");
}

int main(int argc, char **argv)
{
    if (argc != 3 || strpbrk(argv[1], "\"\\\n") != NULL) {
        fprintf(stderr, "usage: notes DIRECTORY TEXT\n");
        return 2;
    }
    char config[TEXT_MAX];
    snprintf(config, sizeof config, "jetstream { store_dir: \"%s\" }", argv[1]);

    struct midge_error error;
    struct client client = {.fd = -1};
    midge_server *server = midge_server_new();
    midge_server_set_log(server, print_problem, NULL);
    midge_server_set_listen(server, false);
    if (midge_server_start(server, config, &error) != MIDGE_OK ||
        midge_server_connect(server, &client.fd, &error) != MIDGE_OK) {
        fprintf(stderr, "notes: %s\n", error.text);
        midge_server_free(server);
        return 1;
    }

    client.in = fdopen(client.fd, "r");
    bool ok = client.in != NULL && store_and_list(&client, argv[2]);
    if (!ok)
        fprintf(stderr, "notes: %s\n", client.body);
    if (client.in != NULL)
        fclose(client.in);
    midge_server_free(server);
    return ok ? 0 : 1;
}
