/* json_edit.h: changes and writes the trees of support/json_lite.h, and formats text of any length. For tests
 * only: the functions abort on malformed JSON and on allocation failure. Single-threaded. */
#ifndef SIM_JSON_EDIT_H
#define SIM_JSON_EDIT_H

#include "store/format/bytes.h"
#include "support/json_lite.h"

/* Loops over the members or elements of a value, which may be NULL. */
/* NOLINTNEXTLINE(bugprone-macro-parentheses): `item` is a name. */
#define JSON_EACH(item, value) for (struct json *item = json_first(value); item != NULL; item = item->next)

static inline struct json *json_first(const struct json *v)
{
    return v == NULL ? NULL : v->first;
}

/* Appends to a buffer, and returns all of its text, which is valid until the buffer changes. */
__attribute__((format(printf, 2, 3))) const char *text_append(struct byte_buf *, const char *fmt, ...);
/* Returns a text that stays valid during the next 15 calls of this function and of json_show. */
__attribute__((format(printf, 1, 2))) const char *text_of(const char *fmt, ...);
/* Returns a value as JSON, with the same lifetime. NULL gives "null". */
const char *json_show(const struct json *);

/* These find a member by a path such as "state.messages". An absent one is NULL, 0, "" or false. */
struct json *json_at(const struct json *, const char *path);
int64_t json_int_at(const struct json *, const char *path);
const char *json_text_at(const struct json *, const char *path);
bool json_true_at(const struct json *, const char *path);
bool json_is_at(const struct json *, const char *path, const char *text);
unsigned json_count(const struct json *);

/* These return a new value, which the caller owns. */
struct json *json_copy(const struct json *);
struct json *json_from_text(slice);

/* Appends a value, which the parent then owns. With a key, it replaces the member of that name. */
void json_put(struct json *parent, const char *key, struct json *value);
/* Does the same with a value that is given as JSON. */
void json_assign(struct json *parent, const char *key, const char *value);
/* Unlinks a member or an element and returns it. The caller owns it. `child` may be NULL. */
struct json *json_detach(struct json *parent, struct json *child);
/* Applies a merge patch (RFC 7386): objects are merged, and null removes a member. */
void json_apply_patch(struct json *object, const struct json *patch);

#endif
