#include "server/commands/cli/connection.h"

#include "base/array.h"
#include "base/must.h"
#include "server/commands/cli/dial_private.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/settings.h"
#include "server/commands/cli/socket.h"

#include <midge/client.h>
#include <midge/headers.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    SUBS_MAX = 64,
    ADDRESS_MAX = 300,
    PREFIX_MAX = 1024,
    READ_SIZE = 65536,
    WRITE_SIZE = 65536,
    MESSAGE_MAX = 128 << 20,
    KEPT_MAX = 256 << 20,
    INFO_ROOM = 1 << 20,
};
#define RECONNECT_PAUSE (NS_PER_SECOND / 2)
#define PLAIN_SLEEP     (NS_PER_SECOND / 100)
#define ABSENCE_MAX     NS_PER_SECOND
/* This is shorter than the default timeout of a server's handshake. */
#define TLS_FIRST_GUESS NS_PER_SECOND
/* After this time without input, a PING checks that the server is still there. */
#define SILENCE_MAX (30 * NS_PER_SECOND)

#define VIOLATION "Permissions Violation"

enum outcome { GOT_INFO, GOT_PONG, GOT_MESSAGE, TIMED_OUT, BROKEN };

/* A message that arrived while the caller waited for something else. */
struct kept {
    struct kept *next;
    struct nats_message message;
    size_t size;
    uint8_t bytes[];
};

static struct connection {
    /* The caller's socket `lent` is used instead of `own` while it is not NULL. */
    struct cli_socket own, *lent;
    const char *urls; /* The server URLs, or NULL for those of the settings. */
    bool ignores_tls_options;
    char address[ADDRESS_MAX];
    bool open, logged_in, reconnects, expects_denial, has_grants;
    int64_t attended; /* the last time at which the command read from the socket */
    struct codec_server parser;
    struct codec_out in, out; /* Heap buffers. The unparsed input begins at offset `at` of `in`. */
    size_t at;
    struct codec_info info;
    uint8_t *info_strings;
    struct {
        char *subject, *queue;
    } subs[SUBS_MAX + 1]; /* by sid */
    char *inbox;
    char *repeated; /* The subject of connection_publish_periodically, or NULL. */
    int64_t repeat_at, repeat_interval;
    char *account; /* the user's account, from the INFO after the login; or NULL */
    /* The inbox prefix that the server has named in the INFO after the login. */
    char named_prefix[PREFIX_MAX + 1];
    unsigned long long inboxes;
    struct kept *kept, *last_kept;
    size_t kept_bytes;
    char error[NET_TLS_ERROR_MAX + 400];
    bool refused; /* `error` is the server's -ERR */
} nc;

static struct cli_socket *current_socket(void)
{
    return nc.lent != NULL ? nc.lent : &nc.own;
}

static char *heap_text(slice text)
{
    char *copy = must_copy_as_string(slice_ptr(text), text.len);
    return copy;
}

int64_t connection_deadline(void)
{
    return cli_now() + settings_get()->timeout;
}

slice connection_subject(const char *text, bool pattern)
{
    slice s = slice_str(text);
    if (pattern ? !codec_subject_is_valid(s) : !codec_subject_is_destination(s))
        cli_fail(CLI_USAGE, "\"%s\" is not a valid subject%s", text, pattern ? "" : " to publish to");
    return s;
}

/* ---- bytes ---- */

static enum outcome broken(const char *why)
{
    snprintf(nc.error, sizeof nc.error, "%s", why);
    return BROKEN;
}

static void queue_event(const struct codec_client_event *e)
{
    size_t size = codec_client_encode(e, NULL, 0);
    if (size == 0)
        cli_fail(CLI_USAGE, "a subject or queue name is empty or contains a blank");
    codec_client_encode(e, codec_out_room(&nc.out, size), size);
}

static bool write_queued(void)
{
    slice bytes = codec_out_slice(&nc.out);
    nc.out.len = 0;
    current_socket()->deadline = connection_deadline();
    return cli_socket_write(current_socket(), bytes);
}

/* Reads more bytes. Returns GOT_MESSAGE if it did. */
static enum outcome read_more_input(int64_t deadline)
{
    if (nc.at > 0) {
        memmove(nc.in.ptr, nc.in.ptr + nc.at, nc.in.len - nc.at);
        nc.in.len -= nc.at;
        nc.at = 0;
    }
    uint8_t *to = codec_out_room(&nc.in, READ_SIZE);
    current_socket()->deadline = deadline;
    ssize_t n = cli_socket_read(current_socket(), to, READ_SIZE);
    nc.attended = cli_now();
    nc.in.len -= READ_SIZE - (n > 0 ? (size_t)n : 0);
    if (n < 0 && cli_now() >= deadline)
        return TIMED_OUT;
    return n > 0 ? GOT_MESSAGE
                 : broken(n == 0 ? "the server has closed the connection" : current_socket()->error);
}

