/* Filters of requests to all servers: docs/spec/monitoring-events.md 20.3. */
#include "server/system/system_private.h"

#include "base/letter_case.h"
#include "client/urls.h"
#include "server/config/options.h"

#include <string.h>

struct filter {
    slice name, cluster, host, domain;
    struct codec_json_strings tags;
    bool exact;
};

static const struct codec_json_field rows[] = {
    CODEC_JSON_FIELD(struct filter, name, "server_name", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct filter, cluster, "cluster", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct filter, host, "host", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct filter, exact, "exact_match", CODEC_JSON_T_BOOL, 0),
    CODEC_JSON_FIELD(struct filter, tags, "tags", CODEC_JSON_T_STRINGS, 0),
    CODEC_JSON_FIELD(struct filter, domain, "domain", CODEC_JSON_T_STRING, 0),
};
static const struct codec_json_table table =
    CODEC_JSON_TABLE("server.EventFilterOptions", struct filter, rows);

static bool field_matches(slice wanted, slice have, bool exact)
{
    if (wanted.len == 0)
        return true;
    if (exact)
        return slice_eq(wanted, have);
    return have.len >= wanted.len && memmem(have.ptr, have.len, wanted.ptr, wanted.len) != NULL;
}

static bool has_tag(const struct options *o, slice tag)
{
    for (size_t i = 0; i < o->tags.count; i++) {
        if (text_equal_lower(o->tags.items[i], tag))
            return true;
    }
    return false;
}

bool system_filter_matches(struct system *s, const char *type, slice body, char error[CODEC_JSON_ERROR_MAX])
{
    enum { ROOM = 16384 };
    uint8_t room[ROOM];
    struct codec_arena arena = codec_arena_on(room, sizeof room);
    struct codec_json_options how = {.arena = &arena};
    struct codec_json_error why;
    struct filter f = {.exact = false};
    struct codec_json_table as = table;
    as.name = type;
    const struct client_settings *settings = client_settings(s->config.host);
    const struct options *o = settings->owner;
    struct codec_info cluster = {0};
    client_urls_fill(s->config.host, false, &cluster);
    error[0] = '\0';
    if (body.len == 0)
        return true;
    if (!codec_json_read(&as, &f, body, &how, &why)) {
        codec_json_error_text(&why, body, error);
        return false;
    }
    bool all_tags = true;
    for (size_t i = 0; i < f.tags.count; i++)
        all_tags = all_tags && has_tag(o, f.tags.items[i]);
    return all_tags && field_matches(f.name, settings->info.server_name, f.exact) &&
           field_matches(f.host, o->host, f.exact) && field_matches(f.cluster, cluster.cluster, f.exact) &&
           field_matches(f.domain, o->jetstream.domain, true);
}
