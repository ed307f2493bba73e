/* The S3 client's configuration and addresses. The env resolves no name, so nothing is ever connected to. */
#include "server/s3/s3_private.h"
#include "tier/manifest.h"
#include "unit.h"

static char *no_variable(const char *name)
{
    (void)name;
    return NULL;
}

static int64_t no_time(struct env *env)
{
    (void)env;
    return 1;
}

static int no_address(struct env *env, const char *host, struct env_addr *out, int max)
{
    (void)env;
    (void)host;
    (void)out;
    (void)max;
    return 0;
}

static struct s3_config config_of(const char *const row[4])
{
    static const struct env_ops ops = {.wall_ns = no_time, .mono_ns = no_time, .resolve = no_address};
    static struct env env = {.ops = &ops};
    return (struct s3_config){&env,
                              slice_str(row[0]),
                              slice_str(row[1]),
                              slice_str(row[2]),
                              slice_str(row[3]),
                              .access_key = SLICE_LIT("a"),
                              .secret_key = SLICE_LIT("s"),
                              .variable = no_variable};
}

static void both_address_styles_are_formed(void)
{
    static const char *const rows[][5] = {
        {"s3://bucket/a/b/", "http://localhost:9", "", "", "(DELETE localhost:9/bucket/a/b/%3D24G/k)"},
        {"s3://bucket", "http://localhost:9", "", "virtual", "(DELETE bucket.localhost:9/%3D24G/k)"},
        {"s3://bucket", "http://[::1]:9/", "", "path", "(DELETE [::1]:9/bucket/%3D24G/k)"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct bucket_error e;
        const struct s3_config c = config_of(rows[i]);
        CU_ASSERT_PTR_NULL_FATAL(s3_config_check(&c));
        struct bucket *b = s3_open(&c);
        CU_ASSERT_TRUE(!b->ops->remove(b, "=24G/k", &e) && strstr(e.text, rows[i][4]) != NULL);
        b->ops->free(b);
    }
}

static void wrong_settings_are_named(void)
{
    static const char *const rows[][5] = {
        {"s3://", "http://localhost", "", "", "bucket"},
        {"s3://key:secret@bucket", "http://localhost", "", "", "bucket"},
        {"s3://bucket/a//b", "http://localhost", "", "", "prefix"},
        {"s3://bucket/../b", "http://localhost", "", "", "prefix"},
        {"s3://bucket", "localhost:9000", "", "", "endpoint"},
        {"s3://bucket", "http://localhost/bucket", "", "", "endpoint"},
        {"s3://bucket", "", "", "", "needs an endpoint"},
        {"s3://bucket", "http://localhost", "eu 1", "", "region"},
        {"s3://bucket", "http://localhost", "", "dns", "address_style"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct s3_config c = config_of(rows[i]);
        const char *wrong = s3_config_check(&c);
        CU_ASSERT_TRUE(wrong != NULL && strstr(wrong, rows[i][4]) != NULL);
    }
    CU_ASSERT_TRUE(s3_container_url_is_safe("http://127.0.0.2:9/keys"));
    CU_ASSERT_FALSE(s3_container_url_is_safe("http://127.0.0.1.invalid/keys"));
}

static void any_names_make_distinct_plain_keys(void)
{
    char name[300], one[TIER_PREFIX_MAX], other[TIER_PREFIX_MAX];
    const slice text = slice_make(memset(name, 0xff, sizeof name), sizeof name);
    tier_prefix(SLICE_LIT("$G"), SLICE_LIT("../a=b"), 10, one);
    CU_ASSERT_STRING_EQUAL(one, "=24G/=2E=2E=2Fa=3Db/000000000000000a");
    tier_prefix(text, text, 1, one);
    tier_prefix(text, slice_from(text, 1), 1, other);
    CU_ASSERT_TRUE(tier_prefix_is_valid(slice_str(one)) && strcmp(one, other) != 0);
}

static void google_is_known_by_its_domain(void)
{
    CU_ASSERT_TRUE(s3_host_is_google("storage.googleapis.com") &&
                   s3_host_is_google("storage-a.p.GoogleAPIs.com"));
    CU_ASSERT_FALSE(s3_host_is_google("storage.googleapis.com.example") || s3_host_is_google("com"));
}

static const char *const *variables; /* The names and values of the environment. NULL ends the list. */

static char *listed_variable(const char *name)
{
    static char value[64];
    const char *const *v = variables;
    while (*v != NULL && strcmp(*v, name) != 0)
        v += 2;
    return *v != NULL && snprintf(value, sizeof value, "%s", v[1]) > 0 ? value : NULL;
}

#define FIPS "AWS_USE_FIPS_ENDPOINT", "true"
#define DUAL "AWS_USE_DUALSTACK_ENDPOINT", "True"

static void addresses_follow_partitions_and_variables(void)
{
    static const struct {
        const char *region, *variables[5], *s3, *sts;
    } rows[] = {
        {"eu-west-1", {NULL}, "s3.eu-west-1.amazonaws.com", "sts.eu-west-1.amazonaws.com"},
        {"eu-west-1",
         {"AWS_USE_FIPS_ENDPOINT", "false"},
         "s3.eu-west-1.amazonaws.com",
         "sts.eu-west-1.amazonaws.com"},
        {"eusc-de-east-1", {NULL}, "s3.eusc-de-east-1.amazonaws.eu", "sts.eusc-de-east-1.amazonaws.eu"},
        {"us-isob-east-1", {NULL}, "s3.us-isob-east-1.sc2s.sgov.gov", "sts.us-isob-east-1.sc2s.sgov.gov"},
        {"cn-north-1",
         {DUAL},
         "s3.dualstack.cn-north-1.amazonaws.com.cn",
         "sts.cn-north-1.api.amazonwebservices.com.cn"},
        {"us-east-1", {FIPS}, "s3-fips.us-east-1.amazonaws.com", "sts-fips.us-east-1.amazonaws.com"},
        {"us-east-1",
         {FIPS, DUAL},
         "s3-fips.dualstack.us-east-1.amazonaws.com",
         "sts-fips.us-east-1.api.aws"},
        {"us-gov-west-1", {FIPS}, "s3-fips.us-gov-west-1.amazonaws.com", "sts.us-gov-west-1.amazonaws.com"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char host[HTTP_HOST_MAX];
        const struct s3_config c = {.region = slice_str(rows[i].region), .variable = listed_variable};
        variables = rows[i].variables;
        s3_aws_host(&c, S3_SERVICE_S3, host);
        CU_ASSERT_STRING_EQUAL(host, rows[i].s3);
        s3_aws_host(&c, S3_SERVICE_STS, host);
        CU_ASSERT_STRING_EQUAL(host, rows[i].sts);
    }
}

static void china_has_no_fips_address(void)
{
    static const char *const fips[] = {FIPS, NULL};
    struct s3_config c = {
        .url = SLICE_LIT("s3://bucket"), .region = SLICE_LIT("cn-north-1"), .variable = listed_variable};
    variables = fips;
    const char *wrong = s3_config_check(&c);
    CU_ASSERT_TRUE(wrong != NULL && strstr(wrong, "no FIPS address") != NULL);
    c.region = SLICE_LIT("us-east-1");
    CU_ASSERT_PTR_NULL(s3_config_check(&c));
}

static void the_instance_is_found_by_its_mode(void)
{
    static const char *const rows[][2] = {
        {"IPv4", "http://169.254.169.254"}, {"ipv6", "http://[fd00:ec2::254]"}, {"both", ""}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *const mode[] = {"AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", rows[i][0], NULL};
        variables = mode;
        CU_ASSERT_TRUE(slice_eq_str(
            s3_instance_metadata_url(&(struct s3_config){.variable = listed_variable}), rows[i][1]));
    }
    variables = NULL;
}

static const struct unit_test tests[] = {UNIT_TEST(addresses_follow_partitions_and_variables),
                                         UNIT_TEST(china_has_no_fips_address),
                                         UNIT_TEST(the_instance_is_found_by_its_mode),
                                         UNIT_TEST(google_is_known_by_its_domain),
                                         UNIT_TEST(both_address_styles_are_formed),
                                         UNIT_TEST(wrong_settings_are_named),
                                         UNIT_TEST(any_names_make_distinct_plain_keys)};
UNIT_MAIN("the S3 client", tests)
