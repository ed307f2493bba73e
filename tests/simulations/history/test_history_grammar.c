/* Generated programs draw every row of the server's own tables: the fields of each request and configuration,
 * the midge.* settings, the control headers and the API's endpoints. They also draw every event. */
#include "jetstream/api/api_private.h"
#include "jetstream/stream/headers.h"
#include "sim/events.h"
#include "simulations/history/program/program.h"
#include "unit.h"

#include <fnmatch.h>
#include <glob.h>

enum { WHOLE_PROGRAMS = 60, SEEDS_TO_DRAW_ALL = 10000 };

/* The rows of the server's tables that no program draws, as shell patterns. */
static const struct {
    const char *row, *reason;
} undrawn[] = {
    {"request ACCOUNT.PURGE.*", "It deletes every stream, which leaves nothing to compare."},
    {"request META.RESCUE", "It needs a lost quorum, after which the guarantees do not hold."},
    {"request STREAM.BEGIN_AGAIN.*", "It gives up the data of a lost volume."},
    {"request SERVER.REMOVE", "It gives up the server's data, and bars the server for five minutes."},
    {"field * midge_keep_copies", "It belongs to SERVER.REMOVE."},
    {"field *SnapshotRequest midge_*lease", "A lease only postpones removals; test_backup_leases covers it."},
    {"field *RedriveRequest unverified",
     "Only a consumer stores dead letters here, so each has a signature."},
    {"field *SnapshotRequest midge_runs",
     "It only adds random IDs to the reply; test_commands_replacing.py covers it."},
    {"field *RedriveRequest without_letter", "jobs_sim.h draws it, also after a purge of the dead letters."},
    {"field * peer_id", "It is another spelling of the member peer."},
    {"field *StreamMoveRequest domain", "It only narrows the server's name."},
    {"field *StreamMoveRequest tags", "The event move uses the placement's tags instead."},
    {"request >", "This row refuses the system account's other requests."},
};

static struct json *rows; /* an object: whether each row has been drawn */
static struct byte_buf last_body;

static void note_row(const char *kind, const char *name, bool drawn)
{
    char row[160];
    snprintf(row, sizeof row, "%s %s", kind, name);
    if (json_get(rows, row) == NULL)
        json_assign(rows, row, "false");
    json_get(rows, row)->truth |= drawn;
}

/* Returns whether a value is more than a default that the client has sent back. */
static bool is_set(const struct json *v)
{
    if (v == NULL || v->text == NULL)
        return v != NULL && (v->truth || v->first != NULL);
    return v->text[0] != '\0' && strcmp(v->text, "0") != 0 && strcmp(v->text, "-1") != 0;
}

static void note_fields(const struct codec_json_table *table, const struct json *body)
{
    for (const struct codec_json_field *f = table->fields; f < table->fields + table->count; f++) {
        const struct json *v = json_get(body, f->name);
        char name[128];
        bool of_stream = table == &stream_request_table; /* it has the rows of the configuration */
        snprintf(name, sizeof name, "%s %s", (of_stream ? &stream_config_table : table)->name, f->name);
        note_row("field", name, is_set(v));
        if (f->table != NULL && v != NULL)
            note_fields(f->table, v->type == JSON_ARRAY ? v->first : v);
        JSON_EACH (key, f->type == CODEC_JSON_T_MAP ? v : NULL)
            note_row("setting", key->key, true);
    }
}

/* The server names its table whenever it parses the body of a request. */
bool __real_js_document_read(const struct codec_json_table *, void *, slice, bool, struct js_failure *);
bool __wrap_js_document_read(const struct codec_json_table *, void *, slice, bool, struct js_failure *);
bool __wrap_js_document_read(const struct codec_json_table *table, void *into, slice json, bool strict,
                             struct js_failure *f)
{
    if (json.len > 0 && slice_eq(json, buf_view(&last_body))) {
        struct json *body = json_parse(text_append(&last_body, "%s", ""));
        note_fields(table, body);
        json_free(body);
    }
    return __real_js_document_read(table, into, json, strict, f);
}

static void observe(const char *subject, const char *headers, slice data)
{
    const struct route *route = js_route_find(slice_str(subject), false);
    if (route != NULL || (route = js_route_find(slice_str(subject), true)) != NULL)
        note_row("request", route->pattern, route->pattern[0] != '>');
    for (const char *line = headers; *line != '\0'; line = strchr(line, '\n') + 1) {
        char name[64];
        snprintf(name, sizeof name, "%.*s", (int)strcspn(line, ":"), line);
        note_row("header", name, true);
    }
    last_body.len = 0;
    buf_slice(&last_body, data);
}

