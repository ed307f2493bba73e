/* The resolver's folder on a clock of the test's own: what runs out, and what has to make room. */
#include "identity/nkey.h"
#include "server/operator/resolver.h"
#include "server/operator/jwt_account_set_private.h"
#include "unit.h"
#include <stdlib.h>
#include <unistd.h>

struct made {
    char account[CODEC_NKEY_PUBLIC], text[1024];
    struct jwt *token;
    size_t len; /* of the text */
};

static struct made make_named(uint8_t letter, int64_t expires, const char *name)
{
    uint8_t key[CODEC_NKEY_KEY], seed[CODEC_NKEY_KEY] = {1};
    char err[JWT_ERROR_MAX];
    struct made m;
    memset(key, letter, sizeof key);
    codec_nkey_encode_public(CODEC_NKEY_ACCOUNT, key, m.account);
    struct codec_out out = codec_out_on(m.text, sizeof m.text);
    struct jwt_head head = {.subject = slice_make(m.account, sizeof m.account),
                            .name = slice_str(name),
                            .issued = 1000,
                            .expires = expires};
    CU_ASSERT_FATAL(
        jwt_write(&out, &head, SLICE_LIT("{\"type\":\"account\",\"version\":2}"), CODEC_NKEY_OPERATOR, seed));
    m.len = codec_out_slice(&out).len;
    m.token = jwt_read(codec_out_slice(&out), err);
    CU_ASSERT_PTR_NOT_NULL_FATAL(m.token);
    return m;
}

/* Opens a resolver that trusts the signer of make_named. */
static struct resolver *open_trusting(const struct opt_operator *o, struct disk *disk, int64_t now,
                                      char err[RESOLVER_ERROR_MAX])
{
    uint8_t seed[CODEC_NKEY_KEY] = {1}, key[CODEC_NKEY_KEY];
    char text[CODEC_NKEY_PUBLIC];
    CU_ASSERT_FATAL(nkey_public_of_seed(seed, key));
    codec_nkey_encode_public(CODEC_NKEY_OPERATOR, key, text);
    const slice trusted = slice_make(text, sizeof text);
    struct trust *trust = trust_new(&(struct trust_config){.keys = &trusted, .key_count = 1}, err);
    struct resolver *r = resolver_open(o, trust, disk, now, err);
    trust_unref(trust);
    return r;
}

static slice whole(const struct made *m)
{
    return slice_make(m->text, m->len);
}

static struct made make(uint8_t letter, int64_t expires)
{
    return make_named(letter, expires, "");
}

static bool is_kept(const char *dir, const struct made *m)
{
    char path[200];
    snprintf(path, sizeof path, "%s/%.*s.jwt", dir, CODEC_NKEY_PUBLIC, m->account);
    return access(path, F_OK) == 0;
}

static const char *save(struct resolver *r, const struct made *m, int64_t now)
{
    return resolver_save(r, whole(m), m->token, false, now);
}

/* Removes what was made, and the folder. */
static void clean(const char *dir, struct made *all, size_t count)
{
    char path[200];
    for (size_t i = 0; i < count; i++) {
        snprintf(path, sizeof path, "%s/%.*s.jwt", dir, CODEC_NKEY_PUBLIC, all[i].account);
        unlink(path);
        jwt_unref(all[i].token);
    }
    CU_ASSERT_EQUAL(rmdir(dir), 0);
}

