/* document.h: a JSON text as a tree, for tokens, key sets and discovery documents.
 *
 * Unlike the codec's typed reader, it compares names exactly, as the JOSE standards require. Of repeated
 * names the last one counts. The functions are pure and do not recurse. A tree lives as long as its arena and
 * its text, and takes at most 40 times the size of the text. */
#ifndef ACCOUNT_OIDC_DOCUMENT_H
#define ACCOUNT_OIDC_DOCUMENT_H

#include "base/arena.h"

#include <midge/json.h>

struct oidc_value {
    enum codec_json_event kind; /* OBJECT, ARRAY, STRING, NUMBER, TRUE, FALSE or NULL */
    slice name;                 /* The member's name, if the value is in an object. */
    slice text;                 /* a string decoded, any other scalar as it is written */
    struct oidc_value *parent, *first, *last, *next;
};

/* Returns NULL if the text is not one JSON object, and on allocation failure, which arena_failed shows. */
const struct oidc_value *oidc_document_read(slice json, struct arena *arena);

/* Returns the member, or NULL if there is none, or if `object` is NULL or no object. */
const struct oidc_value *oidc_member(const struct oidc_value *object, slice name);
/* Returns the member's text if it is a string, and otherwise an empty slice. */
slice oidc_string(const struct oidc_value *object, const char *name);

/* Walk over the elements of an array, or over any other value as if it were the only element. They return
 * NULL at the end. */
static inline const struct oidc_value *oidc_first(const struct oidc_value *v)
{
    return v != NULL && v->kind == CODEC_JSON_ARRAY ? v->first : v;
}

static inline const struct oidc_value *oidc_next(const struct oidc_value *v, const struct oidc_value *element)
{
    return element == v ? NULL : element->next;
}

/* Decodes base64url without padding, white space or stray bits. Returns false for any other text, and on
 * allocation failure. */
bool oidc_decode(slice text, struct arena *arena, slice *bytes);

/* Quotes the beginning of an untrusted text for a message. Use it as oidc_quote(text).text. */
struct oidc_quoted {
    char text[128];
};
struct oidc_quoted oidc_quote(slice text);

#endif
