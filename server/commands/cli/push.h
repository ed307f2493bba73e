/* push.h: `midge creds push`, which sends account JWTs to the servers' resolvers. It is a client command, and
 * midge-creds runs it. */
#ifndef SERVER_CLI_PUSH_H
#define SERVER_CLI_PUSH_H

/* `argv` has the words after "creds". Returns the exit code. */
int push_main(int argc, char **argv);

#endif
