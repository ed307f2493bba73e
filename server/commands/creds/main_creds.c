/* midge-creds: keys, tokens and credentials of an operator, its accounts and their users. */
#include "server/commands/creds/creds_private.h"

#include "account/grants.h"
#include "identity/check.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/push.h"
#include "server/process/tools.h"

#include "base/make_path.h"

#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <midge/duration.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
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
    "  activate ACCOUNT IMPORTER SUBJECT\n"
    "                         print the token with which IMPORTER may import a private export; takes "
    "--expires\n"
    "  deactivate ACCOUNT IMPORTER SUBJECT\n"
    "                         revoke the tokens issued so far to IMPORTER for that export\n"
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
    "      --private          the exports of this command need a token from `activate`\n"
    "      --response-type T  its services send one response (singleton), or many (stream, chunked)\n"
    "      --token FILE       such a token, for an import of this command; may be repeated\n"
    "Options of account and user:\n"
    "      --tag TAG          add a tag, such as rate_limit.msgs:100; it replaces those that match it up to "
    "the colon\n"
    "Options of user:\n"
    "      --publish SUBJECT, --subscribe SUBJECT, --no-publish SUBJECT, --no-subscribe SUBJECT\n"
    "                         permissions (default: everything); each may be repeated, or have commas\n"
    "      --read-stream STREAM, --create-consumers STREAM, --manage-stream STREAM\n"
    "      --use-consumer STREAM.CONSUMER\n"
    "      --read-bucket BUCKET, --write-bucket BUCKET, --manage-bucket BUCKET\n"
    "      --read-objects STORE, --write-objects STORE, --manage-objects STORE\n"
    "      --offer-service SERVICE, --call-service SERVICE, --inbox PREFIX\n"
    "                         grants, beside which only --publish and --subscribe allow anything\n"
    "      --allow-responses[=N]\n"
    "                         it may reply to each request N times (1; -1: unlimited), and else only "
    "--publish\n"
    "      --response-ttl TIME  within this time (2m)\n"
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
    OPT_PRIVATE,
    OPT_RESPONSE_TYPE,
    OPT_TOKEN,
    OPT_TAG,
    OPT_ALLOW_RESPONSES,
    OPT_RESPONSE_TTL,
    OPT_PUBLISH,
    OPT_SUBSCRIBE,
    OPT_NO_PUBLISH,
    OPT_NO_SUBSCRIBE,
    OPT_GRANT, /* The first of the grant options, which follow in the order of enum grant_kind. */
    OPT_EXPIRES = OPT_GRANT + GRANT_KINDS,
    OPT_BEARER,
    OPT_RESOLVER,
};

#define GRANT_OPTION(kind, key, flag, value, help) {flag, required_argument, NULL, OPT_GRANT + (kind)},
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
    {"private", no_argument, NULL, OPT_PRIVATE},
    {"response-type", required_argument, NULL, OPT_RESPONSE_TYPE},
    {"token", required_argument, NULL, OPT_TOKEN},
    {"allow-responses", optional_argument, NULL, OPT_ALLOW_RESPONSES},
    {"response-ttl", required_argument, NULL, OPT_RESPONSE_TTL},
    {"tag", required_argument, NULL, OPT_TAG},
    {"publish", required_argument, NULL, OPT_PUBLISH},
    {"subscribe", required_argument, NULL, OPT_SUBSCRIBE},
    {"no-publish", required_argument, NULL, OPT_NO_PUBLISH},
    {"no-subscribe", required_argument, NULL, OPT_NO_SUBSCRIBE},
    {"expires", required_argument, NULL, OPT_EXPIRES},
    {"bearer", no_argument, NULL, OPT_BEARER},
    {"resolver", required_argument, NULL, OPT_RESOLVER},
    GRANTS(GRANT_OPTION){0},
};

