/* midge-creds: keys, tokens and credentials of an operator, its accounts and their users. */
#include "server/creds/creds_private.h"

#include "identity/check.h"
#include "server/cli/json.h"
#include "server/cli/push.h"

#include "base/make_path.h"

#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <midge/duration.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define UNLIMITED                                                                                           \
    "{\"subs\":-1,\"data\":-1,\"payload\":-1,\"imports\":-1,\"exports\":-1,\"wildcards\":true,\"conn\":-1," \
    "\"leaf\":-1}"
#define SYSTEM "SYS"

static const char usage[] =
    "usage: midge creds COMMAND [options] ...\n\n"
    "Creates the keys and JWTs of operator mode in a directory, and explains existing ones.\n\n"
    "  operator NAME          a new operator, with its system account SYS and that account's user admin\n"
    "  account NAME           a new account, or a change of one\n"
    "  user ACCOUNT NAME      a new user: ACCOUNT/NAME.creds is for its client\n"
    "  ls [ACCOUNT]           list the accounts and their users\n"
    "  renew ACCOUNT NAME     issue a user's JWT again, for --expires or for its last lifetime\n"
    "  revoke ACCOUNT USER... revoke the JWTs issued so far to users, named or given by their public keys\n"
    "  push [ACCOUNT...]      send accounts to the servers; see midge creds push --help\n"
    "  config                 print the lines for the server's configuration\n"
    "  show FILE              explain a JWT, a credentials file or a seed (- is the standard input)\n"
    "  key KIND               print a new key: user, account, operator, server or curve\n\n"
    "  -d, --dir DIR          the directory to work in (default: the current one)\n"
    "  -h, --help             this text\n\n"
    "Options of account:\n"
    "      --connections N    maximum connections (-1: unlimited, for every limit)\n"
    "      --payload N        bytes of a message\n"
    "      --subscriptions N  subscriptions of a connection\n"
    "      --disk N           bytes of JetStream on disk\n"
    "      --memory N         bytes of JetStream in memory\n"
    "      --export-stream SUBJECT, --export-service SUBJECT\n"
    "      --import-stream ACCOUNT:SUBJECT, --import-service ACCOUNT:SUBJECT\n"
    "      --remove-export SUBJECT, --remove-import ACCOUNT:SUBJECT\n"
    "Options of account and user:\n"
    "      --tag TAG          add a tag, such as rate_limit.msgs:100; it replaces those that match it up to "
    "the colon\n"
    "Options of user:\n"
    "      --publish SUBJECT, --subscribe SUBJECT, --no-publish SUBJECT, --no-subscribe SUBJECT\n"
    "                         permissions (default: everything); each may be repeated, or have commas\n"
    "      --expires TIME     from now on: 30d, 12h, 30m\n"
    "      --bearer           the JWT alone is enough to log in, without the key\n"
    "Options of config:\n"
    "      --resolver DIR     keep accounts in this directory, where they can be changed while the server "
    "runs\n\n"
    "Files with seeds have mode 0600, and no seed is ever replaced.\n";

enum {
    OPT_CONNECTIONS = 256,
    OPT_PAYLOAD,
    OPT_SUBSCRIPTIONS,
    OPT_DISK,
    OPT_MEMORY,
    OPT_EXPORT_STREAM,
    OPT_EXPORT_SERVICE,
    OPT_IMPORT_STREAM,
    OPT_IMPORT_SERVICE,
    OPT_REMOVE_EXPORT,
    OPT_REMOVE_IMPORT,
    OPT_TAG,
    OPT_PUBLISH,
    OPT_SUBSCRIBE,
    OPT_NO_PUBLISH,
    OPT_NO_SUBSCRIBE,
    OPT_EXPIRES,
    OPT_BEARER,
    OPT_RESOLVER,
};

