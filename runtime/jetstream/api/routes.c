/* The table of API endpoints, by subject. */
#include "jetstream/api/api_private.h"
#include <midge/subject.h>

/* JSON members that appear even in error replies. */
#define PAGED    "\"total\":0,\"offset\":0,\"limit\":0"
#define UNPAUSED "\"paused\":false,\"pause_until\":\"0001-01-01T00:00:00Z\""

/* A TASK endpoint replies when its task is done, a NOW endpoint at once, and a LIST endpoint when all its
 * tasks are done. `stream` and `consumer` are the positions of those names in the subject. */
#define TASK(asked, pattern, type, zeros, stream, consumer, name) \
    {pattern, type, zeros, JS_SCOPE_##asked, stream, consumer, start_##name, finish_##name, NULL}
#define NOW(asked, pattern, type, zeros, stream, name) \
    {pattern, type, zeros, JS_SCOPE_##asked, stream, 0, start_##name, NULL, NULL}
#define LIST(pattern, type, zeros, stream, name, gather) \
    {pattern, type, zeros, JS_SCOPE_META, stream, 0, start_##name, finish_##name, gather}
/* An endpoint that needs a cluster and replies only with success or an error. */
#define CLUSTER(asked, pattern, type, stream, consumer, name) \
    {pattern, type, "", JS_SCOPE_##asked, stream, consumer, start_##name, finish_with_success, NULL}
/* The endpoints that move a stream, whose account and name are in the subject. A Go meta leader leaves the
 * subject of a move in the assignment, and the stream's leader then replies as to an update. */
#define MOVES                                                                                  \
    {"ACCOUNT.STREAM.MOVE.*.*", "stream_update_response", "",  JS_SCOPE_SYSTEM, 7, 0,          \
     start_account_move,        finish_stream_update,     NULL},                               \
        CLUSTER(SYSTEM, "ACCOUNT.STREAM.CANCEL_MOVE.*.*", "stream_cancel_move_response", 7, 0, \
                account_cancel_move)
#define SILENT(pattern) {pattern, "", "", JS_SCOPE_SYSTEM, 0, 0, NULL, NULL, NULL}

/* clang-format off */
static const struct route routes[] = {
    NOW(META, "INFO", "account_info_response", "", 0, account_info),
    TASK(META, "STREAM.CREATE.*", "stream_create_response", "", 5, 0, stream_create),
    TASK(META, "STREAM.UPDATE.*", "stream_update_response", "", 5, 0, stream_update),
    NOW(META, "STREAM.NAMES", "stream_names_response", PAGED ",\"streams\":null", 0, stream_names),
    LIST("STREAM.LIST", "stream_list_response", PAGED ",\"streams\":[]", 0, stream_list, gather_stream),
    TASK(STREAM_INFO, "STREAM.INFO.*", "stream_info_response", PAGED, 5, 0, stream_info),
    TASK(META, "STREAM.DELETE.*", "stream_delete_response", "", 5, 0, stream_delete),
    TASK(STREAM, "STREAM.PURGE.*", "stream_purge_response", "\"purged\":0", 5, 0, stream_purge),
    TASK(STREAM, "STREAM.SNAPSHOT.*", "stream_snapshot_response", "", 5, 0, stream_snapshot),
    TASK(META, "STREAM.RESTORE.*", "stream_restore_response", "\"deliver_subject\":\"\"", 5, 0, stream_restore),
    TASK(STREAM, "STREAM.MSG.GET.*", "stream_msg_get_response", "", 6, 0, msg_get),
    TASK(STREAM, "STREAM.MSG.DELETE.*", "stream_msg_delete_response", "", 6, 0, msg_delete),
    TASK(LATER, "CONSUMER.CREATE.*", "consumer_create_response", "", 5, 0, consumer_create),
    TASK(LATER, "CONSUMER.CREATE.*.>", "consumer_create_response", "", 5, 6, consumer_create),
    TASK(LATER, "CONSUMER.DURABLE.CREATE.*.*", "consumer_create_response", "", 6, 7, consumer_create),
    NOW(META, "CONSUMER.NAMES.*", "consumer_names_response", PAGED ",\"consumers\":[]", 5, consumer_names),
    LIST("CONSUMER.LIST.*", "consumer_list_response", PAGED ",\"consumers\":[]", 5, consumer_list, gather_consumer),
    TASK(CONSUMER_INFO, "CONSUMER.INFO.*.*", "consumer_info_response", "", 5, 6, consumer_info),
    {"CONSUMER.DELETE.*.*", "consumer_delete_response", "", JS_SCOPE_META, 5, 6, start_consumer_delete, finish_with_success, NULL},
    TASK(META, "CONSUMER.PAUSE.*.*", "consumer_pause_response", UNPAUSED, 5, 6, consumer_pause),
    TASK(CONSUMER, "CONSUMER.UNPIN.*.*", "consumer_unpin_response", "", 5, 6, consumer_unpin),
    {"CONSUMER.REDRIVE.*.*", "consumer_redrive_response", "", JS_SCOPE_CONSUMER, 5, 6, start_consumer_redrive, finish_with_success, NULL},
    {"CONSUMER.RELEASE.*.*", "consumer_release_response", "", JS_SCOPE_CONSUMER, 5, 6, start_consumer_redrive, finish_with_success, NULL},
    CLUSTER(META, "STREAM.PEER.REMOVE.*", "stream_remove_peer_response", 6, 0, replace_peer),
    CLUSTER(META, "STREAM.PEER.EVACUATE.*", "stream_evacuate_peer_response", 6, 0, evacuate_peer),
    {"STREAM.CANCEL_MOVE.*", "stream_cancel_move_response", "", JS_SCOPE_META, 5, 0, start_cancel_move, finish_stream_update, NULL},
    /* As with STREAM.INFO, each member of a group without a leader handles this request. */
    CLUSTER(STREAM_INFO, "STREAM.BEGIN_AGAIN.*", "stream_begin_again_response", 5, 0, begin_again),
    CLUSTER(STREAM, "STREAM.LEADER.STEPDOWN.*", "stream_leader_stepdown_response", 6, 0, step_down),
    CLUSTER(CONSUMER, "CONSUMER.LEADER.STEPDOWN.*.*", "consumer_leader_stepdown_response", 6, 7, step_down),
    CLUSTER(META, "CONSUMER.PEER.REMOVE.*.*", "consumer_remove_peer_response", 6, 7, replace_peer),
    CLUSTER(META, "CONSUMER.PEER.EVACUATE.*.*", "consumer_evacuate_peer_response", 6, 7, evacuate_peer),
    MOVES, /* These move a stream of the requester's own account. */
};

/* The endpoints of the system account, which has no JetStream of its own. */
static const struct route system_routes[] = {
    TASK(SYSTEM, "ACCOUNT.PURGE.*", "account_purge_response", "", 0, 0, account_purge),
    MOVES,
    CLUSTER(SYSTEM, "META.LEADER.STEPDOWN", "meta_leader_stepdown_response", 0, 0, meta_step_down),
    SILENT("META.RESCUE"), /* Each server replies for itself, in clustered_system.c. */
    CLUSTER(SYSTEM, "SERVER.REMOVE", "meta_server_remove_response", 0, 0, server_remove),
    CLUSTER(SYSTEM, "SERVER.EVACUATE", "meta_server_evacuate_response", 0, 0, server_evacuate),
    SILENT("ACCOUNT.PURGE.*.>"),
    NOW(META, "INFO", "account_info_response", "", 0, account_info),
    NOW(LATER, ">", "system_response", "", 0, nothing),
};
/* clang-format on */

const struct route *js_route_find(slice subject, bool of_system)
{
    const struct route *list = of_system ? system_routes : routes;
    size_t count = of_system ? countof(system_routes) : countof(routes);
    if (!slice_starts(subject, JS_API_PREFIX))
        return NULL;
    slice rest = slice_from(subject, JS_API_PREFIX.len);
    for (size_t i = 0; i < count; i++) {
        if (codec_subject_matches(slice_str(list[i].pattern), rest))
            return list[i].start == NULL ? NULL : &list[i];
    }
    return NULL;
}

const struct route *js_route_at(size_t index)
{
    if (index < countof(routes))
        return &routes[index];
    return index - countof(routes) < countof(system_routes) ? &system_routes[index - countof(routes)] : NULL;
}