/* One option of the command line. Each command reads the options that apply to it. */
struct given {
    int id;
    const char *value;
    bool used; /* For --token: an import has used this activation token. */
};
struct call {
    struct given *given;
    size_t count;
    char **operands;
    int operand_count;
};

static const char *option_name(int id)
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
            die_with(CLI_USAGE, "--%s does not apply to this command", option_name(c->given[i].id));
    }
}

/* Returns the last use of an option, or NULL. */
static const struct given *option(const struct call *c, int id)
{
    for (size_t i = c->count; i > 0; i--) {
        if (c->given[i - 1].id == id)
            return &c->given[i - 1];
    }
    return NULL;
}

/* Ends the program if the option `id` is given without the option `one` or the option `other`. */
static void needs(const struct call *c, int id, int one, int other)
{
    if (option(c, id) != NULL && option(c, one) == NULL && option(c, other) == NULL)
        die_with(CLI_USAGE, "--%s needs --%s%s%s in the same command", option_name(id), option_name(one),
                 other != 0 ? " or --" : "", option_name(other));
}

static const char *operand(const struct call *c, int i, const char *what)
{
    if (i >= c->operand_count)
        die_with(CLI_USAGE, "%s is missing: see midge creds --help", what);
    return c->operands[i];
}

/* Returns the value of a limit option as a JSON number. Limits in bytes accept the units of the configuration
 * file, as in 1G or 512MB. */
