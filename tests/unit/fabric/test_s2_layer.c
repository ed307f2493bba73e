/* The compression layer of routes and leaf nodes. */
#include "fabric/link/s2_layer_private.h"
#include "net/outbox.h"
#include "unit.h"

#include <stdlib.h>

enum { BURST = 500000, NARROW_RATE = 16000, SILENCE_MAX = 3 }; /* bytes, bytes a second, and seconds */

/* A hub's INFO is followed by all its subscriptions, and a leaf node waits only a few seconds for it. */
static void a_burst_is_sent_in_small_blocks(void)
{
    struct net_layer *layer = s2_layer_new(true);
    struct chunk *list = calloc(1, sizeof *list + BURST);
    size_t sent = 0;
    CU_ASSERT_FATAL(layer != NULL && list != NULL);
    *list = (struct chunk){.ptr = list->data, .len = BURST};
    CU_ASSERT_TRUE(layer->ops->wrap(layer, NULL, &list));
    while (list != NULL) {
        struct chunk *block = list;
        list = block->next;
        CU_ASSERT(block->len <= NARROW_RATE * SILENCE_MAX);
        sent += block->len;
        chunk_free(block);
    }
    CU_ASSERT(sent > BURST);
    layer->ops->free(layer);
}

static const struct unit_test tests[] = {UNIT_TEST(a_burst_is_sent_in_small_blocks)};
UNIT_MAIN("S2 layer", tests)
