/* The words on the command line that select a tool. */
#include "base/spelling.h"
#include "server/process/tools.h"

static const struct {
    const char *word, *tool;
} words[] = {
    {"pub", "cli"},       {"publish", "cli"},     {"sub", "cli"},    {"subscribe", "cli"}, {"request", "cli"},
    {"req", "cli"},       {"reply", "cli"},       {"stream", "cli"}, {"consumer", "cli"},  {"kv", "cli"},
    {"cluster", "cli"},   {"mqtt", "cli"},        {"health", "cli"}, {"store", "store"},   {"creds", "creds"},
    {"decode", "decode"}, {"capture", "capture"}, {"tier", "cli"},   {"account", "cli"},
};

const char tools_usage[] =
    "Commands (midge COMMAND --help describes each):\n"
    "    pub                              Publish a message\n"
    "    sub                              Print the messages of subjects\n"
    "    request                          Send a request and print its reply\n"
    "    reply                            Answer requests\n"
    "    stream                           Manage, view, back up and restore streams\n"
    "    consumer                         Manage consumers, and take messages\n"
    "    kv                               Use key-value buckets\n"
    "    account                          Back up and restore all streams of an account\n"
    "    cluster                          Show and administer a cluster\n"
    "    mqtt                             List and end MQTT sessions\n"
    "    tier                             List, verify and recover the streams in a tier\n"
    "    health                           Check whether a server is healthy\n"
    "    creds                            Manage the keys and JWTs of operator mode\n"
    "    store                            Inspect, repair and change a store directory\n"
    "    decode                           Show the protocol traffic in a file\n"
    "    capture                          Record the traffic of a connection\n"
    "\n";

/* As with the `nats` tool, the connection's flags may come before a client command. The server has none of
 * the long ones, and its -s takes no value. */
static bool begins_with_connection_flag(int argc, char **argv)
{
    static const char *const flags[] = {"--server", "--context", "--creds"};
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        size_t len = strlen(flags[i]);
        if (strncmp(argv[1], flags[i], len) == 0 && (argv[1][len] == '\0' || argv[1][len] == '='))
            return true;
    }
    return argc > 3 && strcmp(argv[1], "-s") == 0 && argv[2][0] != '-';
}

const char *tools_select(int argc, char **argv)
{
    for (size_t i = 0; argc > 1 && i < sizeof words / sizeof words[0]; i++) {
        if (strcmp(argv[1], words[i].word) == 0)
            return words[i].tool;
    }
    return argc > 1 && begins_with_connection_flag(argc, argv) ? "cli" : NULL;
}

slice tools_nearest(slice word)
{
    struct spelling s = spelling_of(word);
    s.slips += word.len == 3; /* "pbu" */
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
        spelling_offer(&s, slice_str(words[i].word));
    return s.nearest;
}
