#include "server/ocsp/ocsp_private.h"

#include "account/certmap.h"
#include "base/duration.h"
#include "base/must.h"
#include "fabric/gateway/gateways.h"
#include "fabric/leaf/leaf_nodes.h"
#include <midge/base64.h>
#include <math.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- querying responders ---- */

char *ocsp_subject(X509 *cert)
{
    char *text = cert_name_text(X509_get_subject_name(cert));
    return text != NULL ? text : must_strdup("?");
}

bool ocsp_key(X509 *cert, char key[OCSP_KEY_CHARS + 1])
{
    uint8_t hash[32] = {0};
    bool ok = X509_digest(cert, EVP_sha256(), hash, NULL) == 1;
    codec_base64_encode(slice_make(hash, sizeof hash), CODEC_BASE64_STD, (uint8_t *)key);
    key[OCSP_KEY_CHARS] = '\0';
    return ok;
}

/* Builds the URL of an OCSP GET request: "URL/" followed by the DER request in base64, with +, / and =
 * percent-encoded. Returns false if it does not fit. */
static bool make_get_url(const char *url, slice question, char to[HTTP_URL_MAX])
{
    uint8_t text[1024];
    size_t n = codec_base64_size(question.len, CODEC_BASE64_STD), base = strlen(url);
    if (n > sizeof text || base + 3 * n + 2 > HTTP_URL_MAX)
        return false;
    codec_base64_encode(question, CODEC_BASE64_STD, text);
    char *at = to + snprintf(to, HTTP_URL_MAX, "%s/", url);
    for (size_t i = 0; i < n; i++)
        at += snprintf(at, 4, strchr("+/=", text[i]) != NULL ? "%%%02X" : "%c", text[i]);
    return true;
}

enum { TIMEOUT_MAX_S = 86400, DEFAULT_SKEW_S = 30 };

static uint8_t *query_responder(struct ocsp *o, const struct ocsp_query *ask, const char *url, slice question,
                                size_t *len, char why[HTTP_ERROR_MAX])
{
    char with[HTTP_URL_MAX], base[HTTP_URL_MAX];
    size_t n = strlen(url);
    snprintf(base, sizeof base, "%.*s", (int)(n > 0 && url[n - 1] == '/' ? n - 1 : n), url);
    struct http_request q = {.env = o->env,
                             .url = base,
                             .proxies = http_proxies_from_environment(),
                             .timeout_ns = (int64_t)(fmin(ask->timeout_s, TIMEOUT_MAX_S) * 1e9),
                             .max_body = OCSP_RESPONSE_MAX};
    uint8_t *answer = NULL;
    log_dbg(o->log, "Trying OCSP responder url [%s]", url);
    if (ask->post) {
        q.content_type = "application/ocsp-request";
        q.body = question;
        answer = http_fetch(&q, len, why);
        q.content_type = NULL;
    }
    if (answer == NULL && make_get_url(base, question, with)) {
        q.url = with;
        answer = http_fetch(&q, len, why);
    }
    return answer;
}

slice ocsp_query(struct ocsp *o, const struct ocsp_query *ask, char *err, size_t err_size)
{
    slice question = ocsp_request_der(ask->cert, ask->issuer);
    char why[HTTP_ERROR_MAX] = "out of memory";
    uint8_t *answer = NULL;
    size_t len = 0;
    int asked = 0;
    for (char *url; answer == NULL && question.len > 0; free(url)) {
        url = ask->url == NULL ? ocsp_responder(ask->cert, asked) : asked == 0 ? must_strdup(ask->url) : NULL;
        if (url == NULL)
            break;
        answer = query_responder(o, ask, url, question, &len, why);
        if (answer != NULL && ask->accepts != NULL && !ask->accepts(ask->ctx, slice_make(answer, len), why)) {
            free(answer);
            answer = NULL;
        }
        asked++;
    }
    if (answer == NULL && asked == 0)
        snprintf(err, err_size, "no available ocsp servers");
    else if (answer == NULL)
        snprintf(err, err_size, "exhausted ocsp servers: %s", why);
    free((void *)(uintptr_t)question.ptr);
    return slice_make(answer, answer != NULL ? len : 0);
}

/* ---- the configuration ---- */

static char *copy_of(slice s)
{
    return s.len == 0 ? NULL : must_copy_as_string(s.ptr, s.len);
}

void ocsp_configure(struct ocsp *o, const struct options *options)
{
    free(o->url);
    free(o->store_dir);
    o->mode = options->ocsp;
    o->skew_s = options->has_ocsp_skew ? options->ocsp_skew_s : DEFAULT_SKEW_S;
    o->url = copy_of(options->ocsp_url);
    o->store_dir = copy_of(options->jetstream.store_dir);
    pthread_mutex_lock(&o->lock);
    o->generation++;
    pthread_mutex_unlock(&o->lock);
}

