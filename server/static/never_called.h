/* never_called.h: keeps an unused part of a library out of the static binary.
 *
 * The linker takes an archive's member only for a symbol that is still undefined. The definition is weak, so
 * the library's own function wins if another version of the library needs that member anyway. */
#ifndef SERVER_STATIC_NEVER_CALLED_H
#define SERVER_STATIC_NEVER_CALLED_H

#include <stdlib.h>

/* Defines the symbol as a function that aborts. */
#define NEVER_CALLED(symbol)                         \
    void unused_##symbol(void) __asm__(#symbol);     \
    __attribute__((weak)) void unused_##symbol(void) \
    {                                                \
        abort();                                     \
    }

#endif