static slice number(const struct given *g)
{
    char *end;
    int64_t n = strtoll(g->value, &end, 10);
    bool bytes = g->id == OPT_PAYLOAD || g->id == OPT_DISK || g->id == OPT_MEMORY;
    bool plain = *end == '\0' && end != g->value;
    if ((!plain && !(bytes && codec_size_read(slice_str(g->value), &n))) || n < -1)
        die_with(CLI_USAGE, "--%s takes a %s, or -1", option_name(g->id),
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

/* Returns the value of an option in seconds. The value is a duration, or a number of days such as 30d. */
static int64_t lifetime(const struct given *g)
{
    const char *text = g->value;
    enum { DAY = 86400, DAYS_MAX = 100000 };
    char *end;
    int64_t ns, days = strtoll(text, &end, 10);
    if (strcmp(end, "d") == 0 && days > 0 && days <= DAYS_MAX)
        return days * DAY;
    if (codec_duration_read(slice_str(text), &ns, NULL) != CODEC_DURATION_OK || ns < 1000000000)
        die_with(CLI_USAGE, "--%s takes a time such as 30d, 12h or 30m", option_name(g->id));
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
    /* The tag's name, with the colon if the tag has one. */
    const slice name = slice_make(tag, strcspn(tag, ":") + 1);
    slice tags = SLICE_EMPTY;
    for (struct json_walk w = json_walk_of(json_member(nats, "tags")); json_next(&w);) {
        slice old = json_get_text(w.value, "");
        if (!slice_eq_str(old, tag) && (strchr(tag, ':') == NULL || !slice_starts(old, name)))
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
    case OPT_ALLOW_RESPONSES:
        if (g->value != NULL && slice_eq_str(number(g), "0")) /* A server would treat 0 as 1. */
            die_with(CLI_USAGE, "--allow-responses takes a number above 0, or -1");
        return json_with(
            nats, "resp",
            json_with(json_member(nats, "resp"), "max", g->value == NULL ? SLICE_LIT("1") : number(g)));
    case OPT_RESPONSE_TTL:
        return json_with(
            nats, "resp",
            json_with(json_member(nats, "resp"), "ttl", format("%lld000000000", (long long)lifetime(g))));
    case OPT_BEARER:
        return json_with(nats, "bearer_token", SLICE_LIT("true"));
    case OPT_EXPIRES:
        *expires = command_time() + lifetime(g);
        return nats;
    default: /* with_grants handles the other options. */
        return nats;
    }
}

/* Returns the number of the command's grants, and stores them unless `grants` is NULL. */
static size_t read_grants(const struct call *c, struct grant *grants)
{
    size_t count = 0;
    for (const struct given *g = c->given; g != NULL && g < c->given + c->count; g++) {
        if (g->id < OPT_GRANT || g->id >= OPT_GRANT + GRANT_KINDS)
            continue;
        slice rest = slice_str(g->value);
        do {
            const struct grant one = {(enum grant_kind)(g->id - OPT_GRANT), cli_split(&rest, ',')};
            if (grant_fault(&one) != NULL)
                die_with(CLI_USAGE, "--%s \"%.*s\": %s", option_name(g->id), CLI_S(one.name),
                         grant_fault(&one));
            if (memmem(one.name.ptr, one.name.len, "{{", 2) != NULL)
                die_with(CLI_USAGE, "--%s \"%.*s\": only an OIDC rule can have a placeholder",
                         option_name(g->id), CLI_S(one.name));
            if (grants != NULL)
                grants[count] = one;
            count++;
        } while (rest.len > 0);
    }
    return count;
}

/* Appends the entries from `first` on to the allow list of `side`. */
static slice with_allowed(slice nats, const char *side, const struct permission_list *list, size_t first)
{
    slice rules = json_member(nats, side), allow = json_member(rules, "allow");
    for (size_t i = first; i < list->count; i++)
        allow = json_append(allow, json_text(list->items[i].subject));
    return json_with(nats, side, json_with(rules, "allow", allow));
}

/* Expands the command's grants into plain allow lists, which any server enforces, and returns the changed
 * claims. GRANTS_TAG makes midge check the user's targets too. */
static slice with_grants(slice nats, const struct call *c)
{
    /* The _INBOX subject that --subscribe allows, if any. */
    struct permission_entry inbox = {.subject = SLICE_EMPTY};
    const size_t count = read_grants(c, NULL);
    if (count == 0)
        return nats;
    for (struct json_walk w = json_walk_of(json_get(nats, "sub.allow")); json_next(&w);) {
        if (slice_starts(json_get_text(w.value, ""), SLICE_LIT("_INBOX")))
            inbox.subject = json_get_text(w.value, "");
    }
    struct permissions_config p = {.subscribe.allow = {&inbox, inbox.subject.len > 0}};
    struct grant *grants = kept(calloc(count, sizeof *grants));
    struct arena *arena = arena_new(0);
    if (grants == NULL || !grants_expand(grants, read_grants(c, grants), &p, arena))
        die("out of memory");
    nats = with_allowed(nats, "pub", &p.publish.allow, 0);
    nats = with_allowed(nats, "sub", &p.subscribe.allow, inbox.subject.len > 0);
    arena_free(arena);
    if (p.responses && json_member(nats, "resp").len == 0)
        nats = json_with(nats, "resp", SLICE_LIT("{\"max\":1}"));
    return with_tag(nats, GRANTS_TAG);
}

static void make_user(const struct call *c, const char *account, const char *user)
{
    slice nats = SLICE_LIT(
        "{\"pub\":{},\"sub\":{},\"subs\":-1,\"data\":-1,\"payload\":-1,\"type\":\"user\",\"version\":2}");
    int64_t expires = 0;
    for (size_t i = 0; i < c->count; i++)
        nats = apply_user(nats, &c->given[i], &expires);
    nats = with_grants(nats, c);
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
               c->count > 0 ? lifetime(option(c, OPT_EXPIRES)) : 0);
}

static void run_user(const struct call *c)
{
    only(c, OPT_TAG, OPT_BEARER);
    needs(c, OPT_RESPONSE_TTL, OPT_ALLOW_RESPONSES, 0);
    make_user(c, checked_name("an account", operand(c, 0, "the account")),
              checked_name("a user", operand(c, 1, "the user's name")));
}

/* ---- accounts ---- */

/* Returns the public key of an account that is given by that key, or by its name in this directory. */
static slice account_key(const char *account)
{
    if (codec_nkey_is(slice_str(account), CODEC_NKEY_ACCOUNT))
        return slice_str(account);
    return read_jwt_file(path_to(checked_name("an account", account), "account.jwt"))->subject;
}

static const char *type_name(enum claim_share type)
{
    return type == CLAIM_SERVICE ? "service" : "stream";
}

/* Warns if the account `name` does not export the subject, or if the import lacks a required token. This is
 * no error, because the export or the token may be added later. */
static void warn_unless_exported(const char *name, const char *subject, enum claim_share type, bool has_token)
{
    const struct jwt *exporter = read_jwt_file(path_to(name, "account.jwt"));
    const struct claim_export *exports = exporter->account.exports.items;
    for (size_t i = 0; i < exporter->account.exports.count; i++) {
        if (exports[i].type != type || !codec_subject_subset(slice_str(subject), exports[i].subject))
            continue;
        if (exports[i].token_required && !has_token)
            fprintf(stderr,
                    "midge creds: warning: \"%s\" of %s is private; the import has no effect without a "
                    "--token from `midge creds activate`\n",
                    subject, name);
        return;
    }
    fprintf(stderr, "midge creds: warning: %s exports no %s \"%s\"; the import has no effect until it does\n",
            name, type_name(type), subject);
}

/* Returns the activation among the command's tokens that covers an import, and marks it as used. Returns an
 * empty slice if there is none. */
static slice token_for(const struct call *c, slice exporter, slice subject, enum claim_share type)
{
    for (struct given *g = c->given; g < c->given + c->count; g++) {
        const struct jwt *t = g->id == OPT_TOKEN ? read_jwt_file(g->value) : NULL;
        if (t == NULL || t->kind != JWT_ACTIVATION || t->activation.kind != type ||
            !codec_subject_subset(subject, t->activation.subject) ||
            !slice_eq(exporter,
                      t->activation.issuer_account.len > 0 ? t->activation.issuer_account : t->issuer))
            continue;
        g->used = true;
        return jwt_in_file(read_text(g->value), NULL);
    }
    return SLICE_EMPTY;
}

static slice import_export_json(const char *subject, enum claim_share type)
{
    check_rule(subject, false);
    slice text = json_text(slice_str(subject));
    return json_with(json_with(json_with(SLICE_EMPTY, "name", text), "subject", text), "type",
                     json_text(slice_str(type_name(type))));
}

/* Returns the JSON of an import. `text` is ACCOUNT:SUBJECT. */
static slice import_of(const struct call *c, const char *text, enum claim_share type)
{
    const char *colon = strchr(text, ':');
    if (colon == NULL)
        die_with(CLI_USAGE, "an import is ACCOUNT:SUBJECT");
    const char *name = (const char *)format("%.*s", (int)(colon - text), text).ptr;
    slice key = account_key(name),
          import = json_with(import_export_json(colon + 1, type), "account", json_text(key));
    slice token = token_for(c, key, slice_str(colon + 1), type);
    if (!slice_eq_str(key, name))
        warn_unless_exported(name, colon + 1, type, token.len > 0);
    return token.len > 0 ? json_with(import, "token", json_text(token)) : import;
}

static slice export_of(const struct call *c, const char *subject, enum claim_share type)
{
    static const char *const responses[] = {"Singleton", "Stream", "Chunked"};
    const struct given *response = option(c, OPT_RESPONSE_TYPE);
    slice export = import_export_json(subject, type);
    if (option(c, OPT_PRIVATE) != NULL)
        export = json_with(export, "token_req", SLICE_LIT("true"));
    if (response == NULL || type != CLAIM_SERVICE)
        return export;
    for (size_t i = 0; i < sizeof responses / sizeof responses[0]; i++) {
        if (strcasecmp(response->value, responses[i]) == 0)
            return json_with(export, "response_type", json_text(slice_str(responses[i])));
    }
    die_with(CLI_USAGE, "--response-type takes singleton, stream or chunked");
}

/* Removes the exports of SUBJECT, or the imports of ACCOUNT:SUBJECT. */
static slice without_import_or_export(slice nats, const char *text, bool import)
{
    const char *list = import ? "imports" : "exports", *colon = import ? strchr(text, ':') : NULL;
    slice account = colon == NULL ? SLICE_EMPTY : format("%.*s", (int)(colon - text), text),
          left = SLICE_LIT("[]");
    bool found = false;
    if (import && account.len == 0)
        die_with(CLI_USAGE, "an import is ACCOUNT:SUBJECT");
    if (import)
        account = account_key((const char *)account.ptr);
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

/* Appends an import. If the list has it already, a token renews that import, which keeps its other fields. */
static slice with_import(slice imports, slice import)
{
    static const char *const identity[] = {"account", "subject", "type"};
    slice token = json_member(import, "token"), all = SLICE_LIT("[]");
    bool renewed = false;
    for (struct json_walk w = json_walk_of(imports); json_next(&w);) {
        bool renews = token.len > 0;
        for (size_t i = 0; i < sizeof identity / sizeof identity[0]; i++)
            renews =
                renews && slice_eq(json_get_text(w.value, identity[i]), json_get_text(import, identity[i]));
        all = json_append(all, renews ? json_with(w.value, "token", token) : w.value);
        renewed |= renews;
    }
    return renewed ? all : json_append(imports, import);
}

static slice apply_account(const struct call *c, slice nats, const struct given *g)
{
    static const char *const limits[] = {"conn", "payload", "subs", "disk_storage", "mem_storage"};
    if (g->id == OPT_MEMORY && slice_eq_str(number(g), "0") &&
        json_member(json_member(nats, "limits"), "mem_storage").len > 0)
        fputs("midge creds: warning: an account that loses all storage also loses the messages of its memory "
              "streams; --connections 0 suspends it\n",
              stderr);
    if (g->id <= OPT_MEMORY)
        return json_with(nats, "limits",
                         json_with(json_member(nats, "limits"), limits[g->id - OPT_CONNECTIONS], number(g)));
    if (g->id == OPT_TAG)
        return with_tag(nats, g->value);
    if (g->id == OPT_REMOVE_EXPORT || g->id == OPT_REMOVE_IMPORT)
        return without_import_or_export(nats, g->value, g->id == OPT_REMOVE_IMPORT);
    /* Such an option only modifies the exports or imports of other options. */
    if (g->id > OPT_IMPORT_SERVICE)
        return nats;
    bool import = g->id >= OPT_IMPORT_STREAM;
    enum claim_share type =
        g->id == OPT_EXPORT_STREAM || g->id == OPT_IMPORT_STREAM ? CLAIM_STREAM : CLAIM_SERVICE;
    const char *list = import ? "imports" : "exports";
    return json_with(nats, list,
                     import ? with_import(json_member(nats, list), import_of(c, g->value, type))
                            : json_append(json_member(nats, list), export_of(c, g->value, type)));
}

/* Copies the revocations of the export `old` to the private exports that replace it, because the revoked
 * tokens would be valid for them too. Returns the changed claims. */
static slice keep_deactivations(slice nats, slice old)
{
    slice revoked = json_member(old, "revocations"), subject = json_get_text(old, "subject"),
          exports = SLICE_LIT("[]");
    bool kept_one = false;
    if (revoked.len == 0)
        return nats;
    for (struct json_walk w = json_walk_of(json_member(nats, "exports")); json_next(&w);) {
        slice own = json_member(w.value, "revocations");
        bool inherits = (own.len == 0 || slice_eq(own, revoked)) &&
                        slice_eq_str(json_member(w.value, "token_req"), "true") &&
                        slice_eq(json_member(w.value, "type"), json_member(old, "type")) &&
                        codec_subject_collide(json_get_text(w.value, "subject"), subject);
        exports = json_append(exports, inherits ? json_with(w.value, "revocations", revoked) : w.value);
        kept_one |= inherits;
    }
    if (!kept_one)
        fprintf(stderr,
                "midge creds: warning: the deactivations of \"%.*s\" are gone; repeat them for any private "
                "export of that subject\n",
                (int)subject.len, (const char *)subject.ptr);
    return json_with(nats, "exports", exports);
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

static void write_account_jwt(const char *name, slice token)
{
    write_text(path_to(name, "account.jwt"), format("%.*s\n", (int)token.len, (const char *)token.ptr), false,
               false);
}

static void make_account(const struct call *c, const char *name)
{
    const char *path = path_to(name, "account.jwt");
    bool fresh = !exists(path);
    const struct jwt *old = fresh ? NULL : read_claims(path);
    const struct key k = new_key(CODEC_NKEY_ACCOUNT); /* Used only for a new account. */
    slice key = fresh ? slice_str(k.public) : old->subject;
    slice nats = fresh ? SLICE_LIT("{\"limits\":" UNLIMITED ",\"type\":\"account\",\"version\":2}")
                       : old->generic.json;
    for (size_t i = 0; i < c->count; i++)
        nats = apply_account(c, nats, &c->given[i]);
    if (!fresh && option(c, OPT_REMOVE_EXPORT) != NULL) {
        for (struct json_walk w = json_walk_of(json_member(old->generic.json, "exports")); json_next(&w);)
            nats = keep_deactivations(nats, w.value);
    }
    if (strcmp(name, SYSTEM) == 0 && slice_eq_str(json_member(json_member(nats, "limits"), "conn"), "0"))
        fputs("midge creds: warning: push logs in to " SYSTEM
              ", so no later push could undo --connections 0\n",
              stderr);
    for (size_t i = 0; i < c->count; i++) {
        if (c->given[i].id == OPT_TOKEN && !c->given[i].used)
            die("%s activates no import of this command", c->given[i].value);
    }
    slice token = sign_account(name, key, nats);
    if (fresh) {
        make_creds_dir(path_to(name, NULL));
        write_text(path_to(name, "account.seed"), seed_text(&k), true, true);
    }
    write_account_jwt(name, token);
    printf("account %s %s: %.*s\n", name, fresh ? "made" : "changed", (int)key.len, (const char *)key.ptr);
}

static void run_account(const struct call *c)
{
    lock_creds_dir();
    only(c, OPT_CONNECTIONS, OPT_TAG);
    needs(c, OPT_PRIVATE, OPT_EXPORT_STREAM, OPT_EXPORT_SERVICE);
    needs(c, OPT_RESPONSE_TYPE, OPT_EXPORT_SERVICE, 0);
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
    write_account_jwt(account,
                      sign_account(account, t->subject, json_with(t->generic.json, "revocations", revoked)));
    for (int i = 1; i < c->operand_count; i++)
        printf("user %s of %s is revoked as soon as servers have %s\n", c->operands[i], account,
               path_to(account, "account.jwt"));
}

/* The operands of `activate` and `deactivate`. */
struct activation {
    const char *account, *subject;
    const struct jwt *claims; /* The claims of the exporting account. */
    slice importer;
    slice export; /* the private export that covers the subject, within the claims */
};

static struct activation activation_of(const struct call *c)
{
    struct activation a = {.account = checked_name("an account", operand(c, 0, "the account"))};
    a.importer = account_key(operand(c, 1, "the importing account"));
    a.subject = operand(c, 2, "the subject");
    a.claims = read_claims(path_to(a.account, "account.jwt"));
    check_rule(a.subject, false);
    for (struct json_walk w = json_walk_of(json_member(a.claims->generic.json, "exports")); json_next(&w);) {
        if (!slice_eq_str(json_member(w.value, "token_req"), "true") ||
            !codec_subject_subset(slice_str(a.subject), json_get_text(w.value, "subject")))
            continue;
        if (a.export.len > 0)
            die("two private exports of %s cover \"%s\"; give them different subjects", a.account, a.subject);
        a.export = w.value;
    }
    if (a.export.len == 0)
        die("%s has no private export that covers \"%s\"", a.account, a.subject);
    return a;
}

/* Returns a time that is later than the importer's last revocation, also within the same second. */
static int64_t time_after_revocation(const struct activation *a)
{
    slice at =
        json_member(json_member(a->export, "revocations"),
                    (const char *)format("%.*s", (int)a->importer.len, (const char *)a->importer.ptr).ptr);
    int64_t revoked = at.len == 0 ? 0 : strtoll((const char *)at.ptr, NULL, 10);
    return revoked >= command_time() && revoked < INT64_MAX ? revoked + 1 : command_time();
}

static void run_activate(const struct call *c)
{
    only(c, OPT_EXPIRES, OPT_EXPIRES);
    const struct activation a = activation_of(c);
    const struct key by = read_key(path_to(a.account, "account.seed"), CODEC_NKEY_ACCOUNT);
    slice nats = json_with(SLICE_LIT("{\"type\":\"activation\",\"version\":2}"), "subject",
                           json_text(slice_str(a.subject)));
    slice token = sign_at(&by, a.importer, slice_str(a.subject), time_after_revocation(&a),
                          c->count > 0 ? command_time() + lifetime(option(c, OPT_EXPIRES)) : 0,
                          json_with(nats, "kind", json_member(a.export, "type")));
    check_signed(token);
    printf("%.*s\n", (int)token.len, (const char *)token.ptr);
}

static void run_deactivate(const struct call *c)
{
    lock_creds_dir();
    only(c, 0, 0);
    struct activation a = activation_of(c);
    slice nats = a.claims->generic.json, exports = SLICE_EMPTY;
    slice revoked = json_with_all(json_member(a.export, "revocations"), &a.importer, 1,
                                  format("%lld", (long long)time_after_revocation(&a)));
    for (struct json_walk w = json_walk_of(json_member(nats, "exports")); json_next(&w);)
        exports = json_append(
            exports, w.value.ptr == a.export.ptr ? json_with(w.value, "revocations", revoked) : w.value);
    write_account_jwt(a.account,
                      sign_account(a.account, a.claims->subject, json_with(nats, "exports", exports)));
    printf("%s loses that export as soon as servers have %s\n", c->operands[1],
           path_to(a.account, "account.jwt"));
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

/* Copies an account's JWT into the resolver's directory, unless the resolver has a JWT for it already, which
 * may be newer. */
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

/* Prints the public key of a seed, and whether it equals the JWT subject `of`, which may be NULL. Returns
 * false if `text` is not a seed. */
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

/* ---- command dispatch ---- */

static const struct {
    const char *name;
    void (*run)(const struct call *c);
    int operands; /* The maximum number of operands. */
} commands[] = {{"operator", run_operator, 1},
                {"account", run_account, 1},
                {"user", run_user, 2},
                {"ls", run_ls, 1},
                {"list", run_ls, 1},
                {"renew", run_renew, 2},
                {"revoke", run_revoke, INT_MAX},
                {"activate", run_activate, 3},
                {"deactivate", run_deactivate, 3},
                {"config", run_config, 0},
                {"show", run_show, 1},
                {"key", run_key, 1}};

/* Returns whether the command is `push`. It takes the options of the client commands, so it must be detected
 * before the options are parsed. */
static bool is_push(int argc, char **argv)
{
    int i = 1;
    while (i < argc && argv[i][0] == '-') {
        bool has_value = strcmp(argv[i], "-d") == 0 || strcmp(argv[i], "--dir") == 0 ||
                         tools_connection_option(argc - i, argv + i) == 2;
        i += has_value ? 2 : 1;
    }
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
            c.given[c.count++] = (struct given){.id = id, .value = optarg};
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
