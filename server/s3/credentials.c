/* The sources of credentials, in the order of the AWS SDKs. A source is used only if the configuration or the
 * environment sets it up, and its failure is final. No reply of a source appears in an error. */
#include "jetstream/config/document.h"
#include "jetstream/config/js_time.h"
#include "server/s3/s3_private.h"
#include "store/files.h"

#include <arpa/inet.h>
#include <strings.h>

#define TIMEOUT (5 * NS_PER_SECOND)

enum { DOCUMENT_MAX = 1 << 20, LOOPBACK_NET = 127 };

/* One call of s3_credentials_fetch. */
struct search {
    const struct s3_config *config;
    const atomic_bool *cancelled;
    struct s3_credentials *out;
    struct bucket_error *error;
    const char *source;
    struct net_tls_context *tls;
    struct byte_buf file, url, headers, body;
    bool has_read;     /* `file` has been read successfully. */
    bool is_transient; /* The last request has failed in a way that a retry may cure. */
    struct http_response reply;
};

slice s3_variable(const struct s3_config *c, const char *name)
{
    const char *value = c->variable(name);
    return slice_str(value != NULL ? value : "");
}

slice s3_endpoint_variable(const struct s3_config *c, const char *name)
{
    if (strcasecmp((const char *)s3_variable(c, "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS").ptr, "true") == 0)
        return SLICE_EMPTY;
    return s3_variable(c, s3_variable(c, name).len > 0 ? name : "AWS_ENDPOINT_URL");
}

/* ---- documents ---- */

static slice trimmed(slice s)
{
    s.ptr = slice_ptr(s);
    while (s.len > 0 && s.ptr[0] <= ' ')
        s = slice_from(s, 1);
    while (s.len > 0 && s.ptr[s.len - 1] <= ' ')
        s.len--;
    return s;
}

/* Removes the text up to the separator from *rest, and returns it trimmed. */
static slice split(slice *rest, char separator)
{
    const uint8_t *at = memchr(slice_ptr(*rest), separator, rest->len);
    slice head = at != NULL ? slice_first(*rest, (size_t)(at - rest->ptr)) : *rest;
    *rest = slice_from(*rest, head.len + (at != NULL));
    return trimmed(head);
}

static bool fits_a_header(slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < ' ' || text.ptr[i] > '~')
            return false;
    }
    return true;
}

static bool copy_key(char *to, size_t size, slice key)
{
    return fits_a_header(key) && (size_t)snprintf(to, size, "%.*s", S3_TEXT(key)) < size;
}

struct keys {
    void *memory;
    slice access, secret, token, expiry;
};

static bool take_keys(struct keys k, struct s3_credentials *c)
{
    struct js_time time = {0};
    if (k.access.len == 0 || k.secret.len == 0 || (k.expiry.len > 0 && !js_time_read(k.expiry, &time)))
        return false;
    c->expires = k.expiry.len > 0 ? js_time_ns(time) : INT64_MAX;
    return c->expires > 0 && copy_key(c->access_key, sizeof c->access_key, k.access) &&
           copy_key(c->secret_key, sizeof c->secret_key, k.secret) &&
           copy_key(c->token, sizeof c->token, k.token);
}

bool s3_credentials_of_json(slice json, struct s3_credentials *c)
{
    static const struct codec_json_field rows[] = {
        CODEC_JSON_FIELD(struct keys, access, "AccessKeyId", CODEC_JSON_T_STRING, 0),
        CODEC_JSON_FIELD(struct keys, secret, "SecretAccessKey", CODEC_JSON_T_STRING, 0),
        CODEC_JSON_FIELD(struct keys, token, "Token", CODEC_JSON_T_STRING, 0),
        CODEC_JSON_FIELD(struct keys, expiry, "Expiration", CODEC_JSON_T_STRING, 0),
    };
    static const struct codec_json_table table = CODEC_JSON_TABLE("credentials", struct keys, rows);
    struct keys k = {0};
    struct js_failure ignored;
    bool ok = js_document_read(&table, &k, json, false, &ignored) && take_keys(k, c);
    js_document_free(&table, &k);
    return ok;
}

