/* Ordering by key and dead letters agree with the reference model and survive the cluster game, and planted
 * faults in each are found by both. The linker puts the __wrap_ functions in the place of the server's own
 * (--wrap in CMakeLists.txt). */
#include "jetstream/consumer/dead_copy.h"
#include "jetstream/consumer/key_index.h"
#include "sim/sim_seeds.h"
#include "simulations/history/history.h"
#include "simulations/keys/keys_sim.h"
#include "store/consumer/consumer_state.h"
#include "unit.h"

enum { HISTORIES_TO_FIND = 1000, SEEDS_TO_FIND = 60 }; /* each fault is found in far fewer */

static enum fault {
    NO_FAULT,
    KEY_IGNORED,     /* now and then a message overtakes the others of its key */
    KEY_NOT_FREED,   /* now and then a settled message keeps its key blocked */
    WAITING_LOST,    /* a state that is read lacks the messages that wait for their keys */
    MARK_LOST,       /* ... or does not know that a message was terminated */
    ID_CHANGES,      /* each attempt at a dead letter has a message id of its own */
    REFUSAL_IGNORED, /* a message is settled although its copy was refused */
    COUNT_WRONG,     /* a dead letter names one delivery too many */
} fault;

bool __real_key_index_is_free(const struct key_index *x, uint64_t key);
bool __wrap_key_index_is_free(const struct key_index *x, uint64_t key);
bool __wrap_key_index_is_free(const struct key_index *x, uint64_t key)
{
    return (fault == KEY_IGNORED && x->waiting.count == 2) || __real_key_index_is_free(x, key);
}

void __real_key_index_remove(struct key_index *x, uint64_t seq);
void __wrap_key_index_remove(struct key_index *x, uint64_t seq);
void __wrap_key_index_remove(struct key_index *x, uint64_t seq)
{
    if (fault != KEY_NOT_FREED || seq % 5 != 0)
        __real_key_index_remove(x, seq);
}

enum store_rc __real_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap);
enum store_rc __wrap_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap);
enum store_rc __wrap_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap)
{
    enum store_rc rc = __real_consumer_state_decode(s, bytes, text, cap);
    struct seqmap_entry *e;
    for (uint64_t seq = 0; (e = seqmap_after(&s->pending, seq)) != NULL;) {
        seq = e->key;
        if (fault == WAITING_LOST && e->b == CONSUMER_WAITING)
            consumer_state_forget(s, seq);
        else if (fault == MARK_LOST && consumer_mark(e->b) == CONSUMER_TERMINATED)
            e->b = 0;
    }
    return rc;
}

void __real_dead_copy_headers(struct codec_out *out, const struct dead_origin *o, const struct store_msg *m);
void __wrap_dead_copy_headers(struct codec_out *out, const struct dead_origin *o, const struct store_msg *m);
void __wrap_dead_copy_headers(struct codec_out *out, const struct dead_origin *o, const struct store_msg *m)
{
    static int64_t attempts;
    struct dead_origin origin = *o;
    origin.created += fault == ID_CHANGES ? ++attempts : 0;
    origin.deliveries += fault == COUNT_WRONG;
    __real_dead_copy_headers(out, &origin, m);
}

enum dead_reply __real_dead_copy_read_reply(slice hdr, slice data, char error[DEAD_ERROR_MAX]);
enum dead_reply __wrap_dead_copy_read_reply(slice hdr, slice data, char error[DEAD_ERROR_MAX]);
enum dead_reply __wrap_dead_copy_read_reply(slice hdr, slice data, char error[DEAD_ERROR_MAX])
{
    return fault == REFUSAL_IGNORED ? DEAD_STORED : __real_dead_copy_read_reply(hdr, data, error);
}

static const char *play_history(uint64_t seed, FILE *log)
{
    return history_run(history_sim_target(HISTORY_WITH_SETTINGS + seed), HISTORY_WITH_SETTINGS + seed, log);
}

static const char *play_on_one_server(uint64_t seed, FILE *log)
{
    return history_sim_target(HISTORY_WITH_SETTINGS + seed)->replicas == 1 ? play_history(seed, log) : NULL;
}

static struct keys_result sum;

static const char *play_game(uint64_t seed, FILE *log)
{
    static struct keys_result r;
    keys_sim(seed, &r, log);
    sum.delivered += r.delivered;
    sum.dead += r.dead;
    return r.failed ? r.violation : NULL;
}

static void histories_agree_with_the_model(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(64, 16), play_history), 0);
}

static void a_cluster_keeps_order_and_dead_letters(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(12, 3), play_game), 0);
    CU_ASSERT(sum.delivered > 0 && sum.dead > 0);
}

/* Some seed fails with the fault, and passes without it. */
static void find(enum fault which, sim_run_fn *play, uint64_t seeds)
{
    CU_ASSERT(sim_seeds_find_bug(&fault, which, seeds, play));
}

static void the_model_finds_planted_faults(void)
{
    static const enum fault faults[] = {KEY_IGNORED, KEY_NOT_FREED, WAITING_LOST, MARK_LOST, COUNT_WRONG};
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++)
        find(faults[i], play_on_one_server, HISTORIES_TO_FIND);
}

static void the_cluster_game_finds_planted_faults(void)
{
    static const enum fault faults[] = {KEY_IGNORED, WAITING_LOST, ID_CHANGES, REFUSAL_IGNORED};
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++)
        find(faults[i], play_game, SEEDS_TO_FIND);
}

static const struct unit_test tests[] = {
    UNIT_TEST(histories_agree_with_the_model),
    UNIT_TEST(a_cluster_keeps_order_and_dead_letters),
    UNIT_LONG_TEST(the_model_finds_planted_faults),
    UNIT_LONG_TEST(the_cluster_game_finds_planted_faults),
};
UNIT_MAIN("ordering by key and dead letters, simulated", tests)