static const struct option options[] = {
    {"dir", required_argument, NULL, 'd'},
    {"help", no_argument, NULL, 'h'},
    {"connections", required_argument, NULL, OPT_CONNECTIONS},
    {"payload", required_argument, NULL, OPT_PAYLOAD},
    {"subscriptions", required_argument, NULL, OPT_SUBSCRIPTIONS},
    {"disk", required_argument, NULL, OPT_DISK},
    {"memory", required_argument, NULL, OPT_MEMORY},
    {"export-stream", required_argument, NULL, OPT_EXPORT_STREAM},
    {"export-service", required_argument, NULL, OPT_EXPORT_SERVICE},
    {"import-stream", required_argument, NULL, OPT_IMPORT_STREAM},
    {"import-service", required_argument, NULL, OPT_IMPORT_SERVICE},
    {"remove-export", required_argument, NULL, OPT_REMOVE_EXPORT},
    {"remove-import", required_argument, NULL, OPT_REMOVE_IMPORT},
    {"tag", required_argument, NULL, OPT_TAG},
    {"publish", required_argument, NULL, OPT_PUBLISH},
    {"subscribe", required_argument, NULL, OPT_SUBSCRIBE},
    {"no-publish", required_argument, NULL, OPT_NO_PUBLISH},
    {"no-subscribe", required_argument, NULL, OPT_NO_SUBSCRIBE},
    {"expires", required_argument, NULL, OPT_EXPIRES},
    {"bearer", no_argument, NULL, OPT_BEARER},
    {"resolver", required_argument, NULL, OPT_RESOLVER},
    {0},
};

/* An option as it was given; the commands take those that are theirs. */
struct given {
    int id;
    const char *value;
};
struct call {
    struct given *given;
    size_t count;
    char **operands;
    int operand_count;
};

static const char *name_of(int id)
{
    for (size_t i = 0; options[i].name != NULL; i++) {
        if (options[i].val == id)
            return options[i].name;
    }
    return "";
}

static void only(const struct call *c, int from, int to)
{
    for (size_t i = 0; i < c->count; i++) {
        if (c->given[i].id < from || c->given[i].id > to)
            die_with(CLI_USAGE, "--%s does not apply to this command", name_of(c->given[i].id));
    }
}

static const char *operand(const struct call *c, int i, const char *what)
{
    if (i >= c->operand_count)
        die_with(CLI_USAGE, "%s is missing: see midge creds --help", what);
    return c->operands[i];
}

/* A limit. Those in bytes take the units of the configuration file, as in 1G or 512MB. */
static slice number(const struct given *g)
{
    char *end;
    int64_t n = strtoll(g->value, &end, 10);
    bool bytes = g->id == OPT_PAYLOAD || g->id == OPT_DISK || g->id == OPT_MEMORY;
    bool plain = *end == '\0' && end != g->value;
    if ((!plain && !(bytes && codec_size_read(slice_str(g->value), &n))) || n < -1)
        die_with(CLI_USAGE, "--%s takes a %s, or -1", name_of(g->id),
                 bytes ? "size such as 4096, 64K or 1G" : "number");
    return format("%lld", (long long)n);
}

/* Ends the program if a server would refuse the JWT. */
static void check_signed(slice text)
{
    char err[JWT_ERROR_MAX];
    struct check c = {0};
    struct jwt *t = jwt_read(text, err);
    if (t == NULL)
        die("a server would refuse this JWT: %s", err);
    check_jwt(&c, t);
    jwt_unref(t);
    if (c.blocking > 0)
        die("a server would refuse this JWT: %s", c.text);
}

/* ---- users ---- */

/* Ends the program unless the entry is a subject or, where `queue` allows it, a subject and a queue name. */
static void check_rule(const char *entry, bool queue)
{
    const char *blank = queue ? strchr(entry, ' ') : NULL;
    slice subject = blank == NULL ? slice_str(entry) : slice_make(entry, (size_t)(blank - entry));
    if (!codec_subject_is_valid(subject) || (blank != NULL && !codec_subject_is_valid(slice_str(blank + 1))))
        die_with(CLI_USAGE, "\"%s\" is not a subject%s", entry,
                 queue ? ", or a subject and a queue name" : "");
}

/* Seconds from now: a duration, or whole days. */
static int64_t lifetime(const char *text)
{
    enum { DAY = 86400, DAYS_MAX = 100000 };
    char *end;
    int64_t ns, days = strtoll(text, &end, 10);
    if (strcmp(end, "d") == 0 && days > 0 && days <= DAYS_MAX)
        return days * DAY;
    if (codec_duration_read(slice_str(text), &ns, NULL) != CODEC_DURATION_OK || ns < 1000000000)
        die_with(CLI_USAGE, "--expires takes a time such as 30d, 12h or 30m");
    return ns / 1000000000;
}

