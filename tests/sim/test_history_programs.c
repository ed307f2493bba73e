/* Generated programs and saved scripts pass, and the oracles find planted faults. The linker puts the __wrap_
 * functions in the place of the server's own. */
#include "jetstream/config/stream_store.h"
#include "raft/raft.h"
#include "sim/history/program/program.h"
#include "sim/json_edit.h"
#include "sim/sim_seeds.h"
#include "store/backup_read.h"
#include "store/consumer/consumer_state.h"
#include "unit.h"

#include <glob.h>

#define SCRIPTS "tests/sim/history/scripts/"

enum { SEEDS_TO_FIND = 300, SCHEDULES = 3, ALLOCATIONS = 96, ATTEMPTS_TO_SHOW = 400 };

static void programs_pass_on_one_server(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(4 * PROGRAM_SEEDS, program_run_single), 0);
}

static void programs_pass_on_clusters(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(PROGRAM_SEEDS, program_run_cluster), 0);
}

/* ---- scripts ---- */

/* Returns the script with another value for the last member of that name, unless the value is 0. */
static const char *with_number(const char *script, const char *member, unsigned value)
{
    const char *at = NULL;
    for (const char *next = script; (next = strstr(next, member)) != NULL;)
        at = next += strlen(member);
    if (at == NULL || value == 0)
        return script;
    return text_of("%.*s%u%s", (int)(at - script), script, value, at + strspn(at, "0123456789"));
}

/* Plays a script, with its own seed and dice where these are 0. */
static struct program_result play_script(const char *path, unsigned seed, unsigned dice, bool exemptions)
{
    size_t size;
    char *script = json_read_file(path, &size);
    if (script == NULL)
        return (struct program_result){.failure = "the script is missing"};
    struct program_result r = program_play(
        with_number(with_number(script, "\"seed\":", seed), "\"dice\":", dice), exemptions, NULL);
    free(script);
    return r;
}

static void expect_pass(const char *path, unsigned seed, unsigned dice)
{
    const struct program_result r = play_script(path, seed, dice, false);
    if (r.failure[0] != '\0')
        printf("%s, seed %u, dice %u: %s\n", path, seed, dice, r.failure);
    CU_ASSERT(r.failure[0] == '\0' && r.steps > 0);
}

/* Any change of the server moves the allocation that an event hits, so a script about memory fails each in
 * turn. */
static void saved_scripts_pass(void)
{
    glob_t files;
    CU_ASSERT_FATAL(glob(SCRIPTS "*.txt", 0, NULL, &files) == 0);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        for (unsigned seed = 0; seed < SCHEDULES; seed++)
            expect_pass(files.gl_pathv[i], seed, 0);
        for (unsigned n = 1; n <= ALLOCATIONS && strstr(files.gl_pathv[i], "without-memory") != NULL;
             n += ALLOCATION_STEP)
            expect_pass(files.gl_pathv[i], 0, 4 * n);
    }
    globfree(&files);
}

/* Returns whether a defect's script shows it. Any change of the server moves the write or allocation that an
 * event hits, so later attempts also give the last event other dice. */
static bool shows_defect(const char *name)
{
    bool shown = false;
    for (unsigned n = 0; n < ATTEMPTS_TO_SHOW && !shown; n++) {
        const char *found =
            play_script(text_of(SCRIPTS "defects/%s.txt", name), n, n < 20 ? 0 : 4 * n, true).exemption;
        shown = found != NULL && strcmp(found, name) == 0;
    }
    return shown;
}

static void each_exempt_defect_still_exists(void)
{
    const char *name;
    bool defect;
    for (unsigned n = 0; (name = program_exemption(n, &defect)) != NULL; n++) {
        bool shown = !defect || shows_defect(name);
        if (!shown)
            printf("defects/%s.txt does not show its defect. If that is fixed, delete the exemption and move "
                   "the script up.\n",
                   name);
        CU_ASSERT(shown);
    }
}

/* ---- planted faults ---- */

static enum {
    NO_FAULT,
    START_FORGETS_REDELIVERIES,
    LIMIT_TOO_LOW,
    BACKUP_STOPS_AT_ITS_END,
    ROLLBACK_GOES_UNNOTICED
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
    return limits;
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

static const struct unit_test tests[] = {
    UNIT_TEST(saved_scripts_pass),
    UNIT_TEST(programs_pass_on_one_server),
    UNIT_TEST(programs_pass_on_clusters),

    UNIT_TEST(each_exempt_defect_still_exists),
    UNIT_TEST(what_only_an_event_changes_is_found_and_shrunk),
    UNIT_TEST(a_loss_in_both_worlds_is_found),
    UNIT_TEST(a_backup_without_the_replacing_messages_is_found),
    UNIT_TEST(an_unnoticed_rollback_is_found),
};
UNIT_MAIN("generated programs", tests)