static enum outcome write_and_read(int64_t deadline)
{
    for (bool repeats = nc.repeated != NULL && nc.logged_in;;) {
        if (repeats && cli_now() >= nc.repeat_at) {
            queue_event(&(struct codec_client_event){
                .kind = CODEC_CLIENT_PUB,
                .pub = {.subject = slice_str(nc.repeated), .payload_complete = true}});
            nc.repeat_at = cli_now() + nc.repeat_interval;
        }
        if (nc.out.len > 0 && !write_queued())
            return broken(current_socket()->error);
        bool is_last = !repeats || deadline <= nc.repeat_at;
        enum outcome o = read_more_input(is_last ? deadline : nc.repeat_at);
        if (o != TIMED_OUT || is_last)
            return o;
    }
}

static void take_message(const struct codec_server_msg *in, struct nats_message *m)
{
    struct codec_headers parser = {0};
    struct codec_headers_event first;
    slice all = cli_copy(in->payload), headers = slice_first(all, in->hdr_size);
    *m = (struct nats_message){.subject = cli_copy(in->subject),
                               .reply = cli_copy(in->reply),
                               .headers = headers,
                               .payload = slice_from(all, in->hdr_size),
                               .sid = (unsigned)strtoul(cli_str(in->sid), NULL, 10)};
    if (headers.len > 0 && codec_headers_next(&parser, &headers, &first) == CODEC_EVENT) {
        m->status = first.code;
        m->description = first.value;
    }
}

static bool take_info(slice json)
{
    struct codec_json_error error;
    if (nc.info_strings == NULL)
        nc.info_strings = must_malloc(INFO_ROOM);
    struct codec_arena arena = codec_arena_on(nc.info_strings, INFO_ROOM);
    nc.info = (struct codec_info){.headers = false};
    if (!codec_info_read(&nc.info, json, &arena, &error))
        return false;
    if (nc.info.connect_info && nc.account == NULL)
        nc.account = heap_text(nc.info.remote_account);
    nc.has_grants |= nc.info.connect_info && slice_eq_str(json_get(json, "midge_grants"), "true");
    const slice prefix = nc.info.connect_info ? json_get_text(json, "midge_inbox_prefix") : SLICE_EMPTY;
    if (slice_starts(prefix, SLICE_LIT("_INBOX")) && prefix.len <= PREFIX_MAX &&
        codec_subject_is_destination(prefix))
        snprintf(nc.named_prefix, sizeof nc.named_prefix, "%.*s", CLI_S(prefix));
    return true;
}

/* Returns the next INFO, PONG or message, and replies to PINGs meanwhile. */
static enum outcome receive(struct nats_message *m, int64_t deadline)
{
    for (;;) {
        struct codec_server parser = nc.parser;
        struct codec_server_event e;
        slice in = slice_from(codec_out_slice(&nc.in), nc.at);
        enum codec_rc rc = codec_server_next(&parser, &in, &e);
        bool is_message = rc == CODEC_EVENT && (e.kind == CODEC_SERVER_MSG || e.kind == CODEC_SERVER_HMSG);
        if (rc == CODEC_ERROR || (is_message && e.msg.size > MESSAGE_MAX))
            return broken("the peer does not speak the NATS client protocol");
        /* An incomplete event is parsed again from its start after the next read. */
        if (rc == CODEC_MORE || (is_message && !e.msg.payload_complete)) {
            enum outcome o = write_and_read(deadline);
            if (o != GOT_MESSAGE)
                return o;
            continue;
        }
        nc.parser = parser;
        nc.at = nc.in.len - in.len;
        if (is_message) {
            take_message(&e.msg, m);
            return GOT_MESSAGE;
        }
        if (e.kind == CODEC_SERVER_ERR && nc.expects_denial && slice_starts(e.text, SLICE_LIT(VIOLATION))) {
            *m = (struct nats_message){.status = STATUS_DENIED, .sid = CONNECTION_INBOX_SID};
            return GOT_MESSAGE;
        }
        nc.refused = e.kind == CODEC_SERVER_ERR;
        if (nc.refused)
            return broken(cli_str(e.text));
        if (e.kind == CODEC_SERVER_INFO)
            return take_info(e.text) ? GOT_INFO : broken("the server's INFO cannot be read");
        if (e.kind == CODEC_SERVER_PONG)
            return GOT_PONG;
        if (e.kind == CODEC_SERVER_PING)
            queue_event(&(struct codec_client_event){.kind = CODEC_CLIENT_PONG});
    }
}

