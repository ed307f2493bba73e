/* The verdict on a member's copy: each row of its table, and the rules that hold for all evidence. */
#include "jetstream/node/clustered/copy_verdict.h"
#include "unit.h"

#include <stdio.h>
#include <string.h>

#define CURRENT    .table = {.is_current = true, .had_log = true}
#define STARTING   .table = {.had_log = true}
#define REBUILT    .table = {.is_rebuilt = true, .had_log = true}
#define STORED     .state = COPY_STORED, .has_directory = COPY_YES, .knows_marks = true
#define OPEN       .state = COPY_OPEN, .knows_marks = true
#define ABSENT     .has_directory = COPY_NO, .knows_marks = true
#define HERE       .assignment = COPY_HERE
#define RUNS       .action = COPY_RUN
#define WAITS(why) .action = COPY_WAIT, .reason = COPY_AWAITS_##why
#define AWAY(why)  .action = COPY_OFFLINE, .reason = COPY_##why
#define ASIDE(why) .action = COPY_SET_ASIDE, .reason = COPY_OBSOLETE, .removal = JS_REMOVAL_##why
#define GOES(why)  .action = COPY_DELETE, .reason = COPY_OBSOLETE, .removal = JS_REMOVAL_##why
#define CONSUMER   .consumer.is_judged = true, .consumer.is_assigned = true

