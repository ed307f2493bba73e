/* Sends a benchmark's messages, and counts and times those that are confirmed. */
#include "server/commands/cli/api.h"
#include "server/commands/cli/bench/bench_private.h"
#include "server/commands/cli/bench/pace.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/settings.h"

#include <ctype.h>
#include <poll.h>
#include <sys/prctl.h>
#include <time.h>

enum { BURSTS = 1024, BURST_BYTES = 128 << 10, WINDOW_BYTES = 2 << 20, KEY_DIGITS = 10, ID_LEN = 12 };
#define TICK (NS_PER_SECOND / 10)

struct client {
    struct wire wire;   /* Must be the first member, so that a callback can cast the wire to its client. */
    slice inbox, block; /* The block has the frames of a whole burst. */
    uint64_t quota, sent, confirmed;
    uint64_t pulled, acked; /* The numbers of messages received and acknowledged in a pull load. */
    struct pace pace;
    struct burst {
        uint64_t end; /* The value of `sent` after this burst. */
        int64_t time;
    } bursts[BURSTS]; /* A ring buffer of the bursts that are not confirmed yet. */
    uint64_t first_burst, next_burst;
};

static struct {
    const struct traffic *t;
    struct client *clients; /* the senders, and then the receivers */
    struct pollfd *fds;
    size_t count, frame_size, key_at;
    uint64_t window, random;
    int64_t start, now;
    struct latency latency;
} bench;

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static double seconds(void)
{
    return (double)(bench.now - bench.start) / (double)NS_PER_SECOND;
}

/* ---- receiving ---- */

static void check_status(struct wire *, const struct codec_server_msg *m)
{
    slice status = slice_from(slice_first(m->payload, m->hdr_size), strlen("NATS/1.0"));
    if (slice_starts(status, SLICE_LIT(" 503")))
        cli_fail(CLI_NO_REPLY, "no responders on %.*s", CLI_S(bench.t->subject));
    if (slice_starts(status, SLICE_LIT(" ")))
        cli_fail(CLI_FAILED, "the server has replied with status %s", cli_str(cli_split(&status, '\n')));
}

static void check_ack(struct wire *w, const struct codec_server_msg *m)
{
    if (slice_starts(m->payload, SLICE_LIT("{\"stream\":")) && isdigit(m->payload.ptr[m->payload.len - 2]))
        return; /* A plain ack ends with the sequence, and needs no parsing. */
    struct arena *outer = cli_scope_begin();
    if (json_get_bool(m->payload, "duplicate"))
        cli_fail(CLI_FAILED,
                 "the stream has dropped a message as a duplicate; --dedup gives each its own ID");
    check_status(w, m);
    api_check(m->payload, SLICE_LIT("a message was refused"));
    if (json_get_int(m->payload, "seq") == 0)
        cli_fail(CLI_FAILED, "a reply on %.*s is not from a stream", CLI_S(bench.t->subject));
    cli_scope_end(outer);
}

static void respond(struct wire *w, const struct codec_server_msg *m)
{
    if (m->reply.len > 0)
        wire_frame(&w->out, m->reply, SLICE_EMPTY, 0, SLICE_EMPTY);
}

static void on_pulled_message(struct wire *w, const struct codec_server_msg *m)
{
    struct client *c = (struct client *)w;
    if (m->reply.len == 0) { /* a status, or the reply to an ack */
        check_status(w, m);
        c->acked = smaller(c->acked + bench.t->batch, c->pulled);
        return;
    }
    bool last = ++c->pulled % bench.t->batch == 0 || c->pulled == c->quota;
    if (bench.t->acks == ACKS_NONE)
        c->acked = c->pulled;
    else if (last || bench.t->acks == ACKS_EXPLICIT)
        wire_frame(&w->out, m->reply, last ? c->inbox : SLICE_EMPTY, 0, SLICE_EMPTY);
}

/* Returns the number of messages that every receiver has received, or for requests the sum over all
 * responders. */
