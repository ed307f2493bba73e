/* midge-creds: keys, tokens and credentials of an operator, its accounts and their users. */
#include "server/commands/creds/commands_private.h"

#include "base/array.h"
#include "base/must.h"
#include "server/commands/cli/push.h"
#include "server/config/tools.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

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
    struct call c = {.given = kept(must_calloc((size_t)argc, sizeof *c.given))};
    int id;
    while ((id = getopt_long(argc, argv, "d:h", creds_options, NULL)) != -1) {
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
    for (size_t i = 0; i < countof(commands); i++) {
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