static const struct {
    struct copy_evidence evidence;
    struct copy_verdict verdict;
} rows[] = {
    {{CURRENT, STORED, HERE}, {RUNS}},
    {{CURRENT, ABSENT, HERE, .holder = COPY_HOLDER_UNRECORDED}, {RUNS}},
    {{CURRENT, ABSENT}, {.action = COPY_IGNORE}},
    {{CURRENT, STORED, .has_tombstone = true, .is_account_closing = true}, {WAITS(ACCOUNT)}},
    {{CURRENT, STORED, .has_tombstone = true, .is_restoring = true}, {WAITS(RESTORE)}},
    {{CURRENT, HERE, .state = COPY_UNREADABLE, .has_directory = COPY_YES}, {WAITS(DISK)}},
    {{CURRENT, HERE, .state = COPY_STORED, .has_directory = COPY_YES}, {WAITS(MARKS)}},
    {{STORED, HERE, .differs = COPY_NO}, {WAITS(TABLE)}},

    {{CURRENT, STORED, .adoption = COPY_LISTED, .was_replica = true}, {ASIDE(FORMER_REPLICA)}},
    {{CURRENT, STORED, .adoption = COPY_LISTED, .has_tombstone = true}, {ASIDE(FORMER_REPLICA)}},
    {{CURRENT, STORED, .adoption = COPY_LISTED}, {WAITS(ADOPTION)}},
    {{CURRENT, STORED, .adoption = COPY_LISTED_OVERLAPS}, {ASIDE(SUBJECTS_TAKEN)}},
    {{CURRENT, STORED, .adoption = COPY_LISTED, .assignment = COPY_NAME_TAKEN}, {ASIDE(NAME_TAKEN)}},
    {{CURRENT, STORED, HERE, .adoption = COPY_LISTED_ADOPTED}, {RUNS}},
    {{CURRENT, STORED, HERE, .adoption = COPY_LISTED_HAS_CONSUMERS}, {WAITS(ADOPTION)}},
    {{CURRENT, STORED, HERE, .adoption = COPY_LISTED}, {ASIDE(ELSEWHERE)}},

    {{STORED, .table = {.is_current = true, .knew_other_volume = true}, .has_tombstone = true},
     {ASIDE(OTHER_VOLUME)}},
    {{CURRENT, STORED, .has_tombstone = true}, {GOES(DELETED)}},
    {{STARTING, STORED, .has_tombstone = true, .assignment = COPY_NAME_TAKEN}, {GOES(DELETED)}},
    {{CURRENT, OPEN, .has_tombstone = true}, {GOES(DELETED)}},
    {{REBUILT, STORED, .has_tombstone = true}, {ASIDE(OTHER_HISTORY)}},
    {{CURRENT, STORED}, {ASIDE(UNASSIGNED)}},
    {{STARTING, STORED}, {WAITS(TABLE)}},
    {{REBUILT, STORED, HERE, .has_left_group = true}, {ASIDE(ELSEWHERE)}},
    {{CURRENT, STORED, .assignment = COPY_ON_FORMER_NAME}, {WAITS(RENAME)}},
    {{CURRENT, STORED, .assignment = COPY_ELSEWHERE, .was_handed_over = true}, {GOES(REQUESTED)}},
    {{CURRENT, OPEN, .assignment = COPY_ELSEWHERE, .was_handed_over = true}, {GOES(REQUESTED)}},
    {{REBUILT, STORED, .assignment = COPY_ELSEWHERE, .was_handed_over = true}, {ASIDE(ELSEWHERE)}},
    {{CURRENT, STORED, .assignment = COPY_ELSEWHERE}, {ASIDE(ELSEWHERE)}},

    {{STARTING, STORED, HERE, .differs = COPY_NO}, {RUNS}},
    {{STARTING, STORED, HERE, .differs = COPY_YES}, {WAITS(TABLE)}},
    {{STARTING, STORED, HERE, .differs = COPY_UNKNOWN}, {WAITS(TABLE)}},
    {{CURRENT, STORED, HERE, .marks = MARK_BIT(MARK_CONSUMERS)}, {WAITS(CONSUMERS)}},
    {{STARTING, OPEN, HERE, .founds_group = true}, {WAITS(TABLE)}},
    {{CURRENT, OPEN, HERE, .founds_group = true}, {RUNS}},

    {{CURRENT, ABSENT, HERE, .backup = COPY_BACKUP_EXPECTED}, {WAITS(BACKUP)}},
    {{CURRENT, OPEN, HERE, .backup = COPY_BACKUP_EXPECTED}, {WAITS(RESTORE)}},
    {{CURRENT, ABSENT, HERE, .backup = COPY_BACKUP_WAS_DUE},
     {.action = COPY_OFFLINE, .reason = COPY_UNRESTORED}},
    {{CURRENT, ABSENT, HERE, .backup = COPY_BACKUP_POSSIBLE, .marks = MARK_BIT(MARK_RECEIVING)},
     {.action = COPY_OFFLINE, .reason = COPY_UNRESTORED}},
    {{CURRENT, ABSENT, HERE, .backup = COPY_BACKUP_WAS_DUE, .marks = MARK_BIT(MARK_RESTORED)}, {RUNS}},
    {{CURRENT, ABSENT, HERE, .backup = COPY_BACKUP_WAS_DUE, .is_replicated = true}, {RUNS}},

    {{CURRENT, ABSENT, HERE, .holder = COPY_HOLDER_THIS_SERVER}, {AWAY(MISSING)}},
    {{CURRENT, ABSENT, HERE, .holder = COPY_HOLDER_UNRECORDED, .marks = MARK_BIT(MARK_AWAY)},
     {AWAY(MISSING)}},
    {{CURRENT, ABSENT, HERE, .holder = COPY_HOLDER_UNRECORDED, .marks = MARK_BIT(MARK_HELD)},
     {AWAY(MISSING)}},
    {{CURRENT, ABSENT, HERE, .marks = MARK_BIT(MARK_AWAY)}, {RUNS}},
    {{CURRENT, HERE, .knows_marks = true, .holder = COPY_HOLDER_THIS_VOLUME}, {AWAY(UNSEEN)}},
    {{CURRENT, STORED, HERE, .holder = COPY_HOLDER_THIS_VOLUME}, {RUNS}},
    {{CURRENT, STORED, HERE, .holder = COPY_HOLDER_THIS_VOLUME, .marks = MARK_BIT(MARK_PARTIAL)},
     {AWAY(OUTDATED)}},
    {{CURRENT, OPEN, HERE, .holder = COPY_HOLDER_OTHER_VOLUME}, {AWAY(OUTDATED)}},

    {{CURRENT, OPEN, HERE, CONSUMER}, {RUNS}},
    {{CURRENT, OPEN, HERE, .consumer.is_judged = true}, {GOES(REQUESTED)}},
    {{CURRENT, ABSENT, HERE, .consumer.is_judged = true}, {.action = COPY_IGNORE}},
    {{STARTING, ABSENT, HERE, CONSUMER}, {WAITS(TABLE)}},
    {{CURRENT, ABSENT, HERE, CONSUMER, .marks = MARK_BIT(MARK_CONSUMERS)}, {WAITS(CONSUMERS)}},
    {{STARTING, OPEN, HERE, CONSUMER, .consumer.is_replayed = true, .consumer.has_directory = COPY_NO},
     {WAITS(TABLE)}},
    {{CURRENT, ABSENT, HERE, CONSUMER, .holder = COPY_HOLDER_THIS_SERVER}, {AWAY(MISSING)}},
    {{CURRENT, ABSENT, HERE, CONSUMER, .holder = COPY_HOLDER_THIS_SERVER, .consumer.is_new = true}, {RUNS}},
    {{STARTING, OPEN, HERE, CONSUMER, .consumer.stored = COPY_OLDER}, {GOES(REQUESTED)}},
    {{STARTING, OPEN, HERE, CONSUMER, .consumer.stored = COPY_NEWER}, {WAITS(TABLE)}},
    {{CURRENT, OPEN, HERE, CONSUMER, .consumer.stored = COPY_NEWER}, {GOES(REQUESTED)}},
    {{CURRENT, OPEN, HERE, CONSUMER, .consumer.stored = COPY_OLDER, .consumer.is_listed = true},
     {ASIDE(NAME_TAKEN)}},

    {{CURRENT, .stray = COPY_STRAY_CONSUMER}, {ASIDE(UNASSIGNED)}},
    {{CURRENT, .stray = COPY_STRAY_CONSUMER, .consumer.is_listed = true}, {WAITS(ADOPTION)}},
    {{STARTING, .stray = COPY_STRAY_CONSUMER}, {WAITS(TABLE)}},
    {{CURRENT, .stray = COPY_STRAY_LOG}, {GOES(LEFT_GROUP)}},
    {{STARTING, .stray = COPY_STRAY_LOG}, {WAITS(TABLE)}},
    {{REBUILT, .stray = COPY_STRAY_LOG}, {WAITS(TABLE)}},
};

