/* The manual's page of problems and the alert rules are generated from the table of problems.
 *
 * After changing a row, rewrite both with: UPDATE=1 build/release/tests/test_problem_pages */
#include "base/problem.h"
#include "config_folder.h"
#include "json_lite.h"
#include "unit.h"

#include <ctype.h>

#define PAGE  "docs/problems.md"
#define RULES "deploy/monitoring/alerts.yml"
#define MARKER \
    "<!-- Generated from the table of problems by tests/unit/server/monitor/test_problem_pages.c. -->\n"

/* ---- the page ---- */

static void put_duration(FILE *out, const char *before, int seconds, const char *after)
{
    bool in_minutes = seconds > 60 && seconds % 60 == 0;
    fprintf(out, "%s%d %s%s", before, in_minutes ? seconds / 60 : seconds, in_minutes ? "minutes" : "seconds",
            after);
}

static void put_page_row(FILE *out, const struct problem_row *r)
{
    static const char *const probes[] = {"", "", "fails if named", "fails"};
    fprintf(out, "| `%s` | %s | %s", r->name, problem_severity_name(r->severity), r->condition);
    if (r->delay > 0)
        put_duration(out, r->lasts > 0 ? " It begins when that has recurred for " : " It begins after ",
                     r->delay, ".");
    if (r->lasts > 0)
        put_duration(out, " It ends ", r->lasts, " after the last time.");
    fprintf(out, " | %s", r->advice);
    if (r->page != NULL)
        fprintf(out, " [More](%s)", r->page);
    fprintf(out, " | %s | `%s`", probes[r->probe], r->alert);
    if (r->alert_minutes > 0)
        fprintf(out, ", after %d min", r->alert_minutes);
    fprintf(out, " |\n");
}

static void put_page(FILE *out)
{
    static const char *const titles[] = {[PROBLEM_OF_SERVER] = "Servers and clusters",
                                         [PROBLEM_OF_ACCOUNT] = "Accounts",
                                         [PROBLEM_OF_STREAM] = "Streams",
                                         [PROBLEM_OF_CONSUMER] = "Consumers"};
    for (enum problem_scope scope = PROBLEM_OF_SERVER; scope <= PROBLEM_OF_CONSUMER; scope++) {
        fprintf(out, "\n## %s\n\n| Name | Severity | Condition | What to do | `/healthz` | Alert |\n",
                titles[scope]);
        fprintf(out, "| --- | --- | --- | --- | --- | --- |\n");
        for (const struct problem_row *r = problem_table; r < problem_table + PROBLEMS; r++) {
            if ((r->scope < PROBLEM_OF_SERVER ? PROBLEM_OF_SERVER : r->scope) == scope)
                put_page_row(out, r);
        }
    }
}

/* ---- the rules ---- */

/* One failed server or disk hits many streams and consumers at once. They then share one alert. */
static bool comes_in_masses(const struct problem_row *r)
{
    return r->scope >= PROBLEM_OF_STREAM &&
           (r->probe != PROBE_PASSES || r == &problem_table[PROBLEM_CONSUMER_OFFLINE]);
}

static void put_rule_about(FILE *out, const struct problem_row *r, const char *metric, const char *labels)
{
    fprintf(out, "        expr: max by (job, %s) (gnatsd_%s{problem=\"%s\"}) > 0", labels, metric, r->name);
    if (r->scope == PROBLEM_OF_CLUSTER) /* One server that is cut off does not speak for the cluster. */
        fprintf(out, " unless on (job, cluster) jetstream_meta_has_leader == 1");
    fprintf(out, "\n");
}

/* Writes the expression, and returns the subject of the summary. */
static const char *put_expression(FILE *out, const struct problem_row *r, char labels[64])
{
    static const char *const by[] = {[PROBLEM_OF_CLUSTER] = "cluster",
                                     [PROBLEM_OF_PEER] = "cluster, replica",
                                     [PROBLEM_OF_ACCOUNT] = "cluster, account_name",
                                     [PROBLEM_OF_STREAM] = "cluster, account_name, stream_name",
                                     [PROBLEM_OF_CONSUMER] =
                                         "cluster, account_name, stream_name, consumer_name"};
    static const char *const subjects[] = {
        [PROBLEM_OF_CLUSTER] = "JetStream of {{ $labels.cluster }}",
        [PROBLEM_OF_PEER] = "Server {{ $labels.replica }}",
        [PROBLEM_OF_SERVER] = "Server {{ $labels.instance }}",
        [PROBLEM_OF_ACCOUNT] = "Account {{ or $labels.account_name `(and more)` }}",
        [PROBLEM_OF_STREAM] = "Stream {{ or $labels.stream_name `(and more)` }}",
        [PROBLEM_OF_CONSUMER] =
            "Consumer {{ $labels.stream_name }} > {{ or $labels.consumer_name `(and more)` }}"};
    snprintf(labels, 64, "instance, %s", r->label != NULL ? r->label : "subject");
    if (r->expression != NULL) {
        fprintf(out, "        expr: '%s'\n", r->expression);
    } else if (comes_in_masses(r)) {
        put_rule_about(out, r, "problems", r->severity == PROBLEM_ERROR ? "cluster" : "instance");
        return r->scope == PROBLEM_OF_STREAM ? "Streams ({{ $value }})" : "Consumers ({{ $value }})";
    } else {
        put_rule_about(out, r, "problem_item", by[r->scope] != NULL ? by[r->scope] : labels);
    }
    return subjects[r->scope];
}

