/* Runs a tool as a sibling program, as git does: `midge decode ...` runs midge-decode from the directory of
 * this program, or else from the PATH. */
#include "server/process/tools.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

void tools_run(int argc, char **argv)
{
    static const char *const tools[] = {"decode", "capture", "store", "creds"};
    for (size_t i = 0; argc > 1 && i < sizeof tools / sizeof tools[0]; i++) {
        if (strcmp(argv[1], tools[i]) != 0)
            continue;
        char self[4096], path[4200];
        ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
        if (n > 0) {
            self[n] = '\0';
            *(strrchr(self, '/') + 1) = '\0';
            snprintf(path, sizeof path, "%smidge-%s", self, tools[i]);
            execv(path, argv + 1);
        }
        snprintf(path, sizeof path, "midge-%s", tools[i]);
        execvp(path, argv + 1);
        fprintf(stderr, "midge: %s is not installed beside midge\n", path);
        exit(1);
    }
}