/* ---- opening ---- */

static void queue_sub(unsigned sid)
{
    queue_event(&(struct codec_client_event){.kind = CODEC_CLIENT_SUB,
                                             .sub = {.subject = slice_str(nc.subs[sid].subject),
                                                     .queue = slice_str(nc.subs[sid].queue),
                                                     .sid = cli_format("%u", sid)}});
}

static const char *start_tls(const struct server_url *url, bool verifies, int64_t deadline)
{
    if (nc.at < nc.in.len)
        return "the server has sent more than its INFO before TLS";
    current_socket()->deadline = deadline;
    return cli_socket_start_tls(current_socket(), dial_tls(verifies), url->host) ? NULL
                                                                                 : current_socket()->error;
}

/* Ends a check without a login, so that a server which waits for a handshake logs no error. Without a client
 * certificate the handshake would fail, but a server takes bytes that are no TLS for a probe. */
static const char *end_probe(const struct server_url *url)
{
    if (current_socket()->tls != NULL || !nc.info.tls_required)
        return NULL;
    if (url->tls || !nc.info.tls_verify)
        return start_tls(url, url->tls, connection_deadline());
    queue_event(&(struct codec_client_event){.kind = CODEC_CLIENT_PING});
    return write_queued() ? NULL : current_socket()->error;
}

static bool connect_socket(const struct server_url *url, int64_t deadline)
{
    connection_close();
    codec_server_init(&nc.parser);
    nc.in.grow = nc.out.grow = array_grow_output_or_abort;
    nc.in.len = nc.out.len = nc.at = 0;
    nc.open = true;
    nc.refused = nc.logged_in = false;
    return cli_socket_connect(current_socket(), cli_env(), deadline, url->host, url->port);
}

/* Waits for the INFO of a server that may begin with TLS. If the handshake fails, the server was only slow,
 * and gets the rest of the time on a new connection. */
static enum outcome receive_info_or_start_tls(const struct server_url *url, int64_t deadline)
{
    struct nats_message m;
    int64_t soon = cli_now() + TLS_FIRST_GUESS;
    enum outcome o = receive(&m, soon < deadline ? soon : deadline);
    if (o != TIMED_OUT || soon >= deadline)
        return o;
    if (start_tls(url, url->tls, deadline) != NULL && cli_now() < deadline && !connect_socket(url, deadline))
        return broken(current_socket()->error);
    return receive(&m, deadline);
}

/* Returns NULL, or why the server cannot be used. */
static const char *open_server(const struct server_url *url, bool login)
{
    const struct settings *s = settings_get();
    bool tls_first = s->tls_first && !nc.ignores_tls_options;
    bool wants_tls = url->tls || tls_first || ((s->cert != NULL || s->ca != NULL) && !nc.ignores_tls_options);
    int64_t deadline = connection_deadline();
    struct nats_message m;
    const char *why = NULL;
    snprintf(nc.address, sizeof nc.address, "%s", url->shown);
    if (!connect_socket(url, deadline))
        return current_socket()->error;
    if (tls_first && (why = start_tls(url, true, connection_deadline())) != NULL)
        return why;
    enum outcome o = login || tls_first ? receive(&m, deadline) : receive_info_or_start_tls(url, deadline);
    if (o != GOT_INFO)
        return o == BROKEN ? nc.error : "no INFO came; if the server begins with TLS, use --tlsfirst";
    /* Nothing may be sent over TLS that has not verified the server. */
    if (!login &&
        (nc.info.auth_required || nc.info.tls_required || (!tls_first && current_socket()->tls != NULL)))
        return end_probe(url);
    if (wants_tls && !tls_first && !nc.info.tls_required && !nc.info.tls_available)
        return "the server does not offer TLS";
    if ((wants_tls || nc.info.tls_required) && !tls_first &&
        (why = start_tls(url, true, connection_deadline())) != NULL)
        return why;
    codec_out_put(&nc.out, dial_connect_line(url, &nc.info, current_socket()->tls != NULL));
    queue_event(&(struct codec_client_event){.kind = CODEC_CLIENT_PING});
    while ((o = receive(&m, deadline)) == GOT_INFO) {
    }
    if (o == BROKEN && !nc.refused && nc.info.tls_verify)
        return s->cert == NULL
                   ? "the server demands a client certificate: use --tlscert and --tlskey"
                   : cli_str(cli_format("%s; the server may not trust the client certificate", nc.error));
    if (o != GOT_PONG)
        return o == BROKEN ? nc.error : "the login has timed out";
    nc.logged_in = true;
    for (unsigned sid = 1; sid <= SUBS_MAX; sid++) {
        if (nc.subs[sid].subject != NULL)
            queue_sub(sid);
    }
    return NULL;
}

