/* midge-store: inspects and changes store directories, midge's and the Go server's. */
#include "base/array.h"
#include "server/commands/store/tool.h"

#include <errno.h>
#include <getopt.h>
#include <stdlib.h>
#include <time.h>

static const char usage[] =
    "usage: midge store COMMAND [options] STORE_DIR\n\n"
    "Inspects a store directory (the `store_dir` of a configuration, which holds `jetstream/`) of midge or\n"
    "of the Go server. These commands never change it: the recovery of a server's start is done in "
    "memory.\n\n"
    "  ls       accounts and streams with their size on disk\n"
    "  info     the state of each stream and of its consumers\n"
    "  dump     every message\n"
    "  verify   read everything and report what is damaged\n"
    "  repair   copy what is intact to a new directory\n"
    "  bench    measure how fast a store is on this disk\n"
    "  owner    whose store it is\n"
    "  set-aside  what the server has set aside instead of deleting it\n\n"
    "These change it. All but `discard` need a stopped server, and all can be run again after an "
    "interruption.\n\n"
    "  rename          give a member another server name, cluster name or domain\n"
    "  system-account  give a member another system account\n"
    "  move-account    move streams to another account\n"
    "  make-single     make a member's store a single server's\n"
    "  restore         bring back what is set aside\n"
    "  discard         delete what is set aside\n\n"
    "`midge store COMMAND --help` has more.\n\n"
    "Exit code: 0; 2 when something is damaged or cannot be read (the rest was processed); 1 for other "
    "errors.\n";

static const char common_options[] =
    "\n"
    "      --account NAME   only this account (\"$G\" is the global one)\n"
    "      --stream NAME    only this stream\n"
    "      --key K          the server's encryption key (`key` of the configuration)\n"
    "      --prev-key K     the key before it\n"
    "      --cipher NAME    chacha or aes; without it both are tried\n"
    "      --as-of TIME     leave out what is too old at that time (2026-11-23T06:52:11Z, or now); without "
    "it\n"
    "                       nothing expires\n"
    "      --no-progress    no bar on the terminal\n"
    "  -h, --help           this text\n\n"
    "Exit code: 0; 2 when something is damaged or cannot be read (the rest was processed); 1 for other "
    "errors.\n";

static const char key_options[] =
    "\n"
    "      --key K          the server's encryption key (`key` of the configuration)\n"
    "      --prev-key K     the key before it\n"
    "  -h, --help           this text\n";

struct command {
    const char *name;
    int (*run)(struct tool *);
    int operands;
    const char *help;
};