static void test_each_row_has_its_verdict(void)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct copy_verdict v = copy_judge(&rows[i].evidence), *wanted = &rows[i].verdict;
        bool agrees =
            v.action == wanted->action && v.reason == wanted->reason && v.removal == wanted->removal;
        if (!agrees)
            fprintf(stderr, "row %zu: action %d, reason %d, removal %d\n", i, v.action, v.reason, v.removal);
        CU_ASSERT(agrees);
    }
}

/* ---- all evidence ---- */

static bool has(const struct copy_evidence *e, enum stream_mark kind)
{
    return (e->marks & MARK_BIT(kind)) != 0;
}

static bool reason_fits(struct copy_verdict v)
{
    if (v.reason == COPY_OBSOLETE)
        return v.action == (js_removal_deletes(v.removal) ? COPY_DELETE : COPY_SET_ASIDE);
    if (v.reason == COPY_AS_ASSIGNED)
        return v.action == COPY_RUN || v.action == COPY_IGNORE;
    return v.action == (v.reason >= COPY_MISSING ? COPY_OFFLINE : COPY_WAIT);
}

/* A delete needs a recorded fact, and nothing that it rests on may be unknown. */
static bool may_delete(const struct copy_evidence *e)
{
    if (e->consumer.is_judged && !e->consumer.is_assigned) /* A committed change has removed it. */
        return e->state == COPY_OPEN;
    if (e->consumer.is_judged)
        return e->consumer.stored != COPY_SAME_OR_UNKNOWN && !e->consumer.is_listed;
    if (e->state != COPY_OPEN && (!e->knows_marks || e->is_restoring || e->is_account_closing))
        return false;
    if (e->state == COPY_ABSENT || e->state == COPY_UNREADABLE)
        return false;
    if (e->table.is_rebuilt || (e->state == COPY_STORED && e->adoption != COPY_NOT_LISTED))
        return false;
    return e->assignment == COPY_ELSEWHERE ? e->was_handed_over
                                           : e->assignment != COPY_HERE && e->has_tombstone;
}

/* No stream serves an older copy, or begins again where its only copy may be. */
static bool may_run(const struct copy_evidence *e)
{
    if (e->consumer.is_judged)
        return e->consumer.is_assigned;
    bool has_had_copy = e->holder > COPY_HOLDER_UNRECORDED ||
                        (e->holder != COPY_SHARED && (has(e, MARK_AWAY) || has(e, MARK_HELD)));
    if (e->state != COPY_OPEN && (!e->knows_marks || (has_had_copy && e->has_directory != COPY_YES)))
        return false;
    if (e->holder == COPY_HOLDER_OTHER_VOLUME ||
        (e->holder == COPY_HOLDER_THIS_VOLUME && has(e, MARK_PARTIAL)))
        return false;
    return e->assignment == COPY_HERE || e->adoption == COPY_LISTED_ADOPTED;
}

static bool may_set_aside(const struct copy_evidence *e)
{
    return e->consumer.is_judged || e->state == COPY_OPEN ||
           (e->state == COPY_STORED && (e->table.is_current || e->table.is_rebuilt)) ||
           (e->state == COPY_ABSENT && e->adoption != COPY_NOT_LISTED && e->table.is_current);
}

/* Takes the next digit of a number in which each field has its own base. */
static unsigned take(uint32_t *number, unsigned values)
{
    unsigned digit = *number % values;
    *number /= values;
    return digit;
}

