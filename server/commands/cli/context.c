/* midge context: saved servers and logins, in the files of the `nats` tool. settings.c reads them. */
#include "base/array.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/dial_private.h"
#include "server/commands/cli/files.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/secret.h"
#include "server/commands/cli/settings.h"
#include "server/commands/cli/url_login.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define SUFFIX   ".json"
#define SELECTED "context.txt"
#define PREVIOUS "previous-context.txt"

enum member_kind { PLAIN, PATH, SECRET };

static const struct member {
    const char *flag, *variable, *key, *label;
    enum member_kind kind;
    bool names_user; /* The member determines which user logs in. */
} members[] = {
    {"description", NULL, "description", "Description", PLAIN, false},
    {"server", "NATS_URL", "url", "Servers", PLAIN, false},
    {"user", "NATS_USER", "user", "User", PLAIN, true},
    {"password", "NATS_PASSWORD", "password", "Password", SECRET, false},
    {"token", "NATS_TOKEN", "token", "Token", SECRET, true},
    {"token-file", "NATS_TOKEN_FILE", "token_file", "Token file", PATH, true},
    {"creds", "NATS_CREDS", "creds", "Credentials", PATH, true},
    {"nkey", "NATS_NKEY", "nkey", "Nkey", PATH, true},
    {"jwt", "NATS_JWT", "user_jwt", "JWT", SECRET, true},
    {"seed", "NATS_SEED", "user_seed", "Seed", SECRET, true},
    {"tlscert", "NATS_CERT", "cert", "Certificate", PATH, false},
    {"tlskey", "NATS_KEY", "key", "Private key", PATH, false},
    {"tlsca", "NATS_CA", "ca", "Authorities", PATH, false},
    {"js-domain", NULL, "jetstream_domain", "JetStream domain", PLAIN, false},
    {"js-api-prefix", NULL, "jetstream_api_prefix", "JetStream prefix", PLAIN, false},
    {"inbox-prefix", NULL, "inbox_prefix", "Inbox prefix", PLAIN, false},
};
enum { MEMBERS = countof(members) };

static const char *path_of(const char *name)
{
    if (name[0] == '\0' || strpbrk(name, "/\\\r\n") != NULL || strstr(name, "..") != NULL || name[0] == ' ' ||
        name[strlen(name) - 1] == ' ')
        cli_fail(CLI_USAGE, "\"%s\" is not a valid name for a context", name);
    return settings_path(cli_str(cli_format("context/%s" SUFFIX, name)));
}

static const char *existing_path_of(const char *name)
{
    if (!path_exists(path_of(name)))
        cli_fail(CLI_NOT_FOUND, "there is no context \"%s\"; `midge context ls` lists them", name);
    return path_of(name);
}

static slice load(const char *name)
{
    return settings_lowercase_context_keys(
        json_read_file(existing_path_of(name), SETTINGS_CONTEXT_MAX, CLI_FAILED));
}

/* Replaces a file in one step. Only its owner may read it. */
static void save(const char *path, slice bytes)
{
    char *directory = (char *)(uintptr_t)cli_str(slice_str(path));
    for (char *slash = directory; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = '\0';
        path_check(path_exists(directory) || mkdir(directory, 0700) == 0 || errno == EEXIST, "create",
                   directory);
    }
    const char *partial = cli_str(cli_format("%s.%ld.partial", path, (long)getpid()));
    file_put(partial, bytes);
    path_check(rename(partial, path) == 0, "replace", path);
}

/* Selects the named context, or none if `name` is NULL. */
static void select_context(const char *name)
{
    const char *before = settings_name_in(SELECTED);
    if (name != NULL)
        existing_path_of(name);
    if (before != NULL && (name == NULL || strcmp(before, name) != 0))
        save(settings_path(PREVIOUS), slice_str(before));
    if (name != NULL) {
        save(settings_path(SELECTED), slice_str(name));
        output_line("Context %s is selected", name);
    } else {
        path_remove(settings_path(SELECTED));
        output_line("No context is selected");
    }
}

static bool is_selected(const char *name)
{
    return slice_eq_str(slice_str(settings_name_in(SELECTED)), name);
}

