/* json_alloc.h: reads a JSON document whose strings may have any length and any escape.
 *
 * codec_json_read needs an arena for each string that has an escape or is not ASCII, even if it may borrow
 * the others. Use this function for every document that can hold a name, unless its arena is known to be
 * large enough. Any thread may call it. */
#ifndef BASE_JSON_ALLOC_H
#define BASE_JSON_ALLOC_H

#include <midge/json.h>

/* Does what codec_json_read does with these options, whose arena it supplies. Returns the memory of the
 * strings and arrays, which the caller frees, or NULL with the reason in `error`. A failed allocation gives
 * CODEC_JSON_E_ROOM. */
void *json_read_alloc(const struct codec_json_table *table, void *into, slice json,
                      struct codec_json_options options, struct codec_json_error *error);

#endif