/* Adds subjects, which have commas between them, to the list `rule` (allow or deny) of `side` (pub or sub).
 */
static slice with_rule(slice nats, const char *side, const char *rule, const char *subjects)
{
    slice rules = json_member(nats, side);
    if (rules.len == 0)
        rules = SLICE_LIT("{}");
    for (const char *at = subjects, *end; at != NULL;
         at = *end == ',' ? end + 1 + strspn(end + 1, " ") : NULL) {
        end = strchrnul(at, ',');
        slice subject = format("%.*s", (int)(end - at), at);
        check_rule((const char *)subject.ptr, strcmp(side, "sub") == 0);
        rules = json_with(rules, rule, json_append(json_member(rules, rule), json_text(subject)));
    }
    return json_with(nats, side, rules);
}

static slice with_tag(slice nats, const char *tag)
{
    size_t name = (size_t)(strchrnul(tag, ':') - tag);
    slice tags = SLICE_EMPTY;
    for (struct json_walk w = json_walk_of(json_member(nats, "tags")); json_next(&w);) {
        slice old = json_get_text(w.value, "");
        if (!slice_eq_str(old, tag) && (tag[name] == '\0' || !slice_starts(old, slice_make(tag, name + 1))))
            tags = json_append(tags, w.value);
    }
    return json_with(nats, "tags", json_append(tags, json_text(slice_str(tag))));
}

static slice apply_user(slice nats, const struct given *g, int64_t *expires)
{
    switch (g->id) {
    case OPT_PUBLISH:
        return with_rule(nats, "pub", "allow", g->value);
    case OPT_NO_PUBLISH:
        return with_rule(nats, "pub", "deny", g->value);
    case OPT_SUBSCRIBE:
        return with_rule(nats, "sub", "allow", g->value);
    case OPT_NO_SUBSCRIBE:
        return with_rule(nats, "sub", "deny", g->value);
    case OPT_TAG:
        return with_tag(nats, g->value);
    case OPT_BEARER:
        return json_with(nats, "bearer_token", SLICE_LIT("true"));
    default:
        *expires = command_time() + lifetime(g->value);
        return nats;
    }
}

static void make_user(const struct call *c, const char *account, const char *user)
{
    slice nats = SLICE_LIT(
        "{\"pub\":{},\"sub\":{},\"subs\":-1,\"data\":-1,\"payload\":-1,\"type\":\"user\",\"version\":2}");
    int64_t expires = 0;
    for (size_t i = 0; i < c->count; i++)
        nats = apply_user(nats, &c->given[i], &expires);
    if (!exists(path_to(account, "account.seed")))
        die_with(CLI_NOT_FOUND, "there is no account %s here", account);
    struct key by = read_key(path_to(account, "account.seed"), CODEC_NKEY_ACCOUNT),
               k = new_key(CODEC_NKEY_USER);
    slice token = sign(&by, slice_str(k.public), slice_str(user), expires, nats);
    check_signed(token);
    printf("user %s of %s: %s\n", user, account, write_user(account, user, &k, token, true));
}

static void run_renew(const struct call *c)
{
    only(c, OPT_EXPIRES, OPT_EXPIRES);
    renew_user(checked_name("an account", operand(c, 0, "the account")),
               checked_name("a user", operand(c, 1, "the user's name")),
               c->count > 0 ? lifetime(c->given[c->count - 1].value) : 0);
}

static void run_user(const struct call *c)
{
    only(c, OPT_TAG, OPT_BEARER);
    make_user(c, checked_name("an account", operand(c, 0, "the account")),
              checked_name("a user", operand(c, 1, "the user's name")));
}

/* ---- accounts ---- */

/* The export may still be added, so a missing one is only worth a warning. */
static void warn_unless_exported(const struct jwt *exporter, const char *name, const char *subject,
                                 const char *type)
{
    const struct claim_export *exports = exporter->account.exports.items;
    for (size_t i = 0; i < exporter->account.exports.count; i++) {
        if ((exports[i].type == CLAIM_SERVICE) == (strcmp(type, "service") == 0) &&
            codec_subject_subset(slice_str(subject), exports[i].subject))
            return;
    }
    fprintf(stderr, "midge creds: warning: %s exports no %s \"%s\"; the import has no effect until it does\n",
            name, type, subject);
}

