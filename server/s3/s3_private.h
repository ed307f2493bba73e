/* s3_private.h: the parts of the S3 client. Any thread may call them. */
#ifndef SERVER_S3_PRIVATE_H
#define SERVER_S3_PRIVATE_H

#include "base/duration.h"
#include "base/log.h"
#include "server/http_client/http_client.h"
#include "server/s3/s3.h"

#include <stdio.h>

#define S3_TEXT(s) (int)(s).len, (const char *)slice_ptr(s)

enum { S3_KEY_MAX = 256, S3_TOKEN_MAX = 8192, S3_HASH_TEXT = 65 }; /* with the NUL */

struct s3_credentials {
    char access_key[S3_KEY_MAX], secret_key[S3_KEY_MAX], token[S3_TOKEN_MAX]; /* visible ASCII */
    int64_t expires; /* on the wall clock; INT64_MAX: never */
};

/* ---- sign.c ---- */

struct s3_signed {
    const char *method;
    slice host;         /* as in the Host header */
    slice path, query;  /* encoded, and the query sorted */
    const char *sha256; /* of the body, in hexadecimal */
    slice region;
    int64_t time;
    slice range, md5, content_type;              /* values of headers; empty: none */
    size_t content_length;                       /* counts only with a content type */
    slice if_none_match, encryption, kms_key_id; /* more headers */
    /* Signs in the dialect of Google Cloud Storage, in which if_none_match becomes a condition for writes. */
    bool for_google;
};

/* Appends Authorization and the signed headers that http_call does not write. A failure sets out->failed. */
void s3_sign(const struct s3_signed *, const struct s3_credentials *, struct byte_buf *out);
void s3_sha256(slice bytes, char out[S3_HASH_TEXT]);
/* Appends the text with every byte but A-Za-z0-9-._~ percent-encoded. A path keeps its slashes. */
void s3_put_encoded(struct byte_buf *out, slice text, bool is_path);
/* Appends text, and a NUL that out->len does not count. */
__attribute__((format(printf, 2, 3))) void s3_printf(struct byte_buf *out, const char *format, ...);

/* ---- xml.c: the replies have a fixed shape, and the elements that matter have no attributes ---- */

/* Finds the next <name>...</name>, and advances *rest past it. Returns false if there is none. */
bool s3_xml_next(slice *rest, const char *name, slice *content);
/* Writes the text of the first such element, with its entities decoded. Returns false, and writes an empty
 * text, if there is none or it does not fit. */
bool s3_xml_text(slice xml, const char *name, char *out, size_t size);
/* Reports the keys of a ListObjectsV2 reply that begin with `prefix`, without it. `token` gets the
 * continuation token, or an empty text after the last page. Returns false if the reply is incomplete. */
bool s3_xml_listing(slice xml, slice prefix, bucket_key_fn, void *ctx, char token[S3_TOKEN_MAX]);

/* ---- errors.c: `code` is that of the reply's XML, or empty ---- */

/* Returns whether S3 or a source of credentials may accept the same request a moment later. */
bool s3_error_is_transient(unsigned status, const char *code);
/* Returns whether the reply to a conditional write says that the store does not take the condition. */
bool s3_error_rejects_condition(unsigned status, const char *code, slice body);

/* ---- s3.c ---- */

/* Returns whether a host, without a port, is an endpoint of Google Cloud Storage. */
bool s3_host_is_google(const char *host);

/* ---- addresses.c: these do no I/O ---- */

enum s3_service { S3_SERVICE_S3, S3_SERVICE_STS };

/* The comparison ignores letter case. */
bool s3_env_variable_equals(const struct s3_config *, const char *name, const char *value);
/* Writes the service's host name in the configuration's region, which must be set. */
void s3_aws_host(const struct s3_config *, enum s3_service, char host[HTTP_HOST_MAX]);
/* Returns the URL of the EC2 metadata service, or an empty text if the endpoint mode variable is invalid. */
slice s3_instance_metadata_url(const struct s3_config *);

/* ---- credentials.c ---- */

/* Returns a variable of the environment, or an empty text. It is followed by a NUL. */
slice s3_variable(const struct s3_config *, const char *name);
/* Returns the endpoint that the environment gives a service, by its own variable or AWS_ENDPOINT_URL. */
slice s3_endpoint_variable(const struct s3_config *, const char *name);
/* Takes credentials from the first source that is set up. It blocks. After a failure, *is_transient says
 * whether another call may succeed. */
bool s3_credentials_fetch(const struct s3_config *, const atomic_bool *cancelled, struct s3_credentials *,
                          bool *is_transient, struct bucket_error *);
/* Returns whether the container's credentials may be requested from this URL. */
bool s3_container_url_is_safe(const char *url);
/* Parse the three documents that hold credentials. They return false if one lacks a key, or a key is
 * malformed. */
bool s3_credentials_of_json(slice json, struct s3_credentials *);
bool s3_credentials_of_xml(slice xml, struct s3_credentials *);
bool s3_credentials_of_profile(slice file, slice profile, struct s3_credentials *);

#endif