static void draw_common(uint32_t *n, struct copy_evidence *e)
{
    e->table.is_current = take(n, 2);
    e->table.is_rebuilt = take(n, 2);
    e->state = take(n, COPY_OPEN + 1);
    e->has_directory = take(n, COPY_YES + 1);
    e->knows_marks = take(n, 2);
}

static void draw_place(uint32_t *n, struct copy_evidence *e)
{
    e->table.had_log = take(n, 2);
    e->table.knew_other_volume = take(n, 2);
    e->assignment = take(n, COPY_HERE + 1);
    e->adoption = take(n, COPY_LISTED_HAS_CONSUMERS + 1);
    e->is_account_closing = take(n, 2);
    e->is_restoring = take(n, 2);
    e->was_replica = take(n, 2);
    e->has_tombstone = take(n, 2);
    e->was_handed_over = take(n, 2);
    e->has_left_group = take(n, 2);
    e->founds_group = take(n, 2);
    e->differs = take(n, COPY_YES + 1);
}

static void draw_volume(uint32_t *n, struct copy_evidence *e)
{
    e->table.had_log = true;
    e->assignment = take(n, COPY_HERE + 1);
    e->is_restoring = take(n, 2);
    e->is_replicated = take(n, 2);
    e->holder = take(n, COPY_HOLDER_OTHER_VOLUME + 1);
    e->is_unrestored = take(n, 2) && e->is_replicated;
    e->backup = take(n, COPY_BACKUP_WAS_DUE + 1);
    e->marks = take(n, MARK_BIT(STREAM_MARKS));
}

static void draw_consumer(uint32_t *n, struct copy_evidence *e)
{
    e->consumer.is_judged = true;
    e->consumer.is_assigned = take(n, 2);
    e->consumer.is_new = take(n, 2);
    e->consumer.is_listed = take(n, 2);
    e->consumer.is_replayed = take(n, 2);
    e->consumer.has_directory = take(n, COPY_YES + 1);
    e->consumer.stored = take(n, COPY_NEWER + 1);
    e->holder = take(n, COPY_HOLDER_OTHER_VOLUME + 1);
    e->marks = take(n, 2) * MARK_BIT(MARK_CONSUMERS);
}

/* Checks every legal combination of the common fields and those that `draw` sets. Returns a bit for each
 * reason that it has met. */
static unsigned check_all(void (*draw)(uint32_t *, struct copy_evidence *))
{
    unsigned reasons = 0;
    for (uint32_t number = 0;; number++) {
        struct copy_evidence e = {.state = COPY_ABSENT};
        uint32_t rest = number;
        draw_common(&rest, &e);
        draw(&rest, &e);
        if (rest > 0)
            return reasons;
        if ((e.state == COPY_STORED && e.has_directory != COPY_YES) || (!e.knows_marks && e.marks != 0))
            continue;
        const struct copy_verdict v = copy_judge(&e);
        reasons |= 1u << v.reason;
        if (reason_fits(v) && (v.action != COPY_DELETE || may_delete(&e)) &&
            (v.action != COPY_RUN || may_run(&e)) && (v.action != COPY_SET_ASIDE || may_set_aside(&e)))
            continue;
        fprintf(stderr, "evidence %u: action %d, reason %d\n", (unsigned)number, v.action, v.reason);
        return 0;
    }
}

static void test_no_evidence_breaks_a_rule(void)
{
    unsigned of_place = check_all(draw_place), of_volume = check_all(draw_volume),
             of_consumer = check_all(draw_consumer);
    CU_ASSERT(of_place != 0 && of_volume != 0 && of_consumer != 0);
    CU_ASSERT_EQUAL(of_place | of_volume | of_consumer, (2u << COPY_UNRESTORED) - 1);
}

static void test_each_reason_has_a_text_of_its_own(void)
{
    static char texts[COPY_UNRESTORED + 1][COPY_TEXT_MAX];
    for (enum copy_reason reason = 0; reason <= COPY_UNRESTORED; reason++) {
        copy_explain((struct copy_verdict){.reason = reason}, SLICE_LIT("east"), texts[reason]);
        CU_ASSERT(texts[reason][0] != '\0' && strstr(texts[reason], "(null)") == NULL);
        for (enum copy_reason other = 0; other < reason; other++)
            CU_ASSERT(strcmp(texts[reason], texts[other]) != 0);
    }
    CU_ASSERT(strstr(texts[COPY_MISSING], "server east") != NULL);
    CU_ASSERT(strstr(texts[COPY_OUTDATED], "empty-volume=ID") != NULL);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_each_row_has_its_verdict),
    UNIT_TEST(test_no_evidence_breaks_a_rule),
    UNIT_TEST(test_each_reason_has_a_text_of_its_own),
};
UNIT_MAIN("copy_verdict", tests)