/* ACCOUNT:SUBJECT; the account is one of this folder, or a public key. */
static slice import_of(const char *text, const char *type)
{
    const char *colon = strchr(text, ':');
    if (colon == NULL)
        die_with(CLI_USAGE, "an import is ACCOUNT:SUBJECT");
    slice account = slice_make(text, (size_t)(colon - text));
    if (!codec_nkey_is(account, CODEC_NKEY_ACCOUNT)) {
        const char *name =
            checked_name("an account", (const char *)format("%.*s", (int)account.len, text).ptr);
        const struct jwt *exporter = read_jwt_file(path_to(name, "account.jwt"));
        warn_unless_exported(exporter, name, colon + 1, type);
        account = exporter->subject;
    }
    check_rule(colon + 1, false);
    slice subject = json_text(slice_str(colon + 1));
    return format("{\"name\":%.*s,\"subject\":%.*s,\"account\":\"%.*s\",\"type\":\"%s\"}", (int)subject.len,
                  (const char *)subject.ptr, (int)subject.len, (const char *)subject.ptr, (int)account.len,
                  (const char *)account.ptr, type);
}

static slice export_of(const char *text, const char *type)
{
    check_rule(text, false);
    slice subject = json_text(slice_str(text));
    return format("{\"name\":%.*s,\"subject\":%.*s,\"type\":\"%s\"}", (int)subject.len,
                  (const char *)subject.ptr, (int)subject.len, (const char *)subject.ptr, type);
}

/* Removes the exports of SUBJECT, or the imports of ACCOUNT:SUBJECT. */
static slice without_share(slice nats, const char *text, bool import)
{
    const char *list = import ? "imports" : "exports", *colon = import ? strchr(text, ':') : NULL;
    slice account = colon == NULL ? SLICE_EMPTY : format("%.*s", (int)(colon - text), text),
          left = SLICE_LIT("[]");
    bool found = false;
    if (import && account.len == 0)
        die_with(CLI_USAGE, "an import is ACCOUNT:SUBJECT");
    if (import && !codec_nkey_is(account, CODEC_NKEY_ACCOUNT))
        account = read_jwt_file(path_to(checked_name("an account", (const char *)account.ptr), "account.jwt"))
                      ->subject;
    for (struct json_walk w = json_walk_of(json_member(nats, list)); json_next(&w);) {
        if (slice_eq_str(json_get_text(w.value, "subject"), import ? colon + 1 : text) &&
            slice_eq(json_get_text(w.value, "account"), account))
            found = true;
        else
            left = json_append(left, w.value);
    }
    if (!found)
        die("the account has no %s \"%s\"", import ? "import" : "export", text);
    return json_with(nats, list, left);
}

static slice apply_account(slice nats, const struct given *g)
{
    static const char *const limits[] = {"conn", "payload", "subs", "disk_storage", "mem_storage"};
    if (g->id <= OPT_MEMORY)
        return json_with(nats, "limits",
                         json_with(json_member(nats, "limits"), limits[g->id - OPT_CONNECTIONS], number(g)));
    if (g->id == OPT_TAG)
        return with_tag(nats, g->value);
    if (g->id == OPT_REMOVE_EXPORT || g->id == OPT_REMOVE_IMPORT)
        return without_share(nats, g->value, g->id == OPT_REMOVE_IMPORT);
    bool import = g->id >= OPT_IMPORT_STREAM;
    const char *type = g->id == OPT_EXPORT_STREAM || g->id == OPT_IMPORT_STREAM ? "stream" : "service";
    const char *list = import ? "imports" : "exports";
    return json_with(
        nats, list,
        json_append(json_member(nats, list), import ? import_of(g->value, type) : export_of(g->value, type)));
}

/* Returns the account's JWT. Nothing is written, so a JWT that is refused leaves no trace. */
static slice sign_account(const char *name, slice key, slice nats)
{
    struct key by = read_key(path_to("operator.seed", NULL), CODEC_NKEY_OPERATOR);
    /* Servers keep the JWT with the later issue time, which counts whole seconds. */
    const char *path = path_to(name, "account.jwt");
    int64_t after = exists(path) ? read_jwt_file(path)->issued + 1 : 0;
    slice token =
        sign_at(&by, key, slice_str(name), after > command_time() ? after : command_time(), 0, nats);
    check_signed(token);
    return token;
}

