/* The rows of the option tables: each is complete, its reload policy is what a reload does, and the key
 * reference in docs/configuration.md is generated from them.
 *
 * After changing a row, rewrite the reference with: UPDATE=1 build/release/tests/test_options_reference */
#include "config_folder.h"
#include "generated_page.h"
#include "server/config/flags.h"
#include "server/config/options_diff.h"
#include "server/config/options_key_private.h"
#include "server/config/options_report.h"
#include "unit.h"

#include <ctype.h>
#include <inttypes.h>

#define PAGE "docs/configuration.md"
#define MARKER \
    "<!-- Generated from the option tables by tests/unit/server/config/test_options_reference.c. -->\n"
#define S(s) (int)(s).len, (const char *)(s).ptr

enum { BLOCKS_MAX = 64, TEXT_MAX = 512 };

/* ---- all blocks, each once, every parent before its children ---- */

static const struct opt_block *blocks[BLOCKS_MAX];
static size_t block_count;

static void collect(const struct opt_block *block)
{
    for (size_t i = 0; i < block_count; i++) {
        if (blocks[i] == block)
            return;
    }
    config_folder_need(block_count < BLOCKS_MAX, "BLOCKS_MAX");
    blocks[block_count++] = block;
    for (size_t i = 0; i < block->count; i++) {
        if (block->keys[i].block != NULL)
            collect(block->keys[i].block);
    }
}

static void expect(bool holds, const struct opt_block *block, const struct opt_key *key, const char *what)
{
    if (!holds)
        printf("\n  %s, %s: %s\n", block->title, key->names, what);
    CU_ASSERT_TRUE(holds);
}

static void test_rows_are_complete(void)
{
    for (size_t b = 0; b < block_count; b++) {
        const struct opt_block *block = blocks[b];
        for (size_t i = 0; i < block->count; i++) {
            const struct opt_key *key = &block->keys[i];
            size_t len = strlen(key->doc);
            bool field = block->in_options && key->kind != OPT_NO_FIELD;
            slice name;
            expect(len > 1 && key->doc[len - 1] == '.', block, key, "the description is not a sentence");
            expect(field || key->reload != OPT_RELOAD_RESTART, block, key, "OPT_RESTART without a field");
            expect(field || (key->initial == 0 && key->initial_text == NULL), block, key,
                   "OPT_DEFAULT without a field");
            expect(key->type == NULL || strstr(key->type, "block") == NULL || key->block != NULL, block, key,
                   "the keys of its block have no rows");
            for (size_t k = 0; (name = opt_key_name(key, k)).len > 0; k++)
                expect(opt_key_index(block, name) == (int)i, block, key, "another row has this name");
        }
    }
}

/* A table that no row refers to would be parsed, and be missing from the reference. */
static void test_every_table_is_reached(void)
{
    size_t tables = 0;
    char line[TEXT_MAX];
    FILE *grep = popen("grep -rhF --include='*.c' 'OPT_KEYS(' server", "r");
    CU_ASSERT_PTR_NOT_NULL_FATAL(grep);
    while (fgets(line, sizeof line, grep) != NULL)
        tables++;
    CU_ASSERT_EQUAL(pclose(grep), 0);
    CU_ASSERT_EQUAL(tables, block_count);
}

/* ---- the reference ---- */

static const char *type_of(const struct opt_key *key)
{
    static const char *const names[] = {
        [OPT_STRING] = "string",       [OPT_SECRET] = "string",
        [OPT_BOOL] = "boolean",        [OPT_INTEGER] = "integer",
        [OPT_SIZE] = "size",           [OPT_DURATION] = "duration",
        [OPT_INT] = "integer",         [OPT_WRITE_TIMEOUT] = "`default`, `close` or `retry`",
        [OPT_PAIRS] = "map of strings"};
    return key->type != NULL ? key->type : names[key->kind];
}

