/* symbols.h: finds the function name for a code address of this process.
 *
 * The program's own names come from its symbol table, or from the copy that a stripped package keeps in the
 * sections .midge.symtab and .midge.strtab. A library contributes its exported names, or else its file name.
 * One thread owns a struct symbols, and may block on the disk. */
#ifndef SERVER_MONITOR_SYMBOLS_H
#define SERVER_MONITOR_SYMBOLS_H

#include <midge/slice.h>

struct symbols;

struct symbol {
    slice name; /* empty: unknown; valid until symbols_free */
    /* The start address of the function or library, or the queried address itself if the name is unknown. */
    uint64_t begins;
};

/* Loads the program's symbol table. If it has none, only addresses in shared libraries are resolved. */
struct symbols *symbols_new(void);
/* Frees the table. NULL is allowed. */
void symbols_free(struct symbols *s);
/* Returns the symbol that contains `address`. */
struct symbol symbols_find(const struct symbols *s, uint64_t address);

#endif