static void keep_account(const char *name, slice token)
{
    write_text(path_to(name, "account.jwt"), format("%.*s\n", (int)token.len, (const char *)token.ptr), false,
               false);
}

static void make_account(const struct call *c, const char *name)
{
    const char *path = path_to(name, "account.jwt");
    bool fresh = !exists(path);
    const struct jwt *old = fresh ? NULL : read_claims(path);
    const struct key k = new_key(CODEC_NKEY_ACCOUNT); /* of a fresh one */
    slice key = fresh ? slice_str(k.public) : old->subject;
    slice nats = fresh ? SLICE_LIT("{\"limits\":" UNLIMITED ",\"type\":\"account\",\"version\":2}")
                       : old->generic.json;
    for (size_t i = 0; i < c->count; i++)
        nats = apply_account(nats, &c->given[i]);
    slice token = sign_account(name, key, nats);
    if (fresh) {
        make_creds_dir(path_to(name, NULL));
        write_text(path_to(name, "account.seed"), seed_text(&k), true, true);
    }
    keep_account(name, token);
    printf("account %s %s: %.*s\n", name, fresh ? "made" : "changed", (int)key.len, (const char *)key.ptr);
}

static void run_account(const struct call *c)
{
    lock_creds_dir();
    only(c, OPT_CONNECTIONS, OPT_TAG);
    make_account(c, checked_name("an account", operand(c, 0, "the account's name")));
}

static void run_revoke(const struct call *c)
{
    lock_creds_dir();
    const char *account = checked_name("an account", operand(c, 0, "the account"));
    operand(c, 1, "the user's name");
    only(c, 0, 0);
    for (int i = 1; i < c->operand_count && strcmp(account, SYSTEM) == 0; i++) {
        if (strcmp(c->operands[i], "admin") == 0)
            fputs("midge creds: push logs in as this user; create another one of " SYSTEM
                  ", and push with --creds\n",
                  stderr);
    }
    struct jwt *t = read_claims(path_to(account, "account.jwt"));
    slice revoked = revoke_users(account, json_member(t->generic.json, "revocations"), c->operands + 1,
                                 (size_t)c->operand_count - 1);
    keep_account(account,
                 sign_account(account, t->subject, json_with(t->generic.json, "revocations", revoked)));
    for (int i = 1; i < c->operand_count; i++)
        printf("user %s of %s is revoked as soon as servers have %s\n", c->operands[i], account,
               path_to(account, "account.jwt"));
}

static void list_if_account(const char *directory, const char *name)
{
    (void)directory;
    if (exists(path_to(name, "account.jwt")))
        list_account(name);
}

static void run_ls(const struct call *c)
{
    only(c, 0, 0);
    if (c->operand_count > 0)
        list_account(checked_name("an account", c->operands[0]));
    else if (!exists(path_to("operator.jwt", NULL)))
        die_with(CLI_NOT_FOUND, "there is no operator here");
    else
        each_name("", list_if_account);
}

/* ---- operators ---- */