static void put_default(FILE *out, const struct opt_key *key)
{
    int64_t seconds = key->initial / OPT_SECONDS(1);
    if (key->unset != NULL)
        fputs(key->unset, out);
    else if (key->initial_text != NULL)
        fprintf(out, "`%s`", key->initial_text);
    else if (key->kind == OPT_BOOL)
        fputs(key->initial != 0 ? "`true`" : "`false`", out);
    else if (key->initial == 0)
        fputs("none", out);
    else if (key->kind == OPT_DURATION && key->initial % OPT_SECONDS(60) == 0)
        fprintf(out, "%" PRId64 "m", seconds / 60);
    else if (key->kind == OPT_DURATION)
        fprintf(out, "%gs", (double)key->initial / 1e9);
    else if (key->initial % (1 << 20) == 0)
        fprintf(out, "%" PRId64 "MB", key->initial >> 20);
    else
        fprintf(out, "%" PRId64, key->initial);
}

static void put_anchor(FILE *out, const char *title)
{
    for (; *title != '\0'; title++) {
        if (*title != '.')
            fputc(*title == ' ' ? '-' : tolower((unsigned char)*title), out);
    }
}

static void put_row(FILE *out, const struct opt_key *key)
{
    static const char *const policies[] = {[OPT_RELOAD_LIVE] = "yes",
                                           [OPT_RELOAD_RESTART] = "no",
                                           [OPT_RELOAD_RESTART_CUSTOM] = "no",
                                           [OPT_RELOAD_PARTLY] = "partly",
                                           [OPT_RELOAD_AS_PARENT] = "as parent"};
    static const char *const reaches[] = {
        [OPT_FOLLOW] = "follow", [OPT_MAY_CLOSE] = "may close", [OPT_KEEP] = "keep", [OPT_UNRELATED] = "-"};
    bool reloads = key->reload != OPT_RELOAD_RESTART && key->reload != OPT_RELOAD_RESTART_CUSTOM;
    slice name;
    fprintf(out, "| `%.*s` | ", S(opt_key_name(key, 0)));
    if (key->block == NULL) {
        fputs(type_of(key), out);
    } else {
        fprintf(out, "[%s](#", type_of(key));
        put_anchor(out, key->block->title);
        fputc(')', out);
    }
    fputs(" | ", out);
    put_default(out, key);
    fprintf(out, " | %s | %s | %s", policies[key->reload], reloads ? reaches[key->reach] : "-", key->doc);
    for (size_t i = 1; (name = opt_key_name(key, i)).len > 0; i++)
        fprintf(out, "%s `%.*s`%s", i == 1 ? " Also:" : "", S(name),
                opt_key_name(key, i + 1).len > 0 ? "," : ".");
    fputs(" |\n", out);
}

static char *reference(void)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    config_folder_need(out != NULL, "open_memstream");
    for (size_t b = 0; b < block_count; b++) {
        fprintf(out,
                "\n### %s\n\n| Key | Type | Default | Reload | Open connections | Description |\n"
                "| --- | --- | --- | --- | --- | --- |\n",
                blocks[b]->title);
        for (size_t i = 0; i < blocks[b]->count; i++)
            put_row(out, &blocks[b]->keys[i]);
    }
    config_folder_need(fclose(out) == 0, "open_memstream");
    return text;
}

static void test_reference_is_current(void)
{
    char *want = reference();
    generated_page_check(PAGE, MARKER, want);
    free(want);
}

/* ---- reload policies ---- */

/* The warnings of the last call of `load`. */
static size_t warnings;

