#include "base/arena.h"
#include "base/array.h"
#include "base/url.h"
#include "net/http_head.h"
#include "server/s3/s3_private.h"

#include <inttypes.h>
#include <midge/base64.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <sodium.h>
#include <strings.h>
#include <time.h>

#define TIMEOUT      (10 * NS_PER_SECOND)
#define RENEW_BEFORE (900 * NS_PER_SECOND)
#define RENEW_APART  (10 * NS_PER_SECOND)
#define PAUSE_NS     50000000L /* before the second attempt */

enum {
    /* Network buffers can hide the progress of up to BUFFERED bytes of an upload. The stall timeout is
     * extended by the time that those bytes take at SLOWEST_RATE bytes per second. */
    BUFFERED = 2 << 20,
    SLOWEST_RATE = 16 << 10,
    ATTEMPTS = 3,
    IDLE_MAX = 16,
    REPLY_MAX = 8 << 20,
    PAGES_MAX = 100000,
    NAME_LEN_MAX = 255
};

struct s3 {
    struct bucket base;
    struct arena *arena;
    struct s3_config config; /* with its region filled in */
    bool secure;
    slice host;   /* with its port */
    slice root;   /* the bucket's path, without a final slash */
    slice prefix; /* empty, or with a final slash */
    atomic_bool cancelled, needs_md5, refuses_conditions, is_google;
    _Atomic int64_t clock_offset; /* the server's clock minus ours */

    pthread_mutex_t lock; /* Guards the members below. */
    struct net_tls_context *tls;
    struct s3_credentials credentials; /* `expires` is 0 while there are none */
    int64_t renewed_at;
    bool refused; /* The S3 server has refused the credentials, so the next call fetches them again. */
    struct http_connection *idle[IDLE_MAX];
    size_t idle_count;
};

struct call {
    const char *method;
    const char *key; /* NULL for a listing */
    slice query, body;
    char range[48], md5[25]; /* values of headers, or empty */
    size_t expected;         /* The most bytes of object data that the reply should have. */
    bool if_absent;

    char redirected_to[HTTP_HOST_MAX + 8]; /* a host with its port, or empty */
    char sha256[S3_HASH_TEXT];
    struct byte_buf path, url;
    struct http_response reply;
    char code[64];     /* The error code in the reply's XML, or empty. */
    bool is_transient; /* An attempt has failed without a complete reply, and a retry may succeed. */
};

/* ---- what the threads share ---- */

static int64_t server_time(struct s3 *s)
{
    return env_wall_ns(s->config.env) + atomic_load(&s->clock_offset);
}

/* Renews credentials some time before they expire, and keeps the old ones while that fails. */
static bool get_credentials(struct s3 *s, struct s3_credentials *out, bool *is_transient,
                            struct bucket_error *e)
{
    struct s3_credentials fresh;
    int64_t now = env_mono_ns(s->config.env), wall = server_time(s);
    pthread_mutex_lock(&s->lock);
    *out = s->credentials;
    bool valid = wall < out->expires;
    bool renews =
        !valid || s->refused || (wall > out->expires - RENEW_BEFORE && now - s->renewed_at >= RENEW_APART);
    s->refused = false;
    s->renewed_at = renews ? now : s->renewed_at;
    pthread_mutex_unlock(&s->lock);
    if (!renews || !s3_credentials_fetch(&s->config, &s->cancelled, &fresh, is_transient, e))
        return valid;
    pthread_mutex_lock(&s->lock);
    *out = s->credentials = fresh;
    pthread_mutex_unlock(&s->lock);
    return true;
}

static void mark_credentials_refused(struct s3 *s)
{
    pthread_mutex_lock(&s->lock);
    s->refused = true;
    pthread_mutex_unlock(&s->lock);
}

static bool send_on_any_connection(struct s3 *s, bool elsewhere, struct http_request *request,
                                   struct http_response *reply, char why[HTTP_ERROR_MAX])
{
    const struct net_tls_config tls = {
        .dials = true, .ca_file = s->config.ca_file.len > 0 ? (const char *)s->config.ca_file.ptr : NULL};
    pthread_mutex_lock(&s->lock);
    if (s->secure && s->tls == NULL)
        s->tls = net_tls_context_new(&tls, why, HTTP_ERROR_MAX);
    request->tls = s->tls;
    struct http_connection *c =
        !elsewhere && s->idle_count > 0 ? s->idle[--s->idle_count] : http_connection_new();
    pthread_mutex_unlock(&s->lock);
    bool ok = c != NULL && (!s->secure || request->tls != NULL) && http_call(c, request, reply, why);
    pthread_mutex_lock(&s->lock);
    bool kept = ok && !elsewhere && s->idle_count < IDLE_MAX;
    if (kept)
        s->idle[s->idle_count++] = c;
    pthread_mutex_unlock(&s->lock);
    http_connection_free(kept ? NULL : c);
    return ok;
}

