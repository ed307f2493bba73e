#include "server/commands/store/config.h"

#include "base/must.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/config/stream_store.h"

#include <stdio.h>
#include <stdlib.h>

static bool has_unknown_word(const struct codec_json_field *row, slice json)
{
    const struct codec_json_table alone = {stream_config_table.name, row, 1, stream_config_table.size};
    struct stream_config c = {0};
    struct js_failure f;
    bool unknown = row->empty == js_enum_field_empty && !js_document_read(&alone, &c, json, false, &f);
    stream_config_free(&c);
    return unknown;
}

bool config_read(slice json, struct stream_config *c, char why[CODEC_JSON_ERROR_MAX])
{
    struct codec_json_field *rows = must_calloc(stream_config_table.count, sizeof *rows);
    struct codec_json_table table = {"server.FileStreamInfo", rows, 0, stream_config_table.size};
    struct js_failure f = {};
    *c = (struct stream_config){0};
    for (size_t i = 0; i < stream_config_table.count; i++) {
        if (!has_unknown_word(&stream_config_table.fields[i], json))
            rows[table.count++] = stream_config_table.fields[i];
    }
    bool ok = js_document_read(&table, c, json, false, &f);
    free(rows);
    if (c->name.len == 0)
        snprintf(why, CODEC_JSON_ERROR_MAX, "%.*s", CODEC_JSON_ERROR_MAX - 1, ok ? "it has no name" : f.text);
    return c->name.len > 0;
}

struct file_store_options config_options(const struct stream_config *c, bool encrypted)
{
    return (struct file_store_options){.name = c->name,
                                       .limits = stream_limits(c),
                                       .block_size = stream_block_size(c, 0, encrypted),
                                       .first_seq = c->first_seq,
                                       .compress = c->compression == COMPRESSION_S2,
                                       .track_subjects = true,
                                       .has_peers = c->num_replicas > 1,
                                       .allow_schedules = c->allow_msg_schedules};
}
