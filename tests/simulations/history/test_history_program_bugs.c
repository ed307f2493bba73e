/* The oracles of the generated programs find planted faults. The linker puts the __wrap_ functions in the
 * place of the server's own. */
#include "jetstream/catalog/catalog.h"
#include "jetstream/config/stream_store.h"
#include "jetstream/consumer/consumer.h"
#include "jetstream/stream/stream.h"
#include "raft/raft.h"
#include "sim/sim_seeds.h"
#include "simulations/history/program/program.h"
#include "store/backup_read.h"
#include "store/consumer/consumer_state.h"
#include "unit.h"

enum { SEEDS_TO_FIND = 300 };

static enum fault {
    NO_FAULT,
    START_FORGETS_REDELIVERIES,
    LIMIT_TOO_LOW,
    BYTE_LIMIT_TOO_LOW,
    ACK_TAKES_THE_NEXT_JOB,
    ROLLUP_TAKES_ALL_SUBJECTS,
    BACKUP_STOPS_AT_ITS_END,
    ROLLBACK_GOES_UNNOTICED,
    UPDATE_MAY_DROP_A_FILTER,
    UPDATE_TAKES_ANY_FILTER
} fault;

enum store_rc __real_consumer_state_decode(struct consumer_state *, slice, char *, size_t);
enum store_rc __wrap_consumer_state_decode(struct consumer_state *, slice, char *, size_t);
enum store_rc __wrap_consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap)
{
    enum store_rc rc = __real_consumer_state_decode(s, bytes, text, cap);
    if (fault == START_FORGETS_REDELIVERIES)
        seqmap_remove_above(&s->redelivered, 0);
    return rc;
}

struct store_limits __real_stream_limits(const struct stream_config *);
struct store_limits __wrap_stream_limits(const struct stream_config *);
struct store_limits __wrap_stream_limits(const struct stream_config *c)
{
    struct store_limits limits = __real_stream_limits(c);
    limits.max_msgs -= fault == LIMIT_TOO_LOW && limits.max_msgs > 1;
    limits.max_bytes -= fault == BYTE_LIMIT_TOO_LOW && limits.max_bytes > 1;
    return limits;
}

static uint64_t next_job; /* that an ack has taken with it */

bool __real_consumer_needs(const struct consumer *, uint64_t);
bool __wrap_consumer_needs(const struct consumer *, uint64_t);
bool __wrap_consumer_needs(const struct consumer *c, uint64_t seq)
{
    return !(fault == ACK_TAKES_THE_NEXT_JOB && seq == next_job) && __real_consumer_needs(c, seq);
}

void __real_stream_settled_by(struct stream *, const struct consumer_config *, uint64_t);
void __wrap_stream_settled_by(struct stream *, const struct consumer_config *, uint64_t);
void __wrap_stream_settled_by(struct stream *s, const struct consumer_config *c, uint64_t seq)
{
    __real_stream_settled_by(s, c, seq);
    if (fault == ACK_TAKES_THE_NEXT_JOB && seq > 0) {
        next_job = seq + 1;
        __real_stream_settled_by(s, c, next_job);
    }
}

enum store_rc __real_bulk_removal_roll_up(struct stream *, slice, uint64_t);
enum store_rc __wrap_bulk_removal_roll_up(struct stream *, slice, uint64_t);
enum store_rc __wrap_bulk_removal_roll_up(struct stream *s, slice filter, uint64_t below)
{
    return __real_bulk_removal_roll_up(s, fault == ROLLUP_TAKES_ALL_SUBJECTS ? SLICE_EMPTY : filter, below);
}

static struct backup_reader *reader;
static enum store_rc (*restore_message)(void *, const struct store_msg *);

static enum store_rc drop_later_message(void *ctx, const struct store_msg *m)
{
    return m->seq > reader->announced.last ? STORE_OK : restore_message(ctx, m);
}

enum store_rc __real_backup_reader_feed(struct backup_reader *, slice);
enum store_rc __wrap_backup_reader_feed(struct backup_reader *, slice);
enum store_rc __wrap_backup_reader_feed(struct backup_reader *r, slice bytes)
{
    reader = r;
    if (fault == BACKUP_STOPS_AT_ITS_END && r->sink.message != drop_later_message) {
        restore_message = r->sink.message;
        r->sink.message = drop_later_message;
    }
    return __real_backup_reader_feed(r, bytes);
}

static void a_backup_without_the_replacing_messages_is_found(void)
{
    fault = BACKUP_STOPS_AT_ITS_END;
    const char *failure = program_run_single(sim_seeds_find(SEEDS_TO_FIND, program_run_single), NULL);
    fault = NO_FAULT;
    CU_ASSERT(failure != NULL && strstr(failure, " backup: ") != NULL);
}

struct raft *__real_raft_new(const struct raft_config *, const struct raft_stored *);
struct raft *__wrap_raft_new(const struct raft_config *, const struct raft_stored *);
struct raft *__wrap_raft_new(const struct raft_config *given, const struct raft_stored *stored)
{
    struct raft_config c = *given;
    c.restart_term = fault == ROLLBACK_GOES_UNNOTICED ? 0 : c.restart_term;
    return __real_raft_new(&c, stored);
}

