/* The JetStream API as one server answers it, compared with what the Go server said to the same requests
 * (js_api.txt).
 *
 * covers: JA-50 JA-59 JA-60 JA-61 JA-89 JA-94 JA-95 JA-97 JA-98 JA-102 JA-103 JA-117 JA-118 JA-119 JA-123
 * JA-131 JA-132 JA-133 JA-137 JA-139 JA-141 JA-10 JA-14 JA-31 JA-32 JA-33 JA-46 JA-47 JA-48 JA-53 JA-58 JA-83
 * JS-121 */
#include "go_server.h"
#include "js_world.h"

enum { LINE_LONGEST = 16384 };

/* "2027-01-15T08:00:00Z" is "TIME", unless it is far from now; what is left of a pause is 0. */
static void mask(const char *from, char *to)
{
    static const char remaining[] = "\"pause_remaining\":";
    while (*from != 0) {
        size_t n = strcspn(from, "\"");
        if (strncmp(from, "\"202", 4) == 0 && strlen(from) > 20 && from[11] == 'T') {
            to += sprintf(to, "\"TIME\"");
            from = strchr(from + 1, '"') + 1;
        } else if (strncmp(from, remaining, strlen(remaining)) == 0) {
            to += sprintf(to, "%s0", remaining);
            from += strlen(remaining);
            from += strspn(from, "0123456789");
        } else {
            n = n == 0 ? 1 : n;
            memcpy(to, from, n);
            to += n;
            from += n;
        }
    }
    *to = 0;
}

/* The next line that is no comment, without its end; false at the end of the file. */
static bool next_line(FILE *f, char *line)
{
    do {
        if (fgets(line, LINE_LONGEST, f) == NULL)
            return false;
    } while (line[0] == '#');
    line[strcspn(line, "\n")] = 0;
    return true;
}

static void check_reply(const char *subject, const char *body, const char *want, const char *got)
{
    if (strcmp(got, want) != 0)
        printf("\n> %s %s\n  want %s\n  got  %s\n", subject, body == NULL ? "" : body, want, got);
    CU_ASSERT_STRING_EQUAL(got, want);
}

/* What is asked in the file, as account A. */
static void play(struct js_world *w, const char *file)
{
    static char request[LINE_LONGEST], want[LINE_LONGEST], got[LINE_LONGEST];
    FILE *f = fopen(file, "r");
    unsigned played = 0;
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    while (next_line(f, request) && next_line(f, want)) {
        CU_ASSERT_FATAL(request[0] == '>' && want[0] == '<');
        char *subject = request + 2, *body = strchr(subject, ' ');
        if (body != NULL)
            *body++ = 0;
        const char *answer = world_ask(w, "A", subject, slice_str(body), "");
        if (w->later && w->sent_count == 0) {
            world_turn(w);
            answer = w->sent_count == 0 ? "" : w->sent[0].data;
        }
        mask(answer[0] == 0 ? "nothing" : answer, got);
        check_reply(subject, body, want + 2, got);
        played++;
    }
    CU_ASSERT(played > 5);
    fclose(f);
}

static void test_answers_at_once(void)
{
    struct js_world w;
    world_open(&w);
    play(&w, "tests/unit/jetstream/api/js_api.txt");
    world_close(&w);
}

static void test_answers_later(void)
{
    struct js_world w;
    world_open(&w);
    w.later = true;
    play(&w, "tests/unit/jetstream/api/js_api.txt");
    world_close(&w);
}

static void test_limits(void)
{
    const struct catalog_limits limits = {.has = {true}, .tier = {{1000, 5000, 3, 4, 50, 600, 4000, false}}};
    struct js_world w;
    world_open_with(&w, 2000, 10000, "hub");
    catalog_upsert_account(w.meta, SLICE_LIT("A"), &limits);
    play(&w, "tests/unit/jetstream/api/js_api_limits.txt");
    world_close(&w);
}

static void test_consumers_beside_others(void)
{
    const struct js_server_limits limits = {.default_max_consumers = 3};
    struct js_world w;
    world_open(&w);
    js_meta_limit(w.meta, &limits, INT64_MAX, INT64_MAX);
    play(&w, "tests/unit/jetstream/api/js_api_consumers.txt");
    world_close(&w);
}