/* Returns NULL if the configuration is not valid. */
static struct options *load(const char *text)
{
    char path[] = "/tmp/midge-reference.XXXXXX";
    char *argv[] = {(char *)(uintptr_t)"midge", (char *)(uintptr_t)"-c", path};
    struct arena *arena = arena_new(0);
    struct flags flags;
    struct options_report report;
    slice error;
    config_folder_need(close(mkstemp(path)) == 0, path);
    config_folder_text(path, text);
    config_folder_need(flags_parse(3, argv, &flags, arena, &error), "flags");
    options_report_init(&report);
    struct options *o = options_load(&flags, &cfg_source_system, &report);
    warnings = report.warnings.count;
    options_report_done(&report);
    arena_free(arena);
    unlink(path);
    return o;
}

/* The changes that the last call of `reload` found. */
static size_t changes;

/* Returns the error of a reload from one configuration to the other: "" if there is none, and NULL if one of
 * them is not valid. */
static const char *reload(const char *before, const char *after, bool jetstream_started)
{
    static char error[4096];
    struct options *a = load(before), *b = load(after);
    struct arena *arena = arena_new(0);
    struct options_diff diff;
    bool valid = a != NULL && b != NULL;
    if (valid) {
        options_compare(a, b, (struct options_bound){.port = 4222, .jetstream = jetstream_started}, arena,
                        &diff);
        snprintf(error, sizeof error, "%s", diff.error == NULL ? "" : diff.error);
        changes = diff.count;
    }
    arena_free(arena);
    options_free(a);
    options_free(b);
    return valid ? error : NULL;
}

/* Writes a configuration that has only this key, inside the blocks that the title names. */
static void configure(char text[TEXT_MAX], const struct opt_block *block, slice name, const char *value)
{
    bool remote = strncmp(block->title, "leafnodes.remotes", strlen("leafnodes.remotes")) == 0;
    const char *path = block == &opt_server_block ? "" : block->title;
    int depth = 0, n = snprintf(text, TEXT_MAX, "%s", *path == '\0' ? "jetstream: true\n" : "");
    for (; *path != '\0'; depth++) {
        int len = (int)strcspn(path, ".");
        n += snprintf(text + n, (size_t)(TEXT_MAX - n), "%.*s: %s", len, path,
                      remote && depth == 1 ? "[{\nurl: \"nats://h:1\"\n" : "{\n");
        path += len + (path[len] == '.');
    }
    n += snprintf(text + n, (size_t)(TEXT_MAX - n), "%.*s: %s\n", S(name), value);
    while (depth-- > 0)
        n += snprintf(text + n, (size_t)(TEXT_MAX - n), "%s\n", remote && depth == 1 ? "}]" : "}");
}

/* Returns whether options_diff.c finds more changes between the two than a reload of the same file does. */
static bool is_noticed(const char *before, const char *after)
{
    (void)reload(before, before, true);
    size_t always = changes;
    (void)reload(before, after, true);
    return changes > always;
}

/* A reload applies these keys without a line in the log. */
static bool is_silent(const struct opt_key *key)
{
    static const char *const names[] = {
        "resolver_pinned_accounts", "stale_reads", "meta_compact",  "meta_compact_size",
        "meta_compact_sync",        "max_filters", "confirm_change"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (slice_eq_str(opt_key_name(key, 0), names[i]))
            return true;
    }
    return false;
}

