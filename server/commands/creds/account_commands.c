/* The commands that create, change and list accounts, and revoke what they have issued. */
#include "server/commands/creds/commands_private.h"

#include "base/array.h"
#include "server/commands/cli/json.h"

#include <limits.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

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
    const struct given *response = call_find_option(c, OPT_RESPONSE_TYPE);
    slice export = import_export_json(subject, type);
    if (call_find_option(c, OPT_PRIVATE) != NULL)
        export = json_with(export, "token_req", SLICE_LIT("true"));
    if (response == NULL || type != CLAIM_SERVICE)
        return export;
    for (size_t i = 0; i < countof(responses); i++) {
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
        for (size_t i = 0; i < countof(identity); i++)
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
    if (g->id == OPT_MEMORY && slice_eq_str(call_option_as_json_number(g), "0") &&
        json_member(json_member(nats, "limits"), "mem_storage").len > 0)
        fputs("midge creds: warning: an account that loses all storage also loses the messages of its memory "
              "streams; --connections 0 suspends it\n",
              stderr);
    if (g->id <= OPT_MEMORY)
        return json_with(nats, "limits",
                         json_with(json_member(nats, "limits"), limits[g->id - OPT_CONNECTIONS],
                                   call_option_as_json_number(g)));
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

void make_account(const struct call *c, const char *name)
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
    if (!fresh && call_find_option(c, OPT_REMOVE_EXPORT) != NULL) {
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

void run_account(const struct call *c)
{
    lock_creds_dir();
    call_refuse_inapplicable_options(c, OPT_CONNECTIONS, OPT_TAG);
    call_require_companion_option(c, OPT_PRIVATE, OPT_EXPORT_STREAM, OPT_EXPORT_SERVICE);
    call_require_companion_option(c, OPT_RESPONSE_TYPE, OPT_EXPORT_SERVICE, 0);
    make_account(c, checked_name("an account", call_operand(c, 0, "the account's name")));
}

void run_revoke(const struct call *c)
{
    lock_creds_dir();
    const char *account = checked_name("an account", call_operand(c, 0, "the account"));
    call_operand(c, 1, "the user's name");
    call_refuse_inapplicable_options(c, 0, 0);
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
    struct activation a = {.account = checked_name("an account", call_operand(c, 0, "the account"))};
    a.importer = account_key(call_operand(c, 1, "the importing account"));
    a.subject = call_operand(c, 2, "the subject");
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

void run_activate(const struct call *c)
{
    call_refuse_inapplicable_options(c, OPT_EXPIRES, OPT_EXPIRES);
    const struct activation a = activation_of(c);
    const struct key by = read_key(path_to(a.account, "account.seed"), CODEC_NKEY_ACCOUNT);
    slice nats = json_with(SLICE_LIT("{\"type\":\"activation\",\"version\":2}"), "subject",
                           json_text(slice_str(a.subject)));
    slice token = sign_at(&by, a.importer, slice_str(a.subject), time_after_revocation(&a),
                          c->count > 0 ? command_time() + lifetime(call_find_option(c, OPT_EXPIRES)) : 0,
                          json_with(nats, "kind", json_member(a.export, "type")));
    check_signed(token);
    printf("%.*s\n", (int)token.len, (const char *)token.ptr);
}

void run_deactivate(const struct call *c)
{
    lock_creds_dir();
    call_refuse_inapplicable_options(c, 0, 0);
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

static void list_if_account(const char *, const char *name)
{
    if (exists(path_to(name, "account.jwt")))
        list_account(name);
}

void run_ls(const struct call *c)
{
    call_refuse_inapplicable_options(c, 0, 0);
    if (c->operand_count > 0)
        list_account(checked_name("an account", c->operands[0]));
    else if (!exists(path_to("operator.jwt", NULL)))
        die_with(CLI_NOT_FOUND, "there is no operator here");
    else
        each_name("", list_if_account);
}
