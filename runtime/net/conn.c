#include "net/conn.h"

#include "base/container_of.h"
#include "net/direct.h"
#include "net/layer.h"
#include "net/memory_watch.h"
#include "net/tls.h"
#include "net/tls_dial.h"
#include "net/walk.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

/* What is read at once gets longer lines on its way to the next connection, and shall still fit into one
 * segment of 64 KiB there: a few bytes in a second one cost both ends as much as the first. Who sends without
 * a pause is read in larger pieces, as long as the loop is soon done with them: each costs two servers a
 * dozen microseconds in the kernel. Still larger ones leave the processor's cache before they are written. */
#define READ_LEAST  ((size_t)NET_READ_SIZE / 16 * 15)
#define READ_MOST   (4 * READ_LEAST)
#define READ_SOON   INT64_C(100000) /* ns */
#define READ_SHORT  1024  /* The bytes per read while memory is short, to keep a turn's input small. */
#define INPUT_STEP  4096  /* Unfinished input counts toward the memory budget in steps of this size. */
#define TLS_RECORD  16384 /* bytes of plain text, at most */
#define IOV_BATCH   64
#define FLUSH_MAX   (4u << 20) /* bytes written to one connection before others get their turn */
#define READ_ROUNDS 16         /* of a connection whose readiness the pipe does not tell alone */
#define UNSENT_POLL_NS \
    10000000 /* how often a closing connection looks whether the kernel has sent its last */

/* The Go server gives a backlog of small messages a new write deadline after this many bytes. */
#define DEADLINE_STEP ((size_t)512 << 10)

static void on_readable(void *ctx);
static void flush(struct net_conn *c, bool listed);
static void end_lingering(struct net_conn *c);
static void read_again(void *ctx);
static void on_writable(void *ctx);

static const struct env_pipe_handler pipe_handler = {.readable = on_readable, .writable = on_writable};

/* ---- unfinished input ---- */

size_t net_conn_budgeted_input_bytes(const struct net_conn *c)
{
    return (c->spill_len + c->sink_at) / INPUT_STEP * INPUT_STEP;
}

static void set_unfinished_input_bytes(struct net_conn *c, size_t *count, size_t bytes)
{
    const int64_t before = (int64_t)net_conn_budgeted_input_bytes(c);
    *count = bytes;
    if (c->out.memory != NULL)
        memory_budget_add(c->out.memory, MEMORY_OUTBOXES, (int64_t)net_conn_budgeted_input_bytes(c) - before);
}

static void enlist(struct net_conn *c, struct net_loop *loop, struct env_pipe *pipe,
                   const struct net_conn_handler *handler, size_t max_pending)
{
    *c = (struct net_conn){.loop = loop, .pipe = pipe, .handler = handler, .read_size = READ_LEAST};
    outbox_init(&c->out, loop, max_pending);
    c->out.memory = loop->env->memory;
    pthread_mutex_init(&c->writer, NULL);
    c->next = loop->conns;
    if (c->next != NULL)
        c->next->prev = c;
    loop->conns = c;
    loop->conn_count++;
}

int net_conn_init(struct net_conn *c, struct net_loop *loop, struct env_pipe *pipe,
                  const struct net_conn_handler *handler, size_t max_pending)
{
    /* A loop that stops has told its connections, and ends when the last is gone. */
    int rc = loop->stopping ? -ECANCELED : env_pipe_attach(pipe, loop->el, &pipe_handler, c);
    if (rc < 0) {
        env_pipe_close(pipe, false);
        return rc;
    }
    enlist(c, loop, pipe, handler, max_pending);
    return 0;
}