bool connection_is_logged_in(void)
{
    return nc.open && nc.logged_in;
}

void connection_close(void)
{
    if (nc.open)
        cli_socket_close(current_socket());
    nc.open = false;
}

const char *connection_try(bool login)
{
    const char *why = "no server is named", *refusal = NULL;
    for (slice rest = slice_str(nc.urls != NULL ? nc.urls : settings_get()->urls); rest.len > 0;) {
        struct server_url url = dial_parse_url(cli_split(&rest, ','));
        why = open_server(&url, login);
        if (why == NULL)
            return NULL;
        why =
            cli_str(cli_format("%s %s: %s", nc.refused ? "refused by" : "cannot connect to", url.shown, why));
        refusal = nc.refused ? why : refusal;
    }
    connection_close();
    return refusal != NULL ? refusal : why;
}

static void need_connection(void)
{
    const char *why = nc.open ? NULL : connection_try(true);
    if (why != NULL)
        cli_fail(CLI_UNREACHABLE, "%s", why);
}

slice connection_open_another(struct cli_socket *socket)
{
    static struct connection saved;
    saved = nc;
    nc = (struct connection){
        .lent = socket, .urls = saved.urls, .ignores_tls_options = saved.ignores_tls_options};
    const char *why = connection_try(true);
    if (why == NULL && !write_queued())
        why = socket->error;
    slice early = cli_copy(slice_from(codec_out_slice(&nc.in), nc.at));
    free(nc.in.ptr);
    free(nc.out.ptr);
    free(nc.info_strings);
    free(nc.account);
    nc = saved;
    if (why != NULL)
        cli_fail(CLI_UNREACHABLE, "%s", why);
    return early;
}

bool connection_is_secure(void)
{
    need_connection();
    return nc.own.tls != NULL;
}

void connection_use(const char *urls, bool ignores_tls_options)
{
    connection_close();
    nc.ignores_tls_options = ignores_tls_options;
    nc.urls = urls;
}

slice connection_address(void)
{
    need_connection();
    return slice_str(nc.address);
}

int64_t connection_max_payload(void)
{
    return connection_info()->max_payload > 0 ? nc.info.max_payload : MESSAGE_MAX;
}

slice connection_read_payload(const char *path)
{
    return cli_read_file(path, (size_t)connection_max_payload());
}

void connection_enable_reconnect(void)
{
    need_connection();
    nc.reconnects = true;
}

void connection_expect_denial(bool on)
{
    nc.expects_denial = on;
}

const struct codec_info *connection_info(void)
{
    need_connection();
    return &nc.info;
}

/* Handles BROKEN: opens the connection again, or ends the process. */
static void reconnect_or_fail(void)
{
    bool violation = nc.refused && slice_starts(slice_str(nc.error), SLICE_LIT(VIOLATION));
    if (!violation)
        connection_close();
    if (violation || !nc.reconnects)
        cli_fail(violation ? CLI_FAILED : CLI_UNREACHABLE, "%s", nc.error);
    cli_note("%s; connecting again", nc.error);
    for (int64_t end = cli_now() + CONNECTION_OUTAGE_MAX;;) {
        cli_sleep(RECONNECT_PAUSE);
        interrupt_check();
        struct arena *outer = cli_scope_begin();
        const char *why = connection_try(true);
        if (why != NULL &&
            (cli_now() >= end || (nc.refused && strstr(why, "Authorization Violation") != NULL)))
            cli_fail(CLI_UNREACHABLE, "%s", why);
        cli_scope_end(outer);
        if (why == NULL)
            return;
    }
}

static void queue_received_message(const struct nats_message *m);

/* Reads pending input after the command has not read for ABSENCE_MAX. While it waited for a pager, the user
 * or a disk, the server's PINGs got no reply. If the server has closed the connection as stale, it has
 * processed all that was sent before, so this function simply reconnects. */
