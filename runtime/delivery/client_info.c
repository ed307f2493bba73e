#include "delivery/client_info.h"

#include <midge/headers.h>

#define ROW(member, key, kind) CODEC_JSON_FIELD(struct client_info, member, key, kind, CODEC_JSON_OMIT_EMPTY)
#define TEXT(member, key)      ROW(member, key, CODEC_JSON_T_STRING)

static const struct codec_json_field fields[] = {
    TEXT(start, "start"),
    TEXT(host, "host"),
    ROW(id, "id", CODEC_JSON_T_UINT),
    TEXT(account, "acc"),
    TEXT(service, "svc"),
    TEXT(user, "user"),
    TEXT(name, "name"),
    TEXT(lang, "lang"),
    TEXT(version, "ver"),
    ROW(rtt, "rtt", CODEC_JSON_T_INT),
    TEXT(server, "server"),
    TEXT(cluster, "cluster"),
    ROW(alternates, "alts", CODEC_JSON_T_STRINGS),
    TEXT(stop, "stop"),
    TEXT(jwt, "jwt"),
    TEXT(issuer_key, "issuer_key"),
    TEXT(name_tag, "name_tag"),
    ROW(tags, "tags", CODEC_JSON_T_STRINGS),
    TEXT(kind, "kind"),
    TEXT(client_type, "client_type"),
    TEXT(client_id, "client_id"),
    TEXT(nonce, "nonce"),
    TEXT(reply, "reply"),
    TEXT(checked, "midge_checked"),
    ROW(joining, "midge_joining", CODEC_JSON_T_BOOL),
};

const struct codec_json_table client_info_table =
    CODEC_JSON_TABLE("server.ClientInfo", struct client_info, fields);

/* The fields that decide where a request goes and what it may do. A client cannot choose their size. */
static const struct codec_json_field essential_fields[] = {
    ROW(id, "id", CODEC_JSON_T_UINT),
    TEXT(account, "acc"),
    TEXT(service, "svc"),
    TEXT(user, "user"),
    TEXT(server, "server"),
    TEXT(cluster, "cluster"),
    ROW(alternates, "alts", CODEC_JSON_T_STRINGS),
    TEXT(kind, "kind"),
    TEXT(client_type, "client_type"),
    TEXT(reply, "reply"),
    TEXT(checked, "midge_checked"),
    ROW(joining, "midge_joining", CODEC_JSON_T_BOOL),
};
static const struct codec_json_table essential_table =
    CODEC_JSON_TABLE("server.ClientInfo", struct client_info, essential_fields);

static bool parse_with(const struct codec_json_table *table, slice json, struct client_info *info,
                       uint8_t room[CLIENT_INFO_ROOM])
{
    struct codec_arena arena = codec_arena_on(room, CLIENT_INFO_ROOM);
    const struct codec_json_options options = {.arena = &arena, .borrow = true};
    struct codec_json_error error;
    return codec_json_read(table, info, json, &options, &error);
}

bool client_info_parse(slice json, struct client_info *info, uint8_t room[CLIENT_INFO_ROOM])
{
    const struct client_info defaults = *info;
    if (parse_with(&client_info_table, json, info, room))
        return true;
    *info = defaults;
    return parse_with(&essential_table, json, info, room);
}

bool client_info_read(slice hdr, struct client_info *info, uint8_t room[CLIENT_INFO_ROOM])
{
    slice value;
    *info = (struct client_info){.rtt = 0};
    return codec_headers_get_unchecked(hdr, SLICE_LIT(CLIENT_INFO_HEADER), &value) &&
           client_info_parse(value, info, room);
}
