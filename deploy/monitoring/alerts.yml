# Prometheus alert rules for midge. Add this file to rule_files; docs/problems.md explains each alert.
# The rules expect the default metric names, and work with any job name.
# Generated from the table of problems by tests/unit/server/monitor/test_problem_pages.c.
groups:
  - name: midge
    rules:
      - alert: MidgeQuorumLost
        expr: max by (job, cluster) (gnatsd_problem_item{problem="no_quorum"}) > 0 unless on (job, cluster) jetstream_meta_has_leader == 1
        for: 1m
        labels: {severity: critical, problem: no_quorum}
        annotations:
          summary: "JetStream of {{ $labels.cluster }} has lost its quorum."
          description: "Bring back a majority of the servers."

      - alert: MidgeQuorumLost
        expr: max by (job, cluster) (gnatsd_problem_item{problem="no_meta_leader"}) > 0 unless on (job, cluster) jetstream_meta_has_leader == 1
        for: 1m
        labels: {severity: critical, problem: no_meta_leader}
        annotations:
          summary: "JetStream of {{ $labels.cluster }} has no meta leader, so streams and consumers cannot be created or changed."
          description: "Check the routes between the servers, and read their logs."

      - alert: MidgeClusterMemberOffline
        expr: max by (job, cluster, replica) (gnatsd_problem_item{problem="server_offline"}) > 0
        for: 1m
        labels: {severity: critical, problem: server_offline}
        annotations:
          summary: "Server {{ $labels.replica }} is offline."
          description: "If the server runs, check its routes and its disk. Otherwise start it, replace it, or remove it with `midge cluster remove`."

      - alert: MidgeServerDown
        expr: 'up == 0 and on (job, instance) (last_over_time(gnatsd_varz_start[1d]) or last_over_time(ALERTS{alertname="MidgeServerDown"}[1d]))'
        for: 1m
        labels: {severity: critical, problem: server_silent}
        annotations:
          summary: "Server {{ $labels.instance }} does not reply."
          description: "Check that the process runs and can be reached."

      - alert: MidgeServerUnhealthy
        expr: 'max by (job, instance) (gnatsd_healthz_status) == 1'
        for: 2m
        labels: {severity: critical, problem: server_unhealthy}
        annotations:
          summary: "Server {{ $labels.instance }} is not healthy."
          description: "Read its `/healthz`."

      - alert: MidgeJetStreamStalled
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="jetstream_stalled"}) > 0
        for: 1m
        labels: {severity: critical, problem: jetstream_stalled}
        annotations:
          summary: "Server {{ $labels.instance }} has a JetStream that does not respond."
          description: "Check the disk."

      - alert: MidgeMemberUnfit
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="member_unfit"}) > 0
        for: 2m
        labels: {severity: critical, problem: member_unfit}
        annotations:
          summary: "Server {{ $labels.instance }} cannot take its part in JetStream."
          description: "Remove the cause that the problem names. If the disk has failed, stop this server, and start it again with a working or an empty volume."

      - alert: MidgeHubUnreachable
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="hub_unreachable"}) > 0
        for: 1m
        labels: {severity: critical, problem: hub_unreachable}
        annotations:
          summary: "Server {{ $labels.instance }} cannot reach a hub."
          description: "Check the hub, the network, and the remote's URL and credentials. The log has the error of the connection."

      - alert: MidgeLeafDropsReplication
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="leaf_drops_replication"}) > 0
        labels: {severity: critical, problem: leaf_drops_replication}
        annotations:
          summary: "Server {{ $labels.instance }} cannot replicate over a leaf connection."
          description: "Raise `max_payload` on the peer, or upgrade it."

      - alert: MidgeGatewayUnreachable
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="gateway_unreachable"}) > 0
        for: 1m
        labels: {severity: critical, problem: gateway_unreachable}
        annotations:
          summary: "Server {{ $labels.instance }} cannot reach a gateway."
          description: "Check the other cluster, the network, and the gateway's URLs. The log has the error of the connection."

      - alert: MidgeRouteUnreachable
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="route_unreachable"}) > 0
        for: 1m
        labels: {severity: critical, problem: route_unreachable}
        annotations:
          summary: "Server {{ $labels.instance }} cannot reach a server of its cluster."
          description: "Start that server or check the network. If it has left for good, remove its route and reload."

      - alert: MidgeConnectionsRefused
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="connections_refused"}) > 0
        labels: {severity: critical, problem: connections_refused}
        annotations:
          summary: "Server {{ $labels.instance }} cannot accept connections."
          description: "Raise the limit on open files (`LimitNOFILE` or `ulimit -n`), or find the clients in `/connz`."

      - alert: MidgeAuthCalloutFailing
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="auth_callout_failing"}) > 0
        labels: {severity: critical, problem: auth_callout_failing}
        annotations:
          summary: "Server {{ $labels.instance }} gets no replies from an auth callout service."
          description: "Start the service, or check its connection and subscription."

      - alert: MidgePublishesRefused
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="publishes_refused"}) > 0
        labels: {severity: critical, problem: publishes_refused}
        annotations:
          summary: "Server {{ $labels.instance }} refuses publishes for lack of room."
          description: "Raise that limit, or purge or limit streams."

      - alert: MidgeStorageNearLimit
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="storage_near_limit"}) > 0
        for: 1m
        labels: {severity: critical, problem: storage_near_limit}
        annotations:
          summary: "Server {{ $labels.instance }} is at or near its limit for file storage."
          description: "Raise the limit, or purge or limit streams."

      - alert: MidgeMemoryNearLimit
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="memory_near_limit"}) > 0
        for: 1m
        labels: {severity: critical, problem: memory_near_limit}
        annotations:
          summary: "Server {{ $labels.instance }} is at or near its limit for memory storage."
          description: "Raise the limit, or purge or limit streams."

      - alert: MidgeDiskAlmostFull
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="disk_almost_full"}) > 0
        for: 1m
        labels: {severity: critical, problem: disk_almost_full}
        annotations:
          summary: "Server {{ $labels.instance }} has an almost full disk."
          description: "Add space, or lower the limits of streams."

      - alert: MidgeDiskFillingUp
        expr: 'predict_linear(gnatsd_varz_midge_store_free_bytes[1h], 4 * 3600) < 0 and gnatsd_varz_midge_store_free_bytes / gnatsd_varz_midge_store_size_bytes < 0.4'
        for: 5m
        labels: {severity: warning, problem: disk_filling_up}
        annotations:
          summary: "Server {{ $labels.instance }} has a disk that will be full within four hours."
          description: "Add space, or lower the limits of streams."

      - alert: MidgeDiskSlow
        expr: 'histogram_quantile(0.99, sum by (job, instance, le) (rate(gnatsd_disk_sync_seconds_bucket[5m]))) > 0.5'
        for: 10m
        labels: {severity: warning, problem: disk_slow}
        annotations:
          summary: "Server {{ $labels.instance }} has a slow disk."
          description: "Check the disk, and what else uses it."

      - alert: MidgeConnectionsNearLimit
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="connections_near_limit"}) > 0
        for: 5m
        labels: {severity: warning, problem: connections_near_limit}
        annotations:
          summary: "Server {{ $labels.instance }} is at or near its limit for connections."
          description: "Raise the limit, or find the clients in `/connz`."

      - alert: MidgeSlowConsumers
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="slow_consumers"}) > 0
        labels: {severity: warning, problem: slow_consumers}
        annotations:
          summary: "Server {{ $labels.instance }} has clients that do not read fast enough."
          description: "Find the clients in the log or in `/connz?state=closed`, and let them read faster or subscribe to less."

      - alert: MidgeReloadFailed
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="reload_failed"}) > 0
        for: 5m
        labels: {severity: warning, problem: reload_failed}
        annotations:
          summary: "Server {{ $labels.instance }} could not reload, and runs with its old configuration."
          description: "The log gives the reason. Correct the configuration and reload, because a restart may fail too."

      - alert: MidgeCertificateExpiring
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="certificate_expired"}) > 0
        for: 5m
        labels: {severity: critical, problem: certificate_expired}
        annotations:
          summary: "Server {{ $labels.instance }} has a certificate that has expired."
          description: "Renew it and reload."

      - alert: MidgeCertificateExpiring
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="certificate_expiring"}) > 0
        for: 5m
        labels: {severity: warning, problem: certificate_expiring}
        annotations:
          summary: "Server {{ $labels.instance }} has a certificate that expires soon."
          description: "Renew it and reload."

      - alert: MidgeOidcIssuerFailing
        expr: max by (job, instance, issuer) (gnatsd_problem_item{problem="oidc_issuer_failing"}) > 0
        for: 5m
        labels: {severity: warning, problem: oidc_issuer_failing}
        annotations:
          summary: "Server {{ $labels.instance }} cannot get the keys of an OIDC issuer."
          description: "The log gives the reason. Logins fail once the issuer changes its keys or the server restarts."

      - alert: MidgeDataSetAside
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="data_set_aside"}) > 0
        for: 5m
        labels: {severity: warning, problem: data_set_aside}
        annotations:
          summary: "Server {{ $labels.instance }} has set data aside."
          description: "Restore or discard the items."

      - alert: MidgeTierUnusable
        expr: max by (job, instance, subject) (gnatsd_problem_item{problem="tier_unusable"}) > 0
        for: 2m
        labels: {severity: warning, problem: tier_unusable}
        annotations:
          summary: "Server {{ $labels.instance }} cannot use its tier."
          description: "Check the bucket and its credentials. The disk fills until the tier works."

      - alert: MidgeSeriesOmitted
        expr: 'max by (job, instance) ({__name__=~"jetstream_server_omitted_.+"}) > 0'
        for: 60m
        labels: {severity: info, problem: series_omitted}
        annotations:
          summary: "Server {{ $labels.instance }} has streams or consumers without series."
          description: "Use `/clusterz` for their numbers."

      - alert: MidgeAccountMissing
        expr: max by (job, cluster, account_name) (gnatsd_problem_item{problem="account_missing"}) > 0
        for: 2m
        labels: {severity: critical, problem: account_missing}
        annotations:
          summary: "Account {{ or $labels.account_name `(and more)` }} has streams, but is unknown."
          description: "Add the account to the configuration again, or repair the resolver."

      - alert: MidgeAccountWithdrawn
        expr: max by (job, cluster, account_name) (gnatsd_problem_item{problem="account_withdrawn"}) > 0
        for: 5m
        labels: {severity: warning, problem: account_withdrawn}
        annotations:
          summary: "Account {{ or $labels.account_name `(and more)` }} has streams, but no valid JWT that grants storage."
          description: "Push a new JWT, or purge the account."

      - alert: MidgeRequestsRefused
        expr: max by (job, cluster, account_name) (gnatsd_problem_item{problem="requests_refused"}) > 0
        for: 2m
        labels: {severity: warning, problem: requests_refused}
        annotations:
          summary: "Account {{ or $labels.account_name `(and more)` }} has clients that a limit refuses."
          description: "Raise the limit that the problem names, or remove what is no longer needed."

      - alert: MidgePublishesDenied
        expr: 'sum by (job, account_name) (increase(gnatsd_accstatz_denied_publishes[5m])) > 0'
        for: 10m
        labels: {severity: warning, problem: publishes_denied}
        annotations:
          summary: "Account {{ or $labels.account_name `(and more)` }} has clients whose publishes are dropped for lack of permission."
          description: "The log names the user and the subject after `Publish Violation`, and `midge trace` names the rule. Correct the subject or the permissions."

      - alert: MidgeAccountStorageNearLimit
        expr: max by (job, cluster, account_name) (gnatsd_problem_item{problem="account_near_limit"}) > 0
        for: 5m
        labels: {severity: warning, problem: account_near_limit}
        annotations:
          summary: "Account {{ or $labels.account_name `(and more)` }} is at or near its limit."
          description: "Raise the account's limit, or purge or limit its streams."

      - alert: MidgeMqttFilling
        expr: max by (job, cluster, account_name) (gnatsd_problem_item{problem="mqtt_filling"}) > 0
        for: 1m
        labels: {severity: warning, problem: mqtt_filling}
        annotations:
          summary: "Account {{ or $labels.account_name `(and more)` }} has MQTT queues that fill the store."
          description: "Reconnect the sessions or end them with `midge mqtt rm`, or set `max_queued_bytes` or `session_expiry`."

      - alert: MidgeMqttDropping
        expr: max by (job, cluster, account_name) (gnatsd_problem_item{problem="mqtt_dropping"}) > 0
        labels: {severity: warning, problem: mqtt_dropping}
        annotations:
          summary: "Account {{ or $labels.account_name `(and more)` }} has MQTT queues that drop messages."
          description: "Find the sessions with `midge mqtt ls`. Reconnect or remove them, or raise the limits of the queues."

      - alert: MidgeStreamOffline
        expr: max by (job, cluster) (gnatsd_problems{problem="stream_offline"}) > 0
        for: 1m
        labels: {severity: critical, problem: stream_offline}
        annotations:
          summary: "Streams ({{ $value }}) are offline."
          description: "Start one of its servers, or run the version that has created it. Restore or delete a stream whose directory is missing."

      - alert: MidgeStreamOffline
        expr: max by (job, cluster) (gnatsd_problems{problem="stream_awaits_volume"}) > 0
        for: 1m
        labels: {severity: critical, problem: stream_awaits_volume}
        annotations:
          summary: "Streams ({{ $value }}) are offline, and wait for a lost volume."
          description: "Mount the volume, delete the stream, or give the lost messages up with `midge cluster begin-again`."

      - alert: MidgeStreamsWithoutLeader
        expr: max by (job, cluster) (gnatsd_problems{problem="stream_no_leader"}) > 0
        for: 1m
        labels: {severity: critical, problem: stream_no_leader}
        annotations:
          summary: "Streams ({{ $value }}) have no leader."
          description: "Bring back a majority of its servers."

      - alert: MidgeStreamFailed
        expr: max by (job, cluster) (gnatsd_problems{problem="stream_failed"}) > 0
        for: 1m
        labels: {severity: critical, problem: stream_failed}
        annotations:
          summary: "Streams ({{ $value }}) have failed."
          description: "If the disk is full, free space. Otherwise read the cause in the log: the disk, the owner of a file, the encryption key, or an entry of the Raft log. `midge store verify` examines the files. In a cluster, stop a server whose disk has failed, and replace its volume."

      - alert: MidgeStreamFailed
        expr: max by (job, cluster) (gnatsd_problems{problem="jetstream_disabled"}) > 0
        for: 1m
        labels: {severity: critical, problem: jetstream_disabled}
        annotations:
          summary: "Streams ({{ $value }}) belong to accounts without JetStream."
          description: "Add `jetstream: enabled` to the account, and reload."

      - alert: MidgeStreamNotReady
        expr: max by (job, cluster) (gnatsd_problems{problem="stream_not_ready"}) > 0
        for: 2m
        labels: {severity: critical, problem: stream_not_ready}
        annotations:
          summary: "Streams ({{ $value }}) do not run yet."
          description: "Wait while the log reports progress. Otherwise remove the cause."

      - alert: MidgeStreamStuck
        expr: max by (job, cluster, account_name, stream_name) (gnatsd_problem_item{problem="stream_stuck"}) > 0
        for: 1m
        labels: {severity: critical, problem: stream_stuck}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} confirms no messages."
          description: "Check the disks of its servers."

      - alert: MidgeStreamSlow
        expr: max by (job, cluster, account_name, stream_name) (gnatsd_problem_item{problem="stream_slow"}) > 0
        for: 1m
        labels: {severity: warning, problem: stream_slow}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} confirms messages late."
          description: "Check the disks and the processor load of its servers, and the network between them."

      - alert: MidgeMessagesDropped
        expr: max by (job, cluster, account_name, stream_name) (gnatsd_problem_item{problem="messages_dropped"}) > 0
        labels: {severity: critical, problem: messages_dropped}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} has dropped messages because its buffer was full."
          description: "Let the publishers wait for acks, check the disk, or raise those limits."

      - alert: MidgeMessagesLost
        expr: max by (job, cluster, account_name, stream_name) (gnatsd_problem_item{problem="messages_lost"}) > 0
        labels: {severity: critical, problem: messages_lost}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} has lost messages."
          description: "Check the disks, and publish the messages again or restore a backup."

      - alert: MidgeMqttRefused
        expr: max by (job, cluster, account_name, stream_name) (gnatsd_problem_item{problem="mqtt_refused"}) > 0
        labels: {severity: critical, problem: mqtt_refused}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} refuses the messages of MQTT devices."
          description: "Make room in the stream, or let it discard old messages."

      - alert: MidgeStreamDamaged
        expr: max by (job, instance) (gnatsd_problems{problem="stream_damaged"}) > 0
        for: 5m
        labels: {severity: warning, problem: stream_damaged}
        annotations:
          summary: "Streams ({{ $value }}) have a damaged replica."
          description: "Check the disk. The damage is repaired when a replica with the messages is online."

      - alert: MidgeReplicasBehind
        expr: max by (job, instance) (gnatsd_problems{problem="stream_degraded"}) > 0
        for: 8m
        labels: {severity: warning, problem: stream_degraded}
        annotations:
          summary: "Streams ({{ $value }}) have a replica that is offline or behind."
          description: "Check that server, its disk and its network."

      - alert: MidgeTierFailing
        expr: max by (job, instance) (gnatsd_problems{problem="tier_failing"}) > 0
        for: 2m
        labels: {severity: warning, problem: tier_failing}
        annotations:
          summary: "Streams ({{ $value }}) have trouble with their tier."
          description: "Check the bucket and its credentials. The disk fills until the tier works."

      - alert: MidgeCopyStopped
        expr: max by (job, cluster, account_name, stream_name) (gnatsd_problem_item{problem="copy_stopped"}) > 0
        for: 5m
        labels: {severity: warning, problem: copy_stopped}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} has a mirror or source that has stopped."
          description: "Bring the origin back, or remove the cause that the problem names."

      - alert: MidgeCopyLagging
        expr: max by (job, cluster, account_name, stream_name) (gnatsd_problem_item{problem="copy_lagging"}) > 0
        for: 13m
        labels: {severity: warning, problem: copy_lagging}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} is far behind its origin."
          description: "Check the link to the origin, and the disk."

      - alert: MidgeStreamFull
        expr: max by (job, cluster, account_name, stream_name) (gnatsd_problem_item{problem="stream_full"}) > 0
        for: 5m
        labels: {severity: warning, problem: stream_full}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} is at or near its limit."
          description: "Raise the limit, or remove messages."

      - alert: MidgeStreamFull
        expr: max by (job, cluster, account_name, stream_name) (gnatsd_problem_item{problem="stream_refusing"}) > 0
        for: 5m
        labels: {severity: warning, problem: stream_refusing}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} refuses messages that do not fit."
          description: "Raise the limit, or remove messages."

      - alert: MidgeTargetIsApi
        expr: max by (job, cluster, account_name, stream_name) (gnatsd_problem_item{problem="target_is_api"}) > 0
        labels: {severity: warning, problem: target_is_api}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} has messages for the JetStream API, which are withheld."
          description: "Change that subject, or delete the consumer. If nobody intended it, check who may configure the stream."

      - alert: MidgeJobsOverdue
        expr: max by (job, cluster, account_name, stream_name) (gnatsd_problem_item{problem="jobs_overdue"}) > 0
        for: 5m
        labels: {severity: warning, problem: jobs_overdue}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} keeps jobs beyond its max_age."
          description: "Check the dead-letter stream and the workers of its consumers. Redrive or release the messages that they hold."

      - alert: MidgeJobsUnmatched
        expr: max by (job, cluster, account_name, stream_name) (gnatsd_problem_item{problem="jobs_unmatched"}) > 0
        for: 5m
        labels: {severity: warning, problem: jobs_unmatched}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} has jobs that no consumer matches."
          description: "Correct the publisher's subject or the filter, add a consumer, or purge that subject."

      - alert: MidgeDeadLettersWaiting
        expr: 'max by (job, cluster, account_name, stream_name) (jetstream_stream_dead_letters > min_over_time(jetstream_stream_dead_letters[1h]))'
        for: 5m
        labels: {severity: warning, problem: dead_letters_waiting}
        annotations:
          summary: "Stream {{ or $labels.stream_name `(and more)` }} has new dead letters."
          description: "Read them with `midge stream view`, remove the cause, and redrive them."

      - alert: MidgeConsumerOffline
        expr: max by (job, cluster) (gnatsd_problems{problem="consumer_offline"}) > 0
        for: 2m
        labels: {severity: critical, problem: consumer_offline}
        annotations:
          summary: "Consumers ({{ $value }}) are offline."
          description: "Start one of its servers, remove the cause that the problem names, or create the consumer again."

      - alert: MidgeConsumersWithoutLeader
        expr: max by (job, cluster) (gnatsd_problems{problem="consumer_no_leader"}) > 0
        for: 2m
        labels: {severity: critical, problem: consumer_no_leader}
        annotations:
          summary: "Consumers ({{ $value }}) have no leader."
          description: "Bring back a majority of its servers."

      - alert: MidgeReplicasBehind
        expr: max by (job, instance) (gnatsd_problems{problem="consumer_degraded"}) > 0
        for: 8m
        labels: {severity: warning, problem: consumer_degraded}
        annotations:
          summary: "Consumers ({{ $value }}) have a replica that is offline or behind."
          description: "Check that server, its disk and its network."

      - alert: MidgeMessagesMissed
        expr: max by (job, cluster, account_name, stream_name, consumer_name) (gnatsd_problem_item{problem="messages_missed"}) > 0
        labels: {severity: warning, problem: messages_missed}
        annotations:
          summary: "Consumer {{ $labels.stream_name }} > {{ or $labels.consumer_name `(and more)` }} has lost messages to a limit of its stream."
          description: "Add workers or raise the stream's limit. With `discard: new`, a full stream refuses publishers instead."

      - alert: MidgeDeadLettersFailing
        expr: max by (job, cluster, account_name, stream_name, consumer_name) (gnatsd_problem_item{problem="dead_letters_failing"}) > 0
        for: 2m
        labels: {severity: warning, problem: dead_letters_failing}
        annotations:
          summary: "Consumer {{ $labels.stream_name }} > {{ or $labels.consumer_name `(and more)` }} cannot store its dead letters."
          description: "Create the dead-letter stream, make room in it, or bring back its servers."

      - alert: MidgeKeyStopped
        expr: max by (job, cluster, account_name, stream_name, consumer_name) (gnatsd_problem_item{problem="key_stopped"}) > 0
        for: 2m
        labels: {severity: warning, problem: key_stopped}
        annotations:
          summary: "Consumer {{ $labels.stream_name }} > {{ or $labels.consumer_name `(and more)` }} has keys that a dead letter has stopped."
          description: "Redrive or release the dead letter."

      - alert: MidgeOrderingLookAheadFull
        expr: max by (job, cluster, account_name, stream_name, consumer_name) (gnatsd_problem_item{problem="look_ahead_full"}) > 0
        for: 5m
        labels: {severity: warning, problem: look_ahead_full}
        annotations:
          summary: "Consumer {{ $labels.stream_name }} > {{ or $labels.consumer_name `(and more)` }} is held up by blocked keys."
          description: "Find the worker that does not acknowledge."

      - alert: MidgeConsumerStalled
        expr: max by (job, cluster, account_name, stream_name, consumer_name) (gnatsd_problem_item{problem="message_withheld"}) > 0
        labels: {severity: warning, problem: message_withheld}
        annotations:
          summary: "Consumer {{ $labels.stream_name }} > {{ or $labels.consumer_name `(and more)` }} has a message that its readers may not get."
          description: "Remove the entry, add a reader without it, or give the consumer a filter that leaves those subjects out."

      - alert: MidgeConsumerStalled
        expr: max by (job, cluster, account_name, stream_name, consumer_name) (gnatsd_problem_item{problem="consumer_stalled"}) > 0
        for: 15m
        labels: {severity: warning, problem: consumer_stalled}
        annotations:
          summary: "Consumer {{ $labels.stream_name }} > {{ or $labels.consumer_name `(and more)` }} is stalled at max_ack_pending."
          description: "Find the worker that does not acknowledge."

      - alert: MidgeConsumerStalled
        expr: max by (job, cluster, account_name, stream_name, consumer_name) (gnatsd_problem_item{problem="message_stuck"}) > 0
        labels: {severity: warning, problem: message_stuck}
        annotations:
          summary: "Consumer {{ $labels.stream_name }} > {{ or $labels.consumer_name `(and more)` }} has a message that is redelivered, but never acknowledged."
          description: "Find out why the workers fail on it, or set `max_deliver`."

      - alert: MidgeMessagesExhausted
        expr: max by (job, cluster, account_name, stream_name, consumer_name) (gnatsd_problem_item{problem="messages_exhausted"}) > 0
        for: 15m
        labels: {severity: warning, problem: messages_exhausted}
        annotations:
          summary: "Consumer {{ $labels.stream_name }} > {{ or $labels.consumer_name `(and more)` }} has messages that have used up max_deliver."
          description: "Raise `max_deliver` to deliver them again, or delete them. A consumer with ordering needs a reset instead. Dead letters keep such messages out of the queue."

      - alert: MidgeConsumerUnread
        expr: max by (job, cluster, account_name, stream_name, consumer_name) (gnatsd_problem_item{problem="consumer_unread"}) > 0
        for: 15m
        labels: {severity: warning, problem: consumer_unread}
        annotations:
          summary: "Consumer {{ $labels.stream_name }} > {{ or $labels.consumer_name `(and more)` }} has messages that no client reads."
          description: "Start its workers, restart one that hangs, or bring back the mirror or source that it feeds. Pause or delete it only if nobody needs its messages. If it is read only now and then, give it the metadata `midge.silence: consumer_unread`."

      - alert: MidgeConsumerBehind
        expr: 'jetstream_consumer_oldest_waiting_seconds > 900 and deriv(jetstream_consumer_oldest_waiting_seconds[10m]) > 0 and deriv(jetstream_consumer_num_pending[10m]) > 0 and jetstream_consumer_last_delivery_seconds < 300'
        for: 15m
        labels: {severity: warning, problem: consumer_behind}
        annotations:
          summary: "Consumer {{ $labels.stream_name }} > {{ or $labels.consumer_name `(and more)` }} is falling behind."
          description: "Add workers, or find the slow ones with `midge consumer pending`."
