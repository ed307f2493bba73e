/* Runs the tools that are linked into a static build. cmake/static.cmake renames the main of each. */
#include "base/array.h"
#include "server/config/tools.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

int tool_decode(int argc, char **argv);
int tool_capture(int argc, char **argv);
int tool_store(int argc, char **argv);
int tool_creds(int argc, char **argv);
int tool_cli(int argc, char **argv);

/* The Alpine variant of the official image has a shell script as its entry point, so its users write
 * `docker run IMAGE nats-server -js`. Our image has no shell, and its entry point is this program. */
static void drop_program_name(char **argv)
{
    execv((const char *)getauxval(AT_EXECFN), argv + 1);
    fprintf(stderr, "midge: cannot start %s: %s\n", argv[1], strerror(errno));
    exit(1);
}

void tools_run(int argc, char **argv)
{
    static const struct {
        const char *name;
        int (*run)(int argc, char **argv);
    } tools[] = {{"decode", tool_decode},
                 {"capture", tool_capture},
                 {"store", tool_store},
                 {"creds", tool_creds},
                 {"cli", tool_cli}};
    const char *selected = tools_select(argc, argv);
    if (argc < 2)
        return;
    if (strcmp(argv[1], "nats-server") == 0)
        drop_program_name(argv);
    tools_put_command_first(argc, argv);
    for (size_t i = 0; i < countof(tools); i++) {
        if (selected != NULL && strcmp(selected, tools[i].name) == 0)
            exit(tools[i].run(argc - 1, argv + 1));
    }
}
