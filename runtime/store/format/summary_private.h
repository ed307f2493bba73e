/* summary_private.h: the definitions that the writer and the reader of summaries share. The functions are
 * pure, and any thread may call them. */
#ifndef STORE_FORMAT_SUMMARY_PRIVATE_H
#define STORE_FORMAT_SUMMARY_PRIVATE_H

#include "store/format/summary.h"

#define SUMMARY_MAGIC "mds\1" /* The last byte is the version. */

enum {
    SUMMARY_HEAD_SIZE_AT = 4,
    SUMMARY_SALT_AT = 8,
    SUMMARY_KEY_MAX = 255, /* The head has at most so many bytes of each page's first subject. */
    SUMMARY_NUMBERS = 19,
};

/* The numbers at the start of the head, in their stored order. */
struct summary_numbers {
    uint64_t *at[SUMMARY_NUMBERS];
};
struct summary_numbers summary_numbers_of(struct summary_origin *, struct summary_totals *);

/* Returns the keys of the one summary that has this salt. */
struct summary_keys summary_salted(const struct summary_keys *, const uint8_t salt[SUMMARY_SALT_SIZE]);
/* Returns the checksum of a section, which is valid only at offset `at`. */
uint64_t summary_checksum(const struct summary_keys *salted, uint64_t at, slice content);

#endif
