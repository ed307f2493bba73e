/* io.c: the functions of ../io.h on simulated connections. A connection's `fd` is its index in `clients`. */
#include "io.h"

#include "sim/sim_bytes.h"
#include "virtual/virtual.h"

#include <assert.h>
#include <errno.h>
#include <time.h>

enum { CLIENTS_MAX = 64 };

static struct sim_client *clients[CLIENTS_MAX];
static int client_count;

/* The runner's own process has no world, and limits the real time of each scenario. */
uint64_t io_now_ms(void)
{
    if (virtual_server != NULL)
        return (uint64_t)sched_now(sim_server_sched(virtual_server)) / NS_PER_MS;
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / NS_PER_MS;
}

struct io_conn *io_connect(struct io *io, slice name, const char *host, uint16_t port, int receive_buffer)
{
    if (strcmp(host, "127.0.0.1") != 0 || receive_buffer != 0 || client_count == CLIENTS_MAX) {
        errno = ENOTSUP;
        return NULL;
    }
    clients[client_count] = sim_peer_new(virtual_server, port);
    return io_conn_new(io, name, client_count++);
}

struct io_conn *io_bind(struct io *io, slice name, uint16_t port, int type)
{
    (void)io, (void)name, (void)port, (void)type;
    errno = ENOTSUP;
    return NULL;
}

struct io_conn *io_accept(struct io *io, struct io_conn *listener, slice name)
{
    (void)io, (void)listener, (void)name;
    return NULL;
}

bool io_start_tls(struct io_conn *conn, const struct io_tls *tls)
{
    (void)tls;
    snprintf(conn->failure, sizeof conn->failure, "a simulated connection has no TLS");
    return false;
}

void io_send(struct io_conn *conn, slice bytes)
{
    if (conn->fd >= 0 && conn->end == IO_OPEN)
        sim_client_put(clients[conn->fd], bytes);
}

void io_turn(struct io *io, uint64_t deadline)
{
    (void)deadline;
    assert(virtual_server != NULL);
    sim_server_run(virtual_server, NS_PER_MS);
    for (size_t i = 0; i < io->count; i++) {
        struct io_conn *conn = io->conns[i];
        if (conn->fd < 0 || conn->end != IO_OPEN)
            continue;
        struct sim_client *client = clients[conn->fd];
        sim_client_pause(client, conn->paused);
        slice received = sim_client_received(client);
        bytes_add_slice(&conn->in, received);
        sim_client_consume(client, received.len);
        if (sim_client_is_closed(client))
            conn->end = IO_EOF;
    }
}

void io_shut_write(struct io_conn *conn)
{
    snprintf(conn->failure, sizeof conn->failure, "a simulated connection has no half close");
    conn->end = IO_FAILED;
}

void io_release(struct io_conn *conn)
{
    if (conn->fd >= 0)
        sim_client_close(clients[conn->fd]);
}

void io_close(struct io_conn *conn, bool reset)
{
    (void)reset;
    if (conn->fd >= 0)
        io_conn_closed(conn);
}