/* Changes the key between two values of its type. Returns false if it accepts none of the samples. */
static bool try_policy(const struct opt_block *block, const struct opt_key *key)
{
    static const char *const samples[][3] = {
        {"boolean", "false", "true"},
        {"integer", "3", "5"},
        {"integer", "40", "50"},
        {"size", "40", "50"},
        {"seconds", "4", "5"},
        {"duration", "\"40s\"", "\"50s\""},
        {"`always` or duration", "always", "\"50s\""},
        {"address", "\"h:1\"", "\"h:2\""},
        {"string", "a", "b"},
        {"string", "chacha", "aes"},
        {"string", "queues", "consumers"},
        {"string", "\"2.9.0\"", "\"2.10.0\""},
        {"map of strings", "{a: b}", "{a: c}"},
        {"map of booleans", "{a: true}", "{a: false}"},
        {"`default`", "close", "retry"},
    };
    char before[TEXT_MAX], after[TEXT_MAX];
    bool tried = false;
    for (size_t i = 0; i < sizeof samples / sizeof samples[0]; i++) {
        if (strncmp(type_of(key), samples[i][0], strlen(samples[i][0])) != 0)
            continue;
        configure(before, block, opt_key_name(key, 0), samples[i][1]);
        configure(after, block, opt_key_name(key, 0), samples[i][2]);
        const char *error = reload(before, after, true);
        if (error == NULL)
            continue;
        tried = true;
        if (key->reload == OPT_RELOAD_LIVE)
            expect(error[0] == '\0' || strstr(error, "account missing") != NULL, block, key, error);
        else
            expect(strstr(error, "config reload not supported for") != NULL, block, key, "not refused");
        if (key->reload == OPT_RELOAD_LIVE && error[0] == '\0')
            expect(is_noticed(before, after) != is_silent(key), block, key,
                   "it needs either a line in options_diff.c or an entry in is_silent");
    }
    return tried;
}

static void test_policies_are_true(void)
{
    size_t tried = 0;
    for (size_t b = 0; b < block_count; b++) {
        const struct opt_block *block = blocks[b];
        if (!block->in_options && block != &opt_authorization_block &&
            strcmp(block->title, "leafnodes.remotes") != 0)
            continue;
        for (const struct opt_key *key = block->keys; key < block->keys + block->count; key++) {
            if (key->reload == OPT_RELOAD_PARTLY || key->reload == OPT_RELOAD_AS_PARENT)
                continue;
            bool done = try_policy(block, key);
            expect(done || key->kind == OPT_NO_FIELD, block, key, "no sample fits this key");
            tried += done;
        }
    }
    CU_ASSERT_TRUE(tried > 150);
}

static void check_reload(const char *before, const char *after, bool jetstream_started, const char *want)
{
    const char *got = reload(before, after, jetstream_started);
    CU_ASSERT_PTR_NOT_NULL_FATAL(got);
    if (strcmp(got, want) != 0)
        printf("\n  %s -> %s: %s\n", before, after, got);
    CU_ASSERT_STRING_EQUAL(got, want);
}

static void test_refusals(void)
{
    check_reload("default_js_domain {A: x}", "default_js_domain {B: z, A: y}", false,
                 "config reload not supported for JsAccDefaultDomain: old=map[A:x], new=map[A:y B:z]");
    check_reload("default_js_domain {A: x, B: y}", "default_js_domain {B: y, A: x}", false, "");
    check_reload("jetstream {prev_key: a}", "jetstream {prev_key: b}", true,
                 "config reload not supported for JetStreamOldKey: old=[REDACTED], new=[REDACTED]");
    /* Writing a default out changes nothing. */
    check_reload("jetstream {}", "max_pending: 64MB, jetstream {request_queue_limit: 10000}", true, "");
    /* JetStream takes its settings when it first starts, and keeps them while it is turned off. */
    check_reload("", "jetstream {domain: a}", false, "");
    check_reload("leafnodes {port: 7422}", "leafnodes {port: 7422}, jetstream {domain: a}", false,
                 "config reload not supported for JetStreamDomain: old=, new=a");
    check_reload("leafnodes {port: 7422}, jetstream {domain: a, enabled: false}",
                 "leafnodes {port: 7422}, jetstream {domain: a}", false, "");
    check_reload("", "jetstream {domain: a}", true,
                 "config reload not supported for JetStreamDomain: old=, new=a");
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_rows_are_complete), UNIT_TEST(test_every_table_is_reached),
    UNIT_TEST(test_reference_is_current), UNIT_TEST(test_policies_are_true), UNIT_TEST(test_refusals)};

UNIT_ENTRY(argc, argv)
{
    collect(&opt_server_block);
    return unit_run("options reference", tests, sizeof tests / sizeof tests[0], argc, argv);
}