bool net_conn_move(struct net_conn *to, struct net_conn *from, const struct net_conn_handler *handler,
                   size_t max_pending)
{
    net_direct_end(from);
    flush(from, false);
    if (from->closing || from->tls_next != NULL || from->layer != NULL ||
        env_pipe_attach(from->pipe, from->loop->el, &pipe_handler, to) < 0)
        return false;
    enlist(to, from->loop, from->pipe, handler, max_pending);
    to->wq = from->wq;
    to->tls = from->tls;
    to->alone = true;
    for (const struct chunk *k = to->wq.head; k != NULL; k = k->next)
        to->out.pending += k->len;
    to->out.pending -= to->wq.at;
    if (to->tls != NULL) {
        net_disarm(from->loop, net_tls_again_timer(to->tls));
        net_tls_move(to->tls, to);
    }
    from->wq = (struct write_queue){.at = 0};
    from->pipe = NULL;
    from->tls = NULL;
    net_conn_close_now(from, false);
    return true;
}

bool net_conn_move_with_unread_input(struct net_conn *to, struct net_conn *from,
                                     const struct net_conn_handler *handler, size_t max_pending, slice unread)
{
    assert(unread.len > 0);
    /* `unread` may point into the input buffer of `from`, which the move frees. */
    uint8_t *spill = malloc(unread.len);
    if (spill != NULL)
        memcpy(spill, unread.ptr, unread.len);
    if (spill == NULL || !net_conn_move(to, from, handler, max_pending)) {
        free(spill);
        return false;
    }
    to->spill = spill;
    set_unfinished_input_bytes(to, &to->spill_len, unread.len);
    net_conn_pause(to, to->loop->now);
    return true;
}

/* What the pipe should report, from the connection's state. */
static void update_want(struct net_conn *c)
{
    if (c->gone)
        return;
    int want = 0;
    if (c->started && c->parked == 0 && !c->closing && c->tls_next == NULL)
        want |= ENV_WANT_READ;
    if (c->wq.head != NULL)
        want |= ENV_WANT_WRITE;
    env_pipe_want(c->pipe, want);
}

/* Others may write to its pipe while nothing is under way. */
static bool may_be_direct(const struct net_conn *c)
{
    return c->started && !c->alone;
}

void net_conn_start(struct net_conn *c)
{
    c->started = true;
    outbox_lock(&c->out);
    c->out.idle = may_be_direct(c) && c->wq.head == NULL;
    outbox_unlock(&c->out);
    update_want(c);
    net_conn_read_buffered(c); /* TLS may have read ahead before net_conn_move. */
}

/* ---- reading ---- */

/* Keep the unread bytes for later. `in` may lie in the spill itself. */
static void keep(struct net_conn *c, slice in)
{
    if (in.len == 0) {
        free(c->spill);
        c->spill = NULL;
        set_unfinished_input_bytes(c, &c->spill_len, 0);
        return;
    }
    if (c->spill != NULL && in.ptr >= c->spill && in.ptr < c->spill + c->spill_len) {
        memmove(c->spill, in.ptr, in.len);
        set_unfinished_input_bytes(c, &c->spill_len, in.len);
        return;
    }
    uint8_t *spill = malloc(in.len);
    if (spill == NULL) {
        c->handler->down(c, NET_DOWN_NO_MEMORY, -ENOMEM);
        return;
    }
    memcpy(spill, in.ptr, in.len);
    free(c->spill);
    c->spill = spill;
    set_unfinished_input_bytes(c, &c->spill_len, in.len);
}

static void fill_sink(struct net_conn *c, slice *in)
{
    size_t n = c->sink->len - c->sink_at;
    if (n > in->len)
        n = in->len;
    memcpy(c->sink->bytes + c->sink_at, in->ptr, n);
    set_unfinished_input_bytes(c, &c->sink_at, c->sink_at + n);
    *in = slice_from(*in, n);
    if (c->sink_at == c->sink->len)
        c->handler->sunk(c);
}

