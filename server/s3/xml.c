/* Picks elements out of the replies of S3 and STS. It allocates nothing, and knows no DTD. */
#include "base/array.h"
#include "server/s3/s3_private.h"

#include <strings.h>

enum { TAG_MAX = 48, REFERENCE_MAX = 8, S3_OBJECT_KEY_MAX = 1025 };

/* Advances *rest past the tag, and returns where the tag began, or NULL. */
static const uint8_t *pass_tag(slice *rest, const char *slash, const char *name)
{
    char tag[TAG_MAX];
    size_t len = (size_t)snprintf(tag, sizeof tag, "<%s%s>", slash, name);
    const uint8_t *at = memmem(slice_ptr(*rest), rest->len, tag, len);
    if (at != NULL)
        *rest = slice_from(*rest, (size_t)(at - rest->ptr) + len);
    return at;
}

bool s3_xml_next(slice *rest, const char *name, slice *content)
{
    if (pass_tag(rest, "", name) == NULL)
        return false;
    const uint8_t *start = rest->ptr, *end = pass_tag(rest, "/", name);
    if (end != NULL)
        *content = slice_make(start, (size_t)(end - start));
    return end != NULL;
}

/* Takes one character off a text that is not empty. A reference beyond ASCII becomes "?". */
static char take_character(slice *text)
{
    static const char *const names[] = {"&amp", "&lt", "&gt", "&quot", "&apos"};
    assert(text->ptr != NULL);
    char name[REFERENCE_MAX + 1] = "", first = (char)text->ptr[0];
    const uint8_t *end = first == '&' ? memchr(text->ptr, ';', slice_first(*text, REFERENCE_MAX).len) : NULL;
    size_t len = end != NULL ? (size_t)(end - text->ptr) : 0;
    memcpy(name, text->ptr, len);
    *text = slice_from(*text, len + 1);
    if (end == NULL)
        return first;
    for (size_t i = 0; i < countof(names); i++) {
        if (strcmp(name, names[i]) == 0)
            return "&<>\"'"[i];
    }
    long code = name[1] != '#' ? 0 : name[2] == 'x' ? strtol(name + 3, NULL, 16) : strtol(name + 2, NULL, 10);
    return (char)(code > 0 && code < 0x80 ? code : '?');
}

bool s3_xml_text(slice xml, const char *name, char *out, size_t size)
{
    slice text = SLICE_EMPTY;
    size_t len = 0;
    bool found = s3_xml_next(&xml, name, &text);
    while (text.len > 0 && len + 1 < size)
        out[len++] = take_character(&text);
    out[text.len == 0 ? len : 0] = '\0';
    return found && text.len == 0;
}

bool s3_xml_listing(slice xml, slice prefix, bucket_key_fn fn, void *ctx, char token[S3_TOKEN_MAX])
{
    char key[S3_OBJECT_KEY_MAX], size[24], truncated[8];
    slice rest = xml, item;
    if (pass_tag(&rest, "/", "ListBucketResult") == NULL ||
        !s3_xml_text(xml, "IsTruncated", truncated, sizeof truncated))
        return false;
    for (rest = xml; s3_xml_next(&rest, "Contents", &item);) {
        if (!s3_xml_text(item, "Key", key, sizeof key) || !s3_xml_text(item, "Size", size, sizeof size))
            return false;
        if (slice_starts(slice_str(key), prefix) && strlen(key) - prefix.len < BUCKET_KEY_MAX)
            fn(ctx, key + prefix.len, strtoull(size, NULL, 10));
    }
    token[0] = '\0';
    return strcasecmp(truncated, "false") == 0 ||
           (s3_xml_text(xml, "NextContinuationToken", token, S3_TOKEN_MAX) && token[0] != '\0');
}
