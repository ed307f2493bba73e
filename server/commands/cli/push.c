#include "server/commands/cli/push.h"

#include "identity/jwt.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/connection.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/settings.h"
#include "server/commands/cli/secret.h"

#include <glob.h>
#include <midge/subject.h>
#include <stdlib.h>
#include <unistd.h>

#define LOOKUP_WAIT (2 * NS_PER_SECOND) /* Some resolvers do not reply for an unknown account. */
/* After this time without a further reply, all resolvers are assumed to have replied. */
#define GATHER_PAUSE (NS_PER_SECOND / 4)

static const struct flag flags[] = {
    {"dir d", FLAG_TEXT, "DIR", NULL, "the operator's directory (the current one)"},
    {"force f", FLAG_SWITCH, NULL, NULL, "replace a JWT that is newer or has other revocations, too"},
    FLAGS_END,
};

static slice read_account(const char *name)
{
    const char *path =
        cli_str(cli_format("%s/%s/account.jwt", flag_given("dir") ? flag_text("dir") : ".", name));
    if (access(path, F_OK) != 0)
        cli_fail(CLI_NOT_FOUND, "there is no account %s: %s is missing", name, path);
    const slice text = jwt_in_file(cli_read_file(path, JWT_MAX), NULL);
    secret_fail_if_text_has_seed(text, path);
    return text;
}

static bool covers(const struct claim_revocations *list, const struct claim_revocation *r)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct claim_revocation *own = &list->items[i];
        if (own->at >= r->at && (slice_eq(own->key, r->key) || slice_eq_str(own->key, "*")))
            return true;
    }
    return false;
}

/* Returns a copy of the first key that only `theirs` revokes, or an empty slice. */
static slice first_uncovered(const struct claim_revocations *own, const struct claim_revocations *theirs)
{
    for (size_t i = 0; i < theirs->count; i++) {
        if (!covers(own, &theirs->items[i]))
            return cli_format("%.*s", CLI_S(theirs->items[i].key));
    }
    return SLICE_EMPTY;
}

/* Returns a key that `theirs` revokes and `own` does not, or an empty slice. It compares the revoked users,
 * and the revoked importers of overlapping exports. */
static slice lost_revocation(const struct jwt *own, const struct jwt *theirs)
{
    if (theirs == NULL || theirs->kind != JWT_ACCOUNT || own->kind != JWT_ACCOUNT)
        return SLICE_EMPTY;
    const struct claim_export *before = theirs->account.exports.items, *after = own->account.exports.items;
    slice lost = first_uncovered(&own->account.revocations, &theirs->account.revocations);
    for (size_t i = 0; i < theirs->account.exports.count; i++) {
        for (size_t k = 0; lost.len == 0 && k < own->account.exports.count; k++) {
            if (before[i].type == after[k].type && codec_subject_collide(before[i].subject, after[k].subject))
                lost = first_uncovered(&after[k].revocations, &before[i].revocations);
        }
    }
    return lost;
}

/* Fails if the servers have a newer JWT of the account, or revocations that the local JWT lacks. A stale copy
 * of the operator's directory would undo revocations, even after an edit has renewed its JWT. */
static void refuse_if_older(const char *name)
{
    char error[JWT_ERROR_MAX];
    struct nats_message m;
    struct jwt *own = jwt_read(read_account(name), error), *theirs = NULL;
    if (own == NULL)
        cli_fail(CLI_FAILED, "account %s: %s", name, error);
    int64_t deadline = connection_deadline(), soon = cli_now() + LOOKUP_WAIT, issued = own->issued;
    slice subject = cli_format("$SYS.REQ.ACCOUNT.%.*s.CLAIMS.LOOKUP", CLI_S(own->subject));
    if (connection_request(subject, SLICE_EMPTY, SLICE_EMPTY, &m, soon < deadline ? soon : deadline))
        theirs = jwt_read(m.payload, error);
    bool older = theirs != NULL && theirs->issued > issued;
    slice lost = lost_revocation(own, theirs);
    jwt_unref(own);
    jwt_unref(theirs);
    if (older)
        cli_fail(CLI_FAILED, "the servers have a newer JWT of account %s; --force replaces it", name);
    if (lost.len > 0)
        cli_fail(CLI_FAILED,
                 "the servers have revoked %.*s of account %s; revoke or deactivate it here too, or admit it "
                 "again with --force",
                 CLI_S(lost), name);
}

static void push(const char *name)
{
    if (!flag_on("force"))
        refuse_if_older(name);
    slice inbox = connection_inbox();
    struct nats_message m;
    unsigned servers = 0;
    connection_publish(SLICE_LIT("$SYS.REQ.CLAIMS.UPDATE"), inbox, SLICE_EMPTY, read_account(name));
    for (int64_t deadline = connection_deadline(); connection_await(inbox, &m, deadline) && m.status == 0;
         deadline = cli_now() + GATHER_PAUSE) {
        if (json_get(m.payload, "data").len == 0)
            cli_fail(CLI_FAILED, "server %.*s has refused account %s: %.*s",
                     CLI_S(json_get_text(m.payload, "server.name")), name,
                     CLI_S(json_get_text(m.payload, "error.description")));
        servers++;
    }
    if (servers == 0)
        cli_fail(
            CLI_NO_REPLY,
            "no server has taken account %s: that needs a full resolver, and a user of the system account",
            name);
    output_line("account %s was pushed to %u server%s", name, servers, servers == 1 ? "" : "s");
}

static void push_all(const char *directory)
{
    glob_t found;
    if (glob(cli_str(cli_format("%s/*/account.jwt", directory)), 0, NULL, &found) != 0)
        cli_fail(CLI_NOT_FOUND, "%s has no accounts", directory);
    size_t count = found.gl_pathc;
    const char **names = cli_alloc(count * sizeof *names);
    for (size_t i = 0; i < count; i++) {
        *strrchr(found.gl_pathv[i], '/') = '\0';
        names[i] = cli_str(slice_str(strrchr(found.gl_pathv[i], '/') + 1));
    }
    globfree(&found);
    for (size_t i = 0; i < count; i++)
        push(names[i]);
}

static void run_push(void)
{
    const char *directory = flag_given("dir") ? flag_text("dir") : ".";
    const char *admin = cli_str(cli_format("%s/SYS/admin.creds", directory));
    if (!flag_given("context") && !flag_given("jwt") && access(admin, R_OK) == 0 &&
        setenv("NATS_CREDS", admin, 0) != 0)
        cli_fail(CLI_FAILED, "out of memory");
    settings_get();
    for (size_t i = 0; i < operand_count(); i++)
        /* Read all accounts first, so that nothing is pushed if a name is mistyped. */
        read_account(operand(i));
    for (size_t i = 0; i < operand_count(); i++)
        push(operand(i));
    if (operand_count() == 0)
        push_all(directory);
}

int push_main(int argc, char **argv)
{
    static const struct command commands[] = {{"push", "[ACCOUNT...]", run_push, flags, NULL,
                                               "Send the JWTs of these accounts, or of all, to the servers. "
                                               "It logs in with SYS/admin.creds by default.",
                                               NULL},
                                              COMMANDS_END};
    static const struct command top = {"midge creds", "", NULL, flags, NULL, "Manage credentials.", commands};
    arguments_parse(argc, argv, &top, connection_flags)->run();
    connection_close();
    output_flush();
    return 0;
}
