/* The file store with keys: what is coded and how, and what a wrong key or damage leaves alone. */
#include "store/index_seal.h"
#include "store_blocks.h"

/* covers: ST-82 ST-98 */
static void test_encrypted_files(void)
{
    for (int i = 0; i < 2; i++) {
        struct fixture f;
        size_t len;
        fixture_start(&f, NULL);
        struct file_store_options o = options(&f);
        o.keys = (struct store_keys){.key = SLICE_LIT("k"),
                                     .cipher = i == 0 ? STORE_CIPHER_AES : STORE_CIPHER_CHACHA,
                                     .info = SLICE_LIT("$G")};
        o.limits.allow_ttl = true;
        o.block_size = 1000;
        o.compress = true;
        struct store *s = fixture_open(&o);
        fill_blocks(s, 15);
        CU_ASSERT_EQUAL(put_at(s, "a", "NATS/1.0\r\nNats-TTL: 1h\r\n\r\n", 3, FIXTURE_NOW), STORE_OK);
        tend(s);
        fixture_close(s);
        uint8_t *ttls = file_of("thw.db", &len);
        struct side_reader r;
        int64_t expires;
        uint64_t seq;
        struct byte_buf file = {0};
        buf_bytes(&file, ttls, len);
        CU_ASSERT_EQUAL(side_open(&r, buf_view(&file)), SIDE_VERSION);
        CU_ASSERT_FALSE(index_file_decrypt(&(struct store_keys){.key = SLICE_LIT("other")}, &file));
        buf_bytes(&file, ttls, len);
        CU_ASSERT(index_file_decrypt(&(struct store_keys){.key = SLICE_LIT("other"), .prev_key = o.keys.key},
                                     &file));
        CU_ASSERT_EQUAL(side_open(&r, buf_view(&file)), SIDE_GOOD);
        CU_ASSERT_EQUAL(side_get_ttl(&r, &expires, &seq), SIDE_GOOD);
        CU_ASSERT_EQUAL(expires, FIXTURE_NOW + 3600 * SECOND);
        CU_ASSERT_EQUAL(seq, 16);
        free(ttls);
        buf_free(&file);
        /* index.db compares the last block's plain bytes: it fits, and nobody complains. */
        s = fixture_open(&o);
        CU_ASSERT_STRING_EQUAL(f.log, "");
        CU_ASSERT_EQUAL(fixture_state(s).msgs, 16);
        fixture_close(s);
        fixture_stop(&f);
    }
}

