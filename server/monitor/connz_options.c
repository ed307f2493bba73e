#include "server/monitor/connz_private.h"

#include "codec/bytes.h"
#include <stdio.h>

#define ROW(member, key, type) CODEC_JSON_FIELD(struct connz_options, member, key, type, 0)

static const struct codec_json_field rows[] = {
    ROW(sort, "sort", CODEC_JSON_T_STRING),
    ROW(auth, "auth", CODEC_JSON_T_BOOL),
    ROW(subs, "subscriptions", CODEC_JSON_T_BOOL),
    ROW(subs_detail, "subscriptions_detail", CODEC_JSON_T_BOOL),
    ROW(offset, "offset", CODEC_JSON_T_INT),
    ROW(limit, "limit", CODEC_JSON_T_INT),
    ROW(cid, "cid", CODEC_JSON_T_UINT),
    ROW(mqtt_client, "mqtt_client", CODEC_JSON_T_STRING),
    ROW(state, "state", CODEC_JSON_T_INT),
    ROW(user, "user", CODEC_JSON_T_STRING),
    ROW(account, "acc", CODEC_JSON_T_STRING),
    ROW(filter_subject, "filter_subject", CODEC_JSON_T_STRING),
};
static const struct codec_json_table table =
    CODEC_JSON_TABLE("server.ConnzEventOptions", struct connz_options, rows);

static int64_t read_state(struct query *q)
{
    slice s = query_string(q, "state");
    if (s.len == 0 || bytes_equal_folded(s, SLICE_LIT("open")))
        return CONNZ_OPEN;
    if (bytes_equal_folded(s, SLICE_LIT("closed")))
        return CONNZ_CLOSED;
    if (!bytes_equal_folded(s, SLICE_LIT("any")) && !bytes_equal_folded(s, SLICE_LIT("all")))
        query_fail(q, "Error decoding state for ", s);
    return CONNZ_ALL;
}

static void read_query(struct query *q, void *into)
{
    struct connz_options *o = into;
    o->sort = query_string(q, "sort");
    o->auth = query_bool(q, "auth");
    o->subs = query_subs(q, &o->subs_detail);
    o->offset = query_int(q, "offset");
    o->limit = query_int(q, "limit");
    o->cid = query_uint(q, "cid");
    o->state = read_state(q);
    o->user = query_string(q, "user");
    o->account = query_string(q, "acc");
    o->mqtt_client = query_string(q, "mqtt_client");
}

const struct view_option_parser connz_options = {.table = &table, .query = read_query};

/* Sets o->order from o->sort. Returns false if the name is unknown. */
static bool find_order(struct connz_options *o)
{
    static const struct {
        const char *name;
        enum connz_sort order;
    } orders[] = {
        {"", CONNZ_BY_CID},
        {"cid", CONNZ_BY_CID},
        {"start", CONNZ_BY_CID}, /* An earlier connection has a lower cid. */
        {"subs", CONNZ_BY_SUBS},
        {"pending", CONNZ_BY_PENDING},
        {"msgs_to", CONNZ_BY_MSGS_TO},
        {"msgs_from", CONNZ_BY_MSGS_FROM},
        {"bytes_to", CONNZ_BY_BYTES_TO},
        {"bytes_from", CONNZ_BY_BYTES_FROM},
        {"last", CONNZ_BY_LAST},
        {"idle", CONNZ_BY_IDLE},
        {"uptime", CONNZ_BY_UPTIME},
        {"rtt", CONNZ_BY_RTT},
        {"stop", CONNZ_BY_STOP},
        {"reason", CONNZ_BY_REASON},
    };
    for (size_t i = 0; i < countof(orders); i++) {
        if (slice_eq_str(o->sort, orders[i].name)) {
            o->order = orders[i].order;
            return true;
        }
    }
    return false;
}

bool connz_validate(struct connz_options *o, char error[QUERY_ERROR_MAX])
{
    static const char closed_only[] = "sort by %s only valid on closed connections";
    error[0] = '\0';
    if (!find_order(o))
        snprintf(error, QUERY_ERROR_MAX, "invalid sorting option: %.*s", LOG_SLICE(o->sort));
    else if (o->order == CONNZ_BY_STOP && o->state != CONNZ_CLOSED)
        snprintf(error, QUERY_ERROR_MAX, closed_only, "stop");
    else if (o->order == CONNZ_BY_REASON && o->state != CONNZ_CLOSED)
        snprintf(error, QUERY_ERROR_MAX, closed_only, "reason");
    if (slice_eq_str(o->filter_subject, ">"))
        o->filter_subject = SLICE_EMPTY;
    if (error[0] == '\0' && o->filter_subject.len > 0 && o->account.len == 0)
        snprintf(error, QUERY_ERROR_MAX, "filter by subject only valid with account filtering");
    o->offset = o->offset < 0 ? 0 : o->offset;
    o->limit = o->cid > 0 ? 1 : o->limit <= 0 ? 1024 : o->limit;
    return error[0] == '\0';
}