/* ---- calls ---- */

static bool fail(const struct s3 *s, const struct call *c, const char *why, struct bucket_error *e)
{
    return bucket_fail(e, "%s (%s %.*s%.*s)", why, c->method, S3_TEXT(s->host), S3_TEXT(buf_view(&c->path)));
}

/* Returns true if the server has replied, with any status. */
static bool attempt(struct s3 *s, struct call *c, struct bucket_error *e)
{
    char why[HTTP_ERROR_MAX] = "out of memory";
    struct s3_credentials credentials;
    struct byte_buf headers = {0};
    free(c->reply.body.ptr);
    c->reply = (struct http_response){0};
    c->code[0] = '\0';
    if (!get_credentials(s, &credentials, &c->is_transient, e))
        return false;
    const char *type = strcmp(c->method, "PUT") == 0 ? "application/octet-stream" : NULL;
    bool elsewhere = c->redirected_to[0] != '\0';
    slice host = elsewhere ? slice_str(c->redirected_to) : s->host;
    c->url.len = 0;
    s3_printf(&c->url, "%s://%.*s%.*s%s%.*s", s->secure ? "https" : "http", S3_TEXT(host),
              S3_TEXT(buf_view(&c->path)), c->query.len > 0 ? "?" : "", S3_TEXT(c->query));
    s3_sign(
        &(struct s3_signed){
            c->method, host, buf_view(&c->path), c->query, c->sha256, s->config.region, server_time(s),
            slice_str(c->range), slice_str(c->md5), type != NULL ? slice_str(type) : SLICE_EMPTY, c->body.len,
            c->if_absent ? SLICE_LIT("*") : SLICE_EMPTY, type != NULL ? s->config.encryption : SLICE_EMPTY,
            type != NULL ? s->config.kms_key_id : SLICE_EMPTY, c->if_absent && atomic_load(&s->is_google)},
        &credentials, &headers);
    struct http_request request = {
        .env = s->config.env,
        .url = (const char *)c->url.ptr,
        .proxies = s->config.proxies,
        .content_type = type,
        .body = c->body,
        .timeout_ns = TIMEOUT,
        .stall_ns = TIMEOUT + (int64_t)((c->body.len < BUFFERED ? c->body.len : BUFFERED) / SLOWEST_RATE) *
                                  NS_PER_SECOND,
        .max_body = c->expected + REPLY_MAX,
        .cancelled = &s->cancelled,
        .method = c->method,
        .headers = buf_view(&headers)};
    bool ok = !headers.failed && !c->url.failed && !c->path.failed &&
              send_on_any_connection(s, elsewhere, &request, &c->reply, why);
    buf_free(&headers);
    c->is_transient = c->reply.is_broken;
    /* Google is recognized by its reply, because a private endpoint can have any host name. */
    if (c->reply.is_from_google)
        atomic_store(&s->is_google, true);
    if (!ok)
        c->reply.status = 0;
    return ok || fail(s, c, why, e);
}

static bool adjust_clock(struct s3 *s, const char *date)
{
    struct tm tm = {0};
    if (strptime(date, "%a, %d %b %Y %H:%M:%S GMT", &tm) == NULL || tm.tm_year < 100 || tm.tm_year > 300)
        return false;
    atomic_store(&s->clock_offset, (int64_t)timegm(&tm) * NS_PER_SECOND - env_wall_ns(s->config.env));
    return true;
}

/* AWS redirects the requests for a new bucket. The next attempt is signed for the other host and path. */
static bool redirect(const struct s3 *s, struct call *c)
{
    struct http_url to;
    struct codec_out out = codec_out_on(c->redirected_to, sizeof c->redirected_to - 1);
    if (c->reply.location[0] == '\0' || http_url_parse(buf_view(&c->url), &to) != NULL ||
        http_url_resolve(&to, slice_str(c->reply.location)) != NULL || to.tls != s->secure)
        return false;
    memset(c->redirected_to, 0, sizeof c->redirected_to);
    http_put_authority(&out, slice_str(to.host), to.port_given ? to.port : 0);
    c->path.len = 0;
    s3_printf(&c->path, "%.*s", (int)strcspn(to.target, "?"), to.target);
    return true;
}

