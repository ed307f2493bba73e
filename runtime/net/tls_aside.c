#include "net/tls_private.h"

#include "base/must.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    READ_SIZE = 16384 + 512, /* Room for one TLS record. */
    INPUT_MAX = 256 * 1024,  /* The limit of buffered input that OpenSSL has not consumed yet. */
    OUTPUT_MAX = 256 * 1024,
};

struct tls_aside {
    bool begun, away, back;
    bool orphan; /* The connection closed while the job was running. */
    enum net_tls_step step;
    uint8_t *out; /* The job's output, which the loop writes to the socket. */
    size_t out_at, out_len;
    char err[NET_TLS_ERROR_MAX];
};

void tls_aside_begin(struct net_tls *t)
{
    t->aside = must_calloc(1, sizeof *t->aside);
}

static void free_aside(struct net_tls *t)
{
    free(t->aside->out);
    free(t->aside);
    t->aside = NULL;
}

bool tls_aside_leave(struct net_tls *t)
{
    if (t->aside == NULL)
        return false;
    t->aside->orphan = t->aside->away;
    if (t->aside->orphan)
        return true;
    free_aside(t);
    return false;
}

/* ---- the job's side ---- */

bool tls_aside_write(struct tls_aside *a, slice bytes)
{
    if (a->out_len + bytes.len > OUTPUT_MAX)
        return false;
    uint8_t *out = realloc(a->out, a->out_len + bytes.len);
    if (out == NULL)
        return false;
    memcpy(out + a->out_len, bytes.ptr, bytes.len);
    a->out = out;
    a->out_len += bytes.len;
    return true;
}

static void run_handshake_step(void *ctx)
{
    struct net_tls *t = ctx;
    t->aside->step = net_tls_shake(t, t->aside->err, sizeof t->aside->err);
}

/* ---- the loop's side ---- */

static void on_handshake_step_done(void *ctx)
{
    struct net_tls *t = ctx;
    struct net_conn *c = t->conn;
    bool orphan = t->aside->orphan;
    t->aside->away = false;
    t->aside->back = true;
    if (orphan)
        net_tls_free(t);
    else
        net_conn_tls_back(c);
    net_conn_unhold(c);
}

static enum net_tls_step fail(char *err, size_t size, const char *why)
{
    snprintf(err, size, "%s", why);
    return NET_TLS_FAILED;
}

/* Appends input to `t->first`. Returns 1 if bytes were read, 0 if none are available, and -1 at EOF, on an
 * error or over INPUT_MAX. */
static int take_input(struct net_tls *t)
{
    size_t rest = t->first_len - t->first_at;
    uint8_t *room = rest > INPUT_MAX ? NULL : malloc(rest + READ_SIZE);
    if (room == NULL)
        return -1;
    if (rest > 0)
        memcpy(room, t->first + t->first_at, rest);
    ssize_t n = tls_below_read(t, room + rest, READ_SIZE);
    free(t->first);
    t->first = room;
    t->first_at = 0;
    t->first_len = rest + (n > 0 ? (size_t)n : 0);
    return n > 0 ? 1 : n == -EAGAIN ? 0 : -1;
}

/* Writes the job's output. Returns false if the socket would block. A write error is ignored, because the
 * next read reports it. */
static bool write_output(struct net_tls *t)
{
    struct tls_aside *a = t->aside;
    while (a->out_at < a->out_len) {
        ssize_t n = tls_below_write(t, a->out + a->out_at, a->out_len - a->out_at);
        if (n == -EAGAIN)
            return false;
        if (n <= 0)
            break;
        a->out_at += (size_t)n;
    }
    a->out_at = a->out_len = 0;
    return true;
}

enum net_tls_step tls_aside_handshake(struct net_tls *t, char *err, size_t err_size)
{
    struct tls_aside *a = t->aside;
    if (a->away)
        return NET_TLS_AWAY;
    if (a->back) {
        if (!write_output(t))
            return NET_TLS_WANT_WRITE;
        a->back = false;
        enum net_tls_step step = a->step;
        if (step == NET_TLS_FAILED)
            return fail(err, err_size, a->err);
        if (step == NET_TLS_DONE) {
            free_aside(t);
            return step;
        }
    }
    bool first = !a->begun && (t->server != NULL || t->first_len > 0);
    int got = first ? 1 : take_input(t);
    if (got < 0)
        return fail(err, err_size, "EOF");
    if (got == 0)
        return NET_TLS_WANT_READ;
    /* The first step checks no peer certificate, so its job does not wait for another machine. */
    const struct env_job job = {
        .work = run_handshake_step, .done = on_handshake_step_done, .ctx = t, .waits = a->begun};
    a->step = NET_TLS_FAILED; /* The job overwrites this result. It may never run if the loop stops. */
    a->begun = a->away = true;
    net_conn_hold(t->conn);
    if (env_job(t->conn->loop->el, &job) == 0)
        return NET_TLS_AWAY;
    a->away = false;
    net_conn_unhold(t->conn);
    return fail(err, err_size, "too many handshakes at once");
}
