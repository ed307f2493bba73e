/* What differs between processors and library versions. `./build.sh cross` runs it on 32 bits, too. */
#include "base/disk.h"
#include "base/hash.h"
#include "base/json_alloc.h"
#include "base/s2.h"
#include "base/size.h"
#include "net/tls_groups.h"
#include "unit.h"

#include <openssl/ssl.h>
#include <stdlib.h>
#include <unistd.h>

/* Stores record a sample of the hash, so both ways to multiply must give the same result. */
static void test_hash_is_the_same_without_128_bits(void)
{
    CU_ASSERT_EQUAL(hash_fold_narrow(UINT64_MAX, UINT64_MAX), UINT64_MAX); /* 0xff..fe and 0x00..01 */
    CU_ASSERT_EQUAL(hash_fold_narrow(UINT64_C(1) << 63, 6), 3);
    uint64_t a = 1, b = 2;
    for (int i = 0; i < 1000; i++) {
        a = a * UINT64_C(6364136223846793005) + 1;
        b = b * UINT64_C(2862933555777941757) + 3;
        CU_ASSERT_EQUAL(hash_fold_narrow(a, b), hash_fold(a, b));
    }
}

static void test_large_limits_do_not_wrap(void)
{
    CU_ASSERT_EQUAL(size_clamp(-1), 0);
    CU_ASSERT_EQUAL(size_clamp(7), 7);
    CU_ASSERT(size_clamp(INT64_C(1) << 32) >= INT32_MAX);
    CU_ASSERT_EQUAL(size_clamp(INT64_MAX), PTRDIFF_MAX);
}

struct named {
    slice name;
};

static void test_document_of_32_mib_is_read(void)
{
    static const struct codec_json_field fields[] = {
        CODEC_JSON_FIELD(struct named, name, "name", CODEC_JSON_T_STRING, 0)};
    static const struct codec_json_table table = CODEC_JSON_TABLE("named", struct named, fields);
    static const char start[] = "{\"name\":\"x\"";
    const size_t len = (size_t)32 << 20;
    struct codec_json_error error;
    struct named read = {0};
    uint8_t *json = malloc(len);
    CU_ASSERT_PTR_NOT_NULL_FATAL(json);
    memset(json, ' ', len);
    memcpy(json, start, sizeof start - 1);
    json[len - 1] = '}';
    void *memory =
        json_read_alloc(&table, &read, slice_make(json, len), (struct codec_json_options){0}, &error);
    CU_ASSERT(memory != NULL && slice_eq_str(read.name, "x"));
    free(memory);
    free(json);
}

static void test_literal_of_4_gib_is_refused(void)
{
    /* One byte is announced. A literal of 2^32 bytes comes before the literal that has it. */
    static const uint8_t block[] = {1, 63 << 2, 0xff, 0xff, 0xff, 0xff, 0, 'x'};
    uint8_t out[1];
    CU_ASSERT_EQUAL(s2_block_decode(slice_make(block, sizeof block), out, sizeof out), S2_CORRUPT);
}

static void test_file_beyond_4_gib(void)
{
    const uint64_t at = UINT64_C(5) << 30;
    char path[] = "/tmp/midge-sparse-XXXXXX", back[2] = "";
    struct disk_file *f;
    struct disk_stat st;
    int fd = mkstemp(path);
    CU_ASSERT_FATAL(fd >= 0);
    CU_ASSERT_EQUAL(pwrite(fd, "ab", 2, (off_t)at), 2);
    close(fd);
    int rc = disk_open(disk_posix(), path, DISK_READ, &f);
    unlink(path);
    CU_ASSERT_EQUAL_FATAL(rc, 0);
    CU_ASSERT(disk_file_stat(f, &st) == 0 && st.size == at + 2);
    CU_ASSERT(disk_pread(f, back, 2, at) == 2 && memcmp(back, "ab", 2) == 0);
    disk_close(f);
}

static SSL *new_end(const char *groups, bool serves)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_method());
    CU_ASSERT_FATAL(ctx != NULL && SSL_CTX_set1_groups_list(ctx, groups) == 1);
    if (serves) {
        EVP_PKEY *key = EVP_EC_gen("P-256");
        X509 *cert = X509_new();
        X509_gmtime_adj(X509_getm_notBefore(cert), 0);
        X509_gmtime_adj(X509_getm_notAfter(cert), 0);
        CU_ASSERT(X509_set_pubkey(cert, key) == 1 && X509_sign(cert, key, EVP_sha256()) > 0);
        CU_ASSERT(SSL_CTX_use_cert_and_key(ctx, cert, key, NULL, 1) == 1);
        SSL_CTX_set_options(ctx, SSL_OP_CIPHER_SERVER_PREFERENCE);
        X509_free(cert);
        EVP_PKEY_free(key);
    }
    SSL *ssl = SSL_new(ctx);
    SSL_CTX_free(ctx);
    CU_ASSERT_PTR_NOT_NULL_FATAL(ssl);
    return ssl;
}

static void check_agreement(const char *client_groups, const char *server_groups, const char *expected)
{
    SSL *client = new_end(client_groups, false), *server = new_end(server_groups, true);
    BIO *near, *far;
    CU_ASSERT_FATAL(BIO_new_bio_pair(&near, 0, &far, 0) == 1);
    SSL_set_bio(client, near, near);
    SSL_set_bio(server, far, far);
    for (int flight = 0; flight < 4; flight++) {
        (void)SSL_connect(client);
        (void)SSL_accept(server);
    }
    CU_ASSERT(SSL_is_init_finished(client) && SSL_is_init_finished(server));
    const char *agreed = SSL_group_to_name(server, (int)SSL_get_negotiated_group(server));
    CU_ASSERT(agreed != NULL && strcasecmp(agreed, expected) == 0);
    SSL_free(client);
    SSL_free(server);
}

static void test_hybrid_key_exchange_where_openssl_has_it(void)
{
    const char *ours = net_tls_default_groups();
    EVP_KEYMGMT *hybrid = EVP_KEYMGMT_fetch(NULL, "X25519MLKEM768", NULL);
    check_agreement(ours, ours, hybrid != NULL ? "X25519MLKEM768" : "X25519");
    check_agreement("X25519", ours, "X25519");
    check_agreement(ours, "P-384", "secp384r1");
    if (hybrid != NULL) /* The client's key share is for the curve alone. */
        check_agreement("X25519:X25519MLKEM768", ours, "X25519MLKEM768");
    EVP_KEYMGMT_free(hybrid);
}

static const struct unit_test tests[] = {UNIT_TEST(test_hash_is_the_same_without_128_bits),
                                         UNIT_TEST(test_large_limits_do_not_wrap),
                                         UNIT_TEST(test_document_of_32_mib_is_read),
                                         UNIT_TEST(test_literal_of_4_gib_is_refused),
                                         UNIT_TEST(test_file_beyond_4_gib),
                                         UNIT_TEST(test_hybrid_key_exchange_where_openssl_has_it)};
UNIT_MAIN("portable", tests)