/* Returns the path as an absolute one, because a context is used from any directory. */
static const char *absolute(const struct member *m, const char *path)
{
    char here[PATH_MAX];
    if (path[0] == '\0' || strchr("/~$", path[0]) != NULL || secret_is_reference(path))
        return path;
    secret_need_path(path, cli_str(cli_format("--%s", m->flag)));
    path_check(access(path, R_OK) == 0 && getcwd(here, sizeof here) != NULL, "read", path);
    return path_in(here, path);
}

/* Returns the context with the member set to `text`. A token file is also stored as a reference in `token`,
 * which is the only form that the `nats` tool knows. */
static slice with_member(slice context, const struct member *m, const char *text)
{
    text = m->kind == PATH ? absolute(m, text) : text;
    if (strcmp(m->key, "token") == 0)
        context = json_set(context, "token_file", SLICE_EMPTY);
    if (strcmp(m->key, "token_file") == 0)
        context = json_set(
            context, "token",
            json_of_text(cli_format(
                "%s%s", text[0] == '\0' || secret_is_reference(text) ? "" : SECRET_FILE_SCHEME, text)));
    return json_set(context, m->key, json_of_text(slice_str(text)));
}

static bool is_set(const char *flag)
{
    return slice_str(flag_text(flag)).len > 0;
}

static struct url_login login_in_url(slice context)
{
    return url_login_first(json_get_text(context, "url"));
}

static slice without_login_in_url(slice context)
{
    return login_in_url(context).user.len == 0
               ? context
               : json_set(context, "url",
                          json_of_text(url_login_remove(json_get_text(context, "url"), false)));
}

/* Returns the context with the login in its URL moved to the members `user` and `password`, which it
 * overrides. */
static slice with_login_from_url(slice context)
{
    const struct url_login login = login_in_url(context);
    if (login.user.len > 0)
        context = json_set(context, "user", json_of_text(login.user));
    if (login.password.len > 0)
        context = json_set(context, "password", json_of_text(login.password));
    return without_login_in_url(context);
}

/* Removes the members that a login on the command line replaces, by the rules of settings.h. */
static slice without_old_login(slice context)
{
    const struct url_login in_url = url_login_first(slice_str(flag_text("server")));
    const struct {
        bool applies;
        const char *keys;
    } rules[] = {
        {is_set("user") || in_url.password.len > 0, "token token_file creds nkey user_jwt user_seed"},
        {is_set("token") || is_set("token-file") || in_url.user.len > 0, "user password token token_file"},
        {is_set("creds") || is_set("nkey") || is_set("jwt") || is_set("seed"),
         "user password token token_file creds"},
        {is_set("creds"), "user_jwt"},
        {is_set("creds") || is_set("nkey") || is_set("seed"), "nkey user_seed"},
    };
    for (size_t i = 0; i < countof(rules); i++) {
        for (slice keys = slice_str(rules[i].keys); rules[i].applies && keys.len > 0;)
            context = json_set(context, cli_str(cli_split(&keys, ' ')), SLICE_EMPTY);
        context = rules[i].applies ? without_login_in_url(context) : context;
    }
    return context;
}

static slice with_options(slice context)
{
    for (slice rest = slice_str(flag_text("server"));
         rest.len > 0 && !slice_starts(rest, SLICE_LIT("env://"));)
        dial_parse_url(cli_split(&rest, ','));
    context = without_old_login(context);
    for (const struct member *m = members; m < members + MEMBERS; m++)
        context = flag_given(m->flag) ? with_member(context, m, flag_text(m->flag)) : context;
    if (is_set("user") || is_set("token") || is_set("token-file"))
        context = without_login_in_url(context);
    if (is_set("password"))
        context = json_set(with_login_from_url(context), "password",
                           json_of_text(slice_str(flag_text("password"))));
    if (flag_given("tlsfirst"))
        context = json_set(context, "tls_first", slice_str(flag_on("tlsfirst") ? "true" : "false"));
    return context;
}

/* Returns whether the environment variable is unset, or equals the context's member. */
static bool variable_matches_member(slice context, const char *key, const char *variable)
{
    return settings_variable(variable) == NULL ||
           slice_eq_str(json_get_text(context, key), settings_variable(variable));
}

/* Returns whether the member may be set from its environment variable. The variables may be meant for another
 * NATS system, so they complete a context and renew its password, but never change its server or its user. */
