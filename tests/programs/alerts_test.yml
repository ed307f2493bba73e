# Unit tests of the alert rules that judge by themselves, for `promtool test rules`. In each, server "a" is in trouble and "b" is
# a near miss. tests/clients/monitoring.mjs tests the rules that read a server's problems, also on the metrics of real servers.
rule_files: [../../deploy/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: MidgeServerDown
    interval: 1m
    input_series:
      - {series: 'up{instance="a"}', values: '1x4 0x20'}
      - {series: 'gnatsd_varz_start{instance="a"}', values: '1x4 stale'}
      - {series: 'up{instance="b"}', values: '1x25'}
      - {series: 'gnatsd_varz_start{instance="b"}', values: '1x25'}
      - {series: 'up{instance="another program"}', values: '0x25'}
    alert_rule_test:
      - {alertname: MidgeServerDown, eval_time: 5m}
      - alertname: MidgeServerDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, problem: server_silent, instance: a}
            exp_annotations: {summary: "Server a does not reply.", description: "Check that the process runs and can be reached."}

  - name: MidgeServerDown after more than a day
    interval: 1m
    input_series:
      - {series: 'up{instance="a"}', values: '1x4 0x1500 1x10'}
      - {series: 'gnatsd_varz_start{instance="a"}', values: '1x4 stale'}
    alert_rule_test:
      - alertname: MidgeServerDown
        eval_time: 25h
        exp_alerts:
          - exp_labels: {severity: critical, problem: server_silent, instance: a}
            exp_annotations: {summary: "Server a does not reply.", description: "Check that the process runs and can be reached."}
      - {alertname: MidgeServerDown, eval_time: 25h10m}

  - name: MidgeServerUnhealthy
    interval: 1m
    input_series:
      - {series: 'gnatsd_healthz_status{instance="a"}', values: '0 1 1 1'}
      - {series: 'gnatsd_healthz_status{instance="b"}', values: '1 1 0 1'}
    alert_rule_test:
      - {alertname: MidgeServerUnhealthy, eval_time: 2m}
      - alertname: MidgeServerUnhealthy
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, problem: server_unhealthy, instance: a}
            exp_annotations: {summary: "Server a is not healthy.", description: "Read its `/healthz`."}

  - name: MidgeDiskFillingUp
    interval: 1m
    input_series:
      - {series: 'gnatsd_varz_midge_store_free_bytes{instance="a"}', values: '500-10x20'}
      - {series: 'gnatsd_varz_midge_store_size_bytes{instance="a"}', values: '1000x20'}
      - {series: 'gnatsd_varz_midge_store_free_bytes{instance="b"}', values: '300x20'}
      - {series: 'gnatsd_varz_midge_store_size_bytes{instance="b"}', values: '1000x20'}
    alert_rule_test:
      - {alertname: MidgeDiskFillingUp, eval_time: 10m}
      - alertname: MidgeDiskFillingUp
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, problem: disk_filling_up, instance: a}
            exp_annotations: {summary: "Server a has a disk that will be full within four hours.", description: "Add space, or lower the limits of streams."}

  - name: MidgeDiskSlow
    interval: 1m
    input_series:
      - {series: 'gnatsd_disk_sync_seconds_bucket{instance="a",le="0.1"}', values: '0+90x15'}
      - {series: 'gnatsd_disk_sync_seconds_bucket{instance="a",le="1"}', values: '0+100x15'}
      - {series: 'gnatsd_disk_sync_seconds_bucket{instance="a",le="+Inf"}', values: '0+100x15'}
      - {series: 'gnatsd_disk_sync_seconds_bucket{instance="b",le="0.1"}', values: '0+100x15'}
      - {series: 'gnatsd_disk_sync_seconds_bucket{instance="b",le="1"}', values: '0+100x15'}
      - {series: 'gnatsd_disk_sync_seconds_bucket{instance="b",le="+Inf"}', values: '0+100x15'}
    alert_rule_test:
      - {alertname: MidgeDiskSlow, eval_time: 5m}
      - alertname: MidgeDiskSlow
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, problem: disk_slow, instance: a}
            exp_annotations: {summary: "Server a has a slow disk.", description: "Check the disk, and what else uses it."}

  - name: MidgeSeriesOmitted
    interval: 1m
    input_series:
      - {series: 'jetstream_server_omitted_streams{instance="a"}', values: '0x60'}
      - {series: 'jetstream_server_omitted_consumers{instance="a"}', values: '4x60'}
      - {series: 'jetstream_server_omitted_streams{instance="b"}', values: '0x60'}
    alert_rule_test:
      - {alertname: MidgeSeriesOmitted, eval_time: 59m}
      - alertname: MidgeSeriesOmitted
        eval_time: 60m
        exp_alerts:
          - exp_labels: {severity: info, problem: series_omitted, instance: a}
            exp_annotations: {summary: "Server a has streams or consumers without series.", description: "Use `/clusterz` for their numbers."}

  - name: MidgePublishesDenied
    interval: 1m
    input_series:
      - {series: 'gnatsd_accstatz_denied_publishes{account_name="a"}', values: '0+1x20'}
      - {series: 'gnatsd_accstatz_denied_publishes{account_name="b"}', values: '0 0 9x18'}
    alert_rule_test:
      - {alertname: MidgePublishesDenied, eval_time: 6m}
      - alertname: MidgePublishesDenied
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, problem: publishes_denied, account_name: a}
            exp_annotations:
              summary: "Account a has clients whose publishes are dropped for lack of permission."
              description: "The log names the user and the subject after `Publish Violation`, and `midge trace` names the rule. Correct the subject or the permissions."

  - name: MidgeDeadLettersWaiting
    interval: 1m
    input_series:
      - {series: 'jetstream_stream_dead_letters{stream_name="a"}', values: '0 0 3x80'}
      - {series: 'jetstream_stream_dead_letters{stream_name="b"}', values: '7x5 2x77'}
    alert_rule_test:
      - alertname: MidgeDeadLettersWaiting
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, problem: dead_letters_waiting, stream_name: a}
            exp_annotations: {summary: "Stream a has new dead letters.", description: "Read them with `midge stream view`, remove the cause, and redrive them."}
      - {alertname: MidgeDeadLettersWaiting, eval_time: 75m}

  - name: MidgeConsumerBehind
    interval: 1m
    input_series:
      - {series: 'jetstream_consumer_oldest_waiting_seconds{stream_name="S",consumer_name="a"}', values: '1000+30x30'}
      - {series: 'jetstream_consumer_num_pending{stream_name="S",consumer_name="a"}', values: '500+10x30'}
      - {series: 'jetstream_consumer_last_delivery_seconds{stream_name="S",consumer_name="a"}', values: '1x30'}
      - {series: 'jetstream_consumer_oldest_waiting_seconds{stream_name="S",consumer_name="catching up"}', values: '9000-30x30'}
      - {series: 'jetstream_consumer_num_pending{stream_name="S",consumer_name="catching up"}', values: '500-10x30'}
      - {series: 'jetstream_consumer_last_delivery_seconds{stream_name="S",consumer_name="catching up"}', values: '1x30'}
      - {series: 'jetstream_consumer_oldest_waiting_seconds{stream_name="S",consumer_name="nightly"}', values: '1000+60x30'}
      - {series: 'jetstream_consumer_num_pending{stream_name="S",consumer_name="nightly"}', values: '500+10x30'}
      - {series: 'jetstream_consumer_last_delivery_seconds{stream_name="S",consumer_name="nightly"}', values: '1000+60x30'}
    alert_rule_test:
      - {alertname: MidgeConsumerBehind, eval_time: 10m}
      - alertname: MidgeConsumerBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, problem: consumer_behind, stream_name: S, consumer_name: a}
            exp_annotations: {summary: "Consumer S > a is falling behind.", description: "Add workers, or find the slow ones with `midge consumer pending`."}

  - name: MidgeQuorumLost
    interval: 1m
    input_series:
      - {series: 'gnatsd_problem_item{cluster="a",problem="no_quorum"}', values: '_ _ 1 1'}
      - {series: 'jetstream_meta_has_leader{cluster="a"}', values: '1 1 0 0'}
      - {series: 'gnatsd_problem_item{cluster="b",instance="isolated",problem="no_quorum"}', values: '1x3'}
      - {series: 'jetstream_meta_has_leader{cluster="b",instance="s2"}', values: '1x3'}
    alert_rule_test:
      - {alertname: MidgeQuorumLost, eval_time: 2m}
      - alertname: MidgeQuorumLost
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, problem: no_quorum, cluster: a}
            exp_annotations: {summary: "JetStream of a has lost its quorum.", description: "Bring back a majority of the servers."}