/* Hand bytes to the layer above until it wants no more of them. */
static void deliver(struct net_conn *c, slice in)
{
    c->reading = true;
    while (in.len > 0 && c->parked == 0 && !c->closing) {
        if (c->sink != NULL) {
            fill_sink(c, &in);
            continue;
        }
        size_t used = c->handler->bytes(c, in);
        in = slice_from(in, used);
        if (c->sink == NULL)
            break;
    }
    c->reading = false;
    if (!c->closing)
        keep(c, in);
}

/* From that layer; NULL: what lies below them all. */
static ssize_t receive(struct net_layer *from, struct net_conn *c, void *buf, size_t len)
{
    if (from != NULL)
        return from->ops->read(from, c, buf, len);
    return c->tls != NULL ? net_tls_read(c->tls, buf, len) : env_pipe_read(c->pipe, buf, len);
}

ssize_t net_layer_receive(struct net_layer *layer, struct net_conn *c, void *buf, size_t len)
{
    return receive(layer->below, c, buf, len);
}

/* Bytes lie in OpenSSL or in the layer, and the pipe will not tell of them. */
static bool holds_more(const struct net_conn *c)
{
    for (const struct net_layer *l = c->layer; l != NULL; l = l->below) {
        if (l->ops->pending(l))
            return true;
    }
    return c->tls != NULL && net_tls_ready(c->tls) && net_tls_pending(c->tls);
}

static void read_soon(struct net_conn *c)
{
    struct net_timer *again = c->layer != NULL ? &c->layer->again : net_tls_again_timer(c->tls);
    net_arm(c->loop, again, c->loop->now, read_again, c);
}

/* Make room for the spill and a whole read behind it. */
static bool size_rbuf(struct net_loop *l, size_t size)
{
    if (size <= l->rbuf_size)
        return true;
    uint8_t *buf = realloc(l->rbuf, size);
    if (buf == NULL)
        return false;
    l->rbuf = buf;
    l->rbuf_size = size;
    return true;
}

/* A large read has been worked through: how large may the next one be? */
static void size_next_read(struct net_conn *c, bool full, int64_t took)
{
    if (took > 2 * READ_SOON && c->read_size > READ_LEAST)
        c->read_size /= 2;
    else if (full && took < READ_SOON && c->read_size < READ_MOST)
        c->read_size *= 2;
}

/* One read and its parsing. false when there is nothing more to read now. */
static bool read_once(struct net_conn *c)
{
    struct net_loop *l = c->loop;
    bool sinking = c->sink != NULL && c->spill_len == 0;
    if (!sinking && !size_rbuf(l, c->spill_len + c->read_size)) {
        c->handler->down(c, NET_DOWN_NO_MEMORY, -ENOMEM);
        return false;
    }
    uint8_t *at = sinking ? c->sink->bytes + c->sink_at : l->rbuf + c->spill_len;
    size_t room = sinking ? c->sink->len - c->sink_at : c->read_size;
    if (room > READ_SHORT && memory_budget_pressure_on(c->out.memory, MEMORY_OUTBOXES) == MEMORY_EXHAUSTED)
        room = READ_SHORT;
    ssize_t n = receive(c->layer, c, at, room);
    if (n <= 0 && c->write_error != 0) {
        c->handler->down(c, NET_DOWN_WRITE, c->write_error);
        return false;
    }
    if (n == -EAGAIN)
        return false;
    if (n <= 0) {
        c->handler->down(c, n == 0 ? NET_DOWN_EOF : NET_DOWN_READ, (int)n);
        return false;
    }
    /* Before parsing: what was posted before these bytes were sent must be seen before them. */
    net_drain_inbox(l);
    if (c->closing)
        return false;
    if (sinking) {
        set_unfinished_input_bytes(c, &c->sink_at, c->sink_at + (size_t)n);
        if (c->sink_at == c->sink->len)
            c->handler->sunk(c);
        return true;
    }
    size_t spilled = c->spill_len;
    if (spilled > 0)
        memcpy(l->rbuf, c->spill, spilled);
    int64_t began = (size_t)n < READ_LEAST ? 0 : env_mono_ns(l->env);
    deliver(c, slice_make(l->rbuf, spilled + (size_t)n));
    if (began != 0)
        size_next_read(c, (size_t)n == room, env_mono_ns(l->env) - began);
    /* More is likely to follow a full TLS record. After a short one, another read would mostly find nothing.
     */
    return n >= TLS_RECORD || c->layer != NULL || holds_more(c);
}

