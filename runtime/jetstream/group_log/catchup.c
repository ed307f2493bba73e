/* The request and the subjects that both sides of a catch-up use. */
#include "jetstream/group_log/catchup_private.h"

#include <midge/json.h>
#include <stdio.h>
#include <stdlib.h>

static const struct codec_json_field fields[] = {
    CODEC_JSON_FIELD(struct catchup_request, peer, "peer", CODEC_JSON_T_STRING, CODEC_JSON_OMIT_EMPTY),
    CODEC_JSON_FIELD(struct catchup_request, deletes, "midge_deletes", CODEC_JSON_T_BOOL,
                     CODEC_JSON_OMIT_EMPTY),
    CODEC_JSON_FIELD(struct catchup_request, ids, "midge_ids", CODEC_JSON_T_BOOL, CODEC_JSON_OMIT_EMPTY),
    CODEC_JSON_FIELD(struct catchup_request, first, "first_seq", CODEC_JSON_T_UINT, 0),
    CODEC_JSON_FIELD(struct catchup_request, last, "last_seq", CODEC_JSON_T_UINT, 0),
    CODEC_JSON_FIELD(struct catchup_request, ranges, "delete_ranges", CODEC_JSON_T_BOOL, 0),
    CODEC_JSON_FIELD(struct catchup_request, min_applied, "min_applied", CODEC_JSON_T_UINT, 0),
};
static const struct codec_json_table table =
    CODEC_JSON_TABLE("server.streamSyncRequest", struct catchup_request, fields);

#define REQUEST_MAX 4096

void catchup_put_request(struct byte_buf *b, const struct catchup_request *r)
{
    uint8_t text[REQUEST_MAX];
    struct codec_out out = codec_out_on(text, sizeof text);
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_write(&w, &table, r);
    buf_bytes(b, text, codec_out_ok(&out) ? out.len : 0);
}

enum entry_rc catchup_read_request(slice body, struct entry_scratch *room, struct catchup_request *r)
{
    struct codec_json_error error;
    size_t size = 64 + 3 * body.len;
    *r = (struct catchup_request){0};
    room->bytes.len = 0;
    if (body.len > REQUEST_MAX)
        return ENTRY_BAD;
    struct codec_arena arena = codec_arena_on(buf_room(&room->bytes, size), size);
    const struct codec_json_options options = {.arena = &arena};
    if (arena.ptr == NULL)
        return ENTRY_NO_MEMORY;
    bool good = codec_json_read(&table, r, body, &options, &error) && r->first > 0 && r->last >= r->first &&
                r->last <= STORE_SEQUENCE_MAX;
    return good ? ENTRY_OK : ENTRY_BAD;
}

void catchup_subject(const struct catchup_link *link, const char *prefix, const char *suffix,
                     char out[CATCHUP_SUBJECT_MAX])
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    uint8_t bytes[CATCHUP_NAME];
    char name[CATCHUP_NAME + 1] = {0};
    link->random(link->ctx, bytes, sizeof bytes);
    for (size_t i = 0; i < CATCHUP_NAME; i++)
        name[i] = digits[bytes[i] % (sizeof digits - 1)];
    snprintf(out, CATCHUP_SUBJECT_MAX, "%s%s%s", prefix, name, suffix);
}