/* covers: AA-145 */
static void test_expired(void)
{
    char dir[] = "/tmp/midge-resolver.XXXXXX", err[RESOLVER_ERROR_MAX];
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(dir));
    struct opt_operator o = {.resolver = {.kind = OPT_RESOLVER_FULL, .dir = slice_str(dir)}};
    struct resolver *r = open_trusting(&o, disk_posix(), 1000, err);
    CU_ASSERT_PTR_NOT_NULL_FATAL(r);
    struct made all[] = {make(1, 2000), make(2, 0)};
    CU_ASSERT_PTR_NULL(save(r, &all[0], 1000));
    CU_ASSERT_PTR_NULL(save(r, &all[1], 1000));
    resolver_expire(r, 2000);
    CU_ASSERT(is_kept(dir, &all[0]) && is_kept(dir, &all[1]));
    resolver_expire(r, 2001);
    CU_ASSERT(!is_kept(dir, &all[0]) && is_kept(dir, &all[1]));
    CU_ASSERT_EQUAL(resolver_count(r), 1);
    char renamed[200];
    snprintf(renamed, sizeof renamed, "%s/%.*s.jwt.expired", dir, CODEC_NKEY_PUBLIC, all[0].account);
    CU_ASSERT_EQUAL(unlink(renamed), 0);
    resolver_close(r);
    clean(dir, all, 2);
}

/* covers: AA-143 */
static void test_cache(void)
{
    char dir[] = "/tmp/midge-resolver.XXXXXX", err[RESOLVER_ERROR_MAX];
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(dir));
    struct opt_operator o = {
        .resolver = {
            .kind = OPT_RESOLVER_CACHE, .dir = slice_str(dir), .limit = 2, .ttl_ns = INT64_C(100000000000)}};
    struct resolver *r = open_trusting(&o, disk_posix(), 1000, err);
    CU_ASSERT_PTR_NOT_NULL_FATAL(r);
    struct made all[] = {make(1, 0), make(2, 0), make(3, 0)};
    CU_ASSERT_PTR_NULL(save(r, &all[0], 1000));
    CU_ASSERT_PTR_NULL(save(r, &all[1], 1001));
    jwt_unref(resolver_load(r, slice_make(all[0].account, CODEC_NKEY_PUBLIC), 1050, err));
    CU_ASSERT_PTR_NULL(save(r, &all[2], 1060));
    CU_ASSERT(is_kept(dir, &all[0]) && !is_kept(dir, &all[1]) && is_kept(dir, &all[2]));
    resolver_expire(r, 1155);
    CU_ASSERT(!is_kept(dir, &all[0]) && is_kept(dir, &all[2]));
    resolver_expire(r, 1160);
    CU_ASSERT_EQUAL(resolver_count(r), 0);
    resolver_close(r);
    clean(dir, all, 3);
}

/* Servers that hear of two tokens of one second, in whatever order, agree on one. */
static void test_of_one_second(void)
{
    struct made all[] = {make_named(1, 0, "a"), make_named(1, 0, "b")};
    bool first[2];
    for (int i = 0; i < 2; i++) {
        char dir[] = "/tmp/midge-resolver.XXXXXX", err[RESOLVER_ERROR_MAX];
        CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(dir));
        struct opt_operator o = {.resolver = {.kind = OPT_RESOLVER_FULL, .dir = slice_str(dir)}};
        struct resolver *r = open_trusting(&o, disk_posix(), 1000, err);
        CU_ASSERT_PTR_NOT_NULL_FATAL(r);
        CU_ASSERT_PTR_NULL(resolver_save(r, whole(&all[i]), all[i].token, true, 1000));
        CU_ASSERT(resolver_has_same_jwt(r, all[i].token));
        CU_ASSERT_PTR_NULL(resolver_save(r, whole(&all[1 - i]), all[1 - i].token, true, 1000));
        first[i] = resolver_has_same_jwt(r, all[0].token);
        CU_ASSERT(first[i] != resolver_has_same_jwt(r, all[1].token));
        resolver_close(r);
        jwt_ref(all[0].token);
        clean(dir, all, 1);
    }
    CU_ASSERT_EQUAL(first[0], first[1]);
    jwt_unref(all[0].token);
    jwt_unref(all[1].token);
}

static int open_without_reads(struct disk *d, const char *path, int flags, struct disk_file **out)
{
    (void)d;
    return flags & DISK_WRITE ? disk_open(disk_posix(), path, flags, out) : -EIO;
}