static void read_again(void *ctx)
{
    on_readable(ctx);
}

static void handshake(struct net_conn *c)
{
    char err[NET_TLS_ERROR_MAX];
    switch (net_tls_handshake(c->tls, err, sizeof err)) {
    case NET_TLS_DONE:
        env_pipe_want(c->pipe, ENV_WANT_READ);
        c->handler->secured(c, NULL);
        if (!c->closing) {
            flush(c, false);
            update_want(c);
            /* Application data may have come with the last flight. Not read now: this may run while another
             * connection's bytes lie in the loop's buffer. */
            if (c->started && c->parked == 0 && !c->closing)
                net_arm(c->loop, net_tls_again_timer(c->tls), c->loop->now, read_again, c);
        }
        break;
    case NET_TLS_WANT_READ:
        env_pipe_want(c->pipe, ENV_WANT_READ);
        break;
    case NET_TLS_WANT_WRITE:
        env_pipe_want(c->pipe, ENV_WANT_READ | ENV_WANT_WRITE);
        break;
    case NET_TLS_AWAY:
        env_pipe_want(c->pipe, 0);
        break;
    case NET_TLS_FAILED:
        c->handler->secured(c, err);
        break;
    }
}

void net_conn_tls_back(struct net_conn *c)
{
    net_enter(c->loop);
    if (!c->closing)
        handshake(c);
}

static void on_readable(void *ctx)
{
    struct net_conn *c = ctx;
    net_enter(c->loop);
    if (c->closing)
        return;
    if (c->tls != NULL && !net_tls_ready(c->tls)) {
        handshake(c);
        return;
    }
    if (c->parked > 0)
        return;
    if (c->tls == NULL && c->layer == NULL) {
        read_once(c);
        return;
    }
    /* Decrypted bytes inside OpenSSL raise no readiness: read until it has none, but not for ever. */
    for (int round = 0; round < READ_ROUNDS; round++) {
        if (!read_once(c) || c->closing || c->parked > 0)
            break;
    }
    if (!c->closing && c->parked == 0 && holds_more(c))
        read_soon(c);
}

void net_conn_park(struct net_conn *c)
{
    if (c->parked++ == 0)
        update_want(c);
}

void net_conn_resume(struct net_conn *c)
{
    if (--c->parked > 0 || c->closing)
        return;
    if (c->spill_len > 0 && !c->reading)
        deliver(c, slice_make(c->spill, c->spill_len));
    if (c->closing)
        return;
    update_want(c);
    if (c->write_error != 0)
        net_arm(c->loop, &c->write_timer, c->loop->now, read_again, c);
    if (c->parked == 0 && holds_more(c))
        read_soon(c);
}

static void on_pause_end(void *conn)
{
    net_conn_resume(conn);
}

void net_conn_pause(struct net_conn *c, int64_t until)
{
    bool paused = net_timer_armed(&c->pause_timer);
    if (c->closing)
        return;
    net_arm(c->loop, &c->pause_timer, until > c->loop->now ? until : c->loop->now + 1, on_pause_end, c);
    if (!paused)
        net_conn_park(c);
}

void net_conn_end_pause(struct net_conn *c)
{
    if (net_timer_armed(&c->pause_timer))
        net_conn_pause(c, c->loop->now);
}

void net_conn_sink(struct net_conn *c, struct body *b, size_t at)
{
    c->sink = b;
    set_unfinished_input_bytes(c, &c->sink_at, at);
}

