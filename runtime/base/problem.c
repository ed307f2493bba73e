#include "base/problem.h"

#include <stdarg.h>
#include <stdio.h>

/* Names, kinds and alerts are released, and must not change. */
const struct problem_row problem_table[PROBLEMS] = {
    [PROBLEM_NO_QUORUM] =
        {
            .name = "no_quorum",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_CLUSTER,
            .probe = PROBE_FAILS,
            .delay = 10,
            .one = "has lost its quorum",
            .condition =
                "Half or more of the meta group's servers are offline, and the server knows no meta leader.",
            .advice = "Bring back a majority of the servers.",
            .page = "clustering.md#failures",
            .alert = "MidgeQuorumLost",
            .alert_minutes = 1,
        },
    [PROBLEM_NO_META_LEADER] =
        {
            .name = "no_meta_leader",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_CLUSTER,
            .probe = PROBE_FAILS,
            .delay = 20,
            .one = "has no meta leader, so streams and consumers cannot be created or changed",
            .condition = "A majority is online, but the server knows no meta leader.",
            .advice = "Check the routes between the servers, and read their logs.",
            .page = "clustering.md#failures",
            .alert = "MidgeQuorumLost",
            .alert_minutes = 1,
        },
    [PROBLEM_SERVER_OFFLINE] =
        {
            .name = "server_offline",
            .state = "offline",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_PEER,
            .delay = 10,
            .one = "is offline",
            .several = "are offline",
            .condition = "A member of the meta group cannot be reached. The dashboard also reports any other "
                         "server for 15 minutes after its last route has ended.",
            .advice = "If the server runs, check its routes and its disk. Otherwise start it, replace it, or "
                      "remove it with `midge cluster remove`.",
            .page = "clustering.md#failures",
            .label = "replica",
            .alert = "MidgeClusterMemberOffline",
            .alert_minutes = 1,
        },
    [PROBLEM_SERVER_SILENT] =
        {
            .name = "server_silent",
            .state = "no_reply",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .one = "does not reply",
            .condition = "The dashboard gets no reply from a connected server within four seconds, or "
                         "Prometheus cannot scrape a server.",
            .advice = "Check that the process runs and can be reached.",
            .alert = "MidgeServerDown",
            .alert_minutes = 1,
            .expression = "up == 0 and on (job, instance) (last_over_time(gnatsd_varz_start[1d]) or "
                          "last_over_time(ALERTS{alertname=\"MidgeServerDown\"}[1d]))",
        },
    [PROBLEM_SERVER_UNHEALTHY] =
        {
            .name = "server_unhealthy",
            .state = "unhealthy",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .one = "is not healthy",
            .condition = "The server's `/healthz` fails. The dashboard reports this only of a server that "
                         "does not name its problems.",
            .advice = "Read its `/healthz`.",
            .alert = "MidgeServerUnhealthy",
            .alert_minutes = 2,
            .expression = "max by (job, instance) (gnatsd_healthz_status) == 1",
        },
    [PROBLEM_JETSTREAM_STALLED] =
        {
            .name = "jetstream_stalled",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .probe = PROBE_FAILS,
            .delay = 10,
            .one = "has a JetStream that does not respond",
            .condition = "A thread of JetStream has waited for the disk for two seconds or more.",
            .advice = "Check the disk.",
            .alert = "MidgeJetStreamStalled",
            .alert_minutes = 1,
        },
    [PROBLEM_MEMBER_UNFIT] =
        {
            .name = "member_unfit",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .probe = PROBE_FAILS,
            .delay = 30,
            .one = "cannot take its part in JetStream",
            .condition =
                "The store directory is gone, or the server is not a current member of the meta group: it "
                "lags, was removed, has a wrong clock, or waits for the cluster to adopt its streams.",
            .advice = "Remove the cause that the problem names. If the disk has failed, stop this server, "
                      "and start it again with a working or an empty volume.",
            .page = "clustering.md#failures",
            .alert = "MidgeMemberUnfit",
            .alert_minutes = 2,
        },
    [PROBLEM_HUB_UNREACHABLE] =
        {
            .name = "hub_unreachable",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .delay = 15,
            .one = "cannot reach a hub",
            .condition = "A configured leaf node remote has no connection.",
            .advice = "Check the hub, the network, and the remote's URL and credentials. The log has the "
                      "error of the connection.",
            .alert = "MidgeHubUnreachable",
            .alert_minutes = 1,
        },
    [PROBLEM_LEAF_DROPS_REPLICATION] =
        {
            .name = "leaf_drops_replication",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .lasts = 120,
            .one = "cannot replicate over a leaf connection",
            .condition = "A Raft snapshot or entry was larger than the peer of a leaf connection takes, so a "
                         "replica there cannot catch up.",
            .advice = "Raise `max_payload` on the peer, or upgrade it.",
            .alert = "MidgeLeafDropsReplication",
        },
    [PROBLEM_GATEWAY_UNREACHABLE] =
        {
            .name = "gateway_unreachable",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .delay = 15,
            .one = "cannot reach a gateway",
            .condition = "A configured gateway has no outbound connection.",
            .advice = "Check the other cluster, the network, and the gateway's URLs. The log has the error "
                      "of the connection.",
            .alert = "MidgeGatewayUnreachable",
            .alert_minutes = 1,
        },
    [PROBLEM_ROUTE_UNREACHABLE] =
        {
            .name = "route_unreachable",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .delay = 15,
            .one = "cannot reach a server of its cluster",
            .condition = "On a server without JetStream, a configured route has no connection. A route that "
                         "never had one counts only while the server has no routes, or lacks two or more.",
            .advice = "Start that server or check the network. If it has left for good, remove its route and "
                      "reload.",
            .alert = "MidgeRouteUnreachable",
            .alert_minutes = 1,
        },
    [PROBLEM_CONNECTIONS_REFUSED] =
        {
            .name = "connections_refused",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .delay = 15,
            .lasts = 60,
            .one = "cannot accept connections",
            .condition = "A listener fails to accept connections, usually at the limit of file descriptors.",
            .advice = "Raise the limit on open files (`LimitNOFILE` or `ulimit -n`), or find the clients in "
                      "`/connz`.",
            .alert = "MidgeConnectionsRefused",
        },
    [PROBLEM_AUTH_CALLOUT_FAILING] =
        {
            .name = "auth_callout_failing",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .delay = 15,
            .lasts = 300,
            .one = "gets no replies from an auth callout service",
            .condition =
                "Logins time out at the auth callout service, and no reply has come since the first of them.",
            .advice = "Start the service, or check its connection and subscription.",
            .alert = "MidgeAuthCalloutFailing",
        },
    [PROBLEM_PUBLISHES_REFUSED] =
        {
            .name = "publishes_refused",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .lasts = 60,
            .one = "refuses publishes for lack of room",
            .condition = "A stream has refused a message because of `max_file_store`, `max_memory_store` or "
                         "the memory limit of the process.",
            .advice = "Raise that limit, or purge or limit streams.",
            .page = "jetstream.md#limits",
            .alert = "MidgePublishesRefused",
        },
    [PROBLEM_STORAGE_NEAR_LIMIT] =
        {
            .name = "storage_near_limit",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .one = "is at or near its limit for file storage",
            .condition =
                "Streams use 90% of `max_file_store`, and 90% of the part that no `max_bytes` reserves.",
            .advice = "Raise the limit, or purge or limit streams.",
            .page = "jetstream.md#limits",
            .alert = "MidgeStorageNearLimit",
            .alert_minutes = 1,
        },
    [PROBLEM_MEMORY_NEAR_LIMIT] =
        {
            .name = "memory_near_limit",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .one = "is at or near its limit for memory storage",
            .condition =
                "Streams use 90% of `max_memory_store`, and 90% of the part that no `max_bytes` reserves.",
            .advice = "Raise the limit, or purge or limit streams.",
            .page = "jetstream.md#limits",
            .alert = "MidgeMemoryNearLimit",
            .alert_minutes = 1,
        },
    [PROBLEM_DISK_ALMOST_FULL] =
        {
            .name = "disk_almost_full",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .one = "has an almost full disk",
            .condition = "The file system of the store is 90% full.",
            .advice = "Add space, or lower the limits of streams.",
            .alert = "MidgeDiskAlmostFull",
            .alert_minutes = 1,
        },
    [PROBLEM_DISK_FILLING_UP] =
        {
            .name = "disk_filling_up",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_SERVER,
            .one = "has a disk that will be full within four hours",
            .condition = "Prometheus finds the disk 60% full, and full within four hours at the rate of the "
                         "last hour.",
            .advice = "Add space, or lower the limits of streams.",
            .alert = "MidgeDiskFillingUp",
            .alert_minutes = 5,
            .expression = "predict_linear(gnatsd_varz_midge_store_free_bytes[1h], 4 * 3600) < 0 and "
                          "gnatsd_varz_midge_store_free_bytes / gnatsd_varz_midge_store_size_bytes < 0.4",
        },
    [PROBLEM_DISK_SLOW] =
        {
            .name = "disk_slow",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_SERVER,
            .delay = 20,
            .lasts = 60,
            .one = "has a slow disk",
            .condition = "Fsyncs take more than a second. The alert asks whether one fsync in a hundred "
                         "takes more than half a second.",
            .advice = "Check the disk, and what else uses it.",
            .alert = "MidgeDiskSlow",
            .alert_minutes = 10,
            .expression = "histogram_quantile(0.99, sum by (job, instance, le) "
                          "(rate(gnatsd_disk_sync_seconds_bucket[5m]))) > 0.5",
        },
    [PROBLEM_CONNECTIONS_NEAR_LIMIT] =
        {
            .name = "connections_near_limit",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_SERVER,
            .one = "is at or near its limit for connections",
            .condition = "Clients use 90% of `max_connections`.",
            .advice = "Raise the limit, or find the clients in `/connz`.",
            .alert = "MidgeConnectionsNearLimit",
            .alert_minutes = 5,
        },
    [PROBLEM_SLOW_CONSUMERS] =
        {
            .name = "slow_consumers",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_SERVER,
            .lasts = 300,
            .one = "has clients that do not read fast enough",
            .condition = "A client has been a slow consumer.",
            .advice = "Find the clients in the log or in `/connz?state=closed`, and let them read faster or "
                      "subscribe to less.",
            .alert = "MidgeSlowConsumers",
        },
    [PROBLEM_RELOAD_FAILED] =
        {
            .name = "reload_failed",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_SERVER,
            .one = "could not reload, and runs with its old configuration",
            .condition = "The last reload was refused.",
            .advice = "The log gives the reason. Correct the configuration and reload, because a restart may "
                      "fail too.",
            .alert = "MidgeReloadFailed",
            .alert_minutes = 5,
        },
    [PROBLEM_CERTIFICATE_EXPIRED] =
        {
            .name = "certificate_expired",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_SERVER,
            .one = "has a certificate that has expired",
            .condition = "A certificate in the configuration has expired.",
            .advice = "Renew it and reload.",
            .alert = "MidgeCertificateExpiring",
            .alert_minutes = 5,
        },
    [PROBLEM_CERTIFICATE_EXPIRING] =
        {
            .name = "certificate_expiring",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_SERVER,
            .one = "has a certificate that expires soon",
            .condition = "A certificate in the configuration expires within 14 days, and is in the last "
                         "fifth of its lifetime.",
            .advice = "Renew it and reload.",
            .alert = "MidgeCertificateExpiring",
            .alert_minutes = 5,
        },
    [PROBLEM_OIDC_ISSUER_FAILING] =
        {
            .name = "oidc_issuer_failing",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_SERVER,
            .probe = PROBE_WARNS,
            .one = "cannot get the keys of an OIDC issuer",
            .condition = "The last fetch of an issuer's keys has failed, or has brought no usable key.",
            .advice = "The log gives the reason. Logins fail once the issuer changes its keys or the server "
                      "restarts.",
            .page = "oidc.md#keys-and-outages",
            .label = "issuer",
            .alert = "MidgeOidcIssuerFailing",
            .alert_minutes = 5,
        },
    [PROBLEM_DATA_SET_ASIDE] =
        {
            .name = "data_set_aside",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_SERVER,
            .one = "has set data aside",
            .condition = "The store has streams or consumers that were set aside.",
            .advice = "Restore or discard the items.",
            .page = "reconfiguring.md#data-that-was-set-aside",
            .alert = "MidgeDataSetAside",
            .alert_minutes = 5,
        },
    [PROBLEM_TIER_UNUSABLE] =
        {
            .name = "tier_unusable",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_SERVER,
            .probe = PROBE_WARNS,
            .one = "cannot use its tier",
            .condition = "The tier has failed its check since the last start or reload.",
            .advice = "Check the bucket and its credentials. The disk fills until the tier works.",
            .page = "tiered-storage.md#monitoring",
            .alert = "MidgeTierUnusable",
            .alert_minutes = 2,
        },
    [PROBLEM_SERIES_OMITTED] =
        {
            .name = "series_omitted",
            .severity = PROBLEM_NOTE,
            .scope = PROBLEM_OF_SERVER,
            .one = "has streams or consumers without series",
            .condition = "Prometheus finds that `/metrics` omits some accounts, streams, consumers or "
                         "sources. Their problems are still reported.",
            .advice = "Use `/clusterz` for their numbers.",
            .alert = "MidgeSeriesOmitted",
            .alert_minutes = 60,
            .expression = "max by (job, instance) ({__name__=~\"jetstream_server_omitted_.+\"}) > 0",
        },
    [PROBLEM_ACCOUNT_MISSING] =
        {
            .name = "account_missing",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_ACCOUNT,
            .probe = PROBE_FAILS,
            .delay = 20,
            .one = "has streams, but is unknown",
            .several = "have streams, but are unknown",
            .condition = "The server has streams of an account that it cannot find.",
            .advice = "Add the account to the configuration again, or repair the resolver.",
            .alert = "MidgeAccountMissing",
            .alert_minutes = 2,
        },
    [PROBLEM_ACCOUNT_WITHDRAWN] =
        {
            .name = "account_withdrawn",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_ACCOUNT,
            .probe = PROBE_FAILS_NAMED,
            .one = "has streams, but no valid JWT that grants storage",
            .several = "have streams, but no valid JWT that grants storage",
            .condition = "The JWT of an account with streams was deleted, has expired, or grants no storage.",
            .advice = "Push a new JWT, or purge the account.",
            .alert = "MidgeAccountWithdrawn",
            .alert_minutes = 5,
        },
    [PROBLEM_REQUESTS_REFUSED] =
        {
            .name = "requests_refused",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_ACCOUNT,
            .delay = 15,
            .lasts = 60,
            .one = "has clients that a limit refuses",
            .several = "have clients that a limit refuses",
            .condition = "The account's logins or JetStream requests are refused because of a limit on "
                         "connections, streams, consumers or storage, or because no server fits a placement.",
            .advice = "Raise the limit that the problem names, or remove what is no longer needed.",
            .page = "jetstream.md#limits",
            .label = "limit",
            .alert = "MidgeRequestsRefused",
            .alert_minutes = 2,
        },
    [PROBLEM_PUBLISHES_DENIED] =
        {
            .name = "publishes_denied",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_ACCOUNT,
            .delay = 15,
            .lasts = 60,
            .one = "has clients whose publishes are dropped for lack of permission",
            .several = "have clients whose publishes are dropped for lack of permission",
            .condition = "Permissions refuse the messages of NATS or MQTT clients. Requests to `$JS.API` and "
                         "`$SYS` do not count, because tools try them. The alert also fires for a publisher "
                         "that sends only every few minutes.",
            .advice = "The log names the user and the subject after `Publish Violation`, and `midge trace` "
                      "names the rule. Correct the subject or the permissions.",
            .page = "troubleshooting.md",
            .alert = "MidgePublishesDenied",
            .alert_minutes = 10,
            .expression = "sum by (job, account_name) (increase(gnatsd_accstatz_denied_publishes[5m])) > 0",
        },
    [PROBLEM_ACCOUNT_NEAR_LIMIT] =
        {
            .name = "account_near_limit",
            .state = "full",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_ACCOUNT,
            .one = "is at or near its limit",
            .several = "are at or near their limits",
            .condition = "The account uses 90% of its limit for file or memory storage, and 90% of the part "
                         "that no `max_bytes` reserves.",
            .advice = "Raise the account's limit, or purge or limit its streams.",
            .page = "jetstream.md#limits",
            .alert = "MidgeAccountStorageNearLimit",
            .alert_minutes = 5,
        },
    [PROBLEM_MQTT_FILLING] =
        {
            .name = "mqtt_filling",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_ACCOUNT,
            .one = "has MQTT queues that fill the store",
            .several = "have MQTT queues that fill the store",
            .condition = "The messages that wait for MQTT sessions take more room than is left. A full store "
                         "refuses publishers.",
            .advice = "Reconnect the sessions or end them with `midge mqtt rm`, or set `max_queued_bytes` or "
                      "`session_expiry`.",
            .page = "mqtt-websocket.md#limits-of-queues",
            .alert = "MidgeMqttFilling",
            .alert_minutes = 1,
        },
    [PROBLEM_MQTT_DROPPING] =
        {
            .name = "mqtt_dropping",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_ACCOUNT,
            .lasts = 300,
            .one = "has MQTT queues that drop messages",
            .several = "have MQTT queues that drop messages",
            .condition = "The queue of an MQTT session has dropped a message at its limit.",
            .advice = "Find the sessions with `midge mqtt ls`. Reconnect or remove them, or raise the limits "
                      "of the queues.",
            .page = "mqtt-websocket.md",
            .alert = "MidgeMqttDropping",
        },
    [PROBLEM_STREAM_OFFLINE] =
        {
            .name = "stream_offline",
            .state = "offline",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_STREAM,
            .probe = PROBE_FAILS_NAMED,
            .delay = 20,
            .one = "is offline",
            .several = "are offline",
            .condition = "None of the stream's servers is online, this version cannot run the stream, or its "
                         "directory is missing.",
            .advice = "Start one of its servers, or run the version that has created it. Restore or delete a "
                      "stream whose directory is missing.",
            .page = "clustering.md#failures",
            .alert = "MidgeStreamOffline",
            .alert_minutes = 1,
        },
    [PROBLEM_STREAM_AWAITS_VOLUME] =
        {
            .name = "stream_awaits_volume",
            .state = "offline",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_STREAM,
            .probe = PROBE_FAILS_NAMED,
            .one = "is offline, and waits for a lost volume",
            .several = "are offline, and wait for a lost volume",
            .condition =
                "The server has started on an empty or another volume, and the stream has no other replica.",
            .advice = "Mount the volume, delete the stream, or give the lost messages up with `midge cluster "
                      "begin-again`.",
            .page = "reconfiguring.md#give-up-a-lost-volume",
            .alert = "MidgeStreamOffline",
            .alert_minutes = 1,
        },
    [PROBLEM_STREAM_NO_LEADER] =
        {
            .name = "stream_no_leader",
            .state = "no_leader",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_STREAM,
            .probe = PROBE_FAILS,
            .delay = 20,
            .one = "has no leader",
            .several = "have no leader",
            .condition = "The stream's replicas have no quorum, or elect no leader.",
            .advice = "Bring back a majority of its servers.",
            .page = "clustering.md#failures",
            .alert = "MidgeStreamsWithoutLeader",
            .alert_minutes = 1,
        },
    [PROBLEM_STREAM_FAILED] =
        {
            .name = "stream_failed",
            .state = "unhealthy",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_STREAM,
            .probe = PROBE_FAILS,
            .one = "has failed",
            .several = "have failed",
            .condition = "The stream could not be recovered, cannot write, or has files that cannot be read.",
            .advice = "If the disk is full, free space. Otherwise read the cause in the log: the disk, the "
                      "owner of a file, the encryption key, or an entry of the Raft "
                      "log. `midge store verify` examines the files. In a cluster, stop a server whose disk "
                      "has failed, and replace its volume.",
            .alert = "MidgeStreamFailed",
            .alert_minutes = 1,
        },
    [PROBLEM_JETSTREAM_DISABLED] =
        {
            .name = "jetstream_disabled",
            .state = "unhealthy",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_STREAM,
            .probe = PROBE_FAILS,
            .one = "belongs to an account without JetStream",
            .several = "belong to accounts without JetStream",
            .condition =
                "The stream's files exist, but the configuration does not enable JetStream for its account.",
            .advice = "Add `jetstream: enabled` to the account, and reload.",
            .alert = "MidgeStreamFailed",
            .alert_minutes = 1,
        },
    [PROBLEM_STREAM_NOT_READY] =
        {
            .name = "stream_not_ready",
            .state = "unhealthy",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_STREAM,
            .probe = PROBE_FAILS,
            .delay = 30,
            .one = "does not run yet",
            .several = "do not run yet",
            .condition = "A stream of this server is still being opened, or waits for something that the "
                         "problem names.",
            .advice = "Wait while the log reports progress. Otherwise remove the cause.",
            .alert = "MidgeStreamNotReady",
            .alert_minutes = 2,
        },
    [PROBLEM_STREAM_STUCK] =
        {
            .name = "stream_stuck",
            .state = "unhealthy",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_STREAM,
            .delay = 20,
            .one = "confirms no messages",
            .several = "confirm no messages",
            .condition = "Messages wait for the disk or for a quorum, and none of them is confirmed.",
            .advice = "Check the disks of its servers.",
            .alert = "MidgeStreamStuck",
            .alert_minutes = 1,
        },
    [PROBLEM_STREAM_SLOW] =
        {
            .name = "stream_slow",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_STREAM,
            .delay = 15,
            .lasts = 60,
            .one = "confirms messages late",
            .several = "confirm messages late",
            .condition =
                "Publishes wait two seconds or more for the disk or for a quorum, so clients may time out.",
            .advice = "Check the disks and the processor load of its servers, and the network between them.",
            .alert = "MidgeStreamSlow",
            .alert_minutes = 1,
        },
    [PROBLEM_MESSAGES_DROPPED] =
        {
            .name = "messages_dropped",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_STREAM,
            .lasts = 300,
            .one = "has dropped messages because its buffer was full",
            .several = "have dropped messages because their buffers were full",
            .condition = "Publishes without a reply subject were lost, because the stream had "
                         "`max_buffered_msgs` or `max_buffered_size` waiting.",
            .advice = "Let the publishers wait for acks, check the disk, or raise those limits.",
            .page = "jetstream.md#limits",
            .alert = "MidgeMessagesDropped",
        },
    [PROBLEM_MESSAGES_LOST] =
        {
            .name = "messages_lost",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_STREAM,
            .lasts = 3600,
            .one = "has lost messages",
            .several = "have lost messages",
            .condition = "No replica had an intact copy of damaged messages.",
            .advice = "Check the disks, and publish the messages again or restore a backup.",
            .page = "clustering.md#failures",
            .alert = "MidgeMessagesLost",
        },
    [PROBLEM_MQTT_REFUSED] =
        {
            .name = "mqtt_refused",
            .state = "full",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_STREAM,
            .lasts = 60,
            .one = "refuses the messages of MQTT devices",
            .several = "refuse the messages of MQTT devices",
            .condition = "A stream has refused an MQTT message that it captures. A device with MQTT 3.1.1 is "
                         "then disconnected.",
            .advice = "Make room in the stream, or let it discard old messages.",
            .page = "mqtt-websocket.md",
            .alert = "MidgeMqttRefused",
        },
    [PROBLEM_STREAM_DAMAGED] =
        {
            .name = "stream_damaged",
            .state = "damaged",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_STREAM,
            .probe = PROBE_FAILS,
            .one = "has a damaged replica",
            .several = "have a damaged replica",
            .condition = "A replica lacks messages because of damage, and is not repaired yet.",
            .advice = "Check the disk. The damage is repaired when a replica with the messages is online.",
            .page = "clustering.md#failures",
            .alert = "MidgeStreamDamaged",
            .alert_minutes = 5,
        },
    [PROBLEM_STREAM_DEGRADED] =
        {
            .name = "stream_degraded",
            .state = "degraded",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_STREAM,
            .probe = PROBE_FAILS,
            .delay = 120,
            .one = "has a replica that is offline or behind",
            .several = "have a replica that is offline or behind",
            .condition = "The server's replica is not current with its leader. The dashboard also reports "
                         "replicas on offline servers.",
            .advice = "Check that server, its disk and its network.",
            .alert = "MidgeReplicasBehind",
            .alert_minutes = 8,
        },
    [PROBLEM_TIER_FAILING] =
        {
            .name = "tier_failing",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_STREAM,
            .probe = PROBE_FAILS_NAMED,
            .one = "has trouble with its tier",
            .several = "have trouble with their tier",
            .condition = "The stream cannot use its tier, or its uploads are late.",
            .advice = "Check the bucket and its credentials. The disk fills until the tier works.",
            .page = "tiered-storage.md#monitoring",
            .alert = "MidgeTierFailing",
            .alert_minutes = 2,
        },
    [PROBLEM_COPY_STOPPED] =
        {
            .name = "copy_stopped",
            .state = "not_copying",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_STREAM,
            .delay = 10,
            .one = "has a mirror or source that has stopped",
            .several = "have a mirror or source that has stopped",
            .condition = "A mirror or source has an error, has no room, or has heard nothing from its origin "
                         "for 15 seconds.",
            .advice = "Bring the origin back, or remove the cause that the problem names.",
            .page = "mirrors.md#when-the-origin-changes",
            .alert = "MidgeCopyStopped",
            .alert_minutes = 5,
        },
    [PROBLEM_COPY_LAGGING] =
        {
            .name = "copy_lagging",
            .state = "lagging",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_STREAM,
            .delay = 120,
            .one = "is far behind its origin",
            .several = "are far behind their origins",
            .condition = "A mirror or source is 10,000 messages behind.",
            .advice = "Check the link to the origin, and the disk.",
            .page = "mirrors.md",
            .alert = "MidgeCopyLagging",
            .alert_minutes = 13,
        },
    [PROBLEM_STREAM_FULL] =
        {
            .name = "stream_full",
            .state = "full",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_STREAM,
            .one = "is at or near its limit",
            .several = "are at or near their limits",
            .condition = "A stream that discards new messages, and is not sealed, uses 90% of `max_msgs` or "
                         "`max_bytes`.",
            .advice = "Raise the limit, or remove messages.",
            .page = "jetstream.md#limits",
            .alert = "MidgeStreamFull",
            .alert_minutes = 5,
        },
    [PROBLEM_STREAM_REFUSING] =
        {
            .name = "stream_refusing",
            .state = "full",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_STREAM,
            .delay = 15,
            .lasts = 60,
            .one = "refuses messages that do not fit",
            .several = "refuse messages that do not fit",
            .condition = "A stream that is not nearly full refuses messages: large ones because of its "
                         "`max_bytes` or its account's limit, or any because its buffer is full.",
            .advice = "Raise the limit, or remove messages.",
            .page = "jetstream.md#limits",
            .alert = "MidgeStreamFull",
            .alert_minutes = 5,
        },
    [PROBLEM_TARGET_IS_API] =
        {
            .name = "target_is_api",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_STREAM,
            .one = "has messages for the JetStream API, which are withheld",
            .several = "have messages for the JetStream API, which are withheld",
            .condition = "The stream's `republish` destination or a consumer's deliver subject leads to the "
                         "JetStream API, or a republished message was withheld for that in the last minute.",
            .advice = "Change that subject, or delete the consumer. If nobody intended it, check who may "
                      "configure the stream.",
            .page = "security.md#only-requests-reach-the-jetstream-api",
            .label = "target",
            .alert = "MidgeTargetIsApi",
        },
    [PROBLEM_JOBS_OVERDUE] =
        {
            .name = "jobs_overdue",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_STREAM,
            .one = "keeps jobs beyond its max_age",
            .several = "keep jobs beyond their max_age",
            .condition = "A work queue or interest stream has a job that reached `max_age` five seconds ago, "
                         "and is neither finished nor a dead letter.",
            .advice = "Check the dead-letter stream and the workers of its consumers. Redrive or release the "
                      "messages that they hold.",
            .page = "workers.md#expiry",
            .alert = "MidgeJobsOverdue",
            .alert_minutes = 5,
        },
    [PROBLEM_JOBS_UNMATCHED] =
        {
            .name = "jobs_unmatched",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_STREAM,
            .delay = 60,
            .one = "has jobs that no consumer matches",
            .several = "have jobs that no consumer matches",
            .condition = "A work queue has jobs on a subject that no consumer's filter matches.",
            .advice = "Correct the publisher's subject or the filter, add a consumer, or purge that subject.",
            .page = "troubleshooting.md",
            .alert = "MidgeJobsUnmatched",
            .alert_minutes = 5,
        },
    [PROBLEM_DEAD_LETTERS_WAITING] =
        {
            .name = "dead_letters_waiting",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_STREAM,
            .one = "has new dead letters",
            .several = "have new dead letters",
            .condition = "Prometheus finds that more dead letters wait in the stream than an hour ago.",
            .advice = "Read them with `midge stream view`, remove the cause, and redrive them.",
            .page = "workers.md#redrive-dead-letters",
            .alert = "MidgeDeadLettersWaiting",
            .alert_minutes = 5,
            .expression =
                "max by (job, cluster, account_name, stream_name) "
                "(jetstream_stream_dead_letters > min_over_time(jetstream_stream_dead_letters[1h]))",
        },
    [PROBLEM_CONSUMER_OFFLINE] =
        {
            .name = "consumer_offline",
            .state = "offline",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_CONSUMER,
            .delay = 20,
            .one = "is offline",
            .several = "are offline",
            .condition = "None of a durable consumer's servers is online, or its server cannot run the "
                         "consumer, or has no room or working disk for its stream.",
            .advice = "Start one of its servers, remove the cause that the problem names, or create the "
                      "consumer again.",
            .page = "clustering.md#failures",
            .alert = "MidgeConsumerOffline",
            .alert_minutes = 2,
        },
    [PROBLEM_CONSUMER_NO_LEADER] =
        {
            .name = "consumer_no_leader",
            .state = "no_leader",
            .severity = PROBLEM_ERROR,
            .scope = PROBLEM_OF_CONSUMER,
            .probe = PROBE_FAILS,
            .delay = 20,
            .one = "has no leader",
            .several = "have no leader",
            .condition = "The consumer's replicas have no quorum, or elect no leader.",
            .advice = "Bring back a majority of its servers.",
            .page = "clustering.md#failures",
            .alert = "MidgeConsumersWithoutLeader",
            .alert_minutes = 2,
        },
    [PROBLEM_CONSUMER_DEGRADED] =
        {
            .name = "consumer_degraded",
            .state = "degraded",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_CONSUMER,
            .probe = PROBE_FAILS,
            .delay = 120,
            .one = "has a replica that is offline or behind",
            .several = "have a replica that is offline or behind",
            .condition = "The server's replica is not current with its leader. The dashboard also reports "
                         "replicas on offline servers.",
            .advice = "Check that server, its disk and its network.",
            .alert = "MidgeReplicasBehind",
            .alert_minutes = 8,
        },
    [PROBLEM_MESSAGES_MISSED] =
        {
            .name = "messages_missed",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_CONSUMER,
            .lasts = 300,
            .one = "has lost messages to a limit of its stream",
            .several = "have lost messages to a limit of their streams",
            .condition = "A limit has removed messages that a durable consumer had not finished. On a stream "
                         "with `limits` retention this applies only to a consumer in use, and neither to a "
                         "message in its first attempt nor to the replaced values of a bucket.",
            .advice = "Add workers or raise the stream's limit. With `discard: new`, a full stream refuses "
                      "publishers instead.",
            .page = "troubleshooting.md",
            .alert = "MidgeMessagesMissed",
        },
    [PROBLEM_DEAD_LETTERS_FAILING] =
        {
            .name = "dead_letters_failing",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_CONSUMER,
            .delay = 10,
            .one = "cannot store its dead letters",
            .several = "cannot store their dead letters",
            .condition = "The last attempt to store a dead letter has failed.",
            .advice = "Create the dead-letter stream, make room in it, or bring back its servers.",
            .alert = "MidgeDeadLettersFailing",
            .alert_minutes = 2,
        },
    [PROBLEM_KEY_STOPPED] =
        {
            .name = "key_stopped",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_CONSUMER,
            .one = "has keys that a dead letter has stopped",
            .several = "have keys that a dead letter has stopped",
            .condition = "A dead letter holds its key, so the key's later messages wait.",
            .advice = "Redrive or release the dead letter.",
            .page = "workers.md#settings",
            .alert = "MidgeKeyStopped",
            .alert_minutes = 2,
        },
    [PROBLEM_LOOK_AHEAD_FULL] =
        {
            .name = "look_ahead_full",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_CONSUMER,
            .delay = 30,
            .one = "is held up by blocked keys",
            .several = "are held up by blocked keys",
            .condition = "The messages that wait for blocked keys have used up the look-ahead, and the "
                         "consumer gets no ack.",
            .advice = "Find the worker that does not acknowledge.",
            .page = "workers.md#look-ahead",
            .alert = "MidgeOrderingLookAheadFull",
            .alert_minutes = 5,
        },
    [PROBLEM_MESSAGE_WITHHELD] =
        {
            .name = "message_withheld",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_CONSUMER,
            .delay = 60,
            .one = "has a message that its readers may not get",
            .several = "have messages that their readers may not get",
            .condition = "A `subscribe` deny entry keeps a message from every reader of the consumer.",
            .advice = "Remove the entry, add a reader without it, or give the consumer a filter that leaves "
                      "those subjects out.",
            .page = "security.md#deny-entries-and-stored-messages",
            .alert = "MidgeConsumerStalled",
        },
    [PROBLEM_CONSUMER_STALLED] =
        {
            .name = "consumer_stalled",
            .state = "stalled",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_CONSUMER,
            .delay = 30,
            .one = "is stalled at max_ack_pending",
            .several = "are stalled at max_ack_pending",
            .condition = "The consumer is at `max_ack_pending` and gets no ack, while messages wait and the "
                         "oldest one is redelivered.",
            .advice = "Find the worker that does not acknowledge.",
            .alert = "MidgeConsumerStalled",
            .alert_minutes = 15,
        },
    [PROBLEM_MESSAGE_STUCK] =
        {
            .name = "message_stuck",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_CONSUMER,
            .delay = 1500,
            .one = "has a message that is redelivered, but never acknowledged",
            .several = "have a message that is redelivered, but never acknowledged",
            .condition =
                "The consumer's oldest unacknowledged message has been redelivered, and stays the oldest.",
            .advice = "Find out why the workers fail on it, or set `max_deliver`.",
            .alert = "MidgeConsumerStalled",
        },
    [PROBLEM_MESSAGES_EXHAUSTED] =
        {
            .name = "messages_exhausted",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_CONSUMER,
            .delay = 60,
            .one = "has messages that have used up max_deliver",
            .several = "have messages that have used up max_deliver",
            .condition =
                "A work queue or interest stream keeps messages that the consumer no longer delivers.",
            .advice = "Raise `max_deliver` to deliver them again, or delete them. A consumer with ordering "
                      "needs a reset instead. Dead letters keep such messages out of the queue.",
            .page = "workers.md#settings",
            .alert = "MidgeMessagesExhausted",
            .alert_minutes = 15,
        },
    [PROBLEM_CONSUMER_UNREAD] =
        {
            .name = "consumer_unread",
            .state = "unread",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_CONSUMER,
            .one = "has messages that no client reads",
            .several = "have messages that no client reads",
            .condition = "Messages wait in a durable consumer, and no client has used it for a minute, nor "
                         "within `ack_wait` if it has unacknowledged messages.",
            .advice = "Start its workers, restart one that hangs, or bring back the mirror or source that it "
                      "feeds. Pause or delete it only if nobody needs its messages. If it is read only now "
                      "and then, give it the metadata `midge.silence: consumer_unread`.",
            .alert = "MidgeConsumerUnread",
            .alert_minutes = 15,
        },
    [PROBLEM_CONSUMER_BEHIND] =
        {
            .name = "consumer_behind",
            .severity = PROBLEM_WARNING,
            .scope = PROBLEM_OF_CONSUMER,
            .one = "is falling behind",
            .several = "are falling behind",
            .condition = "Prometheus finds that the oldest waiting message of a consumer in use is 15 "
                         "minutes old, and that both its age and the backlog grow.",
            .advice = "Add workers, or find the slow ones with `midge consumer pending`.",
            .page = "troubleshooting.md",
            .alert = "MidgeConsumerBehind",
            .alert_minutes = 15,
            .expression = "jetstream_consumer_oldest_waiting_seconds > 900 and "
                          "deriv(jetstream_consumer_oldest_waiting_seconds[10m]) > 0 and "
                          "deriv(jetstream_consumer_num_pending[10m]) > 0 and "
                          "jetstream_consumer_last_delivery_seconds < 300",
        },
};