static const struct command commands[] = {
    {"ls", tool_ls, 1,
     "usage: midge store ls [options] STORE_DIR\n\nAccounts and streams with their size on disk.\n\n"
     "  -f, --format NAME    text (default), json (an object a line), msgpack\n"},
    {"info", tool_info, 1,
     "usage: midge store info [options] STORE_DIR\n\nThe state of each stream and of its consumers.\n\n"
     "  -f, --format NAME    text (default), json (an object a line), msgpack\n"},
    {"dump", tool_dump, 1,
     "usage: midge store dump [options] STORE_DIR\n\n"
     "Every message: account, stream, seq, time, subject, headers, data (headers_b64 and data_b64 where "
     "they\n"
     "are not UTF-8).\n\n"
     "  -f, --format NAME    json (default: an object a line), msgpack\n"
     "      --subject FILTER only messages on these subjects (wildcards)\n"
     "      --from SEQ       from this sequence on\n"
     "      --to SEQ         up to this sequence\n"
     "      --since TIME     from this time on (2026-11-23T06:52:11.5Z)\n"
     "      --until TIME     up to this time\n"},
    {"verify", tool_verify, 1,
     "usage: midge store verify [options] STORE_DIR\n\n"
     "Reads every record, checks every checksum and every total, and reports what is damaged and where. A "
     "note is\n"
     "something that recovery corrects.\n\n"
     "  -f, --format NAME    text (default), json (an object a finding and a stream), msgpack\n"},
    {"repair", tool_repair, 2,
     "usage: midge store repair [options] STORE_DIR NEW_DIR\n\n"
     "Salvages every intact message and consumer into NEW_DIR, which a server can start on. Sequences and "
     "times stay;\n"
     "what is lost becomes deleted. STORE_DIR is not changed. A replica fetches what it lacks\n"
     "from the others.\n\n"},
    {"bench", tool_bench, 1,
     "usage: midge store bench [options] DIR\n\n"
     "Times a store in a new directory under DIR, which is removed again.\n\n"
     "  -f, --format NAME    text (default), json, msgpack\n"
     "      --count N        messages (200000)\n"
     "      --size N         bytes of each (128)\n"},
    {"owner", tool_owner, 1,
     "usage: midge store owner [options] STORE_DIR\n\n"
     "Shows whether the store is a single server's or a member's, and its names.\n\n"
     "  -f, --format NAME    text (default), json, msgpack\n"},
    {"set-aside", tool_set_aside, 1,
     "usage: midge store set-aside [options] STORE_DIR\n\n"
     "Lists what is set aside: ID, size, reason and name. STORE_DIR/jetstream/ACCOUNT/set-aside/ID is a "
     "store\n"
     "directory, which the other commands can read.\n\n"
     "  -f, --format NAME    text (default), json (an object a line), msgpack\n"},
    {"rename", tool_rename, 1,
     "usage: midge store rename [options] STORE_DIR\n\n"
     "Gives a member of a cluster other names. Change the server name of one member at a time.\n\n"
     "      --name NAME      its new server_name\n"
     "      --old-name NAME  the one before, if the store does not record it\n"
     "      --cluster NAME   its new cluster name\n"
     "      --domain NAME    its new JetStream domain; '' for none\n"},
    {"system-account", tool_system_account, 2,
     "usage: midge store system-account [options] STORE_DIR ACCOUNT\n\n"
     "Moves a member's Raft groups to another system account. Stop all members, and run it on each.\n"},
    {"move-account", tool_move_account, 3,
     "usage: midge store move-account [options] STORE_DIR FROM TO\n\n"
     "Moves the streams of account FROM, with their consumers, to account TO. A stream with several replicas "
     "is\n"
     "only moved if --stream names it, and this copy becomes its only one.\n"},
    {"make-single", tool_make_single, 1,
     "usage: midge store make-single [options] STORE_DIR\n\n"
     "Makes a member's store a single server's. Each replica becomes the only copy of its stream, and the "
     "Raft\n"
     "groups are set aside. The store can then join another cluster, which adopts its streams.\n"},
    {"restore", tool_restore, 2,
     "usage: midge store restore [options] STORE_DIR ID\n\n"
     "Brings back a stream or consumer that is set aside. Its name must be free. A stream gets one "
     "replica.\n"},
    {"discard", tool_discard, 2,
     "usage: midge store discard [options] STORE_DIR ID\n\n"
     "Deletes an item that is set aside. The server may be running.\n"},
};

enum {
    ACCOUNT = 256,
    STREAM,
    SUBJECT,
    KEY,
    PREV_KEY,
    CIPHER,
    AS_OF,
    FROM,
    TO,
    SINCE,
    UNTIL,
    COUNT,
    SIZE,
    NAME,
    OLD_NAME,
    CLUSTER,
    DOMAIN,
    QUIET
};

static const struct option long_options[] = {
    {"account", required_argument, NULL, ACCOUNT},
    {"stream", required_argument, NULL, STREAM},
    {"subject", required_argument, NULL, SUBJECT},
    {"key", required_argument, NULL, KEY},
    {"prev-key", required_argument, NULL, PREV_KEY},
    {"cipher", required_argument, NULL, CIPHER},
    {"as-of", required_argument, NULL, AS_OF},
    {"from", required_argument, NULL, FROM},
    {"to", required_argument, NULL, TO},
    {"since", required_argument, NULL, SINCE},
    {"until", required_argument, NULL, UNTIL},
    {"count", required_argument, NULL, COUNT},
    {"size", required_argument, NULL, SIZE},
    {"name", required_argument, NULL, NAME},
    {"old-name", required_argument, NULL, OLD_NAME},
    {"cluster", required_argument, NULL, CLUSTER},
    {"domain", required_argument, NULL, DOMAIN},
    {"format", required_argument, NULL, 'f'},
    {"no-progress", no_argument, NULL, QUIET},
    {"help", no_argument, NULL, 'h'},
    {NULL, 0, NULL, 0},
};

static int complain(const char *what, const char *value)
{
    fprintf(stderr, "midge-store: %s '%s'\n", what, value);
    return TOOL_TROUBLE;
}

static bool read_number(const char *text, uint64_t *n)
{
    char *end;
    errno = 0;
    *n = strtoull(text, &end, 10);
    return errno == 0 && end != text && *end == 0 && text[0] != '-';
}

static bool read_moment(const char *text, int64_t *ns)
{
    struct timespec ts;
    if (strcmp(text, "now") != 0)
        return time_read(text, ns);
    clock_gettime(CLOCK_REALTIME, &ts);
    *ns = (int64_t)ts.tv_sec * 1000000000 + ts.tv_nsec;
    return true;
}

