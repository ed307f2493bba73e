/* OCSP stapling for the server's own certificates. The status is fetched when a TLS context is created, and
 * renewed after half of its remaining validity. */
#include "server/ocsp/ocsp_private.h"

#include "base/duration.h"
#include "net/pem.h"

#include "base/make_path.h"
#include "base/must.h"
#include "base/time_text.h"
#include <errno.h>
#include <fcntl.h>
#include <midge/duration.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    TIMEOUT_S = 30,
    EXPIRED_RENEWAL_S = 120,        /* The renewal delay if the response has already expired. */
    NO_EXPIRY_RENEWAL_S = 24 * 3600 /* The renewal delay if the response has no NextUpdate time. */
};

struct staple_watch {
    struct staple_watch *next;
    struct ocsp *owner;
    struct net_staple *staple;
    X509 *cert, *issuer;
    char *file, *url;
    char path[DISK_PATH_MAX]; /* The file in which the response is saved, or empty if it is not saved. */
    enum tls_purpose purpose;
    uint64_t generation;
    bool ends;   /* The server shuts down if the certificate's status is not "good". */
    int64_t due; /* The monotonic time of the next renewal in ns, or 0 for none. */
    bool busy, over;
    struct ocsp_response answer;
    bool failed;
    char err[OCSP_ERROR_MAX + HTTP_ERROR_MAX + 64];
};

static void free_watch(struct staple_watch *w)
{
    if (w == NULL)
        return;
    net_staple_drop(w->staple);
    X509_free(w->cert);
    X509_free(w->issuer);
    free(w->file);
    free(w->url);
    free(w);
}

/* ---- the certificate and its issuer ---- */

static bool has_signed(X509 *issuer, X509 *cert)
{
    ERR_set_mark();
    bool yes = X509_verify(cert, X509_get0_pubkey(issuer)) == 1;
    ERR_pop_to_mark();
    return yes;
}

/* Returns the certificate's issuer from `ca_file`, or from the system's CAs without a file. The caller frees
 * it. Returns NULL if none is found. */
static X509 *find_authority(X509 *cert, slice ca_file)
{
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    X509 *found = NULL;
    bool ok = store != NULL && ctx != NULL &&
              (ca_file.len > 0 ? X509_STORE_load_file(store, (const char *)ca_file.ptr)
                               : X509_STORE_set_default_paths(store)) == 1 &&
              X509_STORE_CTX_init(ctx, store, cert, NULL) == 1;
    STACK_OF(X509) *named = ok ? X509_STORE_CTX_get1_certs(ctx, X509_get_issuer_name(cert)) : NULL;
    for (int i = 0; found == NULL && i < sk_X509_num(named); i++) {
        if (has_signed(sk_X509_value(named, i), cert)) {
            found = sk_X509_value(named, i);
            X509_up_ref(found);
        }
    }
    sk_X509_pop_free(named, X509_free);
    X509_STORE_CTX_free(ctx);
    X509_STORE_free(store);
    ERR_clear_error();
    return found;
}

/* Reads the server's certificate from its file. The issuer is the file's second certificate, or is looked up
 * among the CAs if there is no second one. Returns false if the file has no certificate. */
static bool read_certificates(struct staple_watch *w, const struct opt_tls *t, char *err, size_t err_size)
{
    BIO *in = pem_of_file(w->file);
    w->cert = in == NULL ? NULL : PEM_read_bio_X509(in, NULL, NULL, NULL);
    w->issuer = w->cert == NULL ? NULL : PEM_read_bio_X509(in, NULL, NULL, NULL);
    BIO_free(in);
    ERR_clear_error();
    if (w->cert == NULL) {
        snprintf(err, err_size, "no certificate found");
        return false;
    }
    if (w->issuer == NULL) {
        w->issuer = find_authority(w->cert, t->ca_file);
    } else if (!has_signed(w->issuer, w->cert)) {
        X509_free(w->issuer);
        w->issuer = NULL;
    }
    return true;
}

static bool check_issuer(struct staple_watch *w, char *err, size_t err_size)
{
    if (w->issuer == NULL) {
        snprintf(err, err_size, "no issuers found");
        return false;
    }
    if (X509_check_ca(w->issuer) != 0)
        return true;
    char *name = ocsp_subject(w->issuer);
    snprintf(err, err_size, "%s invalid ca basic constraints: is not ca", name);
    free(name);
    return false;
}