/* Stores have no common code for a full bucket. Garage says it only in the message. */
static bool is_full(const struct call *c)
{
    char message[256];
    (void)s3_xml_text(codec_out_slice(&c->reply.body), "Message", message, sizeof message);
    return c->reply.status == 507 || (c->reply.status != 429 && strcasestr(c->code, "Quota") != NULL) ||
           strstr(c->code, "StorageFull") != NULL || strstr(message, "quota is reached") != NULL ||
           strstr(message, "storage cap exceeded") != NULL;
}

/* Handles an error reply: corrects the clock offset, follows a redirect, or marks the credentials for
 * renewal. Returns whether another attempt may succeed. */
static bool prepare_retry(struct s3 *s, struct call *c)
{
    unsigned status = c->reply.status;
    bool expired = strcmp(c->code, "ExpiredToken") == 0;
    if (strcmp(c->code, "RequestTimeTooSkewed") == 0)
        return adjust_clock(s, c->reply.date);
    if (status == 307)
        return redirect(s, c);
    if (is_full(c))
        return false;
    if (expired || status == 401 || status == 403)
        mark_credentials_refused(s);
    return expired || (status == 409 && c->if_absent) || s3_error_is_transient(status, c->code);
}

/* Describes an error reply in `e`, and returns false. It does not quote the reply's message, which can
 * contain the request's credentials. */
static bool describe_error_reply(const struct s3 *s, const struct call *c, struct bucket_error *e)
{
    char why[256], region[64];
    const char *hint = strcmp(c->code, "SignatureDoesNotMatch") == 0          ? ", check the secret key"
                       : strcmp(c->code, "AuthorizationHeaderMalformed") == 0 ? ", check the region"
                       : is_full(c)                                           ? ", the bucket is full"
                       : c->reply.status == 403 ? ", check the keys and their permissions"
                                                : "";
    if (!s3_xml_text(codec_out_slice(&c->reply.body), "Region", region, sizeof region))
        snprintf(region, sizeof region, "%s", c->reply.bucket_region);
    bool elsewhere = region[0] != '\0' && !slice_eq_str(s->config.region, region);
    snprintf(why, sizeof why, "status %u %s%s%s", c->reply.status, c->code,
             elsewhere ? ", the bucket is in the region " : hint, elsewhere ? region : "");
    fail(s, c, why, e);
    e->full = is_full(c);
    return false;
}

/* Returns whether a reply reports success. Otherwise it sets the call's code. */
static bool has_succeeded(struct call *c)
{
    if (c->reply.status == 200 && strcmp(c->method, "PUT") == 0 &&
        s3_xml_text(codec_out_slice(&c->reply.body), "Code", c->code, sizeof c->code))
        c->reply.status = 500; /* The store has failed after it had sent the status. */
    if (c->reply.status / 100 == 2)
        return true;
    (void)s3_xml_text(codec_out_slice(&c->reply.body), "Code", c->code, sizeof c->code);
    return false;
}

static bool attempt_until_final(struct s3 *s, struct call *c, struct bucket_error *e)
{
    int64_t began = env_mono_ns(s->config.env);
    for (long attempts = 1;; attempts++) {
        bool has_reply = attempt(s, c, e);
        if (has_reply && has_succeeded(c))
            return true;
        bool may_succeed = has_reply ? prepare_retry(s, c) : c->is_transient;
        if (!may_succeed || attempts == ATTEMPTS || atomic_load(&s->cancelled) ||
            (s->config.caller_retries && env_mono_ns(s->config.env) - began > TIMEOUT))
            return has_reply && describe_error_reply(s, c, e);
        nanosleep(&(struct timespec){.tv_nsec = attempts * attempts * PAUSE_NS + (long)(began % PAUSE_NS)},
                  NULL);
    }
}

/* Returns true for a status of 2xx. The caller frees the reply's body in any case. */
static bool perform(struct s3 *s, struct call *c, struct bucket_error *e)
{
    s3_sha256(c->body, c->sha256);
    s3_printf(&c->path, "%.*s/", S3_TEXT(s->root));
    if (c->key != NULL) {
        s3_put_encoded(&c->path, s->prefix, true);
        s3_put_encoded(&c->path, slice_str(c->key), true);
    }
    bool ok = attempt_until_final(s, c, e);
    buf_free(&c->path);
    buf_free(&c->url);
    return ok;
}