static void put_rules(FILE *out)
{
    static const char *const severities[PROBLEM_SEVERITIES] = {"critical", "warning", "info"};
    char labels[64];
    fprintf(out, "# Prometheus alert rules for midge. Add this file to rule_files; docs/problems.md explains "
                 "each alert.\n"
                 "# The rules expect the default metric names, and work with any job name.\n"
                 "# Generated from the table of problems by tests/unit/server/monitor/test_problem_pages.c.\n"
                 "groups:\n  - name: midge\n    rules:");
    for (const struct problem_row *r = problem_table; r < problem_table + PROBLEMS; r++) {
        fprintf(out, "\n      - alert: %s\n", r->alert);
        const char *subject = put_expression(out, r, labels);
        if (r->alert_minutes > 0)
            fprintf(out, "        for: %dm\n", r->alert_minutes);
        fprintf(out, "        labels: {severity: %s, problem: %s}\n", severities[r->severity], r->name);
        fprintf(out, "        annotations:\n          summary: \"%s %s.\"\n          description: \"%s\"\n",
                subject, comes_in_masses(r) ? r->several : r->one, r->advice);
    }
}

/* ---- tests ---- */

/* Compares what follows the marker, or the whole file if that is empty. */
static void check_file(const char *path, const char *marker, void (*put)(FILE *))
{
    char *want = NULL;
    size_t size = 0, len;
    FILE *text = open_memstream(&want, &size);
    config_folder_need(text != NULL, "memory");
    put(text);
    CU_ASSERT_EQUAL(fclose(text), 0);
    char *file = json_read_file(path, &len), *generated = file == NULL ? NULL : strstr(file, marker);
    config_folder_need(generated != NULL, path);
    generated += strlen(marker);
    if (getenv("UPDATE") != NULL) {
        FILE *out = fopen(path, "w");
        config_folder_need(out != NULL, path);
        fprintf(out, "%.*s%s", (int)(generated - file), file, want);
        CU_ASSERT_EQUAL(fclose(out), 0);
    } else if (strcmp(generated, want) != 0) {
        printf("\n  %s is stale. Run this test with UPDATE=1 in the environment.\n", path);
        CU_FAIL("the file differs from the table of problems");
    }
    free(file);
    free(want);
}

static void test_the_page_is_current(void)
{
    check_file(PAGE, MARKER, put_page);
}

static void test_the_rules_are_current(void)
{
    check_file(RULES, "", put_rules);
}

static void test_rows_are_complete(void)
{
    for (int p = 0; p < PROBLEMS; p++) {
        const struct problem_row *r = &problem_table[p];
        CU_ASSERT_FATAL(r->name != NULL && r->one != NULL && r->condition != NULL && r->advice != NULL &&
                        r->alert != NULL);
        CU_ASSERT_EQUAL(problem_named(slice_str(r->name)), (enum problem)p);
        CU_ASSERT_EQUAL(r->several != NULL, r->scope >= PROBLEM_OF_ACCOUNT || r->scope == PROBLEM_OF_PEER);
        CU_ASSERT(isupper((unsigned char)r->advice[0]) && strpbrk(r->advice, "\"|\\") == NULL);
        CU_ASSERT(r->lasts == 0 || r->delay < r->lasts); /* Each event would restart the delay. */
    }
}

static void test_released_alerts_remain(void)
{
    static const char *const released[] = {"MidgeServerDown",
                                           "MidgeClusterMemberOffline",
                                           "MidgeServerUnhealthy",
                                           "MidgeConnectionsNearLimit",
                                           "MidgeSlowConsumers",
                                           "MidgeReloadFailed",
                                           "MidgeCertificateExpiring",
                                           "MidgeOidcIssuerFailing",
                                           "MidgeDiskAlmostFull",
                                           "MidgeDiskFillingUp",
                                           "MidgeDataSetAside",
                                           "MidgeStorageNearLimit",
                                           "MidgeMemoryNearLimit",
                                           "MidgeAccountStorageNearLimit",
                                           "MidgeDiskSlow",
                                           "MidgeQuorumLost",
                                           "MidgeStreamsWithoutLeader",
                                           "MidgeConsumersWithoutLeader",
                                           "MidgeReplicasBehind",
                                           "MidgeStreamDamaged",
                                           "MidgeMessagesLost",
                                           "MidgeTierFailing",
                                           "MidgeTierUnusable",
                                           "MidgeConsumerStalled",
                                           "MidgeCopyStopped",
                                           "MidgeCopyLagging",
                                           "MidgeConsumerUnread",
                                           "MidgeDeadLettersFailing",
                                           "MidgeOrderingLookAheadFull",
                                           "MidgeSeriesOmitted"};
    for (size_t i = 0; i < sizeof released / sizeof released[0]; i++) {
        bool remains = false;
        for (int p = 0; p < PROBLEMS; p++)
            remains = remains || strcmp(problem_table[p].alert, released[i]) == 0;
        CU_ASSERT_TRUE(remains);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_rows_are_complete), UNIT_TEST(test_released_alerts_remain),
    UNIT_TEST(test_the_page_is_current), UNIT_TEST(test_the_rules_are_current)};
UNIT_MAIN("problem_pages", tests)
