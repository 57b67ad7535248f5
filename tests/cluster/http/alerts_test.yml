# For `promtool test rules`: the alerts whose queries join series fire for the right ones only.
rule_files: [../../../configs/prometheus-alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'tenon_name_servers{instance="alone"}', values: 0x30}
      - {series: 'tenon_name_servers_registered{instance="alone"}', values: 0x30}
      - {series: 'tenon_name_servers{instance="known"}', values: 2x30}
      - {series: 'tenon_name_servers_registered{instance="known"}', values: 1x30}
      - {series: 'tenon_name_servers{instance="denied"}', values: 2x30}
      - {series: 'tenon_name_servers_registered{instance="denied"}', values: 0x30}
      - {series: 'tenon_nodes_without_access_control{instance="forgotten"}', values: 1x30}
      - {series: 'tenon_nodes_without_access_control{instance="rolling"}', values: 0x20 1x10}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="TenonBrokerNotRegistered",instance="denied"}', value: 1}
          - {labels: '{alertname="TenonNodeWithoutAccessControl",instance="forgotten"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'tenon_broker_master{cluster="c",node_id="a",instance="a0"}', values: 1x60}
      - {series: 'tenon_broker_master{cluster="c",node_id="a",instance="a1"}', values: 0x60}
      - {series: 'tenon_broker_master{cluster="c",node_id="b",instance="b1"}', values: 0x60}
      - {series: 'tenon_consumer_lag_seconds{cluster="c",instance="a0",consumer_group="slow",topic="T",is_system="false"}', values: 900x60}
      - {series: 'tenon_consumer_lag_seconds{cluster="c",instance="a1",consumer_group="on-slave",topic="T",is_system="false"}', values: 900x60}
      - {series: 'rocketmq_consumer_lag_messages{cluster="c",instance="a0",consumer_group="slow",topic="T",is_system="false"}', values: 7x60}
      - {series: 'rocketmq_consumer_lag_messages{cluster="c",instance="a0",consumer_group="stuck",topic="T",is_system="false"}', values: 7x60}
      - {series: 'rocketmq_send_to_dlq_messages_total{cluster="c",consumer_group="old"}', values: 5x60}
      - {series: 'rocketmq_send_to_dlq_messages_total{cluster="c",consumer_group="first"}', values: _x50 1x10}
      - {series: 'tenon_storage_damaged{cluster="c",node_id="b",instance="b1",part="log"}', values: 1x60}
      - {series: 'tenon_storage_damaged{cluster="c",node_id="a",instance="a0",part="log"}', values: 0x53 1 0x6}
    promql_expr_test:
      - expr: count by (alertname, node_id, consumer_group) (ALERTS{alertstate="firing"})
        eval_time: 55m
        exp_samples:
          - {labels: '{alertname="TenonNoMaster",node_id="b"}', value: 1}
          - {labels: '{alertname="TenonStorageDamaged",node_id="b"}', value: 1}
          - {labels: '{alertname="TenonConsumerLagging",consumer_group="slow"}', value: 1}
          - {labels: '{alertname="TenonConsumerLagUnknown",consumer_group="stuck"}', value: 1}
          - {labels: '{alertname="TenonDeadLetters",consumer_group="first"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'process_open_fds{job="tenon",instance="leaks"}', values: 900x60}
      - {series: 'process_max_fds{job="tenon",instance="leaks"}', values: 1024x60}
      - {series: 'process_open_fds{job="other",instance="foreign"}', values: 900x60}
      - {series: 'process_max_fds{job="other",instance="foreign"}', values: 1024x60}
      - {series: 'process_cpu_seconds_total{job="tenon",instance="busy"}', values: 0+118x60}
      - {series: 'tenon_process_max_cores{job="tenon",instance="busy"}', values: 2x60}
      - {series: 'process_cpu_seconds_total{job="tenon",instance="large"}', values: 0+118x60}
      - {series: 'tenon_process_max_cores{job="tenon",instance="large"}', values: 8x60}
      - {series: 'tenon_process_anonymous_memory_bytes{job="tenon",instance="tight"}', values: 90x60}
      - {series: 'tenon_process_max_memory_bytes{job="tenon",instance="tight"}', values: 100x60}
      - {series: 'process_start_time_seconds{job="tenon",instance="crashes"}', values: 1x40 2x3 3x3 4x20}
      - {series: 'process_start_time_seconds{job="tenon",instance="upgraded"}', values: 1x40 2x20}
      - {series: 'up{job="tenon-namesrv",instance="n1"}', values: 1x60}
      - {series: 'up{job="tenon-namesrv",instance="n2"}', values: 1x60}
      - {series: 'up{job="tenon-namesrv",instance="n3"}', values: 0x60}
      - {series: 'tenon_namesrv_topics{instance="n1"}', values: 9x60}
      - {series: 'tenon_namesrv_topics{instance="n2"}', values: 9x60}
      - {series: 'tenon_namesrv_route_bytes{instance="n1"}', values: 90x60}
      - {series: 'tenon_namesrv_route_max_bytes{instance="n1"}', values: 100x60}
      - {series: 'tenon_broker_master{cluster="c",node_id="known"}', values: 1x60}
      - {series: 'tenon_broker_master{cluster="c",node_id="half-known"}', values: 1x60}
      - {series: 'tenon_broker_master{cluster="c",node_id="unknown"}', values: 1x60}
      - {series: 'tenon_namesrv_has_master{cluster="c",node_id="known",instance="n1"}', values: 1x60}
      - {series: 'tenon_namesrv_has_master{cluster="c",node_id="known",instance="n2"}', values: 1x60}
      - {series: 'tenon_namesrv_has_master{cluster="c",node_id="half-known",instance="n1"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, instance, node_id) (ALERTS{alertstate="firing"})
        eval_time: 55m
        exp_samples:
          - {labels: '{alertname="TenonDescriptorsRunningOut",instance="leaks"}', value: 1}
          - {labels: '{alertname="TenonCpuSaturated",instance="busy"}', value: 1}
          - {labels: '{alertname="TenonMemoryRunningOut",instance="tight"}', value: 1}
          - {labels: '{alertname="TenonRestarting",instance="crashes"}', value: 1}
          - {labels: '{alertname="TenonNameServerDown",instance="n3"}', value: 1}
          - {labels: '{alertname="TenonRouteTableFilling",instance="n1"}', value: 1}
          - {labels: '{alertname="TenonMasterNotRouted",node_id="half-known"}', value: 1}
          - {labels: '{alertname="TenonMasterNotRouted",node_id="unknown"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'up{job="tenon-namesrv",instance="n1"}', values: 0x10}
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing",alertname="TenonNoNameServer"})
        eval_time: 5m
        exp_samples: [{labels: '{}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'tenon_archive_failing{node_id="down"}', values: 1x60}
      - {series: 'tenon_archive_held_bytes{node_id="down"}', values: 1+1x60}
      - {series: 'tenon_archive_rejecting{node_id="down"}', values: 0x53 1x7}
      - {series: 'tenon_archive_read_failures_total{node_id="down"}', values: 0+1x60}
      - {series: 'tenon_archive_failing{node_id="blip"}', values: 0x53 1x7}
      - {series: 'tenon_archive_held_bytes{node_id="blip"}', values: 0x53 1x7}
      - {series: 'tenon_archive_read_failures_total{node_id="blip"}', values: 0x53 1x7}
    promql_expr_test:
      - expr: count by (node_id) (ALERTS{alertstate="firing",alertname=~"TenonArchive.*"})
        eval_time: 55m
        exp_samples:
          - {labels: '{node_id="down"}', value: 4}