/* ---- the bucket ---- */

struct put_result {
    unsigned status; /* 0: there was no whole reply */
    bool may_need_md5, rejects_condition;
};

static struct put_result put_object(struct s3 *s, const char *key, slice bytes, bool if_absent, bool with_md5,
                                    struct bucket_error *e)
{
    struct call c = {.method = "PUT", .key = key, .body = bytes, .if_absent = if_absent};
    uint8_t md5[16];
    /* A FIPS library has no MD5. */
    if (with_md5 && EVP_Digest(slice_ptr(bytes), bytes.len, md5, NULL, EVP_md5(), NULL) == 1)
        codec_base64_encode(slice_make(md5, sizeof md5), CODEC_BASE64_STD, (uint8_t *)c.md5);
    bool is_refused = !perform(s, &c, e) && !is_full(&c) && !s3_error_is_transient(c.reply.status, c.code);
    const struct put_result result = {
        c.reply.status, is_refused && c.reply.status == 400 && !with_md5,
        is_refused && s3_error_rejects_condition(c.reply.status, c.code, codec_out_slice(&c.reply.body))};
    free(c.reply.body.ptr);
    return result;
}

/* Uploads an object. The signed SHA-256 protects the body already, and MD5 is expensive, so Content-MD5 is
 * sent only to a bucket that requires it, such as one with Object Lock. */
static struct put_result put_with_checksum(struct s3 *s, const char *key, slice bytes, bool if_absent,
                                           struct bucket_error *e)
{
    struct put_result result = put_object(s, key, bytes, if_absent, atomic_load(&s->needs_md5), e);
    if (result.may_need_md5) {
        result = put_object(s, key, bytes, if_absent, true, e);
        atomic_store(&s->needs_md5, result.status / 100 == 2);
    }
    return result;
}

static bool s3_put(struct bucket *b, const char *key, slice bytes, struct bucket_error *e)
{
    return put_with_checksum((struct s3 *)b, key, bytes, false, e).status / 100 == 2;
}

/* Writes an object only if it does not exist. Some stores ignore that condition. If a store rejects it, the
 * write is repeated unconditionally, but never after any other failure. */
static bool s3_create(struct bucket *b, const char *key, slice bytes, struct bucket_error *e)
{
    struct s3 *s = (struct s3 *)b;
    if (!atomic_load(&s->refuses_conditions)) {
        const struct put_result result = put_with_checksum(s, key, bytes, true, e);
        if (!result.rejects_condition)
            return result.status / 100 == 2 || result.status == 412;
        atomic_store(&s->refuses_conditions, result.status == 501);
    }
    return s3_put(b, key, bytes, e);
}

static bool s3_get(struct bucket *b, const char *key, uint64_t offset, size_t len, struct byte_buf *out,
                   struct bucket_error *e)
{
    struct call c = {.method = "GET", .key = key, .expected = len};
    snprintf(c.range, sizeof c.range, "bytes=%" PRIu64 "-%" PRIu64, offset, offset + len - 1);
    bool ok = perform((struct s3 *)b, &c, e);
    *out =
        (struct byte_buf){.ptr = c.reply.body.ptr, .len = ok ? c.reply.body.len : 0, .cap = c.reply.body.cap};
    /* A 404 without an error code comes from a proxy, which knows nothing about the object. */
    e->absent = !ok && c.reply.status == 404 && c.code[0] != '\0' && strcmp(c.code, "NoSuchBucket") != 0;
    if (ok && (out->len > len || (c.reply.status != 206 && offset > 0)))
        return bucket_fail(e, "the server ignores the range in a request for %s", key);
    return ok || c.reply.status == 416;
}

static bool s3_remove(struct bucket *b, const char *key, struct bucket_error *e)
{
    struct call c = {.method = "DELETE", .key = key};
    bool ok = perform((struct s3 *)b, &c, e) || strcmp(c.code, "NoSuchKey") == 0;
    free(c.reply.body.ptr);
    return ok;
}