static void poll_after_idle(void)
{
    struct nats_message m;
    enum outcome o;
    if (cli_now() - nc.attended < ABSENCE_MAX || nc.out.len > 0)
        return;
    for (int64_t end = cli_now() + 5 * PLAIN_SLEEP; (o = receive(&m, end)) != TIMED_OUT && o != BROKEN;) {
        if (o == GOT_MESSAGE)
            queue_received_message(&m);
        if (cli_now() >= end)
            return;
    }
    if (o == BROKEN && nc.refused && strcmp(nc.error, "Stale Connection") == 0) {
        connection_close();
        need_connection();
    } else if (o == BROKEN) {
        reconnect_or_fail();
    }
}

/* ---- sending ---- */

static void subscribe_as(unsigned sid, slice subject, const char *queue)
{
    need_connection();
    poll_after_idle();
    nc.subs[sid].subject = heap_text(subject);
    nc.subs[sid].queue = queue == NULL ? NULL : heap_text(slice_str(queue));
    queue_sub(sid);
}

unsigned connection_subscribe(slice subject, const char *queue)
{
    unsigned sid = CONNECTION_INBOX_SID + 1;
    while (sid <= SUBS_MAX && nc.subs[sid].subject != NULL)
        sid++;
    if (sid > SUBS_MAX)
        cli_fail(CLI_USAGE, "at most %d subjects can be subscribed to", SUBS_MAX - 1);
    subscribe_as(sid, subject, queue);
    return sid;
}

void connection_unsubscribe(unsigned sid)
{
    poll_after_idle();
    queue_event(
        &(struct codec_client_event){.kind = CODEC_CLIENT_UNSUB, .unsub = {.sid = cli_format("%u", sid)}});
    free(nc.subs[sid].subject);
    free(nc.subs[sid].queue);
    nc.subs[sid].subject = nc.subs[sid].queue = NULL;
}

/* The INFO that describes the user follows the login's PONG, and replaces the first one. A server with
 * no_auth_user has users too, although it does not announce auth_required. */
static void await_user_info(void)
{
    if (!connection_info()->connect_info && slice_eq_str(nc.info.go, "midge"))
        connection_flush();
}

bool connection_has_grants(void)
{
    await_user_info();
    return nc.has_grants;
}

slice connection_account(void)
{
    if (nc.account == NULL)
        connection_flush();
    return nc.account != NULL ? slice_str(nc.account) : SLICE_EMPTY;
}

void connection_publish_periodically(slice subject, int64_t interval)
{
    free(nc.repeated);
    nc.repeated = heap_text(subject);
    nc.repeat_interval = interval;
}

const char *connection_inbox_prefix(void)
{
    if (settings_get()->inbox_prefix != NULL)
        return settings_get()->inbox_prefix;
    await_user_info();
    return nc.named_prefix[0] != '\0' ? nc.named_prefix : "_INBOX";
}

slice connection_inbox(void)
{
    if (nc.inbox == NULL) {
        unsigned long long random[2];
        env_random(cli_env(), random, sizeof random);
        nc.inbox =
            heap_text(cli_format("%s.%016llx%016llx", connection_inbox_prefix(), random[0], random[1]));
        subscribe_as(CONNECTION_INBOX_SID, cli_format("%s.*", nc.inbox), NULL);
    }
    return cli_format("%s.%llu", nc.inbox, ++nc.inboxes);
}

void connection_publish(slice subject, slice reply, slice headers, slice payload)
{
    size_t most = (size_t)connection_max_payload(), size = headers.len + payload.len;
    struct codec_out all = cli_buffer();
    if (size > most)
        cli_fail(CLI_FAILED, "the message has %zu bytes, and the server takes at most %zu", size, most);
    if (headers.len > 0 && !nc.info.headers)
        cli_fail(CLI_FAILED, "the server does not support headers");
    poll_after_idle();
    codec_out_put(&all, headers);
    codec_out_put(&all, payload);
    queue_event(&(struct codec_client_event){.kind = headers.len > 0 ? CODEC_CLIENT_HPUB : CODEC_CLIENT_PUB,
                                             .pub = {.subject = subject,
                                                     .reply = reply,
                                                     .size = (uint32_t)size,
                                                     .hdr_size = (uint32_t)headers.len,
                                                     .payload_complete = true,
                                                     .payload = codec_out_slice(&all)}});
    if (nc.out.len >= WRITE_SIZE && !write_queued()) {
        broken(current_socket()->error);
        reconnect_or_fail();
    }
}

/* ---- receiving ---- */

