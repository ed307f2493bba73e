/* span.h: bounds the memory that untrusted block files take when a store opens them.
 *
 * A block keeps one bit for each missing sequence after its first message, so two records with distant
 * sequences can take any amount of memory. Any thread may call the function. It blocks on the disk. */
#ifndef STORE_FILE_SPAN_H
#define STORE_FILE_SPAN_H

#include "store/file_store.h"

/* Reads the unencrypted blocks of the closed store in `dir`. Returns STORE_TOO_MANY if they together span
 * over 2^30 sequences more than full blocks would. Damage is left for the store to report. */
enum store_rc span_check(struct disk *, const char *dir, slice stream);

#endif