static bool list_page(struct s3 *s, const char *prefix, char token[S3_TOKEN_MAX], bucket_key_fn fn, void *ctx,
                      struct bucket_error *e)
{
    SCOPED_BUF query = {0};
    s3_printf(&query, "%s", token[0] != '\0' ? "continuation-token=" : "");
    s3_put_encoded(&query, slice_str(token), false);
    s3_printf(&query, "%slist-type=2&prefix=", token[0] != '\0' ? "&" : "");
    s3_put_encoded(&query, s->prefix, false);
    s3_put_encoded(&query, slice_str(prefix), false);
    struct call c = {.method = "GET", .query = buf_view(&query), .url.failed = query.failed};
    bool ok =
        perform(s, &c, e) && (s3_xml_listing(codec_out_slice(&c.reply.body), s->prefix, fn, ctx, token) ||
                              bucket_fail(e, "the bucket's listing is malformed"));
    free(c.reply.body.ptr);
    return ok;
}

static bool s3_list(struct bucket *b, const char *prefix, bucket_key_fn fn, void *ctx, struct bucket_error *e)
{
    char token[S3_TOKEN_MAX] = "";
    for (int page = 0; page < PAGES_MAX; page++) {
        if (!list_page((struct s3 *)b, prefix, token, fn, ctx, e))
            return false;
        if (token[0] == '\0')
            return true;
    }
    return bucket_fail(e, "the bucket's listing does not end");
}

static void s3_cancel(struct bucket *b)
{
    atomic_store(&((struct s3 *)b)->cancelled, true);
}

static void s3_free(struct bucket *b)
{
    struct s3 *s = (struct s3 *)b;
    while (s->idle_count > 0)
        http_connection_free(s->idle[--s->idle_count]);
    net_tls_context_drop(s->tls);
    pthread_mutex_destroy(&s->lock);
    sodium_memzero(&s->credentials, sizeof s->credentials);
    arena_free(s->arena);
}

/* ---- the configuration ---- */

static bool consists_of(slice text, const char *others)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        if ((c < '0' || c > '9') && ((c | 0x20) < 'a' || (c | 0x20) > 'z') &&
            (c == 0 || strchr(others, c) == NULL))
            return false;
    }
    return true;
}

/* Returns the bucket's name. The prefix has no slash at either end. */
static slice split_url(slice url, slice *prefix)
{
    const struct url u = url_read(url, URL_SERVER);
    *prefix = slice_from(u.target, 1);
    prefix->len -= prefix->len > 0 && prefix->ptr[prefix->len - 1] == '/';
    return u.authority;
}

static slice region_of(const struct s3_config *c)
{
    const slice choices[] = {c->region, s3_variable(c, "AWS_REGION"), s3_variable(c, "AWS_DEFAULT_REGION")};
    for (size_t i = 0; i < countof(choices); i++) {
        if (choices[i].len > 0)
            return choices[i];
    }
    return c->endpoint.len > 0 ? SLICE_LIT("us-east-1") : SLICE_EMPTY;
}

static struct s3_config with_variables(struct s3_config c)
{
    c.endpoint = c.endpoint.len > 0 ? c.endpoint : s3_endpoint_variable(&c, "AWS_ENDPOINT_URL_S3");
    c.ca_file = c.ca_file.len > 0 ? c.ca_file : s3_variable(&c, "AWS_CA_BUNDLE");
    c.region = region_of(&c);
    return c;
}

static const char *check_encryption(const struct s3_config *c)
{
    bool has_kms = slice_eq_str(c->encryption, "aws:kms") || slice_eq_str(c->encryption, "aws:kms:dsse");
    if (c->encryption.len > 0 && !has_kms && !slice_eq_str(c->encryption, "AES256"))
        return "server_side_encryption must be \"AES256\", \"aws:kms\" or \"aws:kms:dsse\"";
    if (c->kms_key_id.len > 0 && (!has_kms || !consists_of(c->kms_key_id, "-_:/.")))
        return "kms_key_id must be a key's ID, alias or ARN, and needs server_side_encryption with KMS";
    return NULL;
}

