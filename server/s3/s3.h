/* s3.h: a bucket (tier/bucket.h) on a server that speaks the S3 protocol.
 *
 * It uses PutObject, GetObject with a range, DeleteObject and ListObjectsV2, signed with Signature Version 4.
 * A request goes on for as long as bytes move. A call makes up to three attempts when a transfer breaks,
 * the server or the source of credentials fails or throttles, the clock is off or the credentials have
 * expired. Further retries are the caller's.
 *
 * Tests: test_s3, client_tier_mock */
#ifndef SERVER_S3_H
#define SERVER_S3_H

#include "server/http_client/http_url.h"
#include "tier/bucket.h"

struct env;

enum { S3_PREFIX_MAX = 400 };

/* Empty texts are unset. docs/tiered-storage.md describes them. */
struct s3_config {
    struct env *env;
    slice url; /* s3://BUCKET/PREFIX */
    slice endpoint, region, address_style, ca_file;
    slice access_key, secret_key, session_token;
    slice encryption, kms_key_id;
    bool instance_credentials;
    struct http_proxies proxies;
    /* Reads the environment as getenv does, on any thread. */
    char *(*variable)(const char *name);
    /* The caller retries failed calls and reports each failure, so a call starts no further attempt after ten
     * seconds. */
    bool caller_retries;
};

/* Returns NULL, or a static text that says what is wrong. It does no I/O. */
const char *s3_config_check(const struct s3_config *);
/* Copies a checked configuration, and connects to nothing yet. Returns NULL on allocation failure. */
struct bucket *s3_open(const struct s3_config *);

#endif
