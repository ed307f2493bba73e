/* tools.h: `midge decode`, `midge capture`, `midge store` and `midge creds`.
 *
 * An ordinary build has each tool as a program beside the server (tools.c). A static build has them inside
 * the one file, and links static/tools.c instead. Only main calls this, before it starts a thread. */
#ifndef SERVER_TOOLS_H
#define SERVER_TOOLS_H

/* If argv[1] names a tool, runs it with the remaining arguments and ends the process with its exit code.
 * Otherwise it returns. */
void tools_run(int argc, char **argv);

#endif