bool __real_raft_has_diverged(const struct raft *, const struct raft_append *, bool);
bool __wrap_raft_has_diverged(const struct raft *, const struct raft_append *, bool);
bool __wrap_raft_has_diverged(const struct raft *r, const struct raft_append *ae, bool live)
{
    return fault != ROLLBACK_GOES_UNNOTICED && __real_raft_has_diverged(r, ae, live);
}

static void an_unnoticed_rollback_is_found(void)
{
    fault = ROLLBACK_GOES_UNNOTICED;
    uint64_t seed = sim_seeds_find(SEEDS_TO_FIND, program_run_cluster);
    CU_ASSERT_PTR_NOT_NULL(program_run_cluster(seed, NULL));
    fault = NO_FAULT;
    CU_ASSERT_PTR_NULL(program_run_cluster(seed, NULL));
}

/* A creation calls this function from its own file, so only an update gets the wrapper. */
bool __real_catalog_check_filter_overlap(const struct catalog_stream *, slice, const struct consumer_config *,
                                         struct js_failure *);
bool __wrap_catalog_check_filter_overlap(const struct catalog_stream *, slice, const struct consumer_config *,
                                         struct js_failure *);
bool __wrap_catalog_check_filter_overlap(const struct catalog_stream *s, slice name,
                                         const struct consumer_config *c, struct js_failure *f)
{
    return (fault == UPDATE_MAY_DROP_A_FILTER && c->filter_subject.len + c->filter_subjects.count == 0) ||
           __real_catalog_check_filter_overlap(s, name, c, f);
}

static bool is_creating;

enum catalog_verdict __real_catalog_stream_create(struct catalog_account *, struct stream_config *, bool,
                                                  int64_t, struct catalog_stream **, struct js_failure *);
enum catalog_verdict __wrap_catalog_stream_create(struct catalog_account *, struct stream_config *, bool,
                                                  int64_t, struct catalog_stream **, struct js_failure *);
enum catalog_verdict __wrap_catalog_stream_create(struct catalog_account *a, struct stream_config *c,
                                                  bool pedantic, int64_t now, struct catalog_stream **made,
                                                  struct js_failure *f)
{
    is_creating = true;
    const enum catalog_verdict verdict = __real_catalog_stream_create(a, c, pedantic, now, made, f);
    is_creating = false;
    return verdict;
}

/* Hides the invalid filter from the checks, except in a creation. */
bool __real_stream_config_check(struct stream_config *, const struct stream_rules *, struct js_failure *);
bool __wrap_stream_config_check(struct stream_config *, const struct stream_rules *, struct js_failure *);
bool __wrap_stream_config_check(struct stream_config *c, const struct stream_rules *r, struct js_failure *f)
{
    const slice filter = c->sources.count > 0 ? stream_config_source(c, 0)->filter_subject : SLICE_EMPTY;
    if (fault != UPDATE_TAKES_ANY_FILTER || is_creating || !slice_eq_str(filter, "s..>"))
        return __real_stream_config_check(c, r, f);
    ((struct stream_source *)c->sources.items)->filter_subject = SLICE_LIT("s.a.>");
    const bool ok = __real_stream_config_check(c, r, f);
    ((struct stream_source *)c->sources.items)->filter_subject = SLICE_LIT("s..>");
    return ok;
}

/* Plays only the programs that have a work queue or the invalid filter, because the others cost time. */
static const char *run_if_concerned(uint64_t seed, FILE *log)
{
    char *program = program_generate(seed, false);
    const bool concerned = strstr(program, fault == UPDATE_MAY_DROP_A_FILTER ? "workqueue" : "s..>") != NULL;
    free(program);
    return concerned ? program_run_single(seed, log) : NULL;
}

static void an_update_that_skips_a_check_is_found(void)
{
    for (fault = UPDATE_MAY_DROP_A_FILTER; fault <= UPDATE_TAKES_ANY_FILTER; fault++) {
        const char *failure = program_run_single(sim_seeds_find(5 * SEEDS_TO_FIND, run_if_concerned), NULL);
        CU_ASSERT(failure != NULL && strstr(failure, " uncreatable: ") != NULL);
    }
    fault = NO_FAULT;
}

static void what_only_an_event_changes_is_found_and_shrunk(void)
{
    fault = START_FORGETS_REDELIVERIES;
    char *program = program_generate(sim_seeds_find(SEEDS_TO_FIND, program_run_single), false);
    char *script = program_shrink(program, true);
    const struct program_result r = program_play(script, true, NULL);
    fault = NO_FAULT;
    CU_ASSERT(r.failure[0] != '\0' && r.steps <= 15);
    CU_ASSERT_STRING_EQUAL(program_play(script, true, NULL).failure, "");
    free(script);
    free(program);
}

