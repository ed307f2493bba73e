/* mapping.h: the subject mappings of an account.
 *
 * Each mapping has a source pattern and destinations (interest/transform.h) with weights in percent; the
 * first one in the order of the file whose source matches is taken, and in it one destination by chance. If
 * the weights total less than 100, the remaining messages keep their subject. But if the source itself is
 * listed as a destination, they are dropped, which simulates loss. Destinations for a cluster take the place
 * of the others on its servers.
 *
 * Applied to what clients and leaf nodes publish, before permissions are checked, and to requests that come
 * in from other accounts; to nothing from routes and gateways. Immutable: any thread may read them.
 *
 * Tests: test_mapping */
#ifndef ACCOUNT_MAPPING_H
#define ACCOUNT_MAPPING_H

#include <midge/memory.h>

struct mapping_destination {
    slice subject;
    int weight; /* 0 to 100 */
    slice cluster;
};

struct mapping_config {
    slice source;
    const struct mapping_destination *destinations;
    size_t count;
};

enum { MAPPING_ERROR_MAX = 640 };

/* Returns whether the mapping is valid. If not, `err` receives the Go server's error text. */
bool mapping_check(const struct mapping_config *m, char *err, size_t err_size);

struct account_mappings;

/* Compiles the mappings. `cluster` is the server's cluster name, or empty. A mapping replaces an earlier one
 * with the same source, and takes its position. Returns NULL on failure, with the reason in `err`. */
struct account_mappings *account_mappings_new(const struct mapping_config *list, size_t count, slice cluster,
                                              char *err, size_t err_size);
void account_mappings_free(struct account_mappings *m); /* NULL is fine */

/* Returns the source pattern of the i-th mapping, or an empty slice after the last. `m` may be NULL. */
slice account_mappings_source(const struct account_mappings *m, size_t i);

enum mapping_result {
    MAPPING_NONE, /* no source matches */
    MAPPING_DONE, /* the new subject was appended */
    MAPPING_LOST,
};

/* `random` is any uniform number. */
enum mapping_result account_mappings_apply(const struct account_mappings *m, slice subject, uint64_t random,
                                           struct codec_out *out);

enum mapping_kind {
    MAPPING_KEEPS,  /* no source matches */
    MAPPING_FIXED,  /* every message on the subject gets the same new one */
    MAPPING_RANDOM, /* weights or {{random()}} decide for each message */
};
enum mapping_kind account_mappings_kind(const struct account_mappings *m, slice subject);

/* Returns whether `fn` is true for every destination that the subject may get, or for the subject itself
 * where it may stay as it is. `m` may be NULL. A destination above 4 KiB gives false. */
bool account_mappings_all(const struct account_mappings *m, slice subject,
                          bool (*fn)(void *ctx, slice subject), void *ctx);

#endif
