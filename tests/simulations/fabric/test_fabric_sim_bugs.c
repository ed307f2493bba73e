/* The game of servers that belong together has teeth: with a mistake in one kind of link it is lost. The
 * linker puts the functions below in the place of those that it calls (--wrap in CMakeLists.txt). */
#include "delivery/peers.h"
#include "fabric/gateway/gateway_private.h"
#include "sim/sim_seeds.h"
#include "simulations/fabric/fabric_sim.h"
#include "unit.h"

enum { SEEDS = 60 }; /* most are found in the first ten */

static enum {
    NO_BUG,
    ROUTE_KEEPS,    /* what the other end does not want any more is still sent there */
    GATEWAY_MISSES, /* other clusters do not hear what is wanted on other servers of this one */
    LEAF_ECHOES,    /* a hub sends a leaf node's message back to it, too */
} bug;

void __real_route_on_interest(struct link *l, const struct codec_fabric_interest *said, bool gained);
void __wrap_route_on_interest(struct link *l, const struct codec_fabric_interest *said, bool gained);
void __wrap_route_on_interest(struct link *l, const struct codec_fabric_interest *said, bool gained)
{
    if (gained || bug != ROUTE_KEEPS)
        __real_route_on_interest(l, said, gained);
}

void __real_gateway_remote_changed(struct account_link *at, struct epoch_reader *caller,
                                   const struct sub *sub, bool came, uint64_t local);
void __wrap_gateway_remote_changed(struct account_link *at, struct epoch_reader *caller,
                                   const struct sub *sub, bool came, uint64_t local);
void __wrap_gateway_remote_changed(struct account_link *at, struct epoch_reader *caller,
                                   const struct sub *sub, bool came, uint64_t local)
{
    if (bug != GATEWAY_MISSES)
        __real_gateway_remote_changed(at, caller, sub, came, local);
}

bool __real_peers_may_forward(const struct origin *from, const struct delivery_peer *to, slice subject);
bool __wrap_peers_may_forward(const struct origin *from, const struct delivery_peer *to, slice subject);
bool __wrap_peers_may_forward(const struct origin *from, const struct delivery_peer *to, slice subject)
{
    return (bug == LEAF_ECHOES && from->from == FROM_LEAF && from->self == to) ||
           __real_peers_may_forward(from, to, subject);
}

static enum fabric_shape shape;

static const char *play(uint64_t seed, FILE *log)
{
    static struct fabric_result r;
    fabric_sim(seed, shape, &r, log);
    return r.failed ? r.violation : NULL;
}

static void is_found(unsigned which, enum fabric_shape where)
{
    shape = where;
    CU_ASSERT(sim_seeds_find_bug(&bug, which, SEEDS, play));
}

static void test_route_keeps(void)
{
    is_found(ROUTE_KEEPS, FABRIC_ROUTES);
}

static void test_gateway_misses(void)
{
    is_found(GATEWAY_MISSES, FABRIC_GATEWAYS);
}

static void test_leaf_echoes(void)
{
    is_found(LEAF_ECHOES, FABRIC_LEAVES);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_route_keeps),
    UNIT_TEST(test_gateway_misses),
    UNIT_TEST(test_leaf_echoes),
};
UNIT_MAIN("mistakes that the game of servers that belong together finds", tests)