/* The settings have no common table, so this finds them as string literals in the sources that read them. */
static void note_settings(void)
{
    static const char *const forms[][2] = {{"\"midge.", "midge."}, {"PREFIX \"", "midge.tier."}};
    glob_t files;
    static const char *const parts[] = {"config", "source", "stream", "consumer"};
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
        CU_ASSERT_FATAL(glob(text_of("runtime/jetstream/%s/*.[ch]", parts[i]), i > 0 ? GLOB_APPEND : 0, NULL,
                             &files) == 0);
    for (size_t i = 0, size; i < files.gl_pathc; i++) {
        char *text = json_read_file(files.gl_pathv[i], &size);
        for (size_t form = 0; form < (strstr(files.gl_pathv[i], "tier_settings") != NULL ? 2 : 1); form++) {
            for (const char *at = text; (at = strstr(at, forms[form][0])) != NULL;) {
                at += strlen(forms[form][0]);
                int len = (int)strspn(at, "abcdefghijklmnopqrstuvwxyz_.");
                if (at[len] == '"' && at[len - 1] != '.')
                    note_row("setting", text_of("%s%.*s", forms[form][1], len, at), false);
            }
        }
        free(text);
    }
    globfree(&files);
    CU_ASSERT(json_get(rows, "setting midge.order_by") != NULL &&
              json_get(rows, "setting midge.tier.local_age") != NULL);
}

static bool is_exempt(const struct json *row)
{
    for (size_t i = 0; i < sizeof undrawn / sizeof undrawn[0]; i++) {
        if (fnmatch(undrawn[i].row, row->key, 0) == 0)
            return true;
    }
    return false;
}

static bool needs_cluster(const char *line)
{
    char name[32];
    return sscanf(line, "event %*s %31s", name) == 1 && event_has(event_named(name), EVENT_CLUSTERED);
}

/* Returns whether a row is still missing. With a line of a program, it must be one that the line may send. */
static bool misses_a_row(const char *line)
{
    JSON_EACH (row, rows) {
        if (row->truth || is_exempt(row))
            continue;
        bool of_event = strncmp(row->key, "request", 7) == 0 || strstr(row->key, "Move") != NULL;
        if (line == NULL || strstr(line, text_of("\"%s\"", strrchr(row->key, ' ') + 1)) != NULL ||
            strstr(line, text_of("%s {", strrchr(row->key, ' '))) != NULL ||
            (of_event && needs_cluster(line)))
            return true;
    }
    return false;
}

/* Plays a seed's program without its failed allocations, which could hit this test. To save time, a later
 * seed plays only the steps that create something or may send a missing row. */
static void play(uint64_t seed)
{
    struct byte_buf kept = {0};
    char *program = program_generate(seed, seed % 4 == 0), *rest = program, event[32];
    bool promising = false;
    for (const char *line; (line = strsep(&rest, "\n")) != NULL;) {
        if (sscanf(line, "event %*s %31s", event) == 1)
            note_row("event", event, true);
        bool wanted =
            (seed <= WHOLE_PROGRAMS || misses_a_row(line)) && strstr(line, "failed_allocation") == NULL;
        promising |= wanted;
        if (wanted || strncmp(line, "servers", 7) == 0 || strncmp(line, "stream", 6) == 0 ||
            strncmp(line, "consumer", 8) == 0)
            text_append(&kept, "%s\n", line);
    }
    if (promising)
        (void)program_play(text_append(&kept, "%s", ""), true, NULL);
    buf_free(&kept);
    free(program);
}

/* A row counts when a program really sends it. */
static void programs_draw_every_row(void)
{
    const struct route *route;
    rows = json_parse("{}");
    note_settings();
    for (size_t i = 0; (route = js_route_at(i)) != NULL; i++)
        note_row("request", route->pattern, false);
    for (unsigned h = 0; h < HEADER_COUNT; h++)
        note_row("header", (const char *)header_name((enum header)h).ptr, false);
    for (unsigned kind = 0; kind < EVENT_KINDS; kind++)
        note_row("event", event_name((enum event_kind)kind), false);
    sim_conn_observer = observe;
    uint64_t seed = 0;
    while (seed < SEEDS_TO_DRAW_ALL && (seed < WHOLE_PROGRAMS || misses_a_row(NULL)))
        play(++seed);
    sim_conn_observer = NULL;
    JSON_EACH (row, rows) {
        if (row->truth == is_exempt(row))
            printf("%s %s\n", row->key,
                   row->truth ? "is drawn, and needs no exemption" : "is missing in grammar.c");
        CU_ASSERT(row->truth != is_exempt(row));
    }
    printf("%u rows, %u programs\n", json_count(rows), (unsigned)seed);
    json_free(rows);
}

static const struct unit_test tests[] = {UNIT_TEST(programs_draw_every_row)};
UNIT_MAIN("the grammar of programs", tests)