bool s3_credentials_of_xml(slice xml, struct s3_credentials *c)
{
    struct s3_credentials raw;
    char expiry[64];
    return s3_xml_text(xml, "AccessKeyId", raw.access_key, sizeof raw.access_key) &&
           s3_xml_text(xml, "SecretAccessKey", raw.secret_key, sizeof raw.secret_key) &&
           s3_xml_text(xml, "SessionToken", raw.token, sizeof raw.token) &&
           s3_xml_text(xml, "Expiration", expiry, sizeof expiry) &&
           take_keys((struct keys){NULL, slice_str(raw.access_key), slice_str(raw.secret_key),
                                   slice_str(raw.token), slice_str(expiry)},
                     c);
}

bool s3_credentials_of_profile(slice file, slice profile, struct s3_credentials *c)
{
    struct keys k = {0};
    for (bool inside = false; file.len > 0;) {
        slice line = split(&file, '\n');
        if (slice_starts(line, SLICE_LIT("["))) {
            line = slice_from(line, 1);
            inside = slice_eq(split(&line, ']'), profile);
        }
        slice name = inside ? split(&line, '=') : SLICE_EMPTY;
        if (slice_eq_str(name, "aws_access_key_id"))
            k.access = trimmed(line);
        else if (slice_eq_str(name, "aws_secret_access_key"))
            k.secret = trimmed(line);
        else if (slice_eq_str(name, "aws_session_token"))
            k.token = trimmed(line);
    }
    return take_keys(k, c);
}

/* ---- files and requests ---- */

static slice variable(const struct search *s, const char *name)
{
    return s3_variable(s->config, name);
}

static slice either(slice first, slice second)
{
    return first.len > 0 ? first : second;
}

static bool fail(const struct search *s, const char *why)
{
    return bucket_fail(s->error, "credentials from %s: %s", s->source, why);
}

static bool checked(const struct search *s, bool parsed)
{
    return parsed || fail(s, "a key is missing or malformed");
}

static bool read_file(struct search *s, const char *path)
{
    enum store_rc rc = files_read(s->config->env->disk, path, DOCUMENT_MAX, &s->file);
    s->has_read = rc == STORE_OK;
    return rc == STORE_OK || bucket_fail(s->error, "credentials from %s: %s: %s", s->source, path,
                                         rc == STORE_NOT_FOUND ? "no such file" : store_rc_text(rc));
}

static slice reply_of(const struct search *s)
{
    return trimmed(codec_out_slice(&s->reply.body));
}

/* Sends the search's URL, headers and body. Only a request with a body, which is for STS, may pass a proxy.
 */
static bool call(struct search *s, const char *method)
{
    char why[HTTP_ERROR_MAX] = "out of memory", code[64] = "";
    const struct http_request request = {
        .env = s->config->env,
        .url = (const char *)s->url.ptr,
        .tls = s->tls,
        .proxies = s->body.len > 0 ? s->config->proxies : (struct http_proxies){0},
        .content_type = strcmp(method, "GET") != 0 ? "application/x-www-form-urlencoded" : NULL,
        .body = buf_view(&s->body),
        .timeout_ns = TIMEOUT,
        .max_body = DOCUMENT_MAX,
        .cancelled = s->cancelled,
        .method = method,
        .headers = buf_view(&s->headers)};
    struct http_connection *c =
        s->url.failed || s->headers.failed || s->body.failed ? NULL : http_connection_new();
    free(s->reply.body.ptr);
    s->reply = (struct http_response){0};
    bool answered = c != NULL && http_call(c, &request, &s->reply, why);
    http_connection_free(c);
    if (answered && s->reply.status != 200) {
        (void)s3_xml_text(reply_of(s), "Code", code, sizeof code);
        snprintf(why, sizeof why, "status %u %s", s->reply.status, code);
    }
    s->is_transient = answered ? s3_error_is_transient(s->reply.status, code) : s->reply.is_broken;
    return (answered && s->reply.status == 200) || fail(s, why);
}

/* Sends the request to STS. Its certificate may come from the store's CA (ca_file) or from a public one, so
 * the system's CAs are tried second. */