static slice move_to(uint8_t **to, slice s)
{
    slice moved = slice_make(memcpy(*to, slice_ptr(s), s.len), s.len);
    *to += s.len;
    return moved;
}

static void copy_message(struct nats_message *to, const struct nats_message *m, uint8_t *bytes)
{
    *to = *m;
    to->subject = move_to(&bytes, m->subject);
    to->reply = move_to(&bytes, m->reply);
    to->headers = move_to(&bytes, m->headers);
    to->payload = move_to(&bytes, m->payload);
    to->description = move_to(&bytes, m->description);
}

static void queue_received_message(const struct nats_message *m)
{
    size_t size = m->subject.len + m->reply.len + m->headers.len + m->payload.len + m->description.len;
    struct kept *k = nc.kept_bytes + size > KEPT_MAX ? NULL : calloc(1, sizeof *k + size);
    if (k == NULL)
        cli_fail(CLI_FAILED, "messages arrive faster than they are read");
    k->size = size;
    copy_message(&k->message, m, k->bytes);
    *(nc.kept == NULL ? &nc.kept : &nc.last_kept->next) = k;
    nc.last_kept = k;
    nc.kept_bytes += size + sizeof *k;
}

/* Returns GOT_PONG, GOT_MESSAGE or TIMED_OUT. A reconnect counts as GOT_PONG, because that PONG is lost. */
static enum outcome receive_with_keepalive(struct nats_message *m, int64_t deadline)
{
    need_connection();
    for (bool pinged = false;;) {
        int64_t silent_at = cli_now() + SILENCE_MAX;
        enum outcome o = receive(m, deadline < silent_at ? deadline : silent_at);
        if (o == TIMED_OUT && deadline > silent_at && pinged)
            o = broken("the server does not answer");
        if (o == BROKEN) {
            reconnect_or_fail();
            return GOT_PONG;
        }
        if (o != GOT_INFO && (o != TIMED_OUT || deadline <= silent_at))
            return o;
        pinged = o == TIMED_OUT;
        if (pinged)
            queue_event(&(struct codec_client_event){.kind = CODEC_CLIENT_PING});
    }
}

void connection_flush(void)
{
    struct nats_message m;
    enum outcome o;
    need_connection();
    poll_after_idle();
    int64_t deadline = connection_deadline();
    queue_event(&(struct codec_client_event){.kind = CODEC_CLIENT_PING});
    while ((o = receive_with_keepalive(&m, deadline)) == GOT_MESSAGE)
        queue_received_message(&m);
    if (o == TIMED_OUT)
        cli_fail(CLI_NO_REPLY, "the server has not confirmed the messages within the timeout");
}

void connection_sleep(int64_t ns)
{
    int64_t end = cli_now() + ns;
    if (nc.open)
        poll_after_idle();
    /* The socket's timeouts are too coarse for short pauses, so a plain sleep takes the last part. */
    while (cli_now() < end - PLAIN_SLEEP) {
        struct arena *outer = cli_scope_begin();
        struct nats_message m;
        if (receive_with_keepalive(&m, end - PLAIN_SLEEP) == GOT_MESSAGE)
            queue_received_message(&m);
        cli_scope_end(outer);
    }
    cli_sleep(end - cli_now());
}

bool connection_next(struct nats_message *m, int64_t deadline)
{
    struct kept *k = nc.kept;
    enum outcome o = GOT_MESSAGE;
    if (k != NULL) {
        copy_message(m, &k->message, cli_alloc(k->size));
        nc.kept = k->next;
        nc.kept_bytes -= k->size + sizeof *k;
        free(k);
        return true;
    }
    while ((o = receive_with_keepalive(m, deadline)) == GOT_PONG) {
    }
    return o == GOT_MESSAGE;
}

bool connection_await(slice inbox, struct nats_message *m, int64_t deadline)
{
    for (enum outcome o; (o = receive_with_keepalive(m, deadline)) != TIMED_OUT;) {
        if (o == GOT_MESSAGE && m->sid == CONNECTION_INBOX_SID &&
            (m->subject.len == 0 || slice_eq(m->subject, inbox)))
            return true;
        if (o == GOT_MESSAGE && m->sid != CONNECTION_INBOX_SID)
            queue_received_message(m);
    }
    return false;
}

bool connection_request(slice subject, slice headers, slice payload, struct nats_message *m, int64_t deadline)
{
    slice inbox = connection_inbox();
    connection_publish(subject, inbox, headers, payload);
    return connection_await(inbox, m, deadline);
}