static uint64_t received(void)
{
    uint64_t least = UINT64_MAX, sum = 0;
    for (size_t i = bench.t->senders; i < bench.count; i++) {
        least = smaller(least, bench.clients[i].wire.messages);
        sum += bench.clients[i].wire.messages;
    }
    return bench.t->kind == TRAFFIC_FAN_OUT ? least : sum;
}

/* Counts the client's newly confirmed messages, and records their latencies. Replies are assumed to arrive in
 * the order of their requests. */
static void confirm(struct client *c)
{
    enum traffic_kind kind = bench.t->kind;
    uint64_t reached = kind == TRAFFIC_FAN_OUT ? received()
                       : kind == TRAFFIC_PULL  ? c->acked
                                               : c->wire.messages;
    while (c->first_burst < c->next_burst) {
        const struct burst *b = &c->bursts[c->first_burst % BURSTS];
        uint64_t end = kind != TRAFFIC_PUBLISH          ? smaller(reached, b->end)
                       : c->wire.pongs > c->first_burst ? b->end
                                                        : 0;
        if (end <= c->confirmed)
            return;
        for (; c->pace.rate > 0 && c->confirmed < end; c->confirmed++)
            latency_add(&bench.latency, (int64_t)((seconds() - pace_due(c->pace, c->confirmed)) * 1e9), 1);
        if (c->confirmed < end)
            latency_add(&bench.latency, bench.now - b->time, end - c->confirmed);
        c->confirmed = end;
        c->first_burst += end == b->end;
    }
}

/* ---- sending ---- */

static void write_digits(uint8_t *to, size_t digits, uint64_t n)
{
    for (; digits-- > 0; n /= 10)
        to[digits] = (uint8_t)('0' + n % 10);
}

static void number_frames(const struct client *c, uint8_t *frames, uint64_t count)
{
    const struct traffic *t = bench.t;
    size_t headers_at = bench.frame_size - strlen("\r\n") - t->payload.len - t->headers.len;
    for (uint64_t i = 0; i < count; i++, frames += bench.frame_size) {
        uint64_t n = (c->sent + i) * t->senders + (uint64_t)(c - bench.clients);
        bench.random = bench.random * UINT64_C(6364136223846793005) + 1;
        if (t->keys > 0)
            write_digits(frames + bench.key_at, KEY_DIGITS,
                         (t->random_keys ? bench.random >> 24 : n) % t->keys);
        for (size_t k = 0; k < t->number_count; k++)
            write_digits(frames + headers_at + t->numbers[k], TRAFFIC_NUMBER_DIGITS, n + 1);
    }
}

/* Returns how many messages the sender could send now, if they were due. */
static uint64_t sendable_count(const struct client *c)
{
    uint64_t free = bench.window - (c->sent - c->confirmed), left = c->quota - c->sent;
    if (c->next_burst - c->first_burst == BURSTS || c->wire.out.len >= BURST_BYTES)
        return 0;
    if (bench.t->kind ==
        TRAFFIC_PULL) /* As in the client libraries, a pull does not wait for earlier acks. */
        return c->sent - c->pulled + bench.t->batch <= bench.window ? smaller(left, bench.t->batch) : 0;
    return smaller(smaller(free, left), c->block.len / bench.frame_size);
}

static void send_burst(struct client *c)
{
    uint64_t n = sendable_count(c);
    char request[32];
    if (c->pace.rate > 0)
        n = smaller(n, pace_count(c->pace, seconds(), c->quota) - c->sent);
    if (n == 0)
        return;
    size_t at = c->wire.out.len;
    if (bench.t->kind == TRAFFIC_PULL) {
        snprintf(request, sizeof request, "{\"batch\":%llu}", (unsigned long long)n);
        wire_frame(&c->wire.out, bench.t->subject, c->inbox, 0, slice_str(request));
    } else {
        codec_out_put(&c->wire.out, slice_first(c->block, (size_t)n * bench.frame_size));
    }
    if (bench.t->keys + bench.t->number_count > 0)
        number_frames(c, c->wire.out.ptr + at, n);
    if (bench.t->kind == TRAFFIC_PUBLISH)
        wire_ping(&c->wire);
    c->sent += n;
    c->bursts[c->next_burst++ % BURSTS] = (struct burst){c->sent, bench.now};
}