static void test_tiers(void)
{
    const struct catalog_limits limits = {
        .tiered = true,
        .has = {[1] = true, [3] = true},
        .tier = {[1] = {1000, 2000, 2, -1, -1, -1, -1, false}, [3] = {-1, 600, 1, 5, -1, -1, -1, false}}};
    struct js_world w;
    world_open_with(&w, INT64_MAX, INT64_MAX, "");
    catalog_upsert_account(w.meta, SLICE_LIT("A"), &limits);
    play(&w, "tests/unit/jetstream/api/js_api_tiers.txt");
    world_close(&w);
}

/* One request to the real server; "" when it does not answer. Its answers come in order, so what a silent
 * request would have got is looked for before the next one's. */
static const char *ask_go(struct go_server *g, unsigned n, const char *subject, slice body, bool silent)
{
    static char answer[LINE_LONGEST];
    char head[1024];
    size_t len = 0;
    int size = snprintf(head, sizeof(head), "PUB $JS.API.%.400s _I.%u %zu\r\n", subject, n, body.len);
    go_write(g, head, (size_t)size);
    go_write(g, body.ptr, body.len);
    go_write(g, "\r\n", 2);
    if (silent)
        return "";
    char *line;
    while (strcmp(line = go_line(g), "PING") == 0) {
        free(line);
        go_write(g, "PONG\r\n", 6);
    }
    unsigned inbox = 0;
    CU_ASSERT_FATAL(sscanf(line, "MSG _I.%u 1 %zu", &inbox, &len) == 2 && len < sizeof(answer));
    CU_ASSERT_EQUAL(inbox, n);
    free(line);
    while (g->len < len + 2)
        go_fill(g);
    memcpy(answer, g->buf, len);
    answer[len] = 0;
    go_drop(g, len + 2);
    return answer;
}

/* The Go server lists the consumers that violate a limit in the random order of a map. The recorded list has
 * two names of one letter. */
static void sort_consumer_names(char *reply)
{
    static const char before[] = "violates consumers: ";
    char *list = strstr(reply, before), first, second;
    if (list == NULL)
        return;
    list += strlen(before);
    if (sscanf(list, "%c, %c", &first, &second) == 2 && first > second) {
        list[0] = second;
        list[3] = first;
    }
}

static void test_the_go_server_says_the_same(void)
{
    static char request[LINE_LONGEST], want[LINE_LONGEST], got[LINE_LONGEST];
    char folder[] = "/tmp/midge-js-api.XXXXXX", command[64];
    struct go_server g;
    unsigned n = 0;
    UNIT_REQUIRE(go_server_program() != NULL, "NATS_SERVER names no Go server");
    CU_ASSERT_FATAL(mkdtemp(folder) != NULL);
    FILE *f = fopen("tests/unit/jetstream/api/js_api.txt", "r");
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    go_start(&g, folder, "", "server_name: midge", "");
    go_write(&g, "SUB _I.> 1\r\n", 12);
    while (next_line(f, request) && next_line(f, want)) {
        char *subject = request + 2, *body = strchr(subject, ' ');
        if (body != NULL)
            *body++ = 0;
        bool silent = strcmp(want, "< nothing") == 0;
        mask(silent ? "nothing" : ask_go(&g, ++n, subject, slice_str(body), false), got);
        if (silent)
            ask_go(&g, ++n, subject, slice_str(body), true);
        sort_consumer_names(got);
        check_reply(subject, body, want + 2, got);
    }
    fclose(f);
    go_stop(&g, SIGTERM);
    snprintf(command, sizeof(command), "rm -r %s", folder);
    CU_ASSERT_EQUAL(system(command), 0);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_answers_at_once), UNIT_TEST(test_answers_later),
    UNIT_TEST(test_limits),          UNIT_TEST(test_consumers_beside_others),
    UNIT_TEST(test_tiers),           UNIT_TEST(test_the_go_server_says_the_same),
};
UNIT_MAIN("jetstream API", tests)
