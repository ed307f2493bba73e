/* The commands `operator` and `config`. */
#include "server/commands/creds/commands_private.h"

#include "base/make_path.h"

#include <stdio.h>
#include <unistd.h>

void run_operator(const struct call *c)
{
    const char *name = call_operand(c, 0, "the operator's name");
    const struct call none = {.count = 0};
    call_refuse_inapplicable_options(c, 0, 0);
    make_creds_dir(path_to("", NULL));
    if (exists(path_to("operator.jwt", NULL)))
        die("there is an operator here already");
    struct key k = new_key(CODEC_NKEY_OPERATOR);
    write_text(path_to("operator.seed", NULL), seed_text(&k), true, true);
    make_account(&none, SYSTEM);
    slice system = read_jwt_file(path_to(SYSTEM, "account.jwt"))->subject;
    slice token = sign(&k, slice_str(k.public), slice_str(name), 0,
                       format("{\"system_account\":\"%.*s\",\"type\":\"operator\",\"version\":2}",
                              (int)system.len, (const char *)system.ptr));
    write_text(path_to("operator.jwt", NULL), format("%.*s\n", (int)token.len, (const char *)token.ptr),
               false, true);
    make_user(&none, SYSTEM, "admin");
    printf("operator %s made: %s\n", name, k.public);
}

static void print_account(const char *name)
{
    struct jwt *t = read_jwt_file(path_to(name, "account.jwt"));
    slice text = jwt_in_file(read_text(path_to(name, "account.jwt")), NULL);
    printf("  # %s\n  %.*s: %.*s\n", name, (int)t->subject.len, (const char *)t->subject.ptr, (int)text.len,
           (const char *)text.ptr);
}

static void preload_account(const char *, const char *name)
{
    if (exists(path_to(name, "account.jwt")))
        print_account(name);
}

static const char *resolver_dir;

/* Copies an account's JWT into the resolver's directory, unless the resolver has a JWT for it already, which
 * may be newer. */
static void give_to_resolver(const char *, const char *name)
{
    if (!exists(path_to(name, "account.jwt")))
        return;
    slice key = read_jwt_file(path_to(name, "account.jwt"))->subject;
    const char *path =
        (const char *)format("%s/%.*s.jwt", resolver_dir, (int)key.len, (const char *)key.ptr).ptr;
    if (!exists(path))
        write_text(path, jwt_in_file(read_text(path_to(name, "account.jwt")), NULL), true, true);
}

/* The resolver gets the accounts as files. In the configuration they would go stale, and a server with
 * another directory would start without their revocations. */
static void print_resolver(const char *dir)
{
    const char *here = dir[0] == '/' ? "" : kept(getcwd(NULL, 0));
    if (here == NULL)
        die("the current directory has no name");
    resolver_dir = (const char *)format("%s%s%s", here, dir[0] == '/' ? "" : "/", dir).ptr;
    if (strpbrk(resolver_dir, "\"\\\n") != NULL)
        die("the resolver's directory must not have a quote, a backslash or a newline in its path");
    if (make_path(resolver_dir, 0700) && access(resolver_dir, W_OK) == 0)
        each_name("", give_to_resolver);
    else
        fprintf(stderr,
                "midge creds: warning: %s cannot be written here; run `midge creds push` after the server's "
                "start\n",
                resolver_dir);
    printf("resolver: { type: full, dir: \"%s\", allow_delete: true }\n", resolver_dir);
}

void run_config(const struct call *c)
{
    call_refuse_inapplicable_options(c, OPT_RESOLVER, OPT_RESOLVER);
    struct jwt *t = read_jwt_file(path_to("operator.jwt", NULL));
    slice text = jwt_in_file(read_text(path_to("operator.jwt", NULL)), NULL),
          system = t->operator.system_account;
    printf("operator: %.*s\nsystem_account: %.*s\n", (int)text.len, (const char *)text.ptr, (int)system.len,
           (const char *)system.ptr);
    if (c->count > 0)
        print_resolver(c->given[c->count - 1].value);
    else
        printf("resolver: MEMORY\n");
    printf("resolver_preload: {\n");
    if (c->count > 0)
        preload_account("", SYSTEM);
    else
        each_name("", preload_account);
    printf("}\n");
}