bool ocsp_setup_tls(struct ocsp *o, enum tls_purpose purpose, const struct opt_tls *t,
                    struct net_tls_config *config, struct net_tls_judge *judge, char *err, size_t err_size)
{
    struct net_staple *staple = NULL;
    bool may_staple = purpose != TLS_OF_LEAFS && purpose != TLS_OF_HUBS && purpose != TLS_OF_RESOLVER;
    bool peers = purpose == TLS_OF_ROUTES || purpose == TLS_OF_GATEWAYS;
    if (o == NULL)
        return true;
    if (may_staple && t->cert_count > 0 && !staple_new(o, purpose, t, &staple, err, err_size)) {
        if (o->loop == NULL)
            return false;
        /* During a reload, the server continues without the staple. */
        log_wrn(o->log, "Can't restart OCSP features: %s", err);
    }
    config->staple = staple; /* The caller owns this reference. */
    /* Routes and gateways that staple also check their peers' staples, in place of ocsp_peer verification. */
    bool staples = peers && staple != NULL;
    bool verifies_peers = purpose != TLS_OF_MONITORING && t->ocsp_peer.verify;
    if (staples || verifies_peers) {
        peer_verifier_new(o, purpose, &t->ocsp_peer, staples, judge);
        config->judge = judge;
    }
    return true;
}

/* ---- lifecycle ---- */

struct ocsp *ocsp_new(const struct ocsp_config *config)
{
    struct client_host *h = config->info->host;
    struct ocsp *o = must_calloc(1, sizeof *o);
    struct ocsp_cache *cache = ocsp_cache_new(h->env, h->log);
    o->config = *config;
    o->env = h->env;
    o->log = h->log;
    o->cache = cache;
    pthread_mutex_init(&o->lock, NULL);
    return o;
}

void ocsp_free(struct ocsp *o)
{
    if (o == NULL)
        return;
    staples_free(o);
    ocsp_cache_save(o->cache);
    ocsp_cache_free(o->cache);
    pthread_mutex_destroy(&o->lock);
    free(o->url);
    free(o->store_dir);
    free(o);
}

static bool verifies_peers(const struct opt_tls *t)
{
    return t != NULL && t->ocsp_peer.verify;
}

static bool any_tls_verifies_peers(const struct options *o)
{
    bool yes = verifies_peers(o->tls) || verifies_peers(o->websocket.l.tls) ||
               verifies_peers(o->mqtt.l.tls) || verifies_peers(o->leafnodes.tls) ||
               verifies_peers(o->cluster.tls) || verifies_peers(o->gateway.tls) ||
               verifies_peers(o->operator.resolver.tls);
    for (size_t i = 0; !yes && i < o->gateway.remote_count; i++)
        yes = verifies_peers(o->gateway.remotes[i].tls_block);
    for (size_t i = 0; !yes && i < o->leafnodes.remote_count; i++)
        yes = verifies_peers(o->leafnodes.remotes[i].tls_block);
    return yes;
}

void ocsp_commit(struct ocsp *o, const struct options *in_force)
{
    staples_commit(o, in_force != NULL);
    if (in_force == NULL)
        return;
    bool on = any_tls_verifies_peers(in_force);
    ocsp_cache_use(o->cache, on ? &in_force->ocsp_cache : NULL);
    atomic_store(&o->save_ns, duration_times(NS_PER_SECOND, in_force->ocsp_cache.save_s));
    if (on)
        log_inf(o->log, "OCSP peer cache online, type [%s]", in_force->ocsp_cache.none ? "none" : "local");
}

/* ---- on the first loop ---- */

static void save(void *ctx)
{
    struct ocsp *o = ctx;
    ocsp_cache_save(o->cache);
}

static void saved(void *ctx)
{
    struct ocsp *o = ctx;
    atomic_store(&o->saving, false);
}

static void on_save_timer(void *ctx)
{
    struct ocsp *o = ctx;
    const struct env_job job = {.work = save, .done = saved, .ctx = o, .disk = true};
    if (ocsp_cache_is_on(o->cache) && !atomic_exchange(&o->saving, true) && env_job(o->loop->el, &job) < 0)
        atomic_store(&o->saving, false);
    net_arm(o->loop, &o->save_timer, o->loop->now + atomic_load(&o->save_ns), on_save_timer, o);
}

void ocsp_start(struct ocsp *o, struct net_loop *loop)
{
    pthread_mutex_lock(&o->lock);
    o->loop = loop;
    pthread_mutex_unlock(&o->lock);
    staples_arm(o);
    net_arm(loop, &o->save_timer, loop->now + atomic_load(&o->save_ns), on_save_timer, o);
}

void ocsp_stop(struct ocsp *o)
{
    if (o->loop == NULL)
        return;
    net_disarm(o->loop, &o->staple_timer);
    net_disarm(o->loop, &o->save_timer);
}

bool ocsp_counts(struct ocsp *o, struct ocsp_cache_counts *counts)
{
    if (!ocsp_cache_is_on(o->cache))
        return false;
    *counts = ocsp_cache_counts(o->cache);
    return true;
}
