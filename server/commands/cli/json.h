/* json.h: reads and edits the JSON of API requests and replies as text, so that members which this program
 * does not know survive an edit. A `path` is a list of keys with dots between them, such as "state.messages".
 *
 * Text that is not JSON has no members. Results point into the input, or live in the current scope (cli.h).
 */
#ifndef SERVER_CLI_JSON_H
#define SERVER_CLI_JSON_H

#include "server/commands/cli/cli.h"

#include <midge/json.h>

/* Iterates over the members of an object or the elements of an array. */
struct json_walk {
    struct codec_json parser;
    bool open;
    slice key;   /* decoded; empty in an array */
    slice value; /* JSON */
};

struct json_walk json_walk_of(slice container);
bool json_next(struct json_walk *w);
size_t json_item_count(slice container);

bool json_is_object(slice text);
/* Returns the object in a file of at most `most` bytes. Otherwise it fails with `code` and the fault's
 * position. */
slice json_read_file(const char *path, size_t most, enum cli_exit code);
/* Returns the JSON of a member, or an empty slice if it is absent or null. An empty path names `json` itself.
 */
slice json_get(slice json, const char *path);
/* Like json_get, for one key, which may contain dots. */
slice json_get_key(slice object, slice key);
/* These return an empty text, 0 or false for a member that is absent or has another type. */
slice json_get_text(slice json, const char *path);
int64_t json_get_int(slice json, const char *path);
int64_t json_get_time(slice json, const char *path); /* ns since 1970, or 0 for an earlier time */
bool json_get_bool(slice json, const char *path);
slice json_get_bytes(slice json, const char *path); /* from base64 */
/* Returns the strings of an array, with a comma and a blank between them. */
slice json_get_list(slice json, const char *path);
/* Returns the keys of the object's members that are true, with a comma and a blank between them. */
slice json_true_members(slice object);

/* Return a copy of the object in which the member has the JSON `value`. An empty value removes the member.
 * Here a path has at most two keys, and the second may contain dots. */
slice json_set(slice object, const char *path, slice value);
slice json_set_key(slice object, slice key, slice value);
/* Returns a copy of the array, or of [] for an empty slice, with one more element. In a loop use a json_list
 * instead, because each copy stays allocated until the scope ends. */
slice json_push(slice array, slice value);
/* Returns a copy of the object in which the members of `changes` replace its own. */
slice json_merge(slice object, slice changes);

/* Builds an array or an object in linear time and memory. */
struct json_list {
    struct codec_out text;
    size_t count;
};

struct json_list json_list_new(void);
void json_list_add(struct json_list *, slice value);
/* Adds a member. The caller makes sure that its key is new. */
void json_list_put(struct json_list *, slice key, slice value);
/* Return the array of the elements, or the object of the members. */
slice json_list_end(const struct json_list *);
slice json_list_end_object(const struct json_list *);

/* The members of an object, sorted for many lookups. */
struct json_index {
    struct json_member {
        slice key, value;
    } *members;
    size_t count;
};

struct json_index json_index_of(slice object);
/* Returns the same as json_get_key. */
slice json_index_get(const struct json_index *, slice key);

slice json_of_text(slice text);
slice json_of_bytes(slice bytes); /* as base64 */
slice json_of_int(int64_t n);
/* Returns the time that lies `from_now` ns in the future. */
slice json_of_time(int64_t from_now);

/* Returns the value with this indentation, or on one line for 0. */
slice json_format(slice json, uint8_t indent);
/* Prints the value indented, and a newline. */
void json_print(slice json);

#endif
