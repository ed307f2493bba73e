/* What meta remembers: names, subjects and sums, compared with what counting everything anew says. */
#include "js_world.h"
#include <midge/subject.h>

static uint32_t below(uint64_t *seed, uint32_t n)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(*seed >> 33) % n;
}

/* ---------------------------------------------------------------------------------------------- claims */

enum { OWNERS = 40, SUBJECTS_MAX = 3, TEXT = 16 };

struct owner {
    char texts[SUBJECTS_MAX][TEXT];
    slice slices[SUBJECTS_MAX];
    struct codec_json_strings subjects;
};

/* One to three tokens out of a, b, ab, * and, at the end, >. */
static slice some_subject(char text[TEXT], uint64_t *seed)
{
    static const char *const tokens[] = {"a", "b", "ab", "*", ">"};
    size_t len = 0;
    for (uint32_t left = 1 + below(seed, 3); left > 0; left--) {
        const char *token = tokens[below(seed, left == 1 ? 5 : 4)];
        len += (size_t)snprintf(text + len, TEXT - len, "%s%s", len > 0 ? "." : "", token);
    }
    return slice_make(text, len);
}

static bool clash_by_hand(const struct owner *owners, const bool *in, const struct owner *asks)
{
    for (size_t i = 0; i < OWNERS; i++) {
        for (size_t j = 0; in[i] && &owners[i] != asks && j < owners[i].subjects.count; j++) {
            for (size_t k = 0; k < asks->subjects.count; k++) {
                if (codec_subject_collide(owners[i].slices[j], asks->slices[k]))
                    return true;
            }
        }
    }
    return false;
}

static void test_claims(void)
{
    static struct owner owners[OWNERS];
    bool in[OWNERS] = {false};
    struct subject_owners subject_owners = {0};
    uint64_t seed = 7;
    unsigned clashes = 0;
    for (int step = 0; step < 20000; step++) {
        size_t i = below(&seed, OWNERS);
        struct owner *o = &owners[i];
        subject_owners_remove(&subject_owners, o);
        in[i] = false;
        o->subjects = (struct codec_json_strings){o->slices, below(&seed, SUBJECTS_MAX + 1)};
        for (size_t j = 0; j < o->subjects.count; j++)
            o->slices[j] = some_subject(o->texts[j], &seed);
        bool clash = subject_owners_find_overlap(&subject_owners, &o->subjects, o);
        CU_ASSERT_EQUAL(clash, clash_by_hand(owners, in, o));
        clashes += clash;
        if (!clash || below(&seed, 8) == 0) { /* what was loaded may overlap */
            subject_owners_add(&subject_owners, &o->subjects, o);
            in[i] = true;
        }
        if (below(&seed, 50) == 0) {
            subject_owners.count = 0;
            memset(in, 0, sizeof(in));
        }
    }
    CU_ASSERT(clashes > 1000 && clashes < 19000);
    free(subject_owners.items);
}

/* ------------------------------------------------------------------------------------------------- sums */

static struct catalog_totals count_by_hand(const struct catalog_account *a)
{
    struct catalog_totals t = {0};
    for (size_t i = 0; i < a->streams.count; i++) {
        const struct catalog_stream *s = a->streams.items[i].value;
        t.streams++;
        t.consumers += s->consumers.count;
        t.reserved[s->config.storage] += s->config.max_bytes > 0 ? (uint64_t)s->config.max_bytes : 0;
        CU_ASSERT(i == 0 || slice_cmp(a->streams.items[i - 1].name, s->name) < 0);
    }
    return t;
}

/* Streams and consumers come, change and go; some of the tasks fail. */
static void test_sums(void)
{
    static struct js_failure failure;
    struct js_world w;
    uint64_t seed = 11;
    js_fail(&failure, JS_ERR_INSUFFICIENT_RESOURCES);
    world_open(&w);
    const struct catalog_account *a = catalog_find_account(w.meta, SLICE_LIT("A"));
    for (int step = 0; step < 20000; step++) {
        char subject[64], body[128];
        unsigned s = below(&seed, 9), c = below(&seed, 5), bytes = below(&seed, 100);
        w.failure = below(&seed, 10) == 0 ? &failure : NULL;
        switch (below(&seed, 6)) {
        case 0:
        case 1:
            snprintf(subject, sizeof(subject), "STREAM.%s.S%u", step % 2 == 0 ? "CREATE" : "UPDATE", s);
            snprintf(body, sizeof(body), "{\"name\":\"S%u\",\"max_bytes\":%u%s}", s, bytes,
                     s % 2 == 0 ? ",\"storage\":\"memory\"" : "");
            break;
        case 2:
            snprintf(subject, sizeof(subject), "STREAM.DELETE.S%u", s);
            body[0] = 0;
            break;
        case 3:
            snprintf(subject, sizeof(subject), "CONSUMER.DELETE.S%u.c%u", s, c);
            body[0] = 0;
            break;
        default:
            snprintf(subject, sizeof(subject), "CONSUMER.CREATE.S%u.c%u", s, c);
            snprintf(body, sizeof(body), "{\"stream_name\":\"S%u\",\"config\":{\"description\":\"%u\"}}", s,
                     bytes);
        }
        world_ask(&w, "A", subject, slice_str(body), "");
        struct catalog_totals sums = catalog_account_totals(a, 0), counted = count_by_hand(a);
        counted.reserved_on_disk = counted.reserved[STORE_FILE]; /* No stream has a tier. */
        CU_ASSERT(memcmp(&sums, &counted, sizeof(sums)) == 0);
    }
    world_close(&w);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_claims),
    UNIT_TEST(test_sums),
};
UNIT_MAIN("jetstream meta", tests)
