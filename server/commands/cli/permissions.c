/* midge server permissions: prints the subject lists that grants stand for, as configuration. */
#include "account/grants.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/server_config.h"

#include <inttypes.h>

#define GRANT_FLAG(kind, key, flag, value, help) {flag, FLAG_LIST, value, NULL, help},
/* The first rows are in the order of enum grant_kind. */
const struct flag permissions_flags[] = {
    GRANTS(GRANT_FLAG){"config c", FLAG_TEXT, "FILE", NULL, "the server's configuration, which has USER"},
    FLAGS_END,
};

static slice quoted(const struct permission_entry *e)
{
    struct codec_out out = cli_buffer();
    slice text = e->queue.len > 0 ? cli_format("%.*s %.*s", CLI_S(e->subject), CLI_S(e->queue)) : e->subject;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '"' || text.ptr[i] == '\\')
            codec_out_byte(&out, '\\');
        codec_out_byte(&out, (char)text.ptr[i]);
    }
    return codec_out_slice(&out);
}

static void print_list(const char *key, const struct permission_list *list)
{
    if (list->count == 0)
        return;
    output_line("    %s: [", key);
    for (size_t i = 0; i < list->count; i++)
        output_line("      \"%.*s\"", CLI_S(quoted(&list->items[i])));
    output_line("    ]");
}

static void print_rules(const char *key, const struct permission_rules *rules)
{
    if (rules->allow.count + rules->deny.count == 0)
        return;
    output_line("  %s {", key);
    print_list("allow", &rules->allow);
    print_list("deny", &rules->deny);
    output_line("  }");
}

static void print_permissions(const struct permissions_config *p)
{
    output_line("permissions {");
    print_rules("publish", &p->publish);
    print_rules("subscribe", &p->subscribe);
    if (p->responses && p->max_responses == 0 && p->response_ns == 0)
        output_line("  allow_responses: true");
    else if (p->responses)
        output_line("  allow_responses { max: %" PRId64 ", expires: \"%" PRId64 "ns\" }",
                    p->max_responses != 0 ? p->max_responses : PERMISSIONS_RESPONSES_DEFAULT,
                    p->response_ns != 0 ? p->response_ns : PERMISSIONS_RESPONSE_NS_DEFAULT);
    output_line("}");
}

static void print_user(const char *path, const char *name)
{
    static struct options *o; /* Static, so that the options need no cleanup if a failure ends the process. */
    o = server_config_load(path);
    for (size_t i = 0; i < o->user_count; i++) {
        const struct user_config *u = &o->users[i];
        if (!slice_eq_str(u->user, name) && !slice_eq_str(u->nkey, name))
            continue;
        print_permissions(u->permissions != NULL ? u->permissions : &(struct permissions_config){.seed = 0});
        return;
    }
    cli_fail(CLI_NOT_FOUND, "%s has no user %s; for a token's user, run `midge token check`", path, name);
}

/* Returns the number of grants in the flags, and stores them unless `grants` is NULL. */
static size_t read_grants(struct grant *grants)
{
    size_t count = 0;
    for (enum grant_kind kind = 0; kind < GRANT_KINDS; kind++) {
        const char *flag = permissions_flags[kind].names, *text;
        for (size_t i = 0; (text = flag_text_at(flag, i)) != NULL; i++) {
            slice rest = slice_str(text);
            do {
                const struct grant g = {kind, cli_split(&rest, ',')};
                if (grant_fault(&g) != NULL)
                    cli_fail(CLI_USAGE, "--%s \"%.*s\": %s", flag, CLI_S(g.name), grant_fault(&g));
                if (memmem(g.name.ptr, g.name.len, "{{", 2) != NULL)
                    cli_fail(CLI_USAGE, "--%s \"%.*s\": only an OIDC rule can have a placeholder", flag,
                             CLI_S(g.name));
                if (grants != NULL)
                    grants[count] = g;
                count++;
            } while (rest.len > 0);
        }
    }
    return count;
}

void run_permissions(void)
{
    const size_t count = read_grants(NULL);
    if (flag_given("config") != (operand(0) != NULL) || flag_given("config") == (count > 0))
        cli_fail(CLI_USAGE, "give either grants such as --read-bucket NAME, or -c FILE and a USER");
    if (count == 0) {
        print_user(flag_text("config"), operand(0));
        return;
    }
    struct permissions_config p = {.seed = 0};
    struct grant *grants = cli_alloc(count * sizeof *grants);
    struct arena *arena = arena_new(0);
    if (!grants_expand(grants, read_grants(grants), &p, arena))
        cli_fail(CLI_FAILED, "out of memory");
    print_permissions(&p);
    arena_free(arena);
}
