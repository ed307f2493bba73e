#include "world_keys.h"

#include "delivery/delivery.h"
#include "fuzz.h"
#include "identity/jwt.h"
#include "identity/nkey.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>

/* ---- JWTs ---- */

#define ACCOUNT                                                                            \
    "{\"type\":\"account\",\"version\":2,\"limits\":{\"conn\":-1,\"leaf\":-1,\"subs\":-1," \
    "\"payload\":-1,\"imports\":-1,\"exports\":-1,\"wildcards\":true"
#define STORAGE ",\"mem_storage\":-1,\"disk_storage\":-1"

enum { OPERATOR = 'o' };

static const struct {
    char letter;
    const char *claims;
} accounts[] = {
    {'s', ACCOUNT "}}"},
    {'y', ACCOUNT "}}"},
    {'k', ACCOUNT STORAGE "}}"},
    {'a', ACCOUNT STORAGE "},\"exports\":[{\"subject\":\"out.>\",\"type\":\"stream\"},{\"subject\":\"ask.*\","
                          "\"type\":\"service\"}]}"},
    {'b', ACCOUNT "},\"imports\":[{\"account\":\"%a\",\"subject\":\"ask.*\",\"type\":\"service\"}]}"},
};

static slice public_key(enum codec_nkey_kind kind, uint8_t letter, char text[CODEC_NKEY_PUBLIC + 1])
{
    uint8_t key[CODEC_NKEY_KEY];
    fuzz_check(nkey_public_of_seed((const uint8_t[CODEC_NKEY_KEY]){letter}, key));
    codec_nkey_encode_public(kind, key, text);
    return slice_make(text, CODEC_NKEY_PUBLIC);
}

static char *sign(enum codec_nkey_kind kind, char letter, int64_t issued, slice claims)
{
    char key[CODEC_NKEY_PUBLIC + 1];
    struct byte_buf nats = {0};
    struct codec_out out = {.grow = array_grow_out};
    bool user = kind == CODEC_NKEY_USER;
    for (size_t i = 0; i < claims.len; i++) {
        if (claims.ptr[i] == '%' && i + 1 < claims.len)
            buf_slice(&nats, public_key(CODEC_NKEY_ACCOUNT, claims.ptr[++i], key));
        else
            buf_u8(&nats, claims.ptr[i]);
    }
    const struct jwt_head head = {.subject = public_key(kind, (uint8_t)letter, key), .issued = issued};
    const uint8_t seed[CODEC_NKEY_KEY] = {user ? (uint8_t)letter : OPERATOR};
    fuzz_check(
        jwt_write(&out, &head, buf_view(&nats), user ? CODEC_NKEY_ACCOUNT : CODEC_NKEY_OPERATOR, seed));
    codec_out_byte(&out, '\0');
    buf_free(&nats);
    return (char *)out.ptr;
}

char *keys_sign_account(slice claims)
{
    return sign(CODEC_NKEY_ACCOUNT, 'b', 2, claims);
}

char *keys_sign_user(slice claims)
{
    return sign(CODEC_NKEY_USER, 'b', 2, claims);
}

const char *keys_user(char account)
{
    static char *users['z' - 'a' + 1];
    char **user = &users[account - 'a'];
    if (*user == NULL)
        *user = sign(
            CODEC_NKEY_USER, account, 1,
            SLICE_LIT("{\"type\":\"user\",\"version\":2,\"bearer_token\":true,\"subs\":-1,\"payload\":-1}"));
    return *user;
}