static void begin_tls(struct net_conn *c, struct net_tls_context *ctx, slice first, const char *server,
                      const char *address)
{
    c->tls_next = NULL;
    if (c->tls != NULL)
        net_disarm(c->loop, net_tls_again_timer(c->tls));
    c->tls = net_tls_new(c, ctx, first, server);
    if (c->tls == NULL) {
        c->handler->secured(c, "out of memory");
        return;
    }
    if (address != NULL)
        net_tls_allow_address(c->tls, address);
    handshake(c);
}

void net_conn_tls(struct net_conn *c, struct net_tls_context *ctx, slice first)
{
    net_direct_end(c);
    /* What was sent in clear text goes first. */
    flush(c, false);
    if (c->closing)
        return;
    if (c->wq.head != NULL) {
        c->tls_next = ctx;
        keep(c, first);
        return;
    }
    begin_tls(c, ctx, first, NULL, NULL);
}

void net_conn_tls_dial(struct net_conn *c, struct net_tls_context *ctx, slice first, const char *server)
{
    net_direct_end(c);
    begin_tls(c, ctx, first, server, NULL);
}

void net_conn_tls_dial_address(struct net_conn *c, struct net_tls_context *ctx, slice first, const char *name,
                               const char *address)
{
    net_direct_end(c);
    begin_tls(c, ctx, first, name, address);
}

/* ---- writing ---- */

void net_conn_read_buffered(struct net_conn *c)
{
    if (!c->closing && holds_more(c))
        read_soon(c);
}

void net_conn_touch(struct net_conn *c)
{
    outbox_lock(&c->out);
    outbox_touch(&c->out, &c->loop->touched);
    outbox_unlock(&c->out);
}

/* In the form of the layer; what waits is counted as it goes out. */
static struct chunk *wrap(struct net_conn *c, struct chunk *list, uint8_t *state)
{
    size_t before = chunk_list_bytes(list);
    bool ok = true;
    for (struct net_layer *l = c->layer; ok && l != NULL; l = l->below)
        ok = l->ops->wrap(l, c, &list);
    outbox_lock(&c->out);
    c->out.pending += chunk_list_bytes(list) - before;
    if (!ok)
        c->out.state = OUTBOX_NO_MEMORY;
    else if (c->out.pending > c->out.max_pending && c->out.state == OUTBOX_OPEN)
        c->out.state = OUTBOX_TOO_MUCH;
    *state = c->out.state;
    outbox_unlock(&c->out);
    return list;
}

void net_conn_layer(struct net_conn *c, struct net_layer *layer)
{
    uint8_t state; /* stands in the outbox, too */
    net_direct_end(c);
    struct chunk *waits = outbox_take(&c->out);
    if (c->layer != NULL)
        waits = wrap(c, waits, &state);
    write_queue_push(&c->wq, waits);
    struct net_layer **at = &c->layer;
    while (*at != NULL)
        at = &(*at)->below;
    *at = layer;
    c->out.head_room = NET_LAYER_HEAD;
}

void net_conn_send(struct net_conn *c, slice bytes)
{
    outbox_append(&c->out, bytes, &c->loop->touched);
}

bool net_conn_idle_out(const struct net_conn *c)
{
    return c->wq.head == NULL && c->out.head == NULL;
}

/* Joins small chunks, since each would cost a record and a system call. After -EAGAIN, OpenSSL needs the same
 * bytes again, which more may follow. That holds because the queue only grows at its end. */
static ssize_t write_record(struct net_conn *c)
{
    const struct chunk *k = c->wq.head;
    size_t at = c->wq.at, len = 0;
    if (k->next == NULL || k->len - at >= TLS_RECORD)
        return net_tls_write(c->tls, k->ptr + at, k->len - at);
    uint8_t record[TLS_RECORD];
    for (; k != NULL && len < sizeof record; k = k->next, at = 0) {
        size_t n = k->len - at < sizeof record - len ? k->len - at : sizeof record - len;
        memcpy(record + len, k->ptr + at, n);
        len += n;
    }
    return net_tls_write(c->tls, record, len);
}

