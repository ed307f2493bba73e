/* One thread replaces the metadata of a stream while another reads it, as a shard and the API loop do when a
 * cluster member starts with a new encryption key, or when the stream is updated. */
#include "store_fixture.h"
#include "store/meta_file.h"
#include "store/storage_edit.h"

#include <pthread.h>
#include <stdatomic.h>

#define REPLACEMENTS 400
#define DOCUMENT     SLICE_LIT("{\"name\":\"S\"}")

struct rig {
    struct fixture f;
    struct hash_key sum;
    struct store_keys keys;
    bool uses_journal;
    atomic_bool done;
    unsigned failed_writes;
};

/* The documents differ in a trailing blank, so that their checksums differ. */
static enum store_rc replace_through_journal(struct rig *r, int number)
{
    struct storage_edits edits = {0};
    meta_add_edits(&edits, r->f.dir, &r->sum, NULL, fixture_random, NULL,
                   number % 2 == 0 ? DOCUMENT : SLICE_LIT("{\"name\":\"S\"} "));
    int rc = storage_edit_later(r->f.host.port, r->f.dir, &edits);
    storage_await_edits(r->f.storage, r->f.dir);
    return files_rc(rc);
}

static enum store_rc replace(struct rig *r)
{
    struct crypt_key key;
    if (r->keys.key.len == 0)
        return meta_write(r->f.disk, r->f.dir, &r->sum, NULL, fixture_random, NULL, DOCUMENT);
    return meta_write_keyed(r->f.disk, r->f.dir, &r->sum, &r->keys, SLICE_LIT("S"), fixture_random, NULL,
                            DOCUMENT, NULL, &key);
}

static void *keep_replacing(void *ctx)
{
    struct rig *r = ctx;
    for (int i = 0; i < REPLACEMENTS; i++)
        r->failed_writes += (r->uses_journal ? replace_through_journal(r, i) : replace(r)) != STORE_OK;
    atomic_store(&r->done, true);
    return NULL;
}

static bool is_readable(struct rig *r)
{
    struct meta_file m;
    bool good = meta_read(r->f.disk, r->f.dir, &r->sum, true, &r->keys, SLICE_LIT("S"), &m) == META_GOOD &&
                slice_starts(buf_view(&m.json), DOCUMENT);
    meta_free(&m);
    return good;
}

static void read_beside_writer(slice key, bool uses_journal)
{
    struct rig r = {.sum = hash_key_of(SLICE_LIT("S")),
                    .keys = {.key = key, .info = SLICE_LIT("$G")},
                    .uses_journal = uses_journal};
    pthread_t writer;
    unsigned failed_reads = 0;
    fixture_start(&r.f, NULL);
    CU_ASSERT_EQUAL_FATAL(replace(&r), STORE_OK);
    CU_ASSERT_EQUAL_FATAL(pthread_create(&writer, NULL, keep_replacing, &r), 0);
    while (!atomic_load(&r.done))
        failed_reads += !is_readable(&r);
    pthread_join(writer, NULL);
    CU_ASSERT_EQUAL(r.failed_writes, 0);
    CU_ASSERT_EQUAL(failed_reads, 0);
    CU_ASSERT_TRUE(is_readable(&r));
    fixture_stop(&r.f);
}

static void test_new_key(void)
{
    read_beside_writer(SLICE_LIT("secret"), false);
}

static void test_new_document(void)
{
    read_beside_writer(SLICE_EMPTY, false);
}

static void test_new_document_through_the_journal(void)
{
    read_beside_writer(SLICE_EMPTY, true);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_new_key),
    UNIT_TEST(test_new_document),
    UNIT_TEST(test_new_document_through_the_journal),
};
UNIT_MAIN("store, metadata read beside its writer", tests)
