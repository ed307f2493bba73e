/* midge-cli: the client commands of `midge`, which work with any NATS server. */
#include "server/cli/commands.h"
#include "server/cli/connection.h"
#include "server/cli/output.h"
#include "server/cli/settings.h"

#include <fcntl.h>
#include <unistd.h>

static const struct command commands[] = {
    {"pub publish", "SUBJECT [BODY]", run_pub, pub_flags, NULL,
     "Publish a message. Without BODY it is read from the standard input.", NULL},
    {"sub subscribe", "SUBJECT...", run_sub, sub_flags, NULL, "Print the messages of subjects.", NULL},
    {"request req", "SUBJECT [BODY]", run_request, request_flags, NULL,
     "Send a request and print its reply. Without BODY it is read from the standard input.", NULL},
    {"reply", "SUBJECT [BODY]", run_reply, reply_flags, NULL, "Answer requests.", NULL},
    {"stream", "", NULL, NULL, NULL, "Manage JetStream streams.", stream_commands},
    {"consumer", "", NULL, NULL, NULL, "Manage the consumers of a stream, and take messages.",
     consumer_commands},
    {"kv", "", NULL, NULL, NULL, "Use key-value buckets.", kv_commands},
    {"account", "", NULL, NULL, NULL, "Back up and restore all streams of an account.", account_commands},
    {"cluster", "", NULL, NULL, NULL, "Show and administer a cluster.", cluster_commands},
    {"mqtt", "", NULL, NULL, NULL, "List and end MQTT sessions.", mqtt_commands},
    {"tier", "", NULL, NULL, NULL, "List, verify and recover the streams in a tier.", tier_commands},
    {"health", "[URL]", run_health, health_flags, NULL,
     "Exit with 0 if the server is healthy. An http or https URL names its monitoring port.", NULL},
    COMMANDS_END,
};

/* argv[0] is the first word of the command, as tools_run passes it on. */
int main(int argc, char **argv)
{
    static const struct command top = {"midge", "", NULL, NULL, NULL, "Talk to a NATS server.", commands};
    const char *name = strrchr(argv[0], '/') != NULL ? strrchr(argv[0], '/') + 1 : argv[0];
    int skipped = strcmp(name, "midge-cli") == 0;
    if (fcntl(STDOUT_FILENO, F_GETFD) < 0) /* The socket would get its descriptor, and with it the output. */
        cli_fail(CLI_FAILED, "the standard output is closed");
    const struct command *c = arguments_parse(argc - skipped, argv + skipped, &top, connection_flags);
    settings_get();
    c->run();
    connection_close();
    output_flush();
    return 0;
}