/* ---- the loop ---- */

/* Writes, waits for at most `ns`, and reads. */
static void poll_clients(int64_t ns, bool sending)
{
    for (size_t i = 0; i < bench.count; i++) {
        struct client *c = &bench.clients[i];
        wire_write(&c->wire);
        bench.fds[i] = (struct pollfd){c->wire.socket.fd, c->wire.out.len > 0 ? POLLIN | POLLOUT : POLLIN, 0};
        if (sending && i < bench.t->senders && sendable_count(c) > 0) {
            double due = c->pace.rate > 0 ? (pace_due(c->pace, c->sent) - seconds()) * 1e9 : 0;
            ns = due <= 0 ? 0 : due < (double)ns ? (int64_t)due : ns;
        }
    }
    int ready = ppoll(bench.fds, bench.count, &(struct timespec){.tv_nsec = (long)ns}, NULL);
    interrupt_check();
    for (size_t i = 0; ready > 0 && i < bench.count; i++) {
        if ((bench.fds[i].revents & ~POLLOUT) != 0)
            wire_read(&bench.clients[i].wire);
    }
    bench.now = cli_now();
}

static void prepare_sender(struct client *c, size_t index)
{
    const struct traffic *t = bench.t;
    bool has_replies = t->kind != TRAFFIC_PUBLISH && t->kind != TRAFFIC_FAN_OUT;
    struct codec_out message = cli_buffer(), frame = cli_buffer();
    c->quota = t->count / t->senders + (index < t->count % t->senders);
    c->pace = (struct pace){t->rate > 0 ? (double)index / t->rate : 0, t->rate / (double)t->senders};
    if (has_replies) {
        c->inbox = cli_format("%s.%.*s", connection_inbox_prefix(), CLI_S(cli_random_text(ID_LEN)));
        c->wire.on_message = t->kind == TRAFFIC_STORE  ? check_ack
                             : t->kind == TRAFFIC_PULL ? on_pulled_message
                                                       : check_status;
        wire_subscribe(&c->wire, c->inbox, SLICE_EMPTY);
    }
    codec_out_put(&message, t->headers);
    codec_out_put(&message, t->kind == TRAFFIC_PULL ? SLICE_EMPTY : t->payload);
    wire_frame(&frame, t->keys > 0 ? cli_format("%.*s.%0*d", CLI_S(t->subject), KEY_DIGITS, 0) : t->subject,
               c->inbox, t->headers.len, codec_out_slice(&message));
    bench.frame_size = frame.len;
    bench.key_at = strlen(t->headers.len > 0 ? "HPUB ." : "PUB .") + t->subject.len;
    bench.window = t->window > 0 ? t->window : WINDOW_BYTES / frame.len + 2;
    size_t size = (size_t)smaller(bench.window, BURST_BYTES / frame.len + 1) * frame.len;
    uint8_t *block = cli_alloc(size);
    for (size_t at = 0; at < size; at += frame.len)
        memcpy(block + at, frame.ptr, frame.len);
    c->block = slice_make(block, size);
}

/* Returns after the server has all subscriptions. */
static void open_clients(void)
{
    const struct traffic *t = bench.t;
    for (size_t i = 0; i < bench.count; i++) {
        struct client *c = &bench.clients[i];
        interrupt_check();
        wire_open(&c->wire);
        if (i < t->senders) {
            prepare_sender(c, i);
        } else {
            c->wire.on_message = t->kind == TRAFFIC_REQUEST ? respond : NULL;
            wire_subscribe(&c->wire, t->keys > 0 ? cli_format("%.*s.*", CLI_S(t->subject)) : t->subject,
                           t->kind == TRAFFIC_REQUEST ? SLICE_LIT("bench") : SLICE_EMPTY);
        }
        wire_ping(&c->wire);
    }
    for (size_t i = 0; i < bench.count; bench.clients[i++].wire.pongs = 0) {
        for (int64_t deadline = connection_deadline(); bench.clients[i].wire.pongs == 0;
             poll_clients(TICK, false)) {
            if (cli_now() > deadline)
                cli_fail(CLI_NO_REPLY, "the server has not confirmed a subscription within the timeout");
        }
    }
}

