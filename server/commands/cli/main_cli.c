/* midge-cli: the client commands of `midge`, which work with any NATS server. */
#include "server/commands/cli/commands.h"
#include "server/commands/cli/connection.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/settings.h"
#include "server/commands/cli/table.h"
#include "server/commands/cli/translate.h"

#include <fcntl.h>
#include <unistd.h>

#define ROW(...) {__VA_ARGS__},
static const struct command commands[] = {CLIENT_COMMANDS(ROW) COMMANDS_END};

/* argv[0] is the first word of the command, as tools_run passes it on. */
int main(int argc, char **argv)
{
    static const struct command top = {"midge", "", NULL, NULL, NULL, "Talk to a NATS server.", commands};
    const char *name = strrchr(argv[0], '/') != NULL ? strrchr(argv[0], '/') + 1 : argv[0];
    int skipped = strcmp(name, "midge-cli") == 0;
    /* The socket would otherwise get descriptor 1, and the output would go to the server. */
    if (fcntl(STDOUT_FILENO, F_GETFD) < 0)
        cli_fail(CLI_FAILED, "the standard output is closed");
    const struct command *c = arguments_parse(argc - skipped, argv + skipped, &top, connection_flags);
    if (c->more_flags != no_connection && c->more_flags != saves_connection)
        settings_get();
    c->run();
    connection_close();
    output_flush();
    return translate_has_failed() ? CLI_FAILED : 0;
}