static void a_loss_in_both_worlds_is_found(void)
{
    fault = LIMIT_TOO_LOW;
    const char *failure = program_run_single(sim_seeds_find(SEEDS_TO_FIND, program_run_single), NULL);
    fault = NO_FAULT;
    CU_ASSERT(failure != NULL && strstr(failure, " lost: ") != NULL);
}

/* Both worlds have the fault, so only the ledger can find it. Without the fault, `rule` removes one message.
 */
static void expect_loss(enum fault planted, const char *script, const char *loss, const char *rule)
{
    fault = planted;
    struct program_result r = program_play(script, true, NULL);
    fault = NO_FAULT;
    CU_ASSERT_PTR_NOT_NULL(strstr(r.failure, loss));
    r = program_play(script, false, NULL);
    CU_ASSERT_STRING_EQUAL(r.failure, "");
    CU_ASSERT(r.removals.count == 1 && program_tally_of(&r.removals, rule) == 1);
}

static void a_delivered_job_that_goes_without_an_ack_is_found(void)
{
    expect_loss(ACK_TAKES_THE_NEXT_JOB,
                "servers S - {\"seed\":1}\n"
                "stream S 1 {\"subjects\":[\"s.>\"],\"retention\":\"workqueue\"}\n"
                "consumer S.C0 durable {\"ack_policy\":\"explicit\"}\n"
                "publish S each [{\"subject\":\"s.a.x\",\"times\":3}]\n"
                "fetch S.C0 - {\"batch\":3}\n"
                "ack S.C0 +ACK {\"first\":0}\n",
                "S lost: message 2 ", "acks");
}

/* Each message takes 500 bytes, so three fill the stream exactly. */
static void an_eviction_that_comes_one_byte_early_is_found(void)
{
    expect_loss(BYTE_LIMIT_TOO_LOW,
                "servers S - {\"seed\":1}\n"
                "stream S 1 {\"subjects\":[\"s.>\"],\"max_bytes\":1500}\n"
                "publish S each [{\"subject\":\"s.a.x\",\"size\":465,\"times\":3}]\n"
                "publish S each [{\"subject\":\"s.a.x\",\"size\":465}]\n",
                "S lost: message 2 ", "max_bytes");
}

static void a_rollup_of_another_subject_is_found(void)
{
    expect_loss(ROLLUP_TAKES_ALL_SUBJECTS,
                "servers S - {\"seed\":1}\n"
                "stream S 1 {\"subjects\":[\"s.>\"],\"allow_rollup_hdrs\":true}\n"
                "publish S each [{\"subject\":\"s.a.x\"},{\"subject\":\"s.b.x\"}]\n"
                "publish S each [{\"subject\":\"s.a.x\",\"Nats-Rollup\":\"sub\"}]\n",
                "S lost: message 2 ", "a rollup");
}

/* The mirror skips a message that a rollup removes at once, which is excused. Only a comparison finds the
 * fault. */
static void the_comparison_goes_on_after_an_excuse(void)
{
    static const char script[] =
        "servers S - {\"seed\":1}\n"
        "stream S 1 {\"subjects\":[\"s.>\"],\"allow_rollup_hdrs\":true}\n"
        "stream M 1 {\"mirror\":{\"name\":\"S\"}}\n"
        "publish S pipelined [{\"subject\":\"s.a.x\",\"Nats-Rollup\":\"sub\",\"times\":4}]\n"
        "consumer S.C0 durable {\"ack_policy\":\"explicit\",\"ack_wait\":3600000000000}\n"
        "fetch S.C0 - {\"batch\":1}\n"
        "ack S.C0 -NAK {}\n"
        "fetch S.C0 - {\"batch\":1}\n"
        "event S restore {}\n";
    struct program_result r = program_play(script, true, NULL);
    CU_ASSERT_STRING_EQUAL(r.failure, "");
    CU_ASSERT_EQUAL(program_tally_of(&r.excuses, "removed-before-it-is-copied"), 1);
    CU_ASSERT(r.steps == 8 && r.compared == 7);
    fault = START_FORGETS_REDELIVERIES;
    r = program_play(script, true, NULL);
    fault = NO_FAULT;
    CU_ASSERT_PTR_NOT_NULL(strstr(r.failure, "S.C0 state: /num_redelivered"));
}

static const struct unit_test tests[] = {
    UNIT_TEST(the_comparison_goes_on_after_an_excuse),
    UNIT_TEST(a_delivered_job_that_goes_without_an_ack_is_found),
    UNIT_TEST(an_eviction_that_comes_one_byte_early_is_found),
    UNIT_TEST(a_rollup_of_another_subject_is_found),
    UNIT_TEST(what_only_an_event_changes_is_found_and_shrunk),
    UNIT_TEST(a_loss_in_both_worlds_is_found),
    UNIT_TEST(a_backup_without_the_replacing_messages_is_found),
    UNIT_TEST(an_unnoticed_rollback_is_found),
    UNIT_TEST(an_update_that_skips_a_check_is_found),
};
UNIT_MAIN("generated programs with planted faults", tests)