static int64_t processor_time(void)
{
    struct timespec t = {0};
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return (int64_t)t.tv_sec * NS_PER_SECOND + t.tv_nsec;
}

static void show_progress(uint64_t done)
{
    char text[128];
    double by_count = (double)done / (double)bench.t->count,
           by_time =
               bench.t->duration > 0 ? (double)(bench.now - bench.start) / (double)bench.t->duration : 0;
    snprintf(text, sizeof text, "%s: %.0f/s", bench.t->title, (double)done / seconds());
    output_progress_of(by_count > by_time ? by_count : by_time, slice_str(text));
}

/* Returns the number of confirmed messages. */
static uint64_t send_until_done(void)
{
    const struct traffic *t = bench.t;
    uint64_t before = 0;
    for (int64_t shown = bench.start, active = bench.start;;) {
        bool over = t->duration > 0 && bench.now - bench.start >= t->duration;
        uint64_t done = t->senders == 0 ? received() : 0, open = 0;
        for (struct client *c = bench.clients; c < bench.clients + t->senders; c++) {
            confirm(c);
            if (!over)
                send_burst(c);
            done += c->confirmed;
            open += c->sent - c->confirmed;
        }
        if (open == 0 && (over || done >= t->count))
            return done;
        active = done > before || open == 0 ? bench.now : active;
        before = done;
        if (bench.now - active > settings_get()->timeout)
            cli_fail(CLI_NO_REPLY, "%s: %llu messages were not confirmed within the timeout", t->title,
                     (unsigned long long)open);
        if (bench.now - shown > TICK) {
            show_progress(done);
            shown = bench.now;
        }
        poll_clients(TICK, !over);
    }
}

struct measurement traffic_run(const struct traffic *t)
{
    memset(&bench, 0, sizeof bench);
    bench.t = t;
    bench.count = t->senders + t->receivers;
    bench.clients = cli_alloc(bench.count * sizeof *bench.clients);
    bench.fds = cli_alloc(bench.count * sizeof *bench.fds);
    /* Close the main connection, because nothing would answer the server's PINGs during the benchmark. */
    connection_close();
    open_clients();
    if (t->rate > 0) /* The default lets a timer be 50 microseconds late. */
        prctl(PR_SET_TIMERSLACK, 1UL);
    if (t->senders == 0)
        cli_note("subscribed to %.*s; the clock starts at the first message", CLI_S(t->subject));
    while (t->senders == 0 && received() == 0)
        poll_clients(TICK, false);
    int64_t processor = processor_time();
    bench.start = bench.now = cli_now();
    struct measurement m = {.messages = send_until_done() * (t->kind == TRAFFIC_FAN_OUT ? t->receivers : 1)};
    m.processor = processor_time() - processor;
    m.elapsed = (t->senders > 0 ? bench.now : cli_now()) - bench.start;
    m.bytes =
        m.messages * (t->senders == 0 ? bench.clients[0].wire.last.size : t->headers.len + t->payload.len);
    m.p50 = latency_quantile(&bench.latency, 0.5);
    m.p90 = latency_quantile(&bench.latency, 0.9);
    m.p99 = latency_quantile(&bench.latency, 0.99);
    m.p999 = latency_quantile(&bench.latency, 0.999);
    m.most = bench.latency.most;
    output_progress_end();
    for (size_t i = 0; i < bench.count; i++) {
        wire_write(&bench.clients[i].wire); /* Send the last replies. */
        wire_close(&bench.clients[i].wire);
    }
    return m;
}
