/* Listings in steps, on both kinds of store, against an array of the messages; with changes between steps. */
#include "store/listing.h"
#include "store/mem_store.h"
#include "store_fixture.h"

enum { MESSAGES_MAX = 8000, SUBJECTS = 1000, NAME = 24 };

static struct {
    struct fixture fixture;
    char dir[128];
    struct store *store;
    uint64_t last;
    int subject_at[MESSAGES_MAX + 1]; /* -1: removed */
} w;

static slice name_of(int subject, char name[NAME])
{
    if (subject == 7) /* a client may publish to a subject that looks like a filter */
        return SLICE_LIT("k.*.b");
    return slice_make(name, (size_t)snprintf(name, NAME, subject < 900 ? "k.%04d.%c" : "other.%04d.%c.deep",
                                             subject, 'a' + subject % 2));
}

static void put(int subject)
{
    char name[NAME];
    struct store_append a = {
        .ts = FIXTURE_NOW, .subject = name_of(subject, name), .data = SLICE_LIT("value")};
    CU_ASSERT_EQUAL_FATAL(store_append(w.store, &a, FIXTURE_NOW, &w.last), STORE_OK);
    CU_ASSERT_FATAL(w.last <= MESSAGES_MAX);
    w.subject_at[w.last] = subject;
}

static void drop(uint64_t seq)
{
    bool removed;
    CU_ASSERT_EQUAL(store_remove(w.store, seq, STORE_REMOVE, &removed), STORE_OK);
    w.subject_at[seq] = -1;
}

enum kind { IN_MEMORY, IN_FILES, REOPENED, KINDS }; /* after a start, the index knows only bounds */

static void start(enum kind kind)
{
    const struct mem_store_options in_memory = {.track_subjects = true};
    srand(11 + (unsigned)kind);
    fixture_start(&w.fixture, NULL);
    struct file_store_options o = fixture_plain(&w.fixture, w.dir, sizeof w.dir);
    o.block_size = 20000;
    if (kind == IN_MEMORY)
        CU_ASSERT_EQUAL_FATAL(mem_store_new(&in_memory, &w.store), STORE_OK)
    else
        w.store = fixture_open(&o);
    for (int i = 0; i < 4000; i++)
        put(rand() % SUBJECTS);
    for (int i = 0; i < 500; i++)
        drop(1 + (uint64_t)rand() % w.last);
    if (kind == REOPENED) {
        CU_ASSERT_EQUAL(store_close(w.store, FIXTURE_NOW), STORE_OK);
        w.store = fixture_open(&o);
    }
}

static void stop(void)
{
    CU_ASSERT_EQUAL(store_close(w.store, FIXTURE_NOW), STORE_OK);
    fixture_stop(&w.fixture);
}

static bool matches(struct store_filter f, int subject)
{
    char name[NAME];
    return subject >= 0 && store_subject_matches_any(name_of(subject, name), f.subjects, f.count);
}

/* ---- last messages ---- */

static void check_lasts(struct store_filter f, uint64_t from, uint64_t through, bool overwrite)
{
    struct store_lasts l = {.from = from, .through = through};
    bool seen[SUBJECTS] = {0};
    enum store_rc rc;
    uint64_t expected = 0, wrong = 0;
    for (int steps = 0; (rc = store_list_lasts(w.store, f, &l, 40)) == STORE_MORE; steps++) {
        if (overwrite && steps < 100)
            put(rand() % SUBJECTS);
    }
    CU_ASSERT_EQUAL(rc, STORE_OK);
    for (uint64_t seq = through; seq >= from; seq--) {
        if (!matches(f, w.subject_at[seq]) || seen[w.subject_at[seq]])
            continue;
        seen[w.subject_at[seq]] = true;
        expected++;
        wrong += !seqset_has(&l.seqs, seq);
    }
    CU_ASSERT(expected > 0);
    CU_ASSERT_EQUAL(wrong, 0);
    CU_ASSERT_EQUAL(l.seqs.count, expected);
    store_lasts_free(&l);
}

