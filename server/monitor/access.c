#include "server/monitor/access.h"

#include "account/auth.h"
#include "base/container_of.h"
#include "base/must.h"
#include "server/monitor/foreign_pages.h"
#include "server/monitor/view_request.h"
#include "server/monitor/http.h"

#include <midge/base64.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

/* The time after which a request tries again while another request is being verified. */
#define RETRY_NS 20000000

_Static_assert(ACCESS_DIGEST == crypto_hash_sha256_BYTES, "the digest is SHA-256");
_Static_assert((2 * OPT_HTTP_CREDENTIAL_MAX + 3) / 3 * 4 + (int)sizeof "Basic " < HTTP_AUTHORIZATION_MAX,
               "the longest credentials fit into the header");

struct credentials {
    slice user, password; /* Both point into `text`. */
    uint8_t text[HTTP_AUTHORIZATION_MAX];
};

/* The key under which wrong passwords are counted. There is one password, so all addresses share one
 * count. */
#define GUESS_COUNT_KEY "monitoring"

/* A request that needs a bcrypt check, or is delayed because of earlier wrong passwords. */
struct attempt {
    struct work work; /* Must be the first member. */
    struct monitor *monitor;
    struct http_request *request;
    void (*serve)(struct monitor *m, struct http_request *r);
    struct credentials given;
    char hash[OPT_HTTP_CREDENTIAL_MAX + 1];
    uint8_t digest[ACCESS_DIGEST];
    bool user_matches, password_matches;
};

void access_init(struct access *a)
{
    *a = (struct access){.waiting = 0};
    pthread_mutex_init(&a->lock, NULL);
}

void access_destroy(struct access *a)
{
    pthread_mutex_destroy(&a->lock);
}

/* ---- comparing ---- */

static bool parse(slice header, struct credentials *c)
{
    size_t at = sizeof "Basic " - 1, len, error_at;
    if (header.len <= at || strncasecmp((const char *)header.ptr, "Basic ", at) != 0)
        return false;
    while (at < header.len && header.ptr[at] == ' ')
        at++;
    if (!codec_base64_decode(slice_from(header, at), CODEC_BASE64_STD, c->text, &len, &error_at))
        return false;
    const uint8_t *colon = memchr(c->text, ':', len);
    if (colon == NULL)
        return false;
    c->user = slice_make(c->text, (size_t)(colon - c->text));
    c->password = slice_make(colon + 1, len - c->user.len - 1);
    return true;
}

static void digest_of(const slice *parts, size_t count, uint8_t out[ACCESS_DIGEST])
{
    crypto_hash_sha256_state state;
    crypto_hash_sha256_init(&state);
    for (size_t i = 0; i < count; i++) {
        uint64_t len = parts[i].len;
        crypto_hash_sha256_update(&state, (const uint8_t *)&len, sizeof len);
        crypto_hash_sha256_update(&state, slice_ptr(parts[i]), len);
    }
    crypto_hash_sha256_final(&state, out);
}

/* Returns whether two logins are equal. It compares digests, so that the timing does not reveal the length of
 * a matching prefix. */
static bool same_login(slice user, slice password, slice other_user, slice other_password)
{
    uint8_t a[ACCESS_DIGEST], b[ACCESS_DIGEST];
    digest_of((const slice[]){user, password}, 2, a);
    digest_of((const slice[]){other_user, other_password}, 2, b);
    return sodium_memcmp(a, b, sizeof a) == 0;
}

/* The digest covers the configured credentials too, so a reload that changes them invalidates the remembered
 * digest. */
static void login_digest(const struct options *o, const struct credentials *c, uint8_t out[ACCESS_DIGEST])
{
    digest_of((const slice[]){o->http_user, o->http_password, c->user, c->password}, 4, out);
}

static bool was_accepted(struct access *a, const uint8_t digest[ACCESS_DIGEST])
{
    pthread_mutex_lock(&a->lock);
    bool same = a->has_accepted && sodium_memcmp(a->accepted, digest, ACCESS_DIGEST) == 0;
    pthread_mutex_unlock(&a->lock);
    return same;
}

/* ---- replies ---- */

static void reply(struct http_request *r, int status, const char *sentence)
{
    struct text t;
    text_init(&t);
    text_printf(&t, "%s\n", sentence);
    http_respond(r, &(struct http_reply){
                        .status = status, .type = "text/plain; charset=utf-8", .body = text_body(&t)});
    text_free(&t);
}

/* Replies with 401. A request without credentials is not logged or counted, because browsers always send one
 * first. The Authorization header is never logged. */
static void refuse(struct monitor *m, struct http_request *r)
{
    if (r->authorization.len > 0) {
        guesses_add(&m->config.host->guesses, GUESS_COUNT_KEY, SLICE_EMPTY, http_loop(r)->now);
        log_limited(m->config.host->log, LOG_WRN,
                    "Monitoring refused a request with a wrong user or password");
    }
    reply(r, 401, "401 Unauthorized");
}

/* ---- bcrypt ---- */

static void check_credentials(struct monitor *m, struct http_request *r,
                              void (*serve)(struct monitor *m, struct http_request *r));

enum outcome { CHECK_AGAIN, WRONG, BUSY };

/* Frees the attempt and completes its request. After a success the request is checked again, because a reload
 * may have changed the password. If it has not, the remembered digest accepts the request. */
