/* A reader that matches in the middle of the removal of a pattern must not keep the pattern's tree node,
 * which is freed afterwards. The linker routes tree_prune and tree_walk through this file (--wrap in
 * CMakeLists.txt), so one thread plays both the reader and the writer. */
#include "interest/sublist.h"
#include "interest/tree.h"
#include "unit.h"

static struct sublist *list;
static struct sublist_scratch *scratch;
static struct sublist_result result;
static unsigned walks;

static void match(const char *subject)
{
    sublist_match(list, slice_str(subject), scratch, &result);
    CU_ASSERT_EQUAL(result.plain_count, 0);
}

__typeof__(tree_prune) __real_tree_prune, __wrap_tree_prune;
void __wrap_tree_prune(struct tree *t, struct epoch_reader *r, struct tree_node *n)
{
    match("ack.s.1");
    __real_tree_prune(t, r, n);
}

__typeof__(tree_walk) __real_tree_walk, __wrap_tree_walk;
void __wrap_tree_walk(const struct tree *t, slice subject, struct tree_walk *w)
{
    walks++;
    __real_tree_walk(t, subject, w);
}

static struct sub *subscribe(struct epoch_reader *r, const char *subject)
{
    struct sub *s = sub_new(slice_str(subject), SLICE_EMPTY, SLICE_LIT("1"), NULL);
    CU_ASSERT_EQUAL(sublist_insert(list, r, s), 0);
    return s;
}

static void check_walks_again(const char *subject)
{
    struct epoch_domain domain;
    struct epoch_reader r;
    epoch_domain_init(&domain);
    epoch_reader_join(&r, &domain);
    list = sublist_new(&(struct sublist_options){.id = 1, .seed = 1, .slots = 1});
    scratch = sublist_scratch_new(0);
    walks = 0;

    epoch_enter(&r);
    subscribe(&r, "other.*");
    sublist_remove(list, &r, subscribe(&r, "ack.s.*"));
    CU_ASSERT_EQUAL(walks, 1);
    epoch_leave(&r);
    epoch_collect(&r, SIZE_MAX);

    epoch_enter(&r);
    match(subject);
    CU_ASSERT_EQUAL(walks, 2);
    epoch_leave(&r);

    sublist_free(list);
    sublist_scratch_free(scratch);
    sublist_result_free(&result);
    result = (struct sublist_result){0};
    epoch_reader_leave(&r);
    epoch_domain_close(&domain);
}

static void test_the_same_subject_is_walked_again(void)
{
    check_walks_again("ack.s.1");
}

static void test_a_similar_subject_is_walked_again(void)
{
    check_walks_again("ack.s.2");
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_the_same_subject_is_walked_again),
    UNIT_TEST(test_a_similar_subject_is_walked_again),
};
UNIT_MAIN("a match during the removal of a pattern", tests)