static bool test_each(const struct store_filter_index *index, slice subject)
{
    (void)index;
    return store_subject_matches(subject, SLICE_LIT("k.*.b"));
}

static void last_messages(void)
{
    const slice some[] = {SLICE_LIT("k.*.b"), SLICE_LIT("other.>"), SLICE_LIT("k.0002.a"),
                          SLICE_LIT("k.0002.*")};
    const struct store_filter_index index = {test_each};
    slice many[20];
    for (size_t i = 0; i < 20; i++)
        many[i] = some[0];
    for (enum kind kind = 0; kind < KINDS; kind++) {
        start(kind);
        check_lasts(STORE_ALL, 1, w.last, false);
        for (size_t n = 1; n <= 4; n++) {
            check_lasts((struct store_filter){.subjects = some, .count = n}, 1, w.last, true);
            check_lasts((struct store_filter){.subjects = some, .count = n}, 500, 900 * n, true);
        }
        check_lasts((struct store_filter){many, 20, &index}, 1, w.last, true);
        put(7);
        put(1);
        put(7);
        check_lasts((struct store_filter){.subjects = some, .count = 1}, 1, w.last - 1, false);
        stop();
    }
}

/* ---- subjects ---- */

struct page {
    char names[SUBJECTS][NAME];
    size_t count;
};

static bool note(void *ctx, slice subject, struct subject_entry *entry)
{
    struct page *p = ctx;
    CU_ASSERT_FATAL(p->count < SUBJECTS && entry->msgs > 0);
    snprintf(p->names[p->count++], NAME, "%.*s", (int)subject.len, (const char *)subject.ptr);
    return true;
}

static bool note_state(void *ctx, slice subject, const struct store_subject_state *st)
{
    return note(ctx, subject, &(struct subject_entry){.msgs = st->msgs});
}

/* Returns the number of steps. */
static unsigned check_page(slice filter, uint64_t offset, uint64_t limit)
{
    static struct page all, page;
    struct subject_walk walk = {.offset = offset, .limit = limit};
    enum store_rc rc = STORE_MORE;
    unsigned steps = 0;
    all.count = page.count = 0;
    CU_ASSERT_EQUAL(store_subjects(w.store, filter, note_state, &all), STORE_OK);
    for (; rc == STORE_MORE; steps++) {
        size_t budget = 10;
        rc = store_list_subjects(w.store, filter, &walk, &budget, note, &page);
    }
    CU_ASSERT_EQUAL(rc, STORE_OK);
    CU_ASSERT_EQUAL(walk.seen, all.count);
    size_t rest = offset < all.count ? all.count - (size_t)offset : 0;
    CU_ASSERT_EQUAL_FATAL(page.count, rest < limit ? rest : limit);
    for (size_t i = 0; i < page.count; i++)
        CU_ASSERT_STRING_EQUAL(page.names[i], all.names[offset + i]);
    buf_free(&walk.at);
    return steps;
}

static void pages_of_subjects(void)
{
    static const char *const filters[] = {">",     "k.>",        "k.*.*",    "*.*.*",
                                          "k.*.b", "*.*.a.deep", "k.0002.a", "no.>"};
    for (enum kind kind = 0; kind < KINDS; kind++) {
        start(kind);
        for (size_t i = 0; i < sizeof filters / sizeof filters[0]; i++) {
            check_page(slice_str(filters[i]), 0, UINT64_MAX);
            for (uint64_t offset = 0; offset < 1200; offset += 171)
                check_page(slice_str(filters[i]), offset, 100);
        }
        /* The subjects outside of a page are counted by subtrees. */
        CU_ASSERT(4 * check_page(SLICE_LIT("k.>"), 800, 10) < check_page(SLICE_LIT("k.>"), 0, 900));
        stop();
    }
}

struct numbered {
    uint64_t next, wrong;
};

static slice numbered_name(uint64_t n, char name[NAME])
{
    return slice_make(name, (size_t)snprintf(name, NAME, "k.%06u", (unsigned)n));
}

static bool expect_next(void *ctx, slice subject, struct subject_entry *entry)
{
    struct numbered *n = ctx;
    char name[NAME];
    n->wrong += !slice_eq(subject, numbered_name(n->next++, name)) || entry->msgs != 1;
    return true;
}