static bool read_cipher(const char *text, struct tree_options *o)
{
    o->has_cipher = true;
    o->cipher = strcasecmp(text, "aes") == 0 ? STORE_CIPHER_AES : STORE_CIPHER_CHACHA;
    return strcasecmp(text, "aes") == 0 || strcasecmp(text, "chacha") == 0 ||
           strcasecmp(text, "chachapoly") == 0;
}

static bool read_format(const char *text, struct tool *t)
{
    t->format_given = true;
    t->format = strcmp(text, "json") == 0      ? TOOL_JSON
                : strcmp(text, "msgpack") == 0 ? TOOL_MSGPACK
                                               : TOOL_TEXT;
    return t->format != TOOL_TEXT || strcmp(text, "text") == 0;
}

/* false: the value is none such. */
static bool take_option(struct tool *t, int option, const char *value)
{
    switch (option) {
    case 'f':
        return read_format(value, t);
    case ACCOUNT:
        t->tree.account = value;
        return true;
    case STREAM:
        t->tree.stream = value;
        return value[0] != '\0';
    case SUBJECT:
        t->subject = slice_str(value);
        return true;
    case KEY:
        t->tree.key = slice_str(value);
        return true;
    case PREV_KEY:
        t->tree.prev_key = slice_str(value);
        return true;
    case CIPHER:
        return read_cipher(value, &t->tree);
    case AS_OF:
        return read_moment(value, &t->tree.as_of);
    case FROM:
        return read_number(value, &t->from);
    case TO:
        return read_number(value, &t->to);
    case SINCE:
        return read_moment(value, &t->since);
    case UNTIL:
        return read_moment(value, &t->until);
    case COUNT:
        return read_number(value, &t->count) && t->count > 0;
    case SIZE:
        return read_number(value, &t->size) && t->size <= 1u << 20;
    case NAME:
        t->names.server = value;
        return value[0] != '\0';
    case OLD_NAME:
        t->names.old_server = value;
        return value[0] != '\0';
    case CLUSTER:
        t->names.cluster = value;
        return value[0] != '\0';
    case DOMAIN:
        t->names.domain = value;
        return true;
    default:
        t->progress = false;
        return true;
    }
}

static bool changes_store(const struct command *c)
{
    return c->run == tool_rename || (c->operands > 1 && c->run != tool_repair) || c->run == tool_make_single;
}

/* A command that changes the store must not ignore an option that would narrow or redirect the change. */
static bool applies(const struct command *c, int option)
{
    if (option >= NAME && option <= DOMAIN)
        return c->run == tool_rename;
    if (option == STREAM && c->run == tool_move_account)
        return true;
    return !changes_store(c) || option == KEY || option == PREV_KEY || option == CIPHER || option == QUIET ||
           option == 'f';
}

/* -1: go on; else the exit code. */
static int read_arguments(struct tool *t, const struct command *c, int argc, char **argv)
{
    int option, at = 0;
    while ((option = getopt_long(argc, argv, "f:h", long_options, &at)) != -1) {
        if (option == 'h') {
            printf("%s%s", c->help,
                   c->run == tool_bench ? ""
                   : changes_store(c)   ? key_options
                                        : common_options);
            return TOOL_OK;
        }
        if (option == '?') {
            fputs(c->help, stderr);
            return TOOL_TROUBLE;
        }
        if (!applies(c, option))
            return complain("the command does not take the option", long_options[at].name);
        if (!take_option(t, option, optarg))
            return complain("invalid value:", optarg);
    }
    if (argc - optind != c->operands) {
        fputs(c->help, stderr);
        return TOOL_TROUBLE;
    }
    t->tree.dir = argv[optind];
    t->operands = argv + optind + 1;
    t->out_dir = c->operands > 1 ? argv[optind + 1] : NULL;
    if (c->run == tool_dump && t->format == TOOL_TEXT) {
        if (t->format_given)
            return complain("dump has no format", "text");
        t->format = TOOL_JSON;
    }
    return -1;
}

int main(int argc, char **argv)
{
    struct tool t = {.tree = {.as_of = INT64_MIN},
                     .progress = true,
                     .to = UINT64_MAX,
                     .since = INT64_MIN,
                     .until = INT64_MAX,
                     .count = 200000,
                     .size = 128,
                     .out = stdout};
    if (argc < 2) {
        fputs(usage, stderr);
        return TOOL_TROUBLE;
    }
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0 || strcmp(argv[1], "help") == 0) {
        fputs(usage, stdout);
        return TOOL_OK;
    }
    for (size_t i = 0; i < countof(commands); i++) {
        if (strcmp(argv[1], commands[i].name) != 0)
            continue;
        int code = read_arguments(&t, &commands[i], argc - 1, argv + 1);
        return code >= 0 ? code : commands[i].run(&t);
    }
    return complain("no such command:", argv[1]);
}
