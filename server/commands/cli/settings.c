#include "server/commands/cli/settings.h"

#include "base/array.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/secret.h"
#include "server/commands/cli/table.h"
#include "server/commands/cli/url_login.h"

#include <ctype.h>
#include <stdlib.h>
#include <unistd.h>

#define VARIABLE_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

#define ROW(names, kind, value, help) {names, kind, value, NULL, help},
const struct flag connection_flags[] = {CONNECTION_OPTIONS(ROW) FLAGS_END};

const char *settings_variable(const char *name)
{
    const char *value = name == NULL ? NULL : getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

static const char *flag_or_variable(const char *flag, const char *name)
{
    return flag_given(flag) ? flag_text(flag) : settings_variable(name);
}

const char *settings_path(const char *name)
{
    const char *root = settings_variable("XDG_CONFIG_HOME"), *home = settings_variable("HOME");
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
    const char *name = flag_or_variable("context", "NATS_CONTEXT");
    if (flag_on("no-context"))
        return NULL;
    if (name != NULL && name[0] == '\0') /* An empty name may come from an unset variable in a script. */
        cli_fail(CLI_USAGE, "--context needs a name; --no-context uses none");
    return name != NULL ? name : settings_name_in("context.txt");
}

slice settings_lowercase_context_keys(slice json)
{
    struct json_list all = json_list_new();
    for (struct json_walk w = json_walk_of(json); json_next(&w);) {
        uint8_t *key = cli_alloc(w.key.len + 1);
        for (size_t i = 0; i < w.key.len; i++)
            key[i] = (uint8_t)tolower(w.key.ptr[i]);
        json_list_put(&all, slice_make(key, w.key.len), w.value);
    }
    return json_list_end_object(&all);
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
    slice json = settings_lowercase_context_keys(json_read_file(path, SETTINGS_CONTEXT_MAX, CLI_USAGE));
    for (slice rest = SLICE_LIT("socks_proxy nsc"); rest.len > 0;) {
        const char *key = cli_str(cli_split(&rest, ' '));
        if (json_get_text(json, key).len > 0)
            cli_fail(CLI_USAGE, "the context %s uses %s, which midge does not support", path, key);
    }
    return json;
}

/* Replaces $NAME and ${NAME} if that variable is set. */
static const char *expand(const char *path)
{
    struct codec_out out = cli_buffer();
    while (*path != '\0') {
        size_t brace = path[1] == '{', len = *path != '$' ? 0 : strspn(path + 1 + brace, VARIABLE_BYTES);
        const char *value = len == 0 || (brace && path[2 + len] != '}')
                                ? NULL
                                : settings_variable(cli_str(slice_make(path + 1 + brace, len)));
        codec_out_put(&out, value != NULL ? slice_str(value) : slice_make(path, 1));
        path += value != NULL ? 1 + len + 2 * brace : 1;
    }
    return cli_str(codec_out_slice(&out));
}

/* A context may name a file as "~/x", "$HOME/x" or "file:///x". Other references are left to secret_read. */
static const char *path_of(const char *source, bool in_context)
{
    const char *home = settings_variable("HOME");
    if (slice_starts(slice_str(source), SLICE_LIT(SECRET_FILE_SCHEME)))
        source += strlen(SECRET_FILE_SCHEME);
    source = in_context ? expand(source) : source;
    return home != NULL && strncmp(source, "~/", 2) == 0 ? cli_str(cli_format("%s%s", home, source + 1))
                                                         : source;
}

static const char *setting(const char *flag, const char *name, slice context, const char *key)
{
    const char *value = flag_or_variable(flag, name), *saved = cli_str(json_get_text(context, key));
    if (value != NULL || saved[0] == '\0')
        return value;
    if (!secret_is_reference(saved))
        return saved;
    slice text = secret_read(path_of(saved, true), cli_str(cli_format("the context's %s", key)));
    while (text.len > 0 && (text.ptr[text.len - 1] == '\n' || text.ptr[text.len - 1] == '\r'))
        text.len--;
    return cli_str(text);
}

static const char *file_setting(const char *flag, const char *name, slice context, const char *key)
{
    const char *path = flag_or_variable(flag, name), *saved = cli_str(json_get_text(context, key));
    return path != NULL ? path_of(path, false) : saved[0] != '\0' ? path_of(saved, true) : NULL;
}

static const char *tls_setting(const char *flag, const char *name, slice context, const char *key)
{
    const char *path = file_setting(flag, name, context, key);
    if (path != NULL)
        secret_need_path(path, cli_str(cli_format("--%s", flag)));
    return path;
}

/* A token that a context takes from a file is read at each connect. */
static void read_user_and_token(struct settings *s, slice context)
{
    bool in_file = slice_starts(json_get_text(context, "token"), SLICE_LIT(SECRET_FILE_SCHEME));
    s->user = setting("user", "NATS_USER", context, "user");
    s->password = setting("password", "NATS_PASSWORD", context, "password");
    s->token = setting("token", "NATS_TOKEN", in_file ? SLICE_EMPTY : context, "token");
    s->token_file = file_setting("token-file", "NATS_TOKEN_FILE", context, in_file ? "token" : "token_file");
    if (flag_given("token") && flag_given("token-file"))
        cli_fail(CLI_USAGE, "--token and --token-file exclude each other");
    if (flag_given("token") || (flag_given("user") && !flag_given("token-file")))
        s->token_file = NULL;
}

static void read_keys(struct settings *s, slice context)
{
    s->creds = file_setting("creds", "NATS_CREDS", context, "creds");
    s->nkey = file_setting("nkey", "NATS_NKEY", context, "nkey");
    s->jwt = setting("jwt", "NATS_JWT", context, "user_jwt");
    s->seed = setting("seed", "NATS_SEED", context, "user_seed");
}

static void read_login(struct settings *s, slice context)
{
    read_user_and_token(s, SLICE_EMPTY);
    read_keys(s, SLICE_EMPTY);
    if (s->user != NULL || s->creds != NULL || s->nkey != NULL || s->jwt != NULL || s->seed != NULL)
        return;
    const char *urls = flag_or_variable("server", "NATS_URL");
    if (urls != NULL && url_login_first(slice_str(urls)).password.len > 0)
        return;
    read_keys(s, context);
    if (s->token == NULL && s->token_file == NULL)
        read_user_and_token(s, context);
}

static bool context_has_any(slice context, slice keys)
{
    while (keys.len > 0) {
        if (json_get_text(context, cli_str(cli_split(&keys, ' '))).len > 0)
            return true;
    }
    return false;
}

/* Returns the URLs without the logins that options or variables replace. A variable does not replace a login
 * in --server, which is an option. */
static const char *without_replaced_logins(const struct settings *s, slice context)
{
    slice urls = slice_str(s->urls), user = url_login_first(urls).user;
    const char *variable = settings_variable("NATS_USER");
    bool is_saved = flag_or_variable("server", "NATS_URL") == NULL;
    bool by_option = flag_given("user") || flag_given("token") || flag_given("token-file");
    bool by_variable = !flag_given("server") && ((variable != NULL && !slice_eq_str(user, variable)) ||
                                                 settings_variable("NATS_TOKEN") != NULL ||
                                                 settings_variable("NATS_TOKEN_FILE") != NULL);
    bool by_keys =
        is_saved &&
        (flag_or_variable("creds", "NATS_CREDS") != NULL || flag_or_variable("nkey", "NATS_NKEY") != NULL ||
         flag_or_variable("jwt", "NATS_JWT") != NULL || flag_or_variable("seed", "NATS_SEED") != NULL);
    /* `context add` cannot remove the old login from a URL that is a reference. */
    bool by_context = is_saved && secret_is_reference(cli_str(json_get_text(context, "url"))) &&
                      context_has_any(context, SLICE_LIT("user token token_file"));
    if (user.len == 0)
        return s->urls;
    if (by_variable && !by_option && !is_saved)
        cli_note("%s overrides the login in NATS_URL",
                 variable != NULL ? "NATS_USER" : "the token's variable");
    if (by_option || by_variable || by_keys || by_context)
        return cli_str(url_login_remove(urls, false));
    if (!flag_given("server") && settings_variable("NATS_PASSWORD") != NULL)
        return cli_str(url_login_remove(urls, true));
    return s->urls;
}

/* Returns whether an environment variable that sets the context key `key` replaces the context's server or
 * user. A password, or a token beside a creds file, replaces neither, because it only completes the login. */
static bool env_var_overrides_server_or_user(slice context, const char *key)
{
    if (names_have("url cert", slice_str(key)))
        return json_get_text(context, key).len > 0;
    if (names_have("token token_file", slice_str(key)))
        return context_has_any(context, SLICE_LIT("user token token_file"));
    return strcmp(key, "password") != 0 &&
           context_has_any(context, SLICE_LIT("user token token_file creds nkey user_jwt user_seed"));
}

/* Warns of environment variables that override the context's server or login, and records the overrides in
 * `s` if --context was given. A password counts as an override only if the context has a password. Without
 * --context, a server or a login likewise counts only if the context has one. */
static void warn_of_context_overrides(struct settings *s, slice context)
{
    const struct url_login in_url = url_login_first(json_get_text(context, "url"));
    if (in_url.user.len > 0)
        context = json_set(context, "user", json_of_text(in_url.user));
    if (in_url.password.len > 0)
        context = json_set(context, "password", json_of_text(in_url.password));
    bool is_named = flag_given("context");
    bool has_login = context_has_any(context, SLICE_LIT("user token token_file creds nkey user_jwt cert"));
    const struct {
        const char *flag, *variable, *key, *value;
    } all[] = {{"server", "NATS_URL", "url", s->urls},
               {"user", "NATS_USER", "user", s->user},
               {"password", "NATS_PASSWORD", "password",
                json_get_text(context, "password").len > 0 ? s->password : NULL},
               {"token", "NATS_TOKEN", "token", s->token},
               {"token-file", "NATS_TOKEN_FILE", "token_file", s->token_file},
               {"creds", "NATS_CREDS", "creds", s->creds},
               {"nkey", "NATS_NKEY", "nkey", s->nkey},
               {"jwt", "NATS_JWT", "user_jwt", s->jwt},
               {"seed", "NATS_SEED", "user_seed", s->seed},
               {"tlscert", "NATS_CERT", "cert", s->cert}};
    slice names = SLICE_EMPTY;
    size_t count = 0;
    bool server = false;
    for (size_t i = 0; i < countof(all) && context.len > 0; i++) {
        slice saved = json_get_text(context, all[i].key);
        if (!is_named && (i == 0 ? saved.len == 0 : !has_login))
            continue;
        if (all[i].value == NULL || flag_given(all[i].flag) || settings_variable(all[i].variable) == NULL ||
            slice_eq_str(saved, all[i].value) || slice_eq(saved, cli_format("env://%s", all[i].variable)))
            continue;
        names = cli_format("%.*s%s%s", CLI_S(names), count++ > 0 ? ", " : "", all[i].variable);
        server = server || i == 0;
        s->leaves_context =
            s->leaves_context || (is_named && env_var_overrides_server_or_user(context, all[i].key));
    }
    if (count > 0)
        cli_note("%.*s %s the %s of the context %s", CLI_S(names), count == 1 ? "overrides" : "override",
                 !server      ? "login"
                 : count == 1 ? "server"
                              : "server and the login",
                 settings_context_name());
    s->overrides_context = count > 0 && is_named;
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
}

const struct settings *settings_get(void)
{
    static struct settings s;
    if (s.urls != NULL)
        return &s;
    slice context = read_context();
    const char *timeout = settings_variable("NATS_TIMEOUT");
    read_login(&s, context);
    s.cert = tls_setting("tlscert", "NATS_CERT", context, "cert");
    s.key = tls_setting("tlskey", "NATS_KEY", context, "key");
    s.ca = tls_setting("tlsca", "NATS_CA", context, "ca");
    if ((s.cert == NULL) != (s.key == NULL))
        cli_fail(CLI_USAGE, "--tlscert and --tlskey are needed together");
    s.tls_first = flag_given("tlsfirst") ? flag_on("tlsfirst") : json_get_bool(context, "tls_first");
    s.name = flag_given("connection-name") ? flag_text("connection-name") : "midge";
    read_prefixes(&s, context);
    s.timeout = 5 * NS_PER_SECOND;
    if (timeout != NULL && !duration_read(slice_str(timeout), &s.timeout))
        cli_fail(CLI_USAGE, "NATS_TIMEOUT must be a duration such as 5s, not \"%s\"", timeout);
    s.timeout = flag_number("timeout", s.timeout);
    if (s.timeout <= 0)
        cli_fail(CLI_USAGE, "the timeout must be above 0");
    s.urls = setting("server", "NATS_URL", context, "url");
    warn_of_context_overrides(&s, context);
    s.urls = without_replaced_logins(&s, context);
    if (settings_variable("NATS_SOCKS_PROXY") != NULL)
        cli_note("warning: midge does not support NATS_SOCKS_PROXY, and connects directly");
    if (s.urls == NULL)
        s.urls = "127.0.0.1:4222";
    return &s;
}