static bool may_set_from_variable(slice context, const struct member *m)
{
    bool has_user = false, is_free = json_get_text(context, m->key).len == 0;
    for (const struct member *other = members; other < members + MEMBERS; other++)
        has_user = has_user || (other->names_user && json_get_text(context, other->key).len > 0);
    if (strcmp(m->key, "password") == 0)
        return !has_user || (json_get_text(context, "user").len > 0 &&
                             variable_matches_member(context, "user", "NATS_USER"));
    if (strcmp(m->key, "user_seed") == 0 && json_get_text(context, "user_jwt").len > 0)
        return is_free && variable_matches_member(context, "user_jwt", "NATS_JWT");
    return m->names_user ? !has_user : is_free;
}

static slice with_variables(slice given)
{
    slice context = given, in_use = with_login_from_url(given);
    for (const struct member *m = members; m < members + MEMBERS; m++) {
        bool is_url = strcmp(m->key, "url") == 0;
        if (flag_given(m->flag) || variable_matches_member(is_url ? given : in_use, m->key, m->variable))
            continue;
        if (!may_set_from_variable(in_use, m)) {
            cli_note("%s is not saved, because the context has another %s; --%s changes it", m->variable,
                     is_url ? "server" : "login", m->flag);
            continue;
        }
        if (strcmp(m->key, "password") == 0 && json_get_text(context, "user").len == 0)
            context = with_login_from_url(context);
        context = with_member(context, m, settings_variable(m->variable));
    }
    if (json_get_text(given, "url").len > 0)
        return context;
    /* As in any command, another user or a token replaces the login in NATS_URL. */
    if (slice_eq(login_in_url(context).user, json_get_text(context, "user")) &&
        json_get_text(context, "password").len == 0)
        context = with_login_from_url(context);
    bool has_own = json_get_text(context, "user").len + json_get_text(context, "token").len > 0;
    return has_own ? without_login_in_url(context) : context;
}

static void store(const char *name, slice context)
{
    save(path_of(name), cli_format("%.*s\n", CLI_S(json_format(context, 2))));
    output_line("Context %s was saved", name);
    if (flag_on("select"))
        select_context(name);
}

static void run_add(void)
{
    bool exists = path_exists(path_of(operand(0)));
    slice context = with_variables(with_options(exists ? load(operand(0)) : SLICE_LIT("{}")));
    if (!exists && json_get(context, "url").len == 0)
        context = json_set(context, "url", SLICE_LIT("\"nats://127.0.0.1:4222\""));
    store(operand(0), context);
}

static void run_copy(void)
{
    if (path_exists(path_of(operand(1))))
        cli_fail(CLI_FAILED, "the context \"%s\" exists already", operand(1));
    store(operand(1), with_options(load(operand(0))));
}

/* Returns the names of all contexts as a JSON array. */
static slice all_names(void)
{
    struct json_list names = json_list_new();
    if (!path_exists(settings_path("context")))
        return json_list_end(&names);
    for (const char **file = directory_list(settings_path("context")); *file != NULL; file++) {
        const char *dot = strrchr(*file, '.');
        if (dot != NULL && dot != *file && strcmp(dot, SUFFIX) == 0)
            json_list_add(&names, json_of_text(slice_make(*file, (size_t)(dot - *file))));
    }
    return json_list_end(&names);
}

void context_print_names(void)
{
    for (struct json_walk w = json_walk_of(all_names()); json_next(&w);)
        output_line("%.*s", CLI_S(json_get_text(w.value, "")));
}

/* Returns the URLs without the logins in them. */
static slice servers_of(slice context)
{
    slice shown = SLICE_EMPTY;
    for (slice rest = json_get_text(context, "url"); rest.len > 0;) {
        const char *url = cli_str(cli_split(&rest, ',')), *at = strrchr(url, '@');
        shown = cli_format("%.*s%s%s", CLI_S(shown), shown.len > 0 ? ", " : "", at != NULL ? at + 1 : url);
    }
    return shown;
}