static void run_operator(const struct call *c)
{
    const char *name = operand(c, 0, "the operator's name");
    const struct call none = {.count = 0};
    only(c, 0, 0);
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

static void preload_account(const char *directory, const char *name)
{
    (void)directory;
    if (exists(path_to(name, "account.jwt")))
        print_account(name);
}

static const char *resolver_dir;

/* A JWT that the resolver has already may be newer, and stays. */
static void give_to_resolver(const char *directory, const char *name)
{
    (void)directory;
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

static void run_config(const struct call *c)
{
    only(c, OPT_RESOLVER, OPT_RESOLVER);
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

/* ---- keys ---- */

static const struct {
    const char *name;
    enum codec_nkey_kind kind;
} kinds[] = {{"user", CODEC_NKEY_USER},         {"account", CODEC_NKEY_ACCOUNT},
             {"operator", CODEC_NKEY_OPERATOR}, {"server", CODEC_NKEY_SERVER},
             {"curve", CODEC_NKEY_CURVE},       {"cluster", CODEC_NKEY_CLUSTER}};
enum { KINDS = sizeof kinds / sizeof kinds[0] };

static void run_key(const struct call *c)
{
    const char *name = operand(c, 0, "the kind of key");
    only(c, 0, 0);
    for (size_t i = 0; i < KINDS; i++) {
        if (strcmp(kinds[i].name, name) != 0)
            continue;
        struct key k = new_key(kinds[i].kind);
        slice seed = seed_text(&k);
        printf("%.*s%s\n", (int)seed.len, (const char *)seed.ptr, k.public);
        return;
    }
    die_with(CLI_USAGE, "there are no keys of the kind %s", name);
}

static const char *kind_of(enum codec_nkey_kind kind)
{
    for (size_t i = 0; i < KINDS; i++) {
        if (kinds[i].kind == kind)
            return kinds[i].name;
    }
    return "unknown";
}

/* The public key of a seed; false: it is none. */
static bool show_seed(slice text, const char *of)
{
    enum codec_nkey_kind kind;
    uint8_t secret[CODEC_NKEY_KEY];
    if (!codec_nkey_decode_seed(text, &kind, secret))
        return false;
    struct key k = key_of_seed(kind, secret);
    printf("%-12s of the %s %s%s\n", "seed", kind_of(kind), k.public,
           of == NULL                  ? ""
           : strcmp(of, k.public) == 0 ? ", the subject of the JWT"
                                       : ": not the subject of the JWT");
    return true;
}

static void run_show(const struct call *c)
{
    slice seed, text = jwt_in_file(read_text(operand(c, 0, "the file")), &seed);
    char err[JWT_ERROR_MAX];
    only(c, 0, 0);
    if (show_seed(text, NULL))
        return;
    struct jwt *t = seed.len == 0 ? NULL : kept(jwt_read(text, err));
    if (t != NULL)
        show_seed(seed, (const char *)format("%.*s", (int)t->subject.len, (const char *)t->subject.ptr).ptr);
    jwt_unref(t);
    show_jwt(text);
}

/* ---- the front ---- */

static const struct {
    const char *name;
    void (*run)(const struct call *c);
    int operands; /* at most */
} commands[] = {{"operator", run_operator, 1},
                {"account", run_account, 1},
                {"user", run_user, 2},
                {"ls", run_ls, 1},
                {"list", run_ls, 1},
                {"renew", run_renew, 2},
                {"revoke", run_revoke, INT_MAX},
                {"config", run_config, 0},
                {"show", run_show, 1},
                {"key", run_key, 1}};

/* Push has the options of the client commands, so it is found before they are read. */
static bool is_push(int argc, char **argv)
{
    int i = 1;
    while (i < argc && argv[i][0] == '-')
        i += strcmp(argv[i], "-d") == 0 || strcmp(argv[i], "--dir") == 0 ? 2 : 1;
    return i < argc && strcmp(argv[i], "push") == 0;
}

int main(int argc, char **argv)
{
    if (is_push(argc, argv))
        return push_main(argc - 1, argv + 1);
    struct call c = {.given = kept(calloc((size_t)argc, sizeof *c.given))};
    int id;
    while (c.given != NULL && (id = getopt_long(argc, argv, "d:h", options, NULL)) != -1) {
        if (id == 'h') {
            fputs(usage, stdout);
            return 0;
        }
        if (id == '?')
            return CLI_USAGE;
        if (id == 'd')
            use_creds_dir(optarg);
        else
            c.given[c.count++] = (struct given){id, optarg};
    }
    if (optind >= argc) {
        fputs(usage, stderr);
        return CLI_USAGE;
    }
    c.operands = argv + optind + 1;
    c.operand_count = argc - optind - 1;
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (strcmp(commands[i].name, argv[optind]) != 0)
            continue;
        if (c.operand_count > commands[i].operands)
            die_with(CLI_USAGE,
                     "unexpected \"%s\": repeat an option for each of its values, and see midge creds --help",
                     c.operands[commands[i].operands]);
        commands[i].run(&c);
        return fflush(stdout) == 0 ? 0 : 1;
    }
    die_with(CLI_USAGE, "there is no command %s: see midge creds --help", argv[optind]);
}