/* Returns the highest cost of a page of ten among `count` subjects, which have others on both sides. */
static size_t cost_of_a_page(uint64_t count)
{
    struct subject_index *x = subject_index_new((const uint8_t[16]){1});
    char name[NAME];
    size_t worst = 0;
    CU_ASSERT_FATAL(x != NULL && subject_index_add(x, SLICE_LIT("a.a"), 1) != NULL &&
                    subject_index_add(x, SLICE_LIT("z.z"), 2) != NULL);
    for (uint64_t i = 0; i < count; i++)
        (void)subject_index_add(x, numbered_name(i * 7919 % count, name), 3 + i);
    for (uint64_t offset = 0; offset + 10 <= count; offset += count / 20 - 1) {
        struct subject_walk walk = {.offset = offset, .limit = 10};
        struct numbered n = {.next = offset};
        size_t budget = SIZE_MAX;
        CU_ASSERT(subject_index_walk(x, SLICE_LIT("k.*"), &walk, &budget, expect_next, &n));
        CU_ASSERT(walk.seen == count && n.next == offset + 10 && n.wrong == 0);
        worst = SIZE_MAX - budget > worst ? SIZE_MAX - budget : worst;
    }
    subject_index_free(x);
    return worst;
}

static void a_page_costs_the_same_among_more_subjects(void)
{
    CU_ASSERT(cost_of_a_page(100000) < 2 * cost_of_a_page(10000));
}

/* The walk's own subject goes after each step. */
static void a_walk_survives_removals(void)
{
    static struct page page;
    struct subject_walk walk = {.limit = UINT64_MAX};
    uint64_t purged, steps = 0;
    start(IN_MEMORY);
    for (size_t budget = 10;
         store_list_subjects(w.store, SLICE_LIT("other.>"), &walk, &budget, note, &page) == STORE_MORE;
         budget = 10) {
        CU_ASSERT_EQUAL(store_purge(w.store, buf_view(&walk.at), 0, 0, &purged), STORE_OK);
        steps += purged > 0;
    }
    CU_ASSERT(steps > 5);
    for (size_t i = 1; i < page.count; i++)
        CU_ASSERT(strcmp(page.names[i - 1], page.names[i]) < 0);
    size_t listed = page.count;
    page.count = 0;
    CU_ASSERT_EQUAL(store_subjects(w.store, SLICE_LIT("other.>"), note_state, &page), STORE_OK);
    CU_ASSERT_EQUAL(listed, page.count);
    buf_free(&walk.at);
    stop();
}

/* ---- deleted sequences ---- */

static bool collect_range(void *ctx, uint64_t first, uint64_t last)
{
    seqset_insert_range(ctx, first, last);
    return true;
}

static void deleted_from_a_sequence(void)
{
    for (enum kind kind = 0; kind < KINDS; kind++) {
        start(kind);
        for (uint64_t seq = 2000; seq < 2700; seq++)
            drop(seq);
        drop(w.last);
        for (uint64_t from = 100; from <= w.last + 300; from += 300) {
            struct seqset gone = {0};
            uint64_t wrong = 0, count = 0;
            CU_ASSERT_EQUAL(store_deleted_from(w.store, from, collect_range, &gone), STORE_OK);
            seqset_remove_range(&gone, from + 150, from + 2500);
            for (uint64_t seq = from; seq <= w.last; seq++) {
                bool expected = w.subject_at[seq] < 0 && (seq < from + 150 || seq > from + 2500);
                wrong += seqset_has(&gone, seq) != expected;
                count += expected;
            }
            CU_ASSERT(wrong == 0 && gone.count == count);
            seqset_free(&gone);
        }
        stop();
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(last_messages),
    UNIT_TEST(pages_of_subjects),
    UNIT_TEST(a_page_costs_the_same_among_more_subjects),
    UNIT_TEST(a_walk_survives_removals),
    UNIT_TEST(deleted_from_a_sequence),
};
UNIT_MAIN("store_listing", tests)