static void finish_attempt(struct attempt *t, enum outcome outcome)
{
    struct monitor *m = t->monitor;
    struct http_request *r = t->request;
    void (*serve)(struct monitor *, struct http_request *) = t->serve;
    sodium_memzero(t, sizeof *t);
    free(t);
    pthread_mutex_lock(&m->access.lock);
    m->access.waiting--;
    pthread_mutex_unlock(&m->access.lock);
    if (outcome == CHECK_AGAIN)
        check_credentials(m, r, serve);
    else if (outcome == WRONG)
        refuse(m, r);
    else
        reply(r, 503, "503 too many password checks");
}

/* [job] Verifies the password against the bcrypt hash. It runs for a wrong user too, so that the timing does
 * not reveal whether the user is right. */
static void verify(void *ctx)
{
    struct attempt *t = ctx;
    t->password_matches = auth_hash_matches(t->hash, t->given.password);
}

static void end_verifying(struct access *a, const uint8_t *accepted)
{
    pthread_mutex_lock(&a->lock);
    a->verifying = false;
    if (accepted != NULL) {
        memcpy(a->accepted, accepted, ACCESS_DIGEST);
        a->has_accepted = true;
    }
    pthread_mutex_unlock(&a->lock);
}

static void on_verified(void *ctx)
{
    struct attempt *t = ctx;
    struct net_loop *l = http_loop(t->request);
    bool right = t->user_matches && t->password_matches;
    net_enter(l);
    end_verifying(&t->monitor->access, right ? t->digest : NULL);
    finish_attempt(t, l->stopping ? BUSY : right ? CHECK_AGAIN : WRONG);
}

static bool begin_verifying(struct access *a)
{
    pthread_mutex_lock(&a->lock);
    bool idle = !a->verifying;
    a->verifying = true;
    pthread_mutex_unlock(&a->lock);
    return idle;
}

static bool step_attempt(struct work *w, struct net_loop *l)
{
    struct attempt *t = CONTAINER_OF(w, struct attempt, work);
    struct access *a = &t->monitor->access;
    if (l->stopping) {
        finish_attempt(t, BUSY);
    } else if (was_accepted(a, t->digest)) {
        finish_attempt(t, CHECK_AGAIN);
    } else if (!begin_verifying(a)) {
        stepper_add_at(&t->monitor->stepper[l->slot], w, l->now + RETRY_NS);
    } else if (env_job(l->el, &(struct env_job){.work = verify, .done = on_verified, .ctx = t}) < 0) {
        end_verifying(a, NULL);
        finish_attempt(t, BUSY);
    }
    return false;
}

static void start_attempt(struct monitor *m, struct http_request *r, const struct options *o,
                          void (*serve)(struct monitor *m, struct http_request *r))
{
    struct attempt *t = must_calloc(1, sizeof *t);
    pthread_mutex_lock(&m->access.lock);
    bool admitted = m->access.waiting < ACCESS_WAITING_MAX;
    m->access.waiting += admitted;
    pthread_mutex_unlock(&m->access.lock);
    if (!admitted) {
        free(t);
        reply(r, 503, "503 too many password checks");
        return;
    }
    t->work.step = step_attempt;
    t->monitor = m;
    t->request = r;
    t->serve = serve;
    /* This cannot fail, because the caller has parsed the same header. */
    (void)parse(r->authorization, &t->given);
    snprintf(t->hash, sizeof t->hash, "%.*s", LOG_SLICE(o->http_password));
    login_digest(o, &t->given, t->digest);
    t->user_matches = same_login(o->http_user, SLICE_EMPTY, t->given.user, SLICE_EMPTY);
    stepper_add(&m->stepper[http_loop(r)->slot], &t->work);
}

static void check_credentials(struct monitor *m, struct http_request *r,
                              void (*serve)(struct monitor *m, struct http_request *r))
{
    const struct options *o = client_settings(m->config.host)->owner;
    struct credentials given;
    uint8_t digest[ACCESS_DIGEST];
    if (o->http_password.len == 0) {
        serve(m, r);
        return;
    }
    if (!parse(r->authorization, &given)) {
        refuse(m, r);
        return;
    }
    bool hashed = accounts_is_bcrypt(o->http_password);
    login_digest(o, &given, digest);
    if (hashed ? was_accepted(&m->access, digest)
               : same_login(o->http_user, o->http_password, given.user, given.password))
        serve(m, r);
    else if (hashed)
        start_attempt(m, r, o, serve);
    else
        refuse(m, r);
}

static bool check_after_guess_delay(struct work *w, struct net_loop *l)
{
    struct attempt *t = CONTAINER_OF(w, struct attempt, work);
    if (l->stopping)
        reply(t->request, 503, "503 the server is stopping");
    else
        check_credentials(t->monitor, t->request, t->serve);
    free(t);
    return false;
}

void access_check(struct monitor *m, struct http_request *r,
                  void (*serve)(struct monitor *m, struct http_request *r))
{
    struct net_loop *l = http_loop(r);
    const char *foreign = foreign_page_refusal_reason(client_settings(m->config.host)->owner, r);
    if (foreign != NULL) {
        log_limited(m->config.host->log, LOG_WRN, "Monitoring refused a request, because %s", foreign);
        reply(r, 403, foreign);
        return;
    }
    bool waits = r->authorization.len > 0 &&
                 guesses_must_wait(&m->config.host->guesses, GUESS_COUNT_KEY, SLICE_EMPTY, l->now);
    if (!waits) {
        check_credentials(m, r, serve);
        return;
    }
    struct attempt *t = must_malloc(sizeof *t);
    *t = (struct attempt){
        .work = {.step = check_after_guess_delay}, .monitor = m, .request = r, .serve = serve};
    stepper_add_at(&m->stepper[l->slot], &t->work, l->now + GUESS_DELAY_NS);
}