static void test_only_a_push_replaces_an_unreadable_file(void)
{
    char dir[] = "/tmp/midge-resolver.XXXXXX", err[RESOLVER_ERROR_MAX];
    struct made all[] = {make_named(1, 0, "pushed"), make_named(1, 0, "preloaded")};
    struct opt_preload preload = {.account = all[1].token->subject, .text = jwt_text_new(whole(&all[1]))};
    struct disk_ops ops = *disk_posix()->ops;
    struct disk disk = {&ops};
    CU_ASSERT_FATAL(mkdtemp(dir) != NULL && opt_preload_read(&preload));
    const struct opt_operator o = {.resolver = {.kind = OPT_RESOLVER_FULL, .dir = slice_str(dir)},
                                   .preloads = &preload,
                                   .preload_count = 1};
    ops.open = open_without_reads;
    for (int start = 0; start < 2; start++) {
        struct resolver *r = open_trusting(&o, start == 0 ? disk_posix() : &disk, 1000, err);
        CU_ASSERT_PTR_NOT_NULL_FATAL(r);
        CU_ASSERT_EQUAL(resolver_has_same_jwt(r, all[1].token), start == 0);
        CU_ASSERT_PTR_NULL(save(r, &all[0], 1000));
        resolver_close(r);
    }
    struct resolver *r = open_trusting(&o, &disk, 1000, err);
    CU_ASSERT_PTR_NOT_NULL_FATAL(r);
    CU_ASSERT_PTR_NOT_NULL(resolver_save(r, whole(&all[1]), all[1].token, true, 1000));
    CU_ASSERT_PTR_NULL(resolver_load(r, preload.account, 1000, err));
    CU_ASSERT_PTR_NOT_NULL(strstr(err, "cannot read"));
    ops.open = disk_posix()->ops->open;
    all[1].token->issued--;
    CU_ASSERT_PTR_NULL(resolver_save(r, whole(&all[1]), all[1].token, true, 1000));
    CU_ASSERT(resolver_has_same_jwt(r, all[0].token));
    resolver_close(r);
    jwt_text_unref(preload.text);
    clean(dir, all, 2);
}

/* The more accounts are in use, the more come along with those that are wanted. */
static void test_ahead(void)
{
    enum { ALL = JWT_ACCOUNT_SET_FEW + 10 };
    uint8_t seed[CODEC_NKEY_KEY] = {1}, key[CODEC_NKEY_KEY];
    char operator[CODEC_NKEY_PUBLIC], err[RESOLVER_ERROR_MAX], why[SETTINGS_ERROR_MAX];
    struct made all[ALL];
    struct opt_preload preloads[ALL];
    CU_ASSERT_FATAL(nkey_public_of_seed(seed, key));
    codec_nkey_encode_public(CODEC_NKEY_OPERATOR, key, operator);
    slice trusted = slice_make(operator, sizeof operator);
    for (unsigned i = 0; i < ALL; i++) {
        all[i] = make((uint8_t)(i + 1), 0);
        preloads[i] =
            (struct opt_preload){.account = all[i].token->subject, .text = jwt_text_new(whole(&all[i]))};
        CU_ASSERT_FATAL(preloads[i].text != NULL && opt_preload_read(&preloads[i]));
        CU_ASSERT(preloads[i].is_for_account && preloads[i].is_always_valid);
    }
    struct options o = {.operator = {.resolver = {.kind = OPT_RESOLVER_MEMORY},
                                     .trusted = &trusted,
                                     .trusted_count = 1,
                                     .preloads = preloads,
                                     .preload_count = ALL}};
    struct resolver *r = open_trusting(&o.operator, disk_posix(), 1000, err);
    struct jwt_account_set *s = jwt_account_set_new(&o, NULL, why);
    CU_ASSERT_FATAL(r != NULL && s != NULL);
    for (size_t i = 0; i < JWT_ACCOUNT_SET_FEW; i++) {
        jwt_account_set_load_ahead(s, r, 1, 1000);
        CU_ASSERT_EQUAL(s->count, i);
        CU_ASSERT_PTR_NULL(jwt_account_set_put(s, all[ALL - 1 - i].token, 1000));
    }
    jwt_account_set_load_ahead(s, r, 3, 1000);
    CU_ASSERT_EQUAL(s->count, JWT_ACCOUNT_SET_FEW + 3);
    jwt_account_set_load_ahead(s, r, 100, 1000);
    CU_ASSERT_EQUAL(s->count, ALL);
    jwt_account_set_free(s);
    resolver_close(r);
    for (size_t i = 0; i < ALL; i++) {
        jwt_text_unref(preloads[i].text);
        jwt_unref(all[i].token);
    }
}