/* `full`: the pipe took less than it was given, and will take nothing now. */
static ssize_t write_some(struct net_conn *c, bool *full)
{
    if (c->tls != NULL)
        return write_record(c);
    struct iovec iov[IOV_BATCH];
    int count = write_queue_iov(&c->wq, iov, IOV_BATCH);
    size_t given = 0;
    for (int i = 0; i < count; i++)
        given += iov[i].iov_len;
    ssize_t n = env_pipe_writev(c->pipe, iov, count);
    *full = n >= 0 && (size_t)n < given;
    return n;
}

static void on_late(void *ctx)
{
    struct net_conn *c = ctx;
    if (c->closing) {
        end_lingering(c);
        return;
    }
    c->late = true;
    bool wrote = c->wrote > 0;
    c->wrote = 0;
    c->handler->late(c, c->batch_chunks, c->batch_bytes, wrote);
    if (!c->closing && c->write_deadline > 0)
        net_arm(c->loop, &c->write_timer, c->loop->now + c->write_deadline, on_late, c);
}

/* The pipe takes no more: what waits now is the batch that the write deadline judges. */
static void begin_waiting(struct net_conn *c)
{
    update_want(c);
    if (c->layer == NULL) { /* else what a turn has queued is put into its form at once */
        outbox_lock(&c->out);
        c->out.waits = true;
        outbox_unlock(&c->out);
    }
    if (c->closing || c->write_deadline == 0 || net_timer_armed(&c->write_timer))
        return;
    c->batch_chunks = 0;
    c->batch_bytes = 0;
    for (struct chunk *k = c->wq.head; k != NULL; k = k->next) {
        c->batch_chunks++;
        c->batch_bytes += k->len;
    }
    c->batch_bytes -= c->wq.at;
    c->batch_start = c->loop->now;
    net_arm(c->loop, &c->write_timer, c->loop->now + c->write_deadline, on_late, c);
}

static void end_waiting(struct net_conn *c)
{
    if (!net_timer_armed(&c->write_timer) || c->closing)
        return;
    net_disarm(c->loop, &c->write_timer);
    if (c->late) {
        c->late = false;
        c->handler->caught_up(c, c->loop->now - c->batch_start, c->batch_chunks, c->batch_bytes);
    }
}

/* The pipe takes nothing more. From now on nothing is sent to it, but a peer that reset the connection,
 * because it had not read everything, has perhaps sent more than was read: `down` comes behind that. */
static void fail_writing(struct net_conn *c, int err)
{
    if (c->tls != NULL || !c->started) {
        c->handler->down(c, NET_DOWN_WRITE, err);
        return;
    }
    net_direct_end(c);
    net_conn_seal(c);
    write_queue_free(&c->wq);
    c->write_error = err;
    update_want(c);
    net_arm(c->loop, &c->write_timer, c->loop->now, read_again, c);
}

/* Counts n written bytes of the waiting batch. Each DEADLINE_STEP of them renews the write deadline, so the
 * rate that a reader needs does not grow with its backlog. A late connection must finish its batch. */
static void note_progress(struct net_conn *c, size_t n)
{
    bool renews = n > c->batch_bytes % DEADLINE_STEP;
    c->batch_bytes -= n;
    c->wrote += n;
    if (renews && !c->late && !c->closing && c->write_deadline > 0)
        net_arm(c->loop, &c->write_timer, c->loop->now + c->write_deadline, on_late, c);
}

/* Write wq until it is empty, the pipe is full, or others must have their turn. false when the pipe is
 * broken. Another loop may have begun: it wrote `ahead` bytes of this batch, or failed (`n` is then < 0). */
