/* env_uv.h: the real world: libuv loops on threads, TCP sockets, the system clocks and the POSIX disk.
 *
 * libuv's headers stay inside env_uv.c. One object for each server; free it when all its loops are joined. */
#ifndef NET_ENV_UV_H
#define NET_ENV_UV_H

#include "base/env.h"

struct env *env_uv_new(void);
void env_uv_free(struct env *e);

/* [any] Sets how many loops may poll at once before they sleep (busy_poll.h). A new env has 0. It does
 * nothing for an env of another kind. */
void env_uv_set_pollers(struct env *e, unsigned count);

/* Sets a function that a loop calls on its thread, within a second after it has run out of work, and again
 * after each later piece of work. Call this before the first loop exists. */
void env_uv_on_idle(struct env *e, void (*fn)(void));

/* [any] Makes a pipe of a connected stream socket, which it owns from now on, also on failure. Returns 0 or
 * -errno. */
int env_uv_adopt(int fd, struct env_pipe **out);

#endif
