/* entropy.h: random bytes from the kernel, which are fit for keys. Any thread may call the functions.
 *
 * They come from getrandom. Where the kernel lacks that call or a filter refuses it, they come from
 * /dev/urandom, after /dev/random has shown that the kernel's generator is seeded. That descriptor stays open
 * for the life of the process. Nothing weaker is ever used. */
#ifndef NET_ENTROPY_H
#define NET_ENTROPY_H

#include <stdbool.h>
#include <stddef.h>

#define ENTROPY_MISSING "no source of random numbers: getrandom is refused, and /dev/urandom cannot be read"

/* Returns whether there is a source. A program calls it at startup, so that it can exit with its own error
 * message. */
bool entropy_is_available(void);

/* Fills the buffer. Without a source it prints ENTROPY_MISSING and aborts. */
void entropy_fill(void *buf, size_t len);

#endif
