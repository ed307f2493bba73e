#include "fabric/link/peer_auth.h"

#include "base/must.h"
#include "account/auth.h"
#include "account/certmap.h"
#include "client/host.h"

#include <stdlib.h>
#include <strings.h>

/* ---- certificates ---- */

/* Returns whether a certificate's DNS name matches the host. A leading * stands for one label. */
static bool names_host(slice name, slice host)
{
    if (name.len > 1 && name.ptr[0] == '*' && name.ptr[1] == '.') {
        const uint8_t *dot = host.len == 0 ? NULL : memchr(host.ptr, '.', host.len);
        if (dot == NULL)
            return false;
        host = slice_from(host, (size_t)(dot - host.ptr));
        name = slice_from(name, 1);
    }
    return name.len == host.len && strncasecmp((const char *)name.ptr, (const char *)host.ptr, name.len) == 0;
}

static bool is_known_host(const struct peer_login *asked, slice name)
{
    size_t i = 0;
    while (i < asked->host_count && !names_host(name, asked->hosts[i]))
        i++;
    return i < asked->host_count;
}

static bool certificate_authenticates(const struct link *l, const struct peer_login *asked)
{
    slice der = l->conn.tls == NULL ? SLICE_EMPTY : net_tls_peer_der(l->conn.tls);
    struct cert_identity *id = der.len == 0 ? NULL : cert_identity_new(der);
    struct cert_candidate c;
    bool ok = false;
    for (size_t i = 0; id != NULL && !ok && cert_candidate(id, i, &c); i++)
        ok = (asked->check_hosts && c.kind == CERT_DNS && is_known_host(asked, c.text)) ||
             (asked->map_user && c.text.len > 0 && slice_eq(c.text, asked->user));
    cert_identity_free(id);
    free((void *)(uintptr_t)der.ptr);
    return ok;
}

/* ---- passwords ---- */

void peer_check_login(struct peer_check *c, const struct peer_login *asked)
{
    const struct codec_route_connect *said = &c->connect;
    if (asked->check_hosts || asked->map_user) {
        c->welcome = certificate_authenticates(c->link, asked);
    } else if (asked->user.len == 0) {
        c->welcome = true;
    } else if (accounts_is_bcrypt(asked->password) && asked->password.len < sizeof c->hash) {
        c->welcome = slice_eq(asked->user, said->user);
        memcpy(c->hash, asked->password.ptr, c->welcome ? asked->password.len : 0);
    } else {
        c->welcome = slice_eq(asked->user, said->user) && slice_eq(asked->password, said->pass);
    }
}

/* ---- the job ---- */

static void work(void *ctx)
{
    struct peer_check *c = ctx;
    c->welcome = auth_hash_matches(c->hash, c->connect.pass);
}

static void report_auth_result(struct peer_check *c)
{
    c->link->check = NULL;
    if (!c->welcome)
        guesses_add(&client_loop_of(c->loop)->host->guesses, c->link->ip, c->connect.user, c->loop->now);
    c->on_result(c->link, &c->connect, c->welcome);
    free(c);
}

static void done(void *ctx)
{
    struct peer_check *c = ctx;
    struct link *l = c->link;
    net_enter(c->loop);
    if (l == NULL) {
        free(c);
        return;
    }
    report_auth_result(c);
    net_conn_resume(&l->conn);
}

/* Returns whether a job now checks the password's hash. */
static bool start_job(struct peer_check *c)
{
    const struct env_job job = {.work = work, .done = done, .ctx = c};
    if (c->hash[0] != '\0' && env_job(c->loop->el, &job) == 0)
        return true;
    c->welcome = c->welcome && c->hash[0] == '\0'; /* If the job queue is full, the peer will try again. */
    return false;
}

static void end_delay(void *ctx)
{
    struct peer_check *c = ctx;
    if (c->link == NULL)
        free(c);
    else if (!start_job(c))
        done(c);
}

void peer_auth_cancel(struct link *l)
{
    if (l->check != NULL)
        l->check->link = NULL; /* The completion of the job or of the login delay frees the check. */
    l->check = NULL;
}

void peer_authenticate(struct link *l, slice json, void (*check_login)(struct link *l, struct peer_check *c),
                       void (*on_result)(struct link *l, const struct codec_route_connect *c, bool welcome))
{
    size_t room = 4 * json.len + 1024;
    struct peer_check *c = must_calloc(1, sizeof *c + room);
    struct codec_arena arena = codec_arena_on(c->strings, room);
    struct codec_json_error error;
    c->connect.echo = true;
    if (!codec_route_connect_read(&c->connect, json, &arena, &error)) {
        link_close(l, "Protocol Violation");
        free(c);
        return;
    }
    c->link = l;
    c->loop = l->conn.loop;
    c->on_result = on_result;
    l->check = c;
    check_login(l, c);
    struct client_loop *clients = client_loop_of(c->loop);
    c->delay = (struct login_entry){.done = end_delay, .ctx = c};
    bool waits = guesses_must_wait(&clients->host->guesses, l->ip, c->connect.user, c->loop->now);
    if (waits)
        login_queue_delay(&clients->logins, c->loop, &c->delay);
    if (waits || start_job(c))
        net_conn_park(&l->conn);
    else
        report_auth_result(c);
}