static bool call_sts(struct search *s)
{
    char why[HTTP_ERROR_MAX];
    const struct net_tls_config own = {.dials = true, .ca_file = (const char *)s->config->ca_file.ptr};
    s->tls = s->config->ca_file.len > 0 ? net_tls_context_new(&own, why, sizeof why) : NULL;
    bool ok = call(s, "POST"),
         tries_again = !ok && s->tls != NULL && s->reply.status == 0 && !s->is_transient;
    net_tls_context_drop(s->tls);
    s->tls = NULL;
    return tries_again ? call(s, "POST") : ok;
}

/* ---- the sources ---- */

static bool from_web_identity(struct search *s, slice token_file)
{
    slice endpoint = s3_endpoint_variable(s->config, "AWS_ENDPOINT_URL_STS");
    char host[HTTP_HOST_MAX];
    s3_aws_host(s->config, S3_SERVICE_STS, host);
    s->source = "the web identity";
    if (!read_file(s, (const char *)token_file.ptr))
        return false;
    if (endpoint.len > 0)
        s3_printf(&s->url, "%.*s", S3_TEXT(endpoint));
    else
        s3_printf(&s->url, "https://%s/", host);
    s3_printf(&s->body, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=");
    s3_put_encoded(&s->body, variable(s, "AWS_ROLE_ARN"), false);
    s3_printf(&s->body, "&RoleSessionName=");
    s3_put_encoded(&s->body, either(variable(s, "AWS_ROLE_SESSION_NAME"), SLICE_LIT("midge")), false);
    s3_printf(&s->body, "&WebIdentityToken=");
    s3_put_encoded(&s->body, trimmed(buf_view(&s->file)), false);
    return call_sts(s) && checked(s, s3_credentials_of_xml(reply_of(s), s->out));
}

/* Returns true if the file is set up: the environment names it or a profile, or the default one exists. */
static bool find_profile_file(const struct search *s, char path[DISK_PATH_MAX])
{
    struct disk_stat st;
    slice named = variable(s, "AWS_SHARED_CREDENTIALS_FILE"), home = variable(s, "HOME");
    snprintf(path, DISK_PATH_MAX, "%.*s%s", S3_TEXT(either(named, home)),
             named.len > 0 ? "" : "/.aws/credentials");
    return named.len > 0 || variable(s, "AWS_PROFILE").len > 0 ||
           (home.len > 0 && disk_stat(s->config->env->disk, path, &st) == 0);
}

static bool from_profile(struct search *s, const char *path)
{
    slice profile = either(variable(s, "AWS_PROFILE"), SLICE_LIT("default"));
    s->source = "the credentials file";
    return read_file(s, path) && checked(s, s3_credentials_of_profile(buf_view(&s->file), profile, s->out));
}

bool s3_container_url_is_safe(const char *text)
{
    static const char *const agents[] = {"localhost", "::1", "169.254.170.2", "169.254.170.23",
                                         "fd00:ec2::23"};
    struct http_url url;
    uint8_t address[4];
    if (http_url_parse(slice_str(text), &url) != NULL)
        return false;
    for (size_t i = 0; i < countof(agents); i++) {
        if (strcmp(url.host, agents[i]) == 0)
            return true;
    }
    return url.tls || (inet_pton(AF_INET, url.host, address) == 1 && address[0] == LOOPBACK_NET);
}

static bool from_container(struct search *s, slice relative, slice full)
{
    slice token_file = variable(s, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    s->source = "the container";
    s3_printf(&s->url, "%s%.*s", relative.len > 0 ? "http://169.254.170.2" : "",
              S3_TEXT(either(relative, full)));
    if (!s->url.failed && !s3_container_url_is_safe((const char *)s->url.ptr))
        return fail(s, "its URL must use https, a loopback address or that of the container agent");
    if (token_file.len > 0 && !read_file(s, (const char *)token_file.ptr))
        return false;
    slice token = either(trimmed(buf_view(&s->file)), variable(s, "AWS_CONTAINER_AUTHORIZATION_TOKEN"));
    if (token.len > 0)
        s3_printf(&s->headers, "Authorization: %.*s\r\n", S3_TEXT(token));
    return checked(s, fits_a_header(token)) && call(s, "GET") &&
           checked(s, s3_credentials_of_json(reply_of(s), s->out));
}

/* Appends advice to the error of an unanswered token request to the EC2 metadata service. Returns false. */
static bool add_hop_limit_advice_to_error(const struct search *s)
{
    const struct bucket_error cause = *s->error;
    return bucket_fail(s->error, "%s; a container needs an HttpPutResponseHopLimit of 2", cause.text);
}

static bool from_instance(struct search *s)
{
    slice endpoint = s3_instance_metadata_url(s->config);
    s->source = "the instance";
    if (s3_env_variable_equals(s->config, "AWS_EC2_METADATA_DISABLED", "true"))
        return fail(s, "AWS_EC2_METADATA_DISABLED is set");
    if (endpoint.len == 0)
        return fail(s, "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE must be IPv4 or IPv6");
    endpoint.len -= endpoint.ptr[endpoint.len - 1] == '/';
    s3_printf(&s->url, "%.*s/latest/api/token", S3_TEXT(endpoint));
    s3_printf(&s->headers, "X-aws-ec2-metadata-token-ttl-seconds: 60\r\n");
    if (!call(s, "PUT"))
        return s->reply.status == 0 ? add_hop_limit_advice_to_error(s) : false;
    if (!checked(s, fits_a_header(reply_of(s))))
        return false;
    s->url.len = s->headers.len = 0;
    s3_printf(&s->url, "%.*s/latest/meta-data/iam/security-credentials/", S3_TEXT(endpoint));
    s3_printf(&s->headers, "X-aws-ec2-metadata-token: %.*s\r\n", S3_TEXT(reply_of(s)));
    if (!call(s, "GET"))
        return false;
    slice roles = reply_of(s), role = split(&roles, '\n');
    s3_printf(&s->url, "%.*s", S3_TEXT(role));
    return call(s, "GET") && checked(s, s3_credentials_of_json(reply_of(s), s->out));
}

static bool from_first_source(struct search *s)
{
    char path[DISK_PATH_MAX];
    const struct s3_config *c = s->config;
    const struct keys configured = {
        .access = c->access_key, .secret = c->secret_key, .token = c->session_token};
    const struct keys inherited = {.access = variable(s, "AWS_ACCESS_KEY_ID"),
                                   .secret = variable(s, "AWS_SECRET_ACCESS_KEY"),
                                   .token = variable(s, "AWS_SESSION_TOKEN")};
    slice identity = variable(s, "AWS_WEB_IDENTITY_TOKEN_FILE");
    slice relative = variable(s, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
          full = variable(s, "AWS_CONTAINER_CREDENTIALS_FULL_URI");
    s->source = configured.access.len > 0 ? "the configuration" : "the environment";
    if (configured.access.len > 0 || inherited.access.len > 0)
        return checked(s, take_keys(configured.access.len > 0 ? configured : inherited, s->out));
    if (identity.len > 0)
        return from_web_identity(s, identity);
    bool is_last = relative.len + full.len == 0 && !c->instance_credentials;
    if (find_profile_file(s, path)) {
        bool found = from_profile(s, path);
        /* A file without the default profile is meant for other programs. */
        if (found || is_last || variable(s, "AWS_PROFILE").len > 0 || !s->has_read)
            return found;
        s->file.len = 0;
    }
    if (relative.len > 0 || full.len > 0)
        return from_container(s, relative, full);
    if (c->instance_credentials)
        return from_instance(s);
    return bucket_fail(
        s->error,
        "no credentials: set access_key and secret_key, the AWS_ variables, or instance_credentials");
}

bool s3_credentials_fetch(const struct s3_config *c, const atomic_bool *cancelled, struct s3_credentials *out,
                          bool *is_transient, struct bucket_error *e)
{
    struct search s = {.config = c, .cancelled = cancelled, .out = out, .error = e};
    bool ok = from_first_source(&s);
    *is_transient = s.is_transient;
    buf_free(&s.file);
    buf_free(&s.url);
    buf_free(&s.headers);
    buf_free(&s.body);
    free(s.reply.body.ptr);
    return ok;
}
