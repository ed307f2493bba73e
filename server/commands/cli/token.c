/* midge token check: says what a server with a configuration would make of an OIDC token. */
#include "account/oidc/rules.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/settings.h"
#include "server/commands/cli/secret.h"
#include "server/commands/cli/server_config.h"
#include "server/oidc/fetch.h"

#include <unistd.h>

enum { INPUT_MAX = 1 << 20 };

static __attribute__((noreturn)) void refuse(const char *reason)
{
    output_flush();
    cli_fail(CLI_FAILED, "the token is refused: %s", reason);
}

static slice joined(slice list, const char *between, slice item)
{
    return cli_format("%.*s%s%.*s", CLI_S(list), list.len > 0 ? between : "", CLI_S(item));
}

/* Fails with an explanation for a token that no configured issuer has issued. The server would try such a
 * text as a password, or pass it to the auth callout. */
static __attribute__((noreturn)) void refuse_unknown_issuer(const struct oidc_config *config, slice text)
{
    struct arena *arena = arena_new(0);
    slice json, names = SLICE_EMPTY;
    cli_split(&text, '.');
    bool is_jwt = oidc_decode(cli_split(&text, '.'), arena, &json);
    slice name = is_jwt ? cli_copy(oidc_string(oidc_document_read(json, arena), "iss")) : SLICE_EMPTY;
    arena_free(arena);
    if (name.len == 0)
        refuse("it is no JWT with an issuer; opaque and encrypted tokens cannot be checked");
    for (size_t i = 0; i < config->issuer_count; i++)
        names = joined(names, ", ", slice_str(oidc_quote(config->issuers[i].name).text));
    refuse(cli_str(
        cli_format("its issuer is %s, but the configuration has %.*s", oidc_quote(name).text, CLI_S(names))));
}

static slice values_of(const struct oidc_value *claim)
{
    slice list = SLICE_EMPTY;
    for (const struct oidc_value *v = oidc_first(claim); v != NULL; v = oidc_next(claim, v))
        list = joined(list, ", ",
                      v->kind == CODEC_JSON_OBJECT ? SLICE_LIT("an object")
                                                   : slice_str(oidc_quote(v->text).text));
    return list.len > 0 ? list : SLICE_LIT("missing");
}

static void print_unmet_rules(const struct oidc_issuer *issuer, const struct oidc_token *t)
{
    const struct oidc_condition *c;
    for (size_t i = 0; i < issuer->rule_count && (c = oidc_rule_unmet(&issuer->rules[i], issuer, t)) != NULL;
         i++) {
        slice wanted = SLICE_EMPTY;
        for (size_t k = 0; k < c->patterns.count; k++)
            wanted = joined(wanted, " or ", slice_str(oidc_quote(c->patterns.items[k]).text));
        const struct oidc_value *claim = oidc_token_claim(t, issuer, c->claim);
        const bool may_be_nested = claim == NULL && memchr(c->claim.ptr, '.', c->claim.len) != NULL;
        output_field(cli_str(cli_format("Rule %zu", i + 1)),
                     cli_format("needs %.*s to be %.*s, but it is %.*s%s", CLI_S(c->claim), CLI_S(wanted),
                                CLI_S(values_of(claim)),
                                may_be_nested ? "; a nested claim needs a name in `claims`" : ""));
    }
}

static slice subjects_of(const struct permission_list *list)
{
    struct codec_out text = cli_buffer();
    for (size_t i = 0; i < list->count; i++) {
        const struct permission_entry *e = &list->items[i];
        codec_out_put(&text, slice_str(i > 0 ? ", " : ""));
        codec_out_put(&text, e->queue.len > 0 ? joined(e->subject, " ", e->queue) : e->subject);
    }
    return codec_out_slice(&text);
}

static slice allowed_by(const struct permission_rules *rules)
{
    if (rules->allow.count > 0)
        return subjects_of(&rules->allow);
    return slice_str(rules->restricted ? "nothing" : "everything");
}

