/* Runs a tool as a sibling program, as git does: `midge decode ...` runs midge-decode from the directory of
 * this program, or else from the PATH. */
#include "server/config/tools.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

void tools_run(int argc, char **argv)
{
    const char *tool = tools_select(argc, argv);
    char self[PATH_MAX], path[PATH_MAX + 64];
    if (tool == NULL)
        return;
    tools_put_command_first(argc, argv);
    ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
    if (n > 0)
        self[n] = '\0';
    else if (strchr(argv[0], '/') == NULL || realpath(argv[0], self) == NULL) /* /proc is not mounted. */
        self[0] = '\0';
    if (self[0] != '\0') {
        *(strrchr(self, '/') + 1) = '\0';
        snprintf(path, sizeof path, "%smidge-%s", self, tool);
        execv(path, argv + 1);
    }
    snprintf(path, sizeof path, "midge-%s", tool);
    execvp(path, argv + 1);
    fprintf(stderr, "midge: %s is not installed beside midge\n", path);
    exit(1);
}