enum problem problem_named(slice name)
{
    int p = 0;
    while (p < PROBLEMS && !slice_eq_str(name, problem_table[p].name))
        p++;
    return (enum problem)p;
}

static bool can_be_silenced(enum problem p)
{
    return p < PROBLEMS && p != PROBLEM_CONSUMER_OFFLINE && problem_table[p].scope >= PROBLEM_OF_STREAM &&
           problem_table[p].probe == PROBE_PASSES;
}

struct problem_set problem_read_silenced(slice list, bool *is_valid)
{
    struct problem_set set = {{false}};
    bool valid = true;
    for (size_t from = 0, end = 0; list.len > 0 && end <= list.len; end++) {
        if (end < list.len && list.ptr[end] != ',' && list.ptr[end] != ' ')
            continue;
        slice name = slice_from(slice_first(list, end), from);
        enum problem p = name.len > 0 ? problem_named(name) : PROBLEMS;
        if (can_be_silenced(p))
            set.has[p] = true;
        else
            valid = valid && name.len == 0;
        from = end + 1;
    }
    if (is_valid != NULL)
        *is_valid = valid;
    return set;
}

const char *problem_severity_name(enum problem_severity severity)
{
    static const char *const names[PROBLEM_SEVERITIES] = {"error", "warning", "note"};
    return names[severity];
}

void problem_report(const struct finding_sink *sink, enum problem problem, struct finding f, const char *fmt,
                    ...)
{
    char detail[FINDING_DETAIL_MAX];
    va_list args;
    va_start(args, fmt);
    vsnprintf(detail, sizeof detail, fmt, args);
    va_end(args);
    f.problem = problem;
    f.detail = slice_str(detail);
    sink->take(sink->ctx, &f);
}