static void print_user_permissions(const struct user_config *user, const struct permissions_config *p)
{
    static const char *const names[] = {"STANDARD", "WEBSOCKET", "LEAFNODE",  "LEAFNODE_WS",
                                        "MQTT",     "MQTT_WS",   "IN_PROCESS"};
    slice types = SLICE_EMPTY;
    for (unsigned i = 0; i < countof(names); i++)
        types = (user->connection_types & 1u << i) != 0 ? joined(types, ", ", slice_str(names[i])) : types;
    output_field("Account", user->account);
    output_field("May publish", allowed_by(&p->publish));
    output_field("May not publish", subjects_of(&p->publish.deny));
    output_field("May subscribe", allowed_by(&p->subscribe));
    output_field("May not subscribe", subjects_of(&p->subscribe.deny));
    output_field("Reply subjects", subjects_of(&p->replies));
    output_field("May reply", slice_str(p->responses ? "to the requests that it receives" : ""));
    output_field("Connections",
                 user->proxy_required ? joined(types, ", ", SLICE_LIT("only through a proxy")) : types);
    output_field("Messages a second", user->rate.msgs > 0 ? output_count(user->rate.msgs) : SLICE_EMPTY);
    output_field("Bytes a second", user->rate.bytes > 0 ? output_size(user->rate.bytes) : SLICE_EMPTY);
}

/* Returns NULL, or the reason for the refusal. */
static const char *check(const struct oidc_issuer *issuer, struct oidc_token *t)
{
    struct permissions_config permissions = {.responses = false};
    int64_t now = env_wall_ns(cli_env()) / NS_PER_SECOND, days = INT64_C(36500);
    oidc_token_verify(t);
    if (!oidc_token_accept(t, issuer, now))
        return t->reason;
    output_field("User", t->user);
    output_field("Expires in", t->expires - now > days * 86400
                                   ? SLICE_LIT("more than 100 years")
                                   : output_duration((t->expires - now) * NS_PER_SECOND));
    print_unmet_rules(issuer, t);
    const struct oidc_rule *rule = oidc_rule_for(issuer, t);
    if (rule == NULL)
        return t->reason;
    output_field(cli_str(cli_format("Rule %td", rule - issuer->rules + 1)), SLICE_LIT("matches"));
    for (const struct oidc_rule *added = rule; (added = oidc_next_added(issuer, added, t)) != NULL;)
        output_field(cli_str(cli_format("Rule %td", added - issuer->rules + 1)),
                     SLICE_LIT("matches, and adds"));
    if (!oidc_permissions_for(rule, issuer, t, &permissions))
        return t->reason;
    print_user_permissions(&rule->user, &permissions);
    return NULL;
}

static void run_check(void)
{
    char error[OIDC_ERROR_MAX];
    if (!flag_given("config"))
        cli_fail(CLI_USAGE, "name the server's configuration with -c FILE");
    /* Static, so that the options need no cleanup if a failure ends the process. */
    static struct options *options;
    options = server_config_load(flag_text("config"));
    if (options->oidc == NULL)
        cli_fail(CLI_FAILED, "%s has no oidc block", flag_text("config"));
    const char *path = flag_given("token-file") ? flag_text("token-file") : "-";
    const char *variable = flag_given("token-file") ? NULL : settings_variable("NATS_TOKEN_FILE");
    secret_need_path(path, "--token-file");
    slice input = variable != NULL && isatty(STDIN_FILENO) ? SLICE_EMPTY : cli_read_file(path, INPUT_MAX);
    if (input.len == 0 && variable != NULL) { /* NATS_TOKEN_FILE is used only if no token is piped in. */
        secret_need_path(variable, "NATS_TOKEN_FILE");
        input = cli_read_file(variable, INPUT_MAX);
    }
    slice text = cli_split(&input, '\0');
    if (text.len == 0)
        refuse("the input is empty; pass the token on standard input, or with --token-file");
    const struct oidc_issuer *issuer = oidc_issuer_of(options->oidc, text);
    if (issuer == NULL)
        refuse_unknown_issuer(options->oidc, text);
    if (text.len > OIDC_TOKEN_MAX)
        refuse("it is longer than 32 KiB");
    output_field("Issuer", issuer->name);
    struct oidc_keys *keys = oidc_fetch(cli_env(), issuer, NULL, error);
    if (keys == NULL)
        cli_fail(CLI_UNREACHABLE, "cannot get the issuer's keys: %s", error);
    struct oidc_token *t = oidc_token_new(text, issuer, keys);
    const char *reason = t == NULL ? "out of memory" : check(issuer, t);
    reason = reason == NULL ? NULL : cli_str(slice_str(reason));
    oidc_token_free(t);
    if (reason != NULL)
        refuse(reason);
    output_line("The token is accepted.");
}

static const struct flag flags[] = {
    {"config c", FLAG_TEXT, "FILE", NULL, "the server's configuration"},
    FLAGS_END,
};

const struct command token_commands[] = {
    {"check", "", run_check, flags, no_connection,
     "Print a token's rule and permissions, or why it is refused.\n"
     "It reads the token from --token-file, the standard input or NATS_TOKEN_FILE, and fetches the issuer's "
     "keys.",
     NULL},
    COMMANDS_END,
};
