/* midge-creds: what it writes is what a server and its clients read. */
#include "identity/check.h"
#include "identity/nkey.h"
#include "unit.h"

#include <stdarg.h>
#include <stdlib.h>
#include <sys/stat.h>

static char dir[64];

/* The exit code; what it prints is in `out`. */
static char out[65536];
__attribute__((format(printf, 1, 2))) static int run(const char *fmt, ...)
{
    char args[1024], cmd[2048];
    va_list list;
    va_start(list, fmt);
    vsnprintf(args, sizeof args, fmt, list);
    va_end(list);
    snprintf(cmd, sizeof cmd, "%s -d %s %s 2>&1", MIDGE_CREDS, dir, args);
    FILE *p = popen(cmd, "r");
    CU_ASSERT_PTR_NOT_NULL_FATAL(p);
    out[fread(out, 1, sizeof out - 1, p)] = '\0';
    return WEXITSTATUS(pclose(p));
}

static slice file(const char *name, unsigned mode)
{
    static char text[16384];
    char path[256];
    struct stat st;
    snprintf(path, sizeof path, "%s/%s", dir, name);
    FILE *f = fopen(path, "r");
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    size_t n = fread(text, 1, sizeof text, f);
    CU_ASSERT(fstat(fileno(f), &st) == 0 && (st.st_mode & 0777) == mode);
    fclose(f);
    return slice_make(text, n);
}

static struct jwt *token(slice text)
{
    char err[JWT_ERROR_MAX] = "";
    struct check c = {0};
    struct jwt *t = jwt_read(text, err);
    CU_ASSERT_STRING_EQUAL(err, "");
    CU_ASSERT_PTR_NOT_NULL_FATAL(t);
    check_jwt(&c, t);
    CU_ASSERT_STRING_EQUAL(c.text, "");
    return t;
}

static void test_chain(void)
{
    slice seed;
    enum codec_nkey_kind kind;
    uint8_t secret[CODEC_NKEY_KEY], key[CODEC_NKEY_KEY], named[CODEC_NKEY_KEY];
    CU_ASSERT_EQUAL(run("operator Acme"), 0);
    CU_ASSERT_EQUAL(run("account red --payload 1024 --export-stream 'news.>'"), 0);
    CU_ASSERT_EQUAL(run("account blue --import-stream 'red:news.>'"), 0);
    CU_ASSERT_EQUAL(run("user red ada --publish a --publish 'b.*' --expires 1h"), 0);
    struct jwt *o = token(jwt_in_file(file("operator.jwt", 0644), NULL)),
               *a = token(jwt_in_file(file("red/account.jwt", 0644), NULL)),
               *b = token(jwt_in_file(file("blue/account.jwt", 0644), NULL)),
               *u = token(jwt_in_file(file("red/ada.creds", 0600), &seed));
    const struct claim_import *im = b->account.imports.items;
    CU_ASSERT(o->kind == JWT_OPERATOR && slice_eq(a->issuer, o->subject) && slice_eq(u->issuer, a->subject));
    CU_ASSERT(a->account.limits.payload == 1024 && a->account.limits.connections == -1);
    CU_ASSERT(b->account.imports.count == 1 && slice_eq(im->account, a->subject));
    CU_ASSERT(u->user.limits.permissions.publish.allow.count == 2 && u->expires == u->issued + 3600);
    /* The seed is that of the token. */
    CU_ASSERT(codec_nkey_decode_seed(seed, &kind, secret) && kind == CODEC_NKEY_USER);
    CU_ASSERT(nkey_public_of_seed(secret, key) && codec_nkey_decode_public(u->subject, &kind, named));
    CU_ASSERT_EQUAL(memcmp(key, named, sizeof key), 0);
    jwt_unref(o);
    jwt_unref(a);
    jwt_unref(b);
    jwt_unref(u);
}

/* A change keeps what it does not name. */
static void test_change(void)
{
    CU_ASSERT_EQUAL(run("account red --connections 5"), 0);
    CU_ASSERT_EQUAL(run("revoke red ada"), 0);
    struct jwt *a = token(jwt_in_file(file("red/account.jwt", 0644), NULL));
    CU_ASSERT(a->account.limits.payload == 1024 && a->account.limits.connections == 5);
    CU_ASSERT(a->account.exports.count == 1 && a->account.revocations.count == 1);
    jwt_unref(a);
}

static void test_an_account_keeps_each_stamp_tag(void)
{
    CU_ASSERT_EQUAL(run("account red --tag stamp_publisher:a --tag stamp_publisher:b"), 0);
    CU_ASSERT_NOT_EQUAL(run("account red --tag stamp_publisher:c..d"), 0);
    for (size_t expected = 2, round = 0; round < 2; round++, expected = 0) {
        struct jwt *a = token(jwt_in_file(file("red/account.jwt", 0644), NULL));
        CU_ASSERT_EQUAL(a->tags.count, expected);
        jwt_unref(a);
        CU_ASSERT_EQUAL(run("account red --tag stamp_publisher:"), 0);
    }
}

static void test_refusals(void)
{
    CU_ASSERT_EQUAL(run("operator Again"), 1);
    CU_ASSERT_EQUAL(run("user red ada"), 1);
    CU_ASSERT_PTR_NOT_NULL(strstr(out, "not overwritten"));
    CU_ASSERT_EQUAL(run("user nobody ada"), 4);
    CU_ASSERT_EQUAL(run("account ../red"), 2);
    CU_ASSERT_EQUAL(run("account red --publish a"), 2);
    CU_ASSERT_EQUAL(run("user red eve --expires soon"), 2);
    CU_ASSERT_EQUAL(run("what"), 2);
}

/* Explains, and never shows a seed. */
static void test_show(void)
{
    char seed[64];
    slice second;
    jwt_in_file(file("red/ada.creds", 0600), &second);
    snprintf(seed, sizeof seed, "%.*s", (int)second.len, (const char *)second.ptr);
    CU_ASSERT_EQUAL(run("show %s/red/ada.creds", dir), 0);
    CU_ASSERT_PTR_NOT_NULL(strstr(out, "the subject of the JWT"));
    CU_ASSERT_PTR_NULL(strstr(out, seed));
    CU_ASSERT_EQUAL(run("show %s/operator.seed", dir), 0);
    CU_ASSERT_PTR_NOT_NULL(strstr(out, "of the operator O"));
    CU_ASSERT_EQUAL(run("key curve"), 0);
    CU_ASSERT(strncmp(out, "SX", 2) == 0);
}

static const struct unit_test tests[] = {UNIT_TEST(test_chain), UNIT_TEST(test_change),
                                         UNIT_TEST(test_an_account_keeps_each_stamp_tag),
                                         UNIT_TEST(test_refusals), UNIT_TEST(test_show)};

UNIT_ENTRY(argc, argv)
{
    char remove[128];
    snprintf(dir, sizeof dir, "/tmp/midge-creds-XXXXXX");
    if (mkdtemp(dir) == NULL)
        return 2;
    int rc = unit_run("creds", tests, sizeof tests / sizeof tests[0], argc, argv);
    snprintf(remove, sizeof remove, "rm -r %s", dir);
    return system(remove) != 0 ? 2 : rc;
}