static bool drain(struct net_conn *c, size_t ahead, ssize_t n)
{
    size_t total = 0;
    bool full = false;
    while (n >= 0 && c->wq.head != NULL && total < FLUSH_MAX && !full) {
        n = write_some(c, &full);
        if (n < 0)
            break;
        total += (size_t)n;
        write_queue_consume(&c->wq, (size_t)n);
    }
    if (total > 0)
        outbox_written(&c->out, total, c->wq.head == NULL && may_be_direct(c));
    if (n < 0 && n != -EAGAIN) {
        if (c->closing)
            net_conn_close_now(c, false);
        else
            fail_writing(c, (int)n);
        return false;
    }
    if (!net_timer_armed(&c->write_timer)) {
        c->wrote = ahead + total; /* what went at once counts for the batch that will wait */
    } else if (total >= c->batch_bytes) {
        end_waiting(c);
        c->wrote = total;
    } else {
        note_progress(c, total);
    }
    return true;
}

/* The clear text is out: begin TLS with what was read meanwhile. */
static void begin_waiting_tls(struct net_conn *c)
{
    uint8_t *first = c->spill;
    size_t len = c->spill_len;
    c->spill = NULL;
    set_unfinished_input_bytes(c, &c->spill_len, 0);
    begin_tls(c, c->tls_next, slice_make(first, len), NULL, NULL);
    free(first);
}

/* `listed`: a list of touched outboxes held it and does so no more. */
static void flush(struct net_conn *c, bool listed)
{
    outbox_lock(&c->out);
    if (listed && outbox_leave(&c->out)) {
        outbox_unlock(&c->out);
        return;
    }
    if (listed)
        c->out.scheduled = false;
    c->out.waits = false;
    struct chunk *list = outbox_detach(&c->out);
    uint8_t state = c->out.state;
    bool attention = c->out.attention;
    size_t ahead = c->out.ahead;
    int error = c->out.write_error;
    c->out.attention = false;
    c->out.ahead = 0;
    c->out.idle = c->out.idle && list == NULL;
    outbox_unlock(&c->out);
    if (c->layer != NULL && !c->gone)
        list = wrap(c, list, &state);
    write_queue_push(&c->wq, list);
    write_queue_consume(&c->wq, 0);
    if (c->gone) {
        if (listed)
            net_conn_close_now(c, false); /* its last touch: now it can go */
        return;
    }
    if (attention && !c->closing)
        c->handler->attention(c);
    if (state == OUTBOX_TOO_MUCH || state == OUTBOX_NO_MEMORY) {
        if (!c->closing)
            c->handler->down(c, state == OUTBOX_TOO_MUCH ? NET_DOWN_TOO_MUCH : NET_DOWN_NO_MEMORY, 0);
        return;
    }
    if (c->wq.head == NULL || (c->tls != NULL && !net_tls_ready(c->tls)))
        return;
    if (!drain(c, ahead, error) || c->gone)
        return;
    if (c->wq.head != NULL) {
        begin_waiting(c);
    } else if (c->closing) {
        end_lingering(c);
    } else {
        update_want(c);
        if (c->tls_next != NULL)
            begin_waiting_tls(c);
    }
}

void net_conn_flush(struct net_conn *c)
{
    flush(c, true);
}

static void on_writable(void *ctx)
{
    struct net_conn *c = ctx;
    net_enter(c->loop);
    if (c->tls != NULL && !net_tls_ready(c->tls)) {
        if (!c->closing)
            handshake(c);
        return;
    }
    flush(c, false);
}

/* ---- closing ---- */

static void release(struct epoch_node *node)
{
    struct net_conn *c = CONTAINER_OF(node, struct net_conn, dead);
    outbox_free(&c->out);
    pthread_mutex_destroy(&c->writer);
    c->handler->free(c);
}

/* The last step of a closed connection, when no list of touched outboxes and nobody else holds it. */
static void retire(struct net_conn *c, bool touched)
{
    if (c->gone && !touched && c->holds == 0)
        epoch_retire(&c->loop->reader, &c->dead, release);
}