/* Memory keeps texts, and gives the same tokens out. */
static void test_memory(void)
{
    char err[RESOLVER_ERROR_MAX];
    struct opt_operator o = {.resolver = {.kind = OPT_RESOLVER_MEMORY}};
    struct resolver *r = open_trusting(&o, disk_posix(), 1000, err);
    struct made m = make_named(1, 3000, "A"), later = make_named(1, 4000, "B");
    CU_ASSERT_PTR_NOT_NULL_FATAL(r);
    CU_ASSERT_PTR_NULL(resolver_load(r, m.token->subject, 1000, err));
    CU_ASSERT_PTR_NULL(save(r, &m, 1000));
    CU_ASSERT_PTR_NULL(save(r, &later, 1000));
    struct jwt *t = resolver_load(r, m.token->subject, 1000, err);
    CU_ASSERT_PTR_NOT_NULL_FATAL(t);
    CU_ASSERT(slice_eq_str(t->name, "B") && t->kind == JWT_ACCOUNT && t->expires == 4000);
    CU_ASSERT(memcmp(t->hash, later.token->hash, sizeof t->hash) == 0);
    jwt_unref(t);
    resolver_close(r);
    jwt_unref(m.token);
    jwt_unref(later.token);
}

/* A push rebuilds the accounts table, which must not verify any activation again. */
static void test_activations_are_read_once(void)
{
    uint8_t seed[CODEC_NKEY_KEY] = {1};
    char activation[1024], nats[2048], text[4096], err[JWT_ERROR_MAX];
    struct made m = make(1, 0);
    const struct jwt_head head = {.subject = slice_make(m.account, sizeof m.account), .issued = 1000};
    struct codec_out signed_import = codec_out_on(activation, sizeof activation),
                     out = codec_out_on(text, sizeof text);
    CU_ASSERT_FATAL(
        jwt_write(&signed_import, &head,
                  SLICE_LIT("{\"type\":\"activation\",\"version\":2,\"subject\":\"a\",\"kind\":\"stream\"}"),
                  CODEC_NKEY_ACCOUNT, seed));
    snprintf(nats, sizeof nats,
             "{\"type\":\"account\",\"version\":2,\"imports\":[{\"token\":\"%.*s\"},{\"token\":\"x\"},{}]}",
             (int)signed_import.len, activation);
    CU_ASSERT_FATAL(jwt_write(&out, &head, slice_str(nats), CODEC_NKEY_OPERATOR, seed));
    struct jwt *t = jwt_read(codec_out_slice(&out), err);
    CU_ASSERT_PTR_NOT_NULL_FATAL(t);
    const struct jwt *first = jwt_activation(t, 0);
    CU_ASSERT(first != NULL && first->kind == JWT_ACTIVATION && first == jwt_activation(t, 0));
    CU_ASSERT(jwt_activation(t, 1) == NULL && jwt_activation(t, 2) == NULL && jwt_activation(t, 3) == NULL);
    jwt_unref(t);
    jwt_unref(m.token);
}

static const struct unit_test tests[] = {UNIT_TEST(test_activations_are_read_once),
                                         UNIT_TEST(test_ahead),
                                         UNIT_TEST(test_only_a_push_replaces_an_unreadable_file),
                                         UNIT_TEST(test_expired),
                                         UNIT_TEST(test_cache),
                                         UNIT_TEST(test_of_one_second),
                                         UNIT_TEST(test_memory)};
UNIT_MAIN("resolver", tests)
