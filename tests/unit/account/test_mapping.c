/* Subject mappings: which one is taken, how weights share, what is refused.
 *
 * covers: AA-197 AA-198 AA-199 */
#include "account/mapping.h"
#include "unit.h"

#define TO(...)                                        \
    (const struct mapping_destination[]){__VA_ARGS__}, \
        sizeof((const struct mapping_destination[]){__VA_ARGS__}) / sizeof(struct mapping_destination)
#define D(subject, weight)          {SLICE_LIT(subject), (weight), {NULL, 0}}
#define C(subject, weight, cluster) {SLICE_LIT(subject), (weight), SLICE_LIT(cluster)}

struct count {
    const char *subject; /* "" counts what was lost */
    int least, most;     /* of 1000 */
};

/* Publish 1000 times; each result must be among the expected. */
static void expect(const struct account_mappings *m, const char *subject, const struct count *want,
                   size_t kinds)
{
    int seen[4] = {0}, other = 0;
    for (uint64_t n = 0; n < 1000; n++) {
        uint8_t text[64];
        struct codec_out out = codec_out_on(text, sizeof text);
        uint64_t random = n * 0x9e3779b97f4a7c15U;
        size_t i = 0;
        enum mapping_result r = account_mappings_apply(m, slice_str(subject), random, &out);
        if (r == MAPPING_NONE)
            codec_out_put(&out, slice_str(subject));
        while (i < kinds && !slice_eq_str(codec_out_slice(&out), want[i].subject))
            i++;
        if (i < kinds)
            seen[i]++;
        else
            other++;
    }
    CU_ASSERT_EQUAL(other, 0);
    for (size_t i = 0; i < kinds; i++)
        CU_ASSERT(seen[i] >= want[i].least && seen[i] <= want[i].most);
}

#define EXPECT(m, subject, ...)                                 \
    expect((m), (subject), (const struct count[]){__VA_ARGS__}, \
           sizeof((const struct count[]){__VA_ARGS__}) / sizeof(struct count))

static struct account_mappings *make(const struct mapping_config *list, size_t count, slice cluster)
{
    char err[MAPPING_ERROR_MAX] = "";
    struct account_mappings *m = account_mappings_new(list, count, cluster, err, sizeof err);
    CU_ASSERT_STRING_EQUAL(err, "");
    CU_ASSERT_PTR_NOT_NULL_FATAL(m);
    return m;
}

static void test_choice(void)
{
    const struct mapping_config list[] = {
        {SLICE_LIT("a.*"), TO(D("b.$1", 100))},
        {SLICE_LIT("a.x"), TO(D("never", 100))}, /* the first one that matches counts */
        {SLICE_LIT("w.*"), TO(D("w1.$1", 50), D("w2.$1", 20))},
        {SLICE_LIT("loss"), TO(D("loss", 30))},
        {SLICE_LIT("again"), TO(D("old", 100))},
        {SLICE_LIT("again"), TO(D("new", 100))},
    };
    struct account_mappings *m = make(list, sizeof list / sizeof list[0], SLICE_EMPTY);
    EXPECT(m, "a.x", {"b.x", 1000, 1000});
    EXPECT(m, "other", {"other", 1000, 1000});
    EXPECT(m, "w.1", {"w1.1", 450, 550}, {"w2.1", 150, 250}, {"w.1", 250, 350});
    EXPECT(m, "loss", {"loss", 250, 350}, {"", 650, 750});
    EXPECT(m, "again", {"new", 1000, 1000});
    account_mappings_free(m);
}

static void test_clusters(void)
{
    const struct mapping_config list[] = {
        {SLICE_LIT("a"), TO(D("plain", 100), C("east", 40, "E"), C("west", 100, "W"))},
    };
    struct account_mappings *m = make(list, 1, SLICE_LIT("E"));
    EXPECT(m, "a", {"east", 350, 450}, {"a", 550, 650});
    account_mappings_free(m);
    m = make(list, 1, SLICE_LIT("W"));
    EXPECT(m, "a", {"west", 1000, 1000});
    account_mappings_free(m);
    m = make(list, 1, SLICE_LIT("N"));
    EXPECT(m, "a", {"plain", 1000, 1000});
    account_mappings_free(m);
}

static void test_refusals(void)
{
    const struct {
        struct mapping_config mapping;
        const char *text;
    } cases[] = {
        {{SLICE_LIT("a b"), TO(D("c", 100))}, "invalid subject"},
        {{SLICE_LIT("a"), TO(D("b", 50), D("b", 50))}, "duplicate entry for \"b\""},
        {{SLICE_LIT("a"), TO(D("b", 101))}, "individual weights need to be <= 100"},
        {{SLICE_LIT("a"), TO(D("b", 50), D("c", 51))}, "total weight needs to be <= 100"},
        {{SLICE_LIT("a.*"), TO(D("b.*", 100))}, "invalid subject"},
        {{SLICE_LIT("a"), TO(D("b c", 100))}, "invalid mapping destination: invalid transform"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char err[MAPPING_ERROR_MAX] = "";
        CU_ASSERT_PTR_NULL(account_mappings_new(&cases[i].mapping, 1, SLICE_EMPTY, err, sizeof err));
        CU_ASSERT_STRING_EQUAL(err, cases[i].text);
    }
    const struct mapping_config fine = {SLICE_LIT("a"), TO(D("b", 100), C("c", 100, "E"))};
    char err[MAPPING_ERROR_MAX];
    CU_ASSERT(mapping_check(&fine, err, sizeof err));
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_choice),
    UNIT_TEST(test_clusters),
    UNIT_TEST(test_refusals),
};
UNIT_MAIN("mapping", tests)
