#include "server/cli/settings.h"

#include "server/cli/json.h"
#include "server/cli/table.h"

#include <stdlib.h>
#include <unistd.h>

#define VARIABLE_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

#define ROW(names, kind, value, help) {names, kind, value, NULL, help},
const struct flag connection_flags[] = {CONNECTION_OPTIONS(ROW) FLAGS_END};

static const char *variable(const char *name)
{
    const char *value = name == NULL ? NULL : getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

static const char *given(const char *flag, const char *name)
{
    return flag_given(flag) ? flag_text(flag) : variable(name);
}

const char *settings_path(const char *name)
{
    const char *root = variable("XDG_CONFIG_HOME"), *home = variable("HOME");
    root = root != NULL ? root : cli_str(cli_format("%s/.config", home != NULL ? home : "/nonexistent"));
    return cli_str(cli_format("%s/nats/%s", root, name));
}

const char *settings_name_in(const char *file)
{
    const char *path = settings_path(file);
    slice text = access(path, F_OK) == 0 ? cli_read_file(path, SETTINGS_CONTEXT_MAX) : SLICE_EMPTY;
    slice name = cli_split(&text, '\n');
    return name.len > 0 ? cli_str(name) : NULL;
}

const char *settings_context_name(void)
{
    const char *name = given("context", "NATS_CONTEXT");
    if (flag_on("no-context") || (name != NULL && name[0] == '\0'))
        return NULL;
    return name != NULL ? name : settings_name_in("context.txt");
}

/* Returns the JSON of the context, or an empty slice if none is selected. */
static slice read_context(void)
{
    const char *name = settings_context_name();
    if (name == NULL)
        return SLICE_EMPTY;
    const char *path =
        strchr(name, '/') != NULL ? name : settings_path(cli_str(cli_format("context/%s.json", name)));
    if (access(path, F_OK) != 0)
        cli_fail(CLI_USAGE, "there is no context \"%s\": %s is missing", name, path);
    slice json = json_read_file(path, SETTINGS_CONTEXT_MAX, CLI_USAGE);
    if (json_get_text(json, "socks_proxy").len > 0 || json_get_text(json, "nsc").len > 0)
        cli_fail(CLI_USAGE, "the context %s uses socks_proxy or nsc, which midge does not support", path);
    return json;
}

static const char *saved(slice context, const char *key)
{
    slice text = json_get_text(context, key);
    if (!slice_starts(text, SLICE_LIT("env://")))
        return text.len == 0 ? NULL : cli_str(text);
    const char *name = cli_str(slice_from(text, strlen("env://")));
    if (variable(name) == NULL)
        cli_fail(CLI_USAGE, "the context takes its %s from the variable %s, which is not set", key, name);
    return variable(name);
}

/* Replaces $NAME and ${NAME} if that variable is set. */
static const char *expand(const char *path)
{
    struct codec_out out = cli_buffer();
    while (*path != '\0') {
        size_t brace = path[1] == '{', len = *path != '$' ? 0 : strspn(path + 1 + brace, VARIABLE_BYTES);
        const char *value = len == 0 || (brace && path[2 + len] != '}')
                                ? NULL
                                : variable(cli_str(slice_make(path + 1 + brace, len)));
        codec_out_put(&out, value != NULL ? slice_str(value) : slice_make(path, 1));
        path += value != NULL ? 1 + len + 2 * brace : 1;
    }
    return cli_str(codec_out_slice(&out));
}

static const char *setting(const char *flag, const char *name, slice context, const char *key)
{
    const char *value = given(flag, name);
    return value != NULL ? value : saved(context, key);
}

/* A context may name a file as "~/x", "$HOME/x" or "file:///x". dial.c reads credentials from "env://NAME".
 */
static const char *file_setting(const char *flag, const char *name, slice context, const char *key)
{
    const char *path = given(flag, name), *home = variable("HOME"),
               *in_context = cli_str(json_get_text(context, key));
    if (path == NULL && in_context[0] != '\0')
        path = expand(in_context);
    if (path != NULL && strncmp(path, "file://", strlen("file://")) == 0)
        path += strlen("file://");
    if (path != NULL && home != NULL && strncmp(path, "~/", 2) == 0)
        return cli_str(cli_format("%s%s", home, path + 1));
    return path;
}

static void read_login(struct settings *s, slice context)
{
    s->user = setting("user", "NATS_USER", context, "user");
    s->password = setting("password", "NATS_PASSWORD", context, "password");
    s->token = setting("token", "NATS_TOKEN", context, "token");
    s->token_file = file_setting("token-file", "NATS_TOKEN_FILE", context, "token_file");
    if (flag_given("token") && flag_given("token-file"))
        cli_fail(CLI_USAGE, "--token and --token-file exclude each other");
    if (flag_given("token") || (flag_given("user") && !flag_given("token-file")))
        s->token_file = NULL;
    s->creds = file_setting("creds", "NATS_CREDS", context, "creds");
    s->nkey = file_setting("nkey", "NATS_NKEY", context, "nkey");
    s->jwt = setting("jwt", "NATS_JWT", context, "user_jwt");
    s->seed = setting("seed", "NATS_SEED", context, "user_seed");
}

static void read_prefixes(struct settings *s, slice context)
{
    slice saved_prefixes = flag_given("js-domain") || flag_given("js-api-prefix") ? SLICE_EMPTY : context;
    const char *domain = setting("js-domain", NULL, saved_prefixes, "jetstream_domain");
    s->api_prefix = setting("js-api-prefix", NULL, saved_prefixes, "jetstream_api_prefix");
    s->api_imported = s->api_prefix != NULL && strcmp(s->api_prefix, "$JS.API") != 0;
    if (s->api_prefix == NULL)
        s->api_prefix = domain != NULL ? cli_str(cli_format("$JS.%s.API", domain)) : "$JS.API";
    s->inbox_prefix = setting("inbox-prefix", NULL, context, "inbox_prefix");
    if (s->inbox_prefix == NULL)
        s->inbox_prefix = "_INBOX";
}

const struct settings *settings_get(void)
{
    static struct settings s;
    if (s.urls != NULL)
        return &s;
    slice context = read_context();
    const char *timeout = variable("NATS_TIMEOUT");
    read_login(&s, SLICE_EMPTY);
    if (s.user == NULL && s.token == NULL && s.token_file == NULL && s.creds == NULL && s.nkey == NULL &&
        s.jwt == NULL && s.seed == NULL)
        read_login(&s, context);
    s.cert = file_setting("tlscert", "NATS_CERT", context, "cert");
    s.key = file_setting("tlskey", "NATS_KEY", context, "key");
    s.ca = file_setting("tlsca", "NATS_CA", context, "ca");
    if ((s.cert == NULL) != (s.key == NULL))
        cli_fail(CLI_USAGE, "--tlscert and --tlskey are needed together");
    s.tls_first = flag_given("tlsfirst") ? flag_on("tlsfirst") : json_get_bool(context, "tls_first");
    s.name = flag_given("connection-name") ? flag_text("connection-name") : "midge";
    read_prefixes(&s, context);
    s.timeout = 5 * CLI_SECOND;
    if (timeout != NULL && !duration_read(slice_str(timeout), &s.timeout))
        cli_fail(CLI_USAGE, "NATS_TIMEOUT must be a duration such as 5s, not \"%s\"", timeout);
    s.timeout = flag_number("timeout", s.timeout);
    if (s.timeout <= 0)
        cli_fail(CLI_USAGE, "the timeout must be above 0");
    s.urls = setting("server", "NATS_URL", context, "url");
    if (flag_given("context") && !flag_given("server") && variable("NATS_URL") != NULL &&
        json_get_text(context, "url").len > 0 && !slice_eq_str(json_get_text(context, "url"), s.urls))
        cli_note("NATS_URL overrides the server of the context %s", flag_text("context"));
    if (s.urls == NULL)
        s.urls = "127.0.0.1:4222";
    return &s;
}
