/* interest_key.h: the key under which a connection keeps one subscription of its peer. The key is also the
 * subscription's sid: the fields of an RS+ or LS+ line that identify it, with a space between them.
 *
 * A key lives on the caller's stack, and only one of more than 512 bytes allocates memory. Any thread. */
#ifndef FABRIC_INTEREST_KEY_H
#define FABRIC_INTEREST_KEY_H

#include "client/sid_map.h"

#include <midge/fabric.h>

struct interest_key {
    slice text;
    uint8_t *allocated;
    uint8_t room[512];
};

/* Makes "origin account subject queue" for a route, "account subject queue" for a gateway and "subject queue"
 * for a leaf node. An empty field keeps its space. Call interest_key_free afterwards. */
void interest_key_make(struct interest_key *key, enum codec_fabric_dialect dialect,
                       const struct codec_fabric_interest *in);
void interest_key_free(struct interest_key *key);

/* [online reader] Prefetches the slots that adding or removing this subscription will read. */
void interest_prefetch(const struct sid_map *subs, const struct sublist *sublist,
                       enum codec_fabric_dialect dialect, const struct codec_fabric_interest *in);

#endif
