/* The game of accounts that share has teeth: with a mistake in the server it is lost. The linker puts the
 * functions below in the place of those that they call (--wrap in CMakeLists.txt); nothing of it is in the
 * server itself. */
#include "delivery/delivery.h"
#include "delivery/import_private.h"
#include "delivery/import_stream.h"
#include "sim/sim_seeds.h"
#include "simulations/share/share_sim.h"
#include "unit.h"

enum { SEEDS = 60 }; /* most are found in the first ten */

static enum {
    NO_BUG,
    MAPPINGS_FORGOTTEN,
    ANSWERS_DOUBLED,
    REQUESTS_TOLD_ON,
    REQUESTS_STAY_TOO,
    RELOAD_NOT_FOLLOWED,
    SUBSCRIBER_FORGOTTEN,
} bug;

slice __real_delivery_mapped(struct delivery *d, const struct share *share, slice subject, unsigned depth);
slice __wrap_delivery_mapped(struct delivery *d, const struct share *share, slice subject, unsigned depth);
slice __wrap_delivery_mapped(struct delivery *d, const struct share *share, slice subject, unsigned depth)
{
    return bug == MAPPINGS_FORGOTTEN ? subject : __real_delivery_mapped(d, share, subject, depth);
}

enum delivery_verdict __real_import_answer(struct delivery *d, struct origin *from, struct account *owner,
                                           struct message *m);
enum delivery_verdict __wrap_import_answer(struct delivery *d, struct origin *from, struct account *owner,
                                           struct message *m);
enum delivery_verdict __wrap_import_answer(struct delivery *d, struct origin *from, struct account *owner,
                                           struct message *m)
{
    if (bug == ANSWERS_DOUBLED)
        __real_import_answer(d, from, owner, m);
    return __real_import_answer(d, from, owner, m);
}

uint32_t __real_delivery_publish_inside(struct delivery *d, struct origin *from, struct account *a,
                                        struct message *m);
uint32_t __wrap_delivery_publish_inside(struct delivery *d, struct origin *from, struct account *a,
                                        struct message *m);
uint32_t __wrap_delivery_publish_inside(struct delivery *d, struct origin *from, struct account *a,
                                        struct message *m)
{
    if (bug == REQUESTS_TOLD_ON)
        from->imported = false;
    if (bug == REQUESTS_STAY_TOO)
        __real_delivery_publish_inside(d, from, d->account, m);
    return __real_delivery_publish_inside(d, from, a, m);
}

bool __real_shadows_follow(struct shadows *t, struct account *a, struct sub *s, struct epoch_reader *r);
bool __wrap_shadows_follow(struct shadows *t, struct account *a, struct sub *s, struct epoch_reader *r);
bool __wrap_shadows_follow(struct shadows *t, struct account *a, struct sub *s, struct epoch_reader *r)
{
    return (bug == RELOAD_NOT_FOLLOWED && t->table.count > 0) || __real_shadows_follow(t, a, s, r);
}

void __real_sublist_match(struct sublist *l, slice subject, struct sublist_scratch *scratch,
                          struct sublist_result *r);
void __wrap_sublist_match(struct sublist *l, slice subject, struct sublist_scratch *scratch,
                          struct sublist_result *r);
void __wrap_sublist_match(struct sublist *l, slice subject, struct sublist_scratch *scratch,
                          struct sublist_result *r)
{
    __real_sublist_match(l, subject, scratch, r);
    if (bug == SUBSCRIBER_FORGOTTEN && r->plain_count > 3)
        r->plain_count--;
}

static void test_mappings_forgotten(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, MAPPINGS_FORGOTTEN, SEEDS, share_sim_run));
}

static void test_answers_doubled(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, ANSWERS_DOUBLED, SEEDS, share_sim_run));
}

static void test_requests_told_on(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, REQUESTS_TOLD_ON, SEEDS, share_sim_run));
}

static void test_requests_stay_too(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, REQUESTS_STAY_TOO, SEEDS, share_sim_run));
}

static void test_reload_not_followed(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, RELOAD_NOT_FOLLOWED, SEEDS, share_sim_run));
}

static void test_subscriber_forgotten(void)
{
    CU_ASSERT(sim_seeds_find_bug(&bug, SUBSCRIBER_FORGOTTEN, SEEDS, share_sim_run));
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_mappings_forgotten),  UNIT_TEST(test_answers_doubled),
    UNIT_TEST(test_requests_told_on),    UNIT_TEST(test_requests_stay_too),
    UNIT_TEST(test_reload_not_followed), UNIT_TEST(test_subscriber_forgotten),
};
UNIT_MAIN("mistakes that the game of accounts finds", tests)
