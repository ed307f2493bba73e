/* mapping.h: where an account sends what is published to a subject.
 *
 * Each mapping has a source pattern and destinations (interest/transform.h) with weights in percent; the
 * first one in the order of the file whose source matches is taken, and in it one destination by chance. What
 * the weights leave to 100 goes where it was meant to; but when the source itself stands among the
 * destinations, it is lost: that is how loss is simulated. Destinations for a cluster take the place of the
 * others on its servers.
 *
 * Applied to what clients and leaf nodes publish, before permissions are asked, and to requests that come in
 * from other accounts; to nothing from routes and gateways. Immutable: any thread may ask. */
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

/* Is that one right? The text of the Go server in err when not. */
bool mapping_check(const struct mapping_config *m, char *err, size_t err_size);

struct account_mappings;

/* `cluster` is the server's, empty when it has none. Of two with the same source the later one counts, at the
 * place of the earlier. NULL with a text on failure. */
struct account_mappings *account_mappings_new(const struct mapping_config *list, size_t count, slice cluster,
                                              char *err, size_t err_size);
void account_mappings_free(struct account_mappings *m); /* NULL is fine */

/* The pattern that the i-th mapping is for; empty behind the last. NULL is fine. */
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
