#include "mqtt/hooks.h"

#include "mqtt/delivery/capture_request.h"
#include "mqtt/delivery/copy.h"
#include "mqtt/delivery/forward.h"
#include "mqtt/delivery/sealed.h"
#include "mqtt/leaf/leaf.h"
#include "mqtt/node/node.h"
#include "mqtt/queues/wire.h"
#include "mqtt/stream/stream.h"

const struct mqtt_hooks mqtt_hooks = {
    .delivery = {.send = mqtt_copy_send,
                 .receive = mqtt_extract_puback_request,
                 .is_followed = mqtt_forwards_to_account,
                 .copy_crosses_stream = mqtt_copy_can_cross_stream_import,
                 .copy_crosses_service = mqtt_copy_crosses_service_import,
                 .sealed_token = import_get_sealed_reply_token,
                 .note_response = import_tell_mqtt_msgs_of_response},
    .leaf = {.put_site = leaf_mqtt_write_handshake_hash,
             .take_site = leaf_mqtt_parse_peer_site,
             .set_domain = leaf_mqtt_set_domain,
             .has_cluster_site = leaf_mqtt_is_either_end_site_cluster,
             .close = leaf_mqtt_close,
             .interest_to_peer = leaf_mqtt_sub_count_to_advertise,
             .refuses_interest = leaf_mqtt_refuses_interest,
             .note_interest = leaf_bridge_on_peer_interest_change,
             .send = leaf_mqtt_try_send_to_peer,
             .admit = leaf_mqtt_authorize_inbound,
             .divert = leaf_mqtt_offer_to_bridge_or_relay,
             .note_mapping = leaf_mqtt_ack_mapped_and_check_copy,
             .publish = leaf_mqtt_publish},
    .queues = {.forbids = queues_is_subject_denied, .purge_filter = queues_limit_purge_to_topics},
    .stream = {.may_exceed_limit = mqtt_may_exceed_storage_limit,
               .may_use_headroom = mqtt_drain_may_use_headroom,
               .note_room = mqtt_drain_reset_overdraft,
               .id_window = mqtt_duplicate_window_for_id,
               .refuse = mqtt_count_and_format_refusal,
               .prepare_copy = mqtt_copies_save_first_uncopied,
               .republish = mqtt_republish,
               .republish_duplicate = mqtt_republish_duplicate,
               .turn = mqtt_copies_resend_unconfirmed,
               .close = mqtt_copies_save_progress_at_close,
               .free = mqtt_copies_free},
    .node = {.open = hosted_queues_open,
             .close = hosted_mqtt_close,
             .listen = hosted_mqtt_update_leader_subscriptions,
             .serve = hosted_mqtt_try_handle_message,
             .turn = hosted_queues_turn,
             .find_problems = hosted_queues_find_problems,
             .screen = hosted_mqtt_classify_incoming,
             .mark = hosted_mqtt_mark_reply_untrusted,
             .publish = hosted_mqtt_publish,
             .copy_republished = hosted_mqtt_store_republished_copy,
             .queues_admit = hosted_queues_admit,
             .overdraft = hosted_mqtt_max_bytes_over_quota},
};
