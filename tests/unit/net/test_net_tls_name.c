/* Host names against the alternative names of a certificate. */
#include "net/tls_name.h"
#include "unit.h"

#include <openssl/x509v3.h>

static bool matches(const char *alternative_names, const char *host)
{
    X509 *certificate = X509_new();
    X509_NAME *subject = X509_NAME_new();
    X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC, (const unsigned char *)"common.name", -1, -1, 0);
    X509_set_subject_name(certificate, subject);
    X509_NAME_free(subject);
    if (alternative_names != NULL) {
        X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name, alternative_names);
        CU_ASSERT_EQUAL(X509_add_ext(certificate, extension, -1), 1);
        X509_EXTENSION_free(extension);
    }
    bool result = net_tls_name_matches(certificate, host);
    X509_free(certificate);
    return result;
}

static void a_wildcard_stands_for_one_label(void)
{
    CU_ASSERT_TRUE(matches("DNS:*.nats-headless", "nats-0.nats-headless"));
    CU_ASSERT_TRUE(matches("DNS:other,DNS:*.example.com", "A.Example.COM."));
    CU_ASSERT_FALSE(matches("DNS:*.nats-headless", "nats-headless"));
    CU_ASSERT_FALSE(matches("DNS:*.nats-headless", ".nats-headless"));
    CU_ASSERT_FALSE(matches("DNS:*.nats-headless", "a.b.nats-headless"));
    CU_ASSERT_FALSE(matches("DNS:*.nats-headless", "a.nats-headless.evil"));
    CU_ASSERT_FALSE(matches("DNS:n*.example.com", "nats.example.com"));
    CU_ASSERT_FALSE(matches("DNS:a.*.com", "a.example.com"));
    CU_ASSERT_FALSE(matches("DNS:*", "localhost"));
}

static void an_address_matches_only_an_address(void)
{
    CU_ASSERT_TRUE(matches("IP:127.0.0.1", "127.0.0.1"));
    CU_ASSERT_TRUE(matches("IP:::1", "0:0:0:0:0:0:0:1"));
    CU_ASSERT_FALSE(matches("DNS:127.0.0.1", "127.0.0.1"));
    CU_ASSERT_FALSE(matches("DNS:*.0.0.1", "127.0.0.1"));
}

static void the_common_name_does_not_count(void)
{
    CU_ASSERT_FALSE(matches(NULL, "common.name"));
    CU_ASSERT_FALSE(matches("DNS:localhost", "common.name"));
    CU_ASSERT_FALSE(matches("DNS:localhost", ""));
    CU_ASSERT_TRUE(matches("DNS:localhost", "localhost"));
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_wildcard_stands_for_one_label),
    UNIT_TEST(an_address_matches_only_an_address),
    UNIT_TEST(the_common_name_does_not_count),
};

UNIT_MAIN("certificate names", tests)