static void run_ls(void)
{
    struct output_table t = output_table_of("NAME,SELECTED,SERVERS,DESCRIPTION");
    slice all = SLICE_LIT("[]");
    if (flag_on("names")) {
        context_print_names();
        return;
    }
    for (struct json_walk w = json_walk_of(all_names()); json_next(&w);) {
        const char *name = cli_str(json_get_text(w.value, ""));
        slice context = cli_read_file(settings_path(cli_str(cli_format("context/%s" SUFFIX, name))),
                                      SETTINGS_CONTEXT_MAX);
        const bool is_json = json_is_object(context);
        context = settings_lowercase_context_keys(context);
        slice about = is_json ? json_get_text(context, "description") : SLICE_LIT("(not JSON)");
        output_table_add(&t, (slice[]){slice_str(name), slice_str(is_selected(name) ? "yes" : ""),
                                       servers_of(context), about});
        all =
            json_push(all, cli_format("{\"name\":%.*s,\"selected\":%s,\"url\":%.*s,\"description\":%.*s}",
                                      CLI_S(w.value), is_selected(name) ? "true" : "false",
                                      CLI_S(json_of_text(servers_of(context))), CLI_S(json_of_text(about))));
    }
    if (flag_on("json"))
        json_print(all);
    else
        output_table_print(&t, "No contexts; `midge context add NAME --server URL` saves one");
}

static void run_info(void)
{
    const char *name = operand(0) != NULL ? operand(0) : settings_context_name();
    if (name == NULL)
        cli_fail(CLI_NOT_FOUND, "no context is selected; name one");
    slice context = load(name);
    if (flag_on("json")) {
        json_print(context);
        return;
    }
    context = with_login_from_url(context);
    output_line("Context %s%s", name, is_selected(name) ? " (selected)" : "");
    for (size_t i = 0; i < MEMBERS; i++) {
        slice value = json_get_text(context, members[i].key);
        bool is_token = strcmp(members[i].key, "user") == 0 && json_get_text(context, "password").len == 0;
        bool embedded = !slice_eq_str(value, secret_shown(cli_str(value), ""));
        if (value.len > 0 && (members[i].kind == SECRET || is_token || embedded))
            value = SLICE_LIT("(hidden)");
        output_field(members[i].label, strcmp(members[i].key, "url") == 0 ? servers_of(context) : value);
    }
    output_field("TLS first", slice_str(json_get_bool(context, "tls_first") ? "yes" : ""));
    output_field("File", slice_str(path_of(name)));
}

static void run_select(void)
{
    select_context(operand(0));
}

static void run_previous(void)
{
    const char *name = settings_name_in(PREVIOUS);
    if (name == NULL)
        cli_fail(CLI_NOT_FOUND, "no other context was selected before");
    select_context(name);
}

static void run_rm(void)
{
    const char *path = existing_path_of(operand(0));
    question_confirm_local("delete context %s", operand(0));
    if (is_selected(operand(0)))
        path_remove(settings_path(SELECTED));
    path_remove(path);
    output_line("Context %s was deleted", operand(0));
}

static const struct flag add_flags[] = {
    {"description", FLAG_TEXT, "TEXT", NULL, "a description"},
    {"select", FLAG_SWITCH, NULL, NULL, "also select it"},
    FLAGS_END,
};
static const struct flag ls_flags[] = {
    {"names n", FLAG_SWITCH, NULL, NULL, "print only the names"}, FLAG_JSON, FLAGS_END};
static const struct flag info_flags[] = {
    {"json j", FLAG_SWITCH, NULL, NULL, "print the file's JSON, with its secrets"}, FLAGS_END};
static const struct flag rm_flags[] = {FLAG_FORCE, FLAGS_END};

const struct command context_commands[] = {
    {"add create save", "NAME", run_add, add_flags, saves_connection,
     "Save the connection options and variables as a context, or change one.", NULL},
    {"copy cp", "SOURCE NAME", run_copy, add_flags, saves_connection,
     "Copy a context, with the options as changes.", NULL},
    {"ls list l", "", run_ls, ls_flags, no_connection, "List the contexts.", NULL},
    {"info show view", "[NAME]", run_info, info_flags, no_connection, "Show a context, or the one in use.",
     NULL},
    {"select switch set", "NAME", run_select, NULL, no_connection, "Use a context from now on.", NULL},
    {"unselect", "", run_select, NULL, no_connection, "Use no context.", NULL},
    {"previous -", "", run_previous, NULL, no_connection, "Select the previous context again.", NULL},
    {"rm remove", "NAME", run_rm, rm_flags, no_connection, "Delete a context.", NULL},
    COMMANDS_END,
};