const char *s3_config_check(const struct s3_config *given)
{
    const struct s3_config full = with_variables(*given), *c = &full;
    struct http_url endpoint;
    slice prefix, name = split_url(c->url, &prefix), path = url_read(c->url, URL_SERVER).rest,
                  region = c->region;
    if (name.len < 3 || name.len > NAME_LEN_MAX || !consists_of(name, "-._"))
        return "url must name a bucket of at least three letters, digits, dots, hyphens or underscores";
    if (prefix.len > S3_PREFIX_MAX || !consists_of(prefix, "-._=/") ||
        memmem(path.ptr, path.len, "//", 2) != NULL || memmem(path.ptr, path.len, "/.", 2) != NULL)
        return "the prefix in url may have 400 letters, digits and -._=/, and no part that is empty or "
               "starts with a dot";
    if (c->endpoint.len > 0 && (http_url_parse(c->endpoint, &endpoint) != NULL || endpoint.has_login ||
                                strcmp(endpoint.target, "/") != 0))
        return "endpoint must be http://HOST[:PORT] or https://HOST[:PORT]";
    if (region.len == 0)
        return "an s3:// url needs an endpoint, or the region of a bucket at AWS";
    if (region.len > NAME_LEN_MAX || !consists_of(region, "-_"))
        return "region must consist of letters, digits, hyphens and underscores";
    if (c->address_style.len > 0 && !slice_eq_str(c->address_style, "path") &&
        !slice_eq_str(c->address_style, "virtual"))
        return "address_style must be \"path\" or \"virtual\"";
    if (c->endpoint.len == 0 && s3_env_variable_equals(c, "AWS_USE_FIPS_ENDPOINT", "true") &&
        slice_starts(region, SLICE_LIT("cn-")))
        return "AWS_USE_FIPS_ENDPOINT is set, but this region has no FIPS address";
    if ((c->access_key.len == 0) != (c->secret_key.len == 0) ||
        (c->session_token.len > 0 && c->access_key.len == 0))
        return "access_key and secret_key must be given together";
    return check_encryption(c);
}

bool s3_host_is_google(const char *host)
{
    static const char domain[] = ".googleapis.com";
    size_t len = strlen(host);
    return len > strlen(domain) && strcasecmp(host + len - strlen(domain), domain) == 0;
}

static void find_address(struct s3 *s)
{
    const struct s3_config *c = &s->config;
    struct http_url endpoint = {.tls = true};
    char authority[HTTP_HOST_MAX + 8];
    struct codec_out out = codec_out_on(authority, sizeof authority);
    slice prefix, name = split_url(c->url, &prefix);
    if (c->endpoint.len > 0)
        (void)http_url_parse(c->endpoint, &endpoint); /* s3_config_check has validated the endpoint. */
    else
        s3_aws_host(c, S3_SERVICE_S3, endpoint.host);
    http_put_authority(&out, slice_str(endpoint.host), endpoint.port_given ? endpoint.port : 0);
    /* A wildcard certificate does not cover a bucket whose name has a dot. */
    bool in_host = c->address_style.len > 0 ? slice_eq_str(c->address_style, "virtual")
                                            : c->endpoint.len == 0 && consists_of(name, "-");
    s->secure = endpoint.tls;
    atomic_store(&s->is_google, s3_host_is_google(endpoint.host));
    s->host = in_host ? arena_printf(s->arena, "%.*s.%.*s", S3_TEXT(name), S3_TEXT(codec_out_slice(&out)))
                      : arena_copy(s->arena, codec_out_slice(&out));
    s->root = in_host ? SLICE_EMPTY : arena_printf(s->arena, "/%.*s", S3_TEXT(name));
    s->prefix = prefix.len == 0 ? SLICE_EMPTY : arena_printf(s->arena, "%.*s/", S3_TEXT(prefix));
}

struct bucket *s3_open(const struct s3_config *config)
{
    static const struct bucket_ops ops = {s3_put, s3_get, s3_remove, s3_list, s3_cancel, s3_free, s3_create};
    struct arena *arena = arena_new(0);
    struct s3 *s = arena_array(arena, 1, sizeof *s);
    if (s == NULL) {
        arena_free(arena);
        return NULL;
    }
    *s = (struct s3){.base.ops = &ops, .arena = arena, .config = with_variables(*config)};
    struct s3_config *c = &s->config;
    slice *texts[] = {&c->url,        &c->endpoint,   &c->region,        &c->address_style, &c->ca_file,
                      &c->access_key, &c->secret_key, &c->session_token, &c->encryption,    &c->kms_key_id};
    find_address(s);
    for (size_t i = 0; i < countof(texts); i++)
        *texts[i] = arena_copy(arena, *texts[i]);
    pthread_mutex_init(&s->lock, NULL);
    if (!arena_failed(arena))
        return &s->base;
    s3_free(&s->base);
    return NULL;
}
