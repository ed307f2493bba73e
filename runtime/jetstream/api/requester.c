#include "jetstream/api/requester.h"

#include "delivery/client_info.h"

#include <stdlib.h>

/* Parses the description into `*info`. Returns the memory that `*info` points into, which the caller frees,
 * or NULL on failure. */
static void *read_info(slice description, struct client_info *info)
{
    /* This size suffices for the worst case, a list of empty strings. */
    size_t size = CLIENT_INFO_ROOM + 16 * description.len;
    void *memory = description.len == 0 ? NULL : malloc(size);
    if (memory == NULL)
        return NULL;
    struct codec_arena arena = codec_arena_on(memory, size);
    struct codec_json_options options = {.arena = &arena};
    struct codec_json_error error;
    *info = (struct client_info){.rtt = 0};
    if (codec_json_read(&client_info_table, info, description, &options, &error))
        return memory;
    free(memory);
    return NULL;
}

bool js_requester_is_client(slice description, bool or_leaf)
{
    struct client_info info;
    void *memory = read_info(description, &info);
    bool client = memory == NULL
                      ? description.len > 0
                      : slice_eq_str(info.kind, "Client") || (or_leaf && slice_eq_str(info.kind, "Leafnode"));
    free(memory);
    return client;
}

void js_requester_checked(slice description, slice account, struct codec_out *out)
{
    struct client_info info;
    void *memory = read_info(description, &info);
    if (memory != NULL && slice_eq(info.account, account) && info.service.len == 0 &&
        !slice_eq_str(info.client_type, "mqtt"))
        codec_out_put(out, info.checked);
    free(memory);
}

void js_requester_write_public(struct codec_json_writer *w, slice description)
{
    struct client_info info;
    void *memory = read_info(description, &info);
    if (memory == NULL) {
        codec_json_null(w);
        return;
    }
    info.jwt = info.checked = SLICE_EMPTY;
    info.joining = false;
    info.alternates = (struct codec_json_strings){0};
    codec_json_write(w, &client_info_table, &info);
    free(memory);
}