/* ---- obtaining the status: from the disk, or else from the responder ---- */

static void set_response_path(struct staple_watch *w, const char *store_dir)
{
    uint8_t hash[32];
    if (store_dir == NULL || strlen(store_dir) > DISK_PATH_MAX - 128 ||
        X509_digest(w->cert, EVP_sha256(), hash, NULL) != 1)
        return;
    char *at = w->path + snprintf(w->path, sizeof w->path, "%s/ocsp/", store_dir);
    for (size_t i = 0; i < sizeof hash; i++)
        at += snprintf(at, 3, "%02x", hash[i]);
}

static int64_t unix_now(const struct staple_watch *w)
{
    return env_wall_ns(w->owner->env) / NS_PER_SECOND;
}

/* Returns whether the response is valid now. The responder's clock may be ahead, but an expired response is
 * never stapled. */
static bool is_response_valid_now(const struct staple_watch *w, const struct ocsp_response *a)
{
    const int64_t now = unix_now(w), skew = w->owner->skew_s;
    return (a->until == 0 || a->until >= now) && a->since <= now + skew;
}

static bool load_saved_response(struct staple_watch *w)
{
    uint8_t *der = malloc(OCSP_RESPONSE_MAX);
    int fd = w->path[0] == '\0' || der == NULL ? -1 : open(w->path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? 0 : read(fd, der, OCSP_RESPONSE_MAX);
    slice answer = slice_make(der, n > 0 ? (size_t)n : 0);
    bool ok = n > 0 && ocsp_read(answer, w->cert, w->issuer, &w->answer, w->err) == OCSP_OK &&
              is_response_valid_now(w, &w->answer) && net_staple_set(w->staple, answer);
    if (fd >= 0)
        close(fd);
    free(der);
    return ok;
}

static bool save_response(struct staple_watch *w, slice answer)
{
    char tmp[DISK_PATH_MAX + 32], dir[DISK_PATH_MAX];
    if (w->path[0] == '\0')
        return true;
    snprintf(dir, sizeof dir, "%.*s", (int)(strrchr(w->path, '/') - w->path), w->path);
    snprintf(tmp, sizeof tmp, "%s/tmp-cert-statusXXXXXX", dir);
    int fd = make_path(dir, 0750) ? mkostemp(tmp, O_CLOEXEC) : -1;
    bool ok = fd >= 0 && write(fd, answer.ptr, answer.len) == (ssize_t)answer.len;
    ok = fd >= 0 && close(fd) == 0 && ok && rename(tmp, w->path) == 0;
    if (!ok) {
        snprintf(w->err, sizeof w->err, "failed to write ocsp status: %s", strerror(errno));
        if (fd >= 0)
            unlink(tmp);
    }
    return ok;
}

struct candidate {
    const struct staple_watch *watch;
    struct ocsp_response response; /* set by can_be_stapled */
};

static bool can_be_stapled(void *ctx, slice der, char why[HTTP_ERROR_MAX])
{
    struct candidate *c = ctx;
    const struct staple_watch *w = c->watch;
    char fault[OCSP_ERROR_MAX], time[TIME_TEXT_MAX], now[TIME_TEXT_MAX];
    if (ocsp_read(der, w->cert, w->issuer, &c->response, fault) != OCSP_OK) {
        snprintf(why, HTTP_ERROR_MAX, "failed to get remote status: %s", fault);
        return false;
    }
    if (is_response_valid_now(w, &c->response))
        return true;
    const bool past = c->response.since <= unix_now(w);
    time_text(duration_times(NS_PER_SECOND, past ? c->response.until : c->response.since), time);
    time_text(unix_now(w) * NS_PER_SECOND, now);
    snprintf(why, HTTP_ERROR_MAX, "invalid ocsp %s time: %s (now %s)",
             past ? "NextUpdate, is past" : "ThisUpdate, is future", time, now);
    return false;
}

/* [job, or before the loops run] */
static bool fetch(struct staple_watch *w)
{
    struct candidate c = {.watch = w};
    const struct ocsp_query ask = {w->cert, w->issuer, w->url, TIMEOUT_S, true, can_be_stapled, &c};
    slice answer = ocsp_query(w->owner, &ask, w->err, sizeof w->err);
    if (answer.ptr == NULL)
        return false;
    bool ok = save_response(w, answer);
    if (ok) {
        ok = net_staple_set(w->staple, answer);
        w->answer = c.response;
    }
    free((void *)(uintptr_t)answer.ptr);
    return ok;
}

/* ---- renewal ---- */

static int64_t renewal_delay(const struct staple_watch *w)
{
    int64_t left = w->answer.until - unix_now(w);
    return duration_times(NS_PER_SECOND, w->answer.until == 0 ? NO_EXPIRY_RENEWAL_S
                                         : left < 0           ? EXPIRED_RENEWAL_S
                                                              : left / 2 + 1);
}

/* Logs the result of a status check, and sets the time of the next one. A status other than "good" ends the
 * renewals, and may shut the server down. `how` starts the log line: "Found" or "Received". */
static void apply_status(struct staple_watch *w, const char *how)
{
    struct ocsp *o = w->owner;
    char until[TIME_TEXT_MAX] = "", wait[CODEC_DURATION_TEXT];
    const char *kind = ocsp_kind(w->purpose), *at = strcmp(how, "Found") == 0 ? " at" : "";
    w->due = env_mono_ns(o->env) + renewal_delay(w);
    codec_duration_text(renewal_delay(w), wait);
    if (w->failed) {
        log_err(o->log, "Bad OCSP status update for certificate '%s': %s, trying again in %s", w->file,
                w->err, wait);
        return;
    }
    if (w->answer.status == OCSP_GOOD) {
        time_text(w->answer.until * NS_PER_SECOND, until);
        log_inf(o->log,
                "%s OCSP status for %s certificate%s '%s': good, next update %s, checking again in %s", how,
                kind, at, w->file, until, wait);
        return;
    }
    log_err(o->log, "%s OCSP status for %s certificate%s '%s': %s", how, kind, at, w->file,
            ocsp_status_text(w->answer.status));
    w->due = 0;
    if (w->ends)
        o->config.revoked(o->config.ctx);
}

static void work(void *ctx)
{
    struct staple_watch *w = ctx;
    w->failed = !fetch(w);
}

static void done(void *ctx)
{
    struct staple_watch *w = ctx;
    struct ocsp *o = w->owner;
    pthread_mutex_lock(&o->lock);
    w->busy = false;
    bool over = w->over;
    if (!over)
        apply_status(w, "Received");
    pthread_mutex_unlock(&o->lock);
    if (over)
        free_watch(w);
    else
        staples_arm(o);
}

static void on_due(void *ctx)
{
    struct ocsp *o = ctx;
    pthread_mutex_lock(&o->lock);
    for (struct staple_watch *w = o->watches; w != NULL; w = w->next) {
        const struct env_job job = {.work = work, .done = done, .ctx = w, .waits = true};
        if (w->busy || w->due == 0 || w->due > o->loop->now)
            continue;
        w->busy = env_job(o->loop->el, &job) == 0;
        if (!w->busy)
            w->due = o->loop->now + NS_PER_SECOND;
    }
    pthread_mutex_unlock(&o->lock);
    staples_arm(o);
}

void staples_arm(struct ocsp *o)
{
    int64_t next = 0;
    pthread_mutex_lock(&o->lock);
    for (const struct staple_watch *w = o->watches; w != NULL; w = w->next) {
        if (!w->busy && w->due != 0 && (next == 0 || w->due < next))
            next = w->due;
    }
    pthread_mutex_unlock(&o->lock);
    if (next != 0 && !o->loop->stopping)
        net_arm(o->loop, &o->staple_timer, next, on_due, o);
}

/* ---- creating and dropping staples ---- */

/* Returns whether this certificate must be stapled, and sets w->ends. */
static bool is_wanted(struct ocsp *o, struct staple_watch *w)
{
    bool must = ocsp_must_staple(w->cert);
    if (o->mode == OPT_OCSP_NEVER && must)
        log_wrn(o->log, "Certificate at '%s' has MustStaple but OCSP is disabled", w->file);
    w->ends = o->mode == OPT_OCSP_ALWAYS || (o->mode == OPT_OCSP_MUST && must);
    return o->mode == OPT_OCSP_ALWAYS || (must && o->mode != OPT_OCSP_NEVER);
}

/* Returns a reference to the existing staple of this certificate, or NULL. The monitoring port shares the
 * staple of the client port in this way. */
static struct net_staple *find_same(struct ocsp *o, X509 *cert)
{
    struct net_staple *found = NULL;
    pthread_mutex_lock(&o->lock);
    for (const struct staple_watch *w = o->watches; w != NULL && found == NULL; w = w->next) {
        if (X509_cmp(w->cert, cert) == 0)
            found = net_staple_ref(w->staple);
    }
    pthread_mutex_unlock(&o->lock);
    return found;
}

/* Obtains the first status of a certificate. Returns false, with a message in `err`, if there is none or the
 * server may not run with it. */
static bool begin(struct staple_watch *w, char *err, size_t err_size)
{
    if (!check_issuer(w, err, err_size))
        return false;
    set_response_path(w, w->owner->store_dir);
    if (!load_saved_response(w) && !fetch(w)) {
        snprintf(err, err_size, "bad OCSP status update for certificate at '%s': %s", w->file, w->err);
        return false;
    }
    if (w->answer.status != OCSP_GOOD && w->ends) {
        snprintf(err, err_size, "found existing OCSP status for certificate at '%s': %s", w->file,
                 ocsp_status_text(w->answer.status));
        return false;
    }
    return true;
}

static void start_watch(struct ocsp *o, struct staple_watch *w)
{
    log_inf(o->log, "OCSP Stapling enabled for %s connections", ocsp_kind(w->purpose));
    apply_status(w, "Found");
    pthread_mutex_lock(&o->lock);
    w->generation = o->generation;
    w->next = o->watches;
    o->watches = w;
    pthread_mutex_unlock(&o->lock);
}

bool staple_new(struct ocsp *o, enum tls_purpose purpose, const struct opt_tls *t, struct net_staple **out,
                char *err, size_t err_size)
{
    struct staple_watch *w = must_calloc(1, sizeof *w);
    *out = NULL;
    w->staple = net_staple_new();
    w->owner = o;
    w->purpose = purpose;
    w->file = must_copy_as_string(t->certs[0].cert_file.ptr, t->certs[0].cert_file.len);
    w->url = o->url == NULL ? NULL : must_strdup(o->url);
    bool ok = read_certificates(w, t, err, err_size);
    if (ok && purpose == TLS_OF_MONITORING) {
        *out = find_same(o, w->cert);
    } else if (ok && is_wanted(o, w)) {
        ok = begin(w, err, err_size);
        if (ok) {
            *out = net_staple_ref(w->staple);
            start_watch(o, w);
            return true;
        }
    }
    free_watch(w);
    return ok;
}

static void run_arm(struct net_task *task, struct net_loop *)
{
    struct arm_task {
        struct net_task task;
        struct ocsp *o;
    } *t = (void *)task;
    staples_arm(t->o);
    free(t);
}

static void arm_soon(struct ocsp *o)
{
    if (o->loop == NULL)
        return;
    struct arm_task {
        struct net_task task;
        struct ocsp *o;
    } *t = must_malloc(sizeof *t);
    t->task = (struct net_task){.fn = run_arm};
    t->o = o;
    net_post(o->loop, &t->task);
}

static void drop(struct ocsp *o, enum tls_purpose purpose,
                 bool (*is_over)(const struct ocsp *o, const struct staple_watch *w,
                                 enum tls_purpose purpose))
{
    pthread_mutex_lock(&o->lock);
    for (struct staple_watch **at = &o->watches, *w; (w = *at) != NULL;) {
        if (!is_over(o, w, purpose)) {
            at = &w->next;
            continue;
        }
        *at = w->next;
        w->over = true;
        if (!w->busy)
            free_watch(w);
    }
    pthread_mutex_unlock(&o->lock);
}

static bool is_replaced(const struct ocsp *o, const struct staple_watch *w, enum tls_purpose purpose)
{
    return w->purpose == purpose && w->generation < o->generation;
}

static bool is_new(const struct ocsp *o, const struct staple_watch *w, enum tls_purpose)
{
    return w->generation == o->generation;
}

static bool is_any(const struct ocsp *, const struct staple_watch *, enum tls_purpose)
{
    return true;
}

void staples_commit(struct ocsp *o, bool in_force)
{
    drop(o, TLS_OF_CLIENTS, in_force ? is_replaced : is_new);
    arm_soon(o);
}

void ocsp_replaced(struct ocsp *o, enum tls_purpose purpose)
{
    drop(o, purpose, is_replaced);
    arm_soon(o);
}

void staples_free(struct ocsp *o)
{
    drop(o, TLS_OF_CLIENTS, is_any);
}
