#include "base/json_alloc.h"

#include <stdlib.h>

/* Bounds on the memory for a document, relative to its text. The factor is large because an array of "{},"
 * makes a struct out of three bytes. */
enum { ROOM_LEAST = 512, ROOM_PER_BYTE = 128 };

/* Retries with a doubled arena until the document fits. Each attempt overwrites exactly the members that the
 * previous attempt has set. */
void *json_read_alloc(const struct codec_json_table *table, void *into, slice json,
                      struct codec_json_options options, struct codec_json_error *error)
{
    /* With a size_t of 32 bits, this bound would wrap around at 32 MiB of JSON. */
    const uint64_t most = ROOM_LEAST + ROOM_PER_BYTE * (uint64_t)json.len;
    size_t room = ROOM_LEAST + 2 * json.len;
    *error = (struct codec_json_error){.kind = CODEC_JSON_E_ROOM};
    for (; error->kind == CODEC_JSON_E_ROOM && room <= most; room *= 2) {
        void *block = malloc(room);
        if (block == NULL)
            return NULL;
        struct codec_arena arena = codec_arena_on(block, room);
        options.arena = &arena;
        if (codec_json_read(table, into, json, &options, error))
            return block;
        free(block);
    }
    return NULL;
}
