/* Finds the records of objects, and computes their digests. */
#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/object/object_private.h"

#include <midge/base64.h>
#include <openssl/evp.h>

static slice base64_url(slice bytes)
{
    size_t size = codec_base64_size(bytes.len, CODEC_BASE64_URL);
    uint8_t *text = cli_alloc(size);
    codec_base64_encode(bytes, CODEC_BASE64_URL, text);
    return slice_make(text, size);
}

/* Returns the name in Latin-1, or an empty slice if it has other characters. */
static slice in_latin1(slice name)
{
    struct codec_out out = cli_buffer();
    for (size_t i = 0; i < name.len; i++) {
        unsigned c = name.ptr[i];
        if (c >= 0x80 && ((c & 0xfe) != 0xc2 || ++i == name.len))
            return SLICE_EMPTY;
        codec_out_byte(&out, (char)(c < 0x80 ? c : (c & 3) << 6 | (name.ptr[i] & 0x3fU)));
    }
    return codec_out_slice(&out);
}

static slice last_message_on_subject(const char *bucket, slice subject)
{
    slice reply = api_try(cli_format("STREAM.MSG.GET.%s", bucket_stream(BUCKET_OBJECTS, bucket)),
                          json_set(SLICE_LIT("{}"), "last_by_subj", json_of_text(subject)));
    return api_error(reply) == API_NO_MESSAGE
               ? SLICE_EMPTY
               : json_get(api_check(reply, cli_format("bucket %s", bucket)), "message");
}

/* nats.js encodes a name as Latin-1, and nats.go as UTF-8. An object of nats.js keeps its subject. */
slice object_record_subject(const char *bucket, slice name)
{
    if (name.len == 0)
        cli_fail(CLI_USAGE, "an object's name must not be empty");
    slice latin1 = in_latin1(name), usual = cli_format("$O.%s.M.%.*s", bucket, CLI_S(base64_url(name))),
          other = cli_format("$O.%s.M.%.*s", bucket, CLI_S(base64_url(latin1)));
    if (latin1.len == 0 || latin1.len == name.len)
        return usual;
    return json_get_int(last_message_on_subject(bucket, other), "seq") >
                   json_get_int(last_message_on_subject(bucket, usual), "seq")
               ? other
               : usual;
}

slice object_chunk_subject(const char *bucket, slice record)
{
    const char *nuid = cli_str(json_get_text(record, "nuid"));
    if (!name_is_token(nuid))
        cli_fail(CLI_FAILED, "the record of %s > %.*s is damaged: it has no valid nuid", bucket,
                 CLI_S(json_get_text(record, "name")));
    return cli_format("$O.%s.C.%s", bucket, nuid);
}

slice object_find(const char *bucket, slice name)
{
    slice message = last_message_on_subject(bucket, object_record_subject(bucket, name)),
          record = json_get_bytes(message, "data");
    return message.len == 0 || json_get_bool(record, "deleted")
               ? SLICE_EMPTY
               : json_set(record, "mtime", json_get(message, "time"));
}

slice object_find_or_fail(const char *bucket, slice name)
{
    slice record = object_find(bucket, name);
    if (record.len == 0)
        cli_fail(CLI_NOT_FOUND, "bucket %s has no object %.*s", bucket, CLI_S(name));
    return record;
}

void object_purge(const char *bucket, slice record)
{
    if (name_is_token(cli_str(json_get_text(record, "nuid")))) /* A link has no chunks. */
        bucket_call(BUCKET_OBJECTS, bucket, "PURGE",
                    json_set(SLICE_LIT("{}"), "filter", json_of_text(object_chunk_subject(bucket, record))));
}

static EVP_MD_CTX *digest;

static void check(bool ok)
{
    if (!ok)
        cli_fail(CLI_FAILED, "cannot compute a SHA-256 digest");
}

void object_digest_begin(void)
{
    digest = EVP_MD_CTX_new();
    check(digest != NULL && EVP_DigestInit_ex(digest, EVP_sha256(), NULL) == 1);
}

void object_digest_add(slice bytes)
{
    check(EVP_DigestUpdate(digest, slice_ptr(bytes), bytes.len) == 1);
}

slice object_digest_end(void)
{
    uint8_t sum[EVP_MAX_MD_SIZE];
    unsigned len = 0;
    check(EVP_DigestFinal_ex(digest, sum, &len) == 1);
    EVP_MD_CTX_free(digest);
    digest = NULL;
    return cli_format("SHA-256=%.*s", CLI_S(base64_url(slice_make(sum, len))));
}