void net_conn_hold(struct net_conn *c)
{
    c->holds++;
}

void net_conn_unhold(struct net_conn *c)
{
    outbox_lock(&c->out);
    bool touched = c->out.scheduled;
    outbox_unlock(&c->out);
    c->holds--;
    retire(c, touched);
}

void net_conn_seal(struct net_conn *c)
{
    outbox_lock(&c->out);
    if (c->out.state == OUTBOX_OPEN)
        c->out.state = OUTBOX_CLOSED;
    outbox_unlock(&c->out);
}

void net_conn_shed(struct net_conn *c)
{
    outbox_lock(&c->out);
    c->out.state = OUTBOX_TOO_MUCH;
    outbox_unlock(&c->out);
    if (c->closing)
        net_conn_close_now(c, false);
    else
        flush(c, false);
}

/* All is written, or it took too long. What the kernel has not sent yet would be lost if the peer goes on
 * talking to a closed socket: then wait for that, too. */
static void end_lingering(struct net_conn *c)
{
    if (c->wq.head != NULL || c->loop->now >= c->linger_until || env_pipe_unsent(c->pipe) == 0) {
        net_conn_close_now(c, false);
        return;
    }
    int64_t next = c->loop->now + UNSENT_POLL_NS;
    update_want(c);
    net_arm(c->loop, &c->write_timer, next < c->linger_until ? next : c->linger_until, on_late, c);
}

void net_conn_close(struct net_conn *c, int64_t linger_ns)
{
    if (c->closing)
        return;
    c->closing = true;
    net_direct_end(c);
    net_conn_seal(c);
    bool broken = c->out.state != OUTBOX_CLOSED; /* it stays what it is now */
    net_disarm(c->loop, &c->write_timer);
    if (broken || linger_ns == 0) {
        net_conn_close_now(c, false);
        return;
    }
    c->linger_until = c->loop->now + linger_ns;
    flush(c, false);
    if (c->gone)
        return;
    if (c->wq.head == NULL) {
        end_lingering(c);
        return;
    }
    update_want(c);
    net_arm(c->loop, &c->write_timer, c->linger_until, on_late, c);
}

void net_conn_close_now(struct net_conn *c, bool reset)
{
    if (!c->gone) {
        c->gone = c->closing = true;
        struct net_loop *l = c->loop;
        net_direct_end(c);
        net_disarm(l, &c->write_timer);
        net_disarm(l, &c->pause_timer);
        if (c->tls != NULL) {
            net_disarm(l, net_tls_again_timer(c->tls));
            net_tls_free(c->tls);
            c->tls = NULL;
        }
        while (c->layer != NULL) {
            struct net_layer *layer = c->layer;
            net_disarm(l, &layer->again);
            c->layer = layer->below;
            layer->ops->free(layer);
        }
        if (c->pipe != NULL) /* else another connection has taken it over */
            env_pipe_close(c->pipe, reset);
        c->pipe = NULL;
        net_walk_pass(l, c);
        if (c->prev != NULL)
            c->prev->next = c->next;
        else
            l->conns = c->next;
        if (c->next != NULL)
            c->next->prev = c->prev;
        l->conn_count--;
        free(c->spill);
        c->spill = NULL;
        set_unfinished_input_bytes(c, &c->spill_len, 0);
        set_unfinished_input_bytes(c, &c->sink_at, 0);
        c->handler->closed(c);
        net_conn_gone(l);
    }
    write_queue_free(&c->wq);
    outbox_lock(&c->out);
    if (c->out.state == OUTBOX_OPEN)
        c->out.state = OUTBOX_CLOSED;
    outbox_discharge(&c->out);
    bool touched = c->out.scheduled;
    outbox_unlock(&c->out);
    retire(c, touched); /* while somebody's list still holds it, the flush that ends this frees it */
}