const char *keys_operator_config(void)
{
    static char *text;
    char key[CODEC_NKEY_PUBLIC + 1];
    size_t len;
    if (text != NULL)
        return text;
    FILE *f = open_memstream(&text, &len);
    char *jwt = sign(CODEC_NKEY_OPERATOR, OPERATOR, 1, SLICE_LIT("{\"type\":\"operator\",\"version\":2}"));
    public_key(CODEC_NKEY_ACCOUNT, 's', key);
    fprintf(f,
            "operator: %s, system_account: %.*s, default_sentinel: %s\n"
            "resolver { type: full, dir: \"/jwt\", allow_delete: true }\nresolver_preload {\n",
            jwt, CODEC_NKEY_PUBLIC, key, keys_user('a'));
    free(jwt);
    for (size_t i = 0; i < sizeof accounts / sizeof accounts[0]; i++) {
        jwt = sign(CODEC_NKEY_ACCOUNT, accounts[i].letter, 1, slice_str(accounts[i].claims));
        public_key(CODEC_NKEY_ACCOUNT, (uint8_t)accounts[i].letter, key);
        fprintf(f, "%.*s: %s\n", CODEC_NKEY_PUBLIC, key, jwt);
        free(jwt);
    }
    fuzz_check(fputs("}\n", f) >= 0 && fclose(f) == 0);
    return text;
}

/* ---- TLS ---- */

static char path[32];

static void remove_certificate_file(void)
{
    remove(path);
}

/* Ed25519 signatures have one size, so an input takes the same course each time. */
const char *keys_certificate_file(void)
{
    if (path[0] != '\0')
        return path;
    snprintf(path, sizeof path, "/tmp/midge-fuzz-XXXXXX");
    FILE *f = fdopen(mkstemp(path), "w");
    EVP_PKEY *key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, (const uint8_t[32]){1}, 32);
    X509 *cert = X509_new();
    X509_EXTENSION *names = X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name, "IP:10.0.0.1,IP:10.0.0.2");
    X509_set_version(cert, X509_VERSION_3);
    X509_NAME *subject = X509_NAME_new();
    X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC, (const uint8_t *)"s", -1, -1, 0);
    X509_set_subject_name(cert, subject);
    X509_NAME_free(subject);
    X509_set_issuer_name(cert, X509_get_subject_name(cert));
    ASN1_TIME_set_string(X509_getm_notBefore(cert), "000101000000Z");
    ASN1_TIME_set_string(X509_getm_notAfter(cert), "21000101000000Z");
    X509_set_pubkey(cert, key);
    X509_add_ext(cert, names, -1);
    fuzz_check(f != NULL && X509_sign(cert, key, NULL) > 0 && PEM_write_X509(f, cert) == 1 &&
               PEM_write_PrivateKey(f, key, NULL, NULL, 0, NULL, NULL) == 1 && fclose(f) == 0);
    X509_EXTENSION_free(names);
    X509_free(cert);
    EVP_PKEY_free(key);
    atexit(remove_certificate_file);
    return path;
}

SSL *keys_tls_client(void)
{
    static SSL_CTX *context;
    if (context == NULL)
        context = SSL_CTX_new(TLS_client_method());
    SSL *ssl = SSL_new(context);
    fuzz_check(ssl != NULL);
    SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_connect(ssl);
    return ssl;
}

void keys_tls_receive(SSL *ssl, slice bytes, struct byte_buf *plain)
{
    uint8_t chunk[4096];
    BIO_write(SSL_get_rbio(ssl), slice_ptr(bytes), (int)bytes.len);
    for (int n; (n = SSL_read(ssl, chunk, sizeof chunk)) > 0;)
        buf_bytes(plain, chunk, (size_t)n);
    ERR_clear_error(); /* The servers share this thread's queue of errors. */
}

void keys_tls_send(SSL *ssl, slice text, struct byte_buf *out)
{
    uint8_t chunk[4096];
    if (text.len > 0 && SSL_is_init_finished(ssl))
        SSL_write(ssl, text.ptr, (int)text.len);
    for (int n; (n = BIO_read(SSL_get_wbio(ssl), chunk, sizeof chunk)) > 0;)
        buf_bytes(out, chunk, (size_t)n);
    ERR_clear_error();
}