/* covers: ST-20 ST-21 ST-87 ST-88 ST-89 */
static void test_metadata_faults(void)
{
    static const struct {
        const char *damage;
        enum meta_fault fault;
        bool checked; /* the checksum is looked at */
    } cases[] = {
        {"true '%s'%s", META_GOOD, true},
        {"printf '\\n' >> '%s/meta.sum'%s", META_SUM_DIFFERS, true},
        {"printf 0123456789abcdef > '%s/meta.sum'%s", META_SUM_DIFFERS, true},
        {"printf 0123456789abcdef > '%s/meta.sum'%s", META_GOOD, false}, /* a consumer's may say anything */
        {"rm '%s/meta.sum'%s", META_SUM_MISSING, true},
        {"rm '%s/meta.sum'%s", META_SUM_MISSING, false}, /* but it must be there */
        {"rm '%s/meta.inf'%s", META_MISSING, true},
        {"printf 'sixty-three bytes or less' > '%s/meta.key'%s", META_KEY_LENGTH, true},
        {"head -c 72 /dev/zero > '%s/meta.key'%s", META_WRONG_KEY, true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct fixture f;
        struct meta_file m;
        struct hash_key sum = hash_key_of(SLICE_LIT("S"));
        fixture_start(&f, NULL);
        struct file_store_options o = options(&f);
        o.keys = (struct store_keys){.key = SLICE_LIT("k"), .info = SLICE_LIT("$G")};
        fixture_close(fixture_open(&o));
        shell(cases[i].damage);
        CU_ASSERT_EQUAL(meta_read(f.disk, stream_dir, &sum, cases[i].checked, &o.keys, o.name, &m),
                        cases[i].fault);
        if (cases[i].fault == META_KEY_LENGTH)
            CU_ASSERT_EQUAL(m.key_len, 25);
        meta_free(&m);
        fixture_stop(&f);
    }
}

/* A wrong key or none changes nothing; the right one opens it again. */
static void test_wrong_key_changes_nothing(void)
{
    struct fixture f;
    struct store *s;
    fixture_start(&f, NULL);
    struct file_store_options o = options(&f);
    o.keys = (struct store_keys){.key = SLICE_LIT("k"), .info = SLICE_LIT("$G")};
    s = fixture_open(&o);
    put(s, "a", 10);
    fixture_close(s);
    shell("cd '%s' && find . -type f | sort | xargs sha256sum > ../before%s");
    o.keys.key = SLICE_LIT("other");
    CU_ASSERT_EQUAL(file_store_open(&o, &s), STORE_WRONG_KEY);
    o.keys.key = SLICE_EMPTY;
    CU_ASSERT_EQUAL(file_store_open(&o, &s), STORE_NO_KEY);
    shell("cd '%s' && find . -type f | sort | xargs sha256sum | cmp - ../before%s");
    o.keys.key = SLICE_LIT("k");
    s = fixture_open(&o);
    CU_ASSERT_EQUAL(fixture_state(s).msgs, 1);
    fixture_close(s);
    fixture_stop(&f);
}

/* covers: ST-90 ST-91 */
static void test_block_keys(void)
{
    static const char *const damages[] = {"rm '%s/msgs/1.key'%s", "printf short > '%s/msgs/1.key'%s",
                                          "head -c 72 /dev/zero > '%s/msgs/1.key'%s"};
    for (size_t i = 0; i < 6; i++) {
        struct fixture f;
        struct store_msg m;
        fixture_start(&f, NULL);
        struct file_store_options o = options(&f);
        o.keys = (struct store_keys){.key = SLICE_LIT("k"), .info = SLICE_LIT("$G")};
        o.block_size = 1000;
        struct store *s = fixture_open(&o);
        fill_blocks(s, 15);
        fixture_close(s);
        shell(damages[i % 3]);
        if (i >= 3)
            shell("rm '%s/msgs/index.db'%s");
        s = fixture_open(&o); /* that block's messages are lost, and reported; the rest is there */
        CU_ASSERT_EQUAL(store_load(s, 5, &m), STORE_NOT_FOUND);
        CU_ASSERT_EQUAL(store_load(s, 11, &m), STORE_OK);
        CU_ASSERT_EQUAL(fixture_state(s).last, 15);
        CU_ASSERT(f.lost_calls > 0);
        CU_ASSERT_TRUE(exists(i < 3 ? "msgs/1.blk" : "msgs/1.blk.damaged"));
        fixture_close(s);
        fixture_stop(&f);
    }
}

/* D6. One byte of 1.blk differs and there is no index.db: in an encrypted block its record is lost, a
 * compressed one is set aside whole and untouched, and the next block is there. */
static void test_damage_in_coded_blocks(void)
{
    for (int i = 1; i < 4; i++) {
        struct fixture f;
        struct store_msg m;
        size_t len, kept;
        fixture_start(&f, NULL);
        struct file_store_options o = options(&f);
        if (i & 1)
            o.keys = (struct store_keys){.key = SLICE_LIT("k"), .info = SLICE_LIT("$G")};
        o.compress = i & 2;
        o.block_size = 1000;
        struct store *s = fixture_open(&o);
        fill_blocks(s, 15); /* 1-10, 11-15; 100 bytes each */
        tend(s);
        fixture_close(s);
        uint8_t *block = file_of("1.blk", &len);
        size_t at = o.compress ? len / 2 : 450;
        CU_ASSERT_FATAL(len > at && (o.compress ? len < 1000 : len == 1000));
        block[at] ^= 0x55;
        write_msgs("1.blk", &(struct byte_buf){.ptr = block, .len = len});
        shell("rm '%s/msgs/index.db'%s");
        s = fixture_open(&o);
        for (uint64_t seq = 1; seq <= 15; seq++) {
            bool lost = o.compress ? seq <= 10 : seq == 5;
            CU_ASSERT_EQUAL(store_load(s, seq, &m), lost ? STORE_NOT_FOUND : STORE_OK);
        }
        CU_ASSERT_EQUAL(fixture_state(s).last, 15);
        CU_ASSERT(f.lost_calls > 0);
        uint8_t *aside = file_of("1.blk.damaged", &kept);
        CU_ASSERT(slice_eq(slice_make(aside, kept), slice_make(block, len)));
        free(aside);
        fixture_close(s);
        free(block);
        fixture_stop(&f);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_encrypted_files),           UNIT_TEST(test_metadata_faults),
    UNIT_TEST(test_wrong_key_changes_nothing), UNIT_TEST(test_block_keys),
    UNIT_TEST(test_damage_in_coded_blocks),
};

UNIT_MAIN("store keys", tests)
