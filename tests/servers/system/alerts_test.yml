# Unit tests of cli/packaging/alerts.yml, for `promtool test rules`.
rule_files: [../../../cli/packaging/alerts.yml]
evaluation_interval: 15s
tests:
  - name: a dead member is a ticket, although a partitioned agent and one without the store's metric see no fault
    interval: 1m
    input_series:
      - {series: 'memberd_info{instance="a", job="memberd", cluster="prod", member="a"}', values: 1x90}
      - {series: 'memberd_info{instance="b", job="memberd", cluster="prod", member="b"}', values: 1x90}
      - {series: 'memberd_info{instance="c", job="memberd", cluster="prod", member="c"}', values: 1x90}
      - {series: 'memberd_info{instance="d", job="memberd", cluster="prod", member="d"}', values: 1x90}
      - {series: 'memberd_faults{instance="a", job="memberd", level="look"}', values: 1x30}
      - {series: 'memberd_faults{instance="b", job="memberd", level="look"}', values: 1x30}
      - {series: 'memberd_faults{instance="c", job="memberd", level="look"}', values: 0x30}
      - {series: 'memberd_faults{instance="d", job="memberd", level="look"}', values: 0x30}
      - {series: 'memberd_faults{instance="a", job="memberd", level="unknown"}', values: 0x30}
      - {series: 'memberd_faults{instance="b", job="memberd", level="unknown"}', values: 0x30}
      - {series: 'memberd_faults{instance="c", job="memberd", level="unknown"}', values: 1x30}
      - {series: 'memberd_faults{instance="d", job="memberd", level="unknown"}', values: 0x30}
      - {series: 'memberd_store_fault_level{instance="a", job="memberd"}', values: 0x30}
      - {series: 'memberd_store_fault_level{instance="b", job="memberd"}', values: 0x30}
      - {series: 'memberd_service_down{instance="a", job="memberd", service="web"}', values: 0x30}
      - {series: 'up{instance="a", job="memberd"}', values: 1x30}
    alert_rule_test:
      - {eval_time: 10m, alertname: ClusterHasFault, exp_alerts: []}
      - {eval_time: 20m, alertname: ServiceHasNoReadyInstance, exp_alerts: []}
      - {eval_time: 20m, alertname: ClusterIsSplit, exp_alerts: []}
      - {eval_time: 20m, alertname: StoreIsAway, exp_alerts: []}
      - {eval_time: 20m, alertname: NoAgentAnswers, exp_alerts: []}
      - eval_time: 20m
        alertname: ClusterHasFault
        exp_alerts:
          - exp_labels: {severity: ticket, cluster: prod}
            exp_annotations:
              summary: The cluster prod has a fault
              description: "For example, a member has died, or a service file is wrong. On any member: `memberctl` lists the faults."

  - name: db is down, also while an agent restarts, and only one agent misses web
    interval: 1m
    input_series:
      - {series: 'memberd_info{instance="a", job="memberd", cluster="prod", member="a"}', values: 1x90}
      - {series: 'memberd_info{instance="b", job="memberd", cluster="prod", member="b"}', values: 1x90}
      - {series: 'memberd_service_down{instance="a", job="memberd", service="db"}', values: 1 1 stale 1x10}
      - {series: 'memberd_service_down{instance="b", job="memberd", service="db"}', values: 1x12}
      - {series: 'memberd_service_down{instance="a", job="memberd", service="web"}', values: 1x12}
      - {series: 'memberd_service_down{instance="b", job="memberd", service="web"}', values: 0x12}
    alert_rule_test:
      - eval_time: 2m15s
        alertname: ServiceHasNoReadyInstance
        exp_alerts:
          - exp_labels: {severity: page, cluster: prod, service: db}
            exp_annotations:
              summary: No member serves db in the cluster prod
              description: "It has a service file or has crashed, and no instance is ready. On any member: `memberctl` says why. If it was stopped for good, remove its service files."

  - name: one side of a partition can't tell
    interval: 1m
    input_series:
      - {series: 'memberd_info{instance="a", job="memberd", cluster="prod", member="a"}', values: 1x90}
      - {series: 'memberd_info{instance="b", job="memberd", cluster="prod", member="b"}', values: 1x90}
      - {series: 'memberd_faults{instance="a", job="memberd", level="unknown"}', values: 0x10}
      - {series: 'memberd_faults{instance="b", job="memberd", level="unknown"}', values: 1x10}
    alert_rule_test:
      - eval_time: 4m
        alertname: ClusterIsSplit
        exp_alerts:
          - exp_labels: {severity: page, cluster: prod}
            exp_annotations:
              summary: Many members of prod can't tell who is alive
              description: "The network is probably partitioned. Both sides go on, each with its own owners of the keys. Compare `memberctl members` on several members."

  - name: all agents are gone
    interval: 15s
    input_series:
      - {series: 'up{instance="a", job="memberd"}', values: 0x20}
      - {series: 'up{instance="b", job="memberd"}', values: 0x20}
    alert_rule_test:
      - eval_time: 4m
        alertname: NoAgentAnswers
        exp_alerts:
          - exp_labels: {severity: page, job: memberd}
            exp_annotations:
              summary: Prometheus reaches no memberd agent at all
              description: "Either all are down, or the network between them and Prometheus is. On any machine: `systemctl status memberd`."

  - name: the store loses its spare machine, and later its quorum
    interval: 1m
    input_series:
      - {series: 'memberd_info{instance="a", job="memberd", cluster="prod", member="a"}', values: 1x90}
      - {series: 'memberd_store_fault_level{instance="a", job="memberd"}', values: 0x5 1x70 2x10}
    alert_rule_test:
      - {eval_time: 50m, alertname: StoreHasNoSpare, exp_alerts: []}
      - {eval_time: 70m, alertname: StoreIsAway, exp_alerts: []}
      - eval_time: 70m
        alertname: StoreHasNoSpare
        exp_alerts:
          - exp_labels: {severity: ticket, cluster: prod}
            exp_annotations:
              summary: The lease store of prod fails on some machines
              description: "The next failure may stop locks and services. On any member: `memberctl store`."
      - eval_time: 80m
        alertname: StoreIsAway
        exp_alerts:
          - exp_labels: {severity: page, cluster: prod}
            exp_annotations:
              summary: The lease store of prod doesn't work
              description: "Locks, and services without a standby, have stopped. The other services can't fail over. On any member: `memberctl store`."

  - name: a standby is gone, and a service that never had one is no news
    interval: 1m
    input_series:
      - {series: 'memberd_info{instance="a", job="memberd", cluster="prod", member="a"}', values: 1x60}
      - {series: 'memberd_turn_standbys{instance="a", job="memberd", service="db"}', values: 1x20 0x40}
      - {series: 'memberd_turn_standbys{instance="a", job="memberd", service="single"}', values: 0x60}
      - {series: 'memberd_turn_standbys{instance="a", job="memberd", service="mail"}', values: 1x20 0x3 1x40}
    alert_rule_test:
      - {eval_time: 25m, alertname: NobodyCanTakeOver, exp_alerts: []}
      - eval_time: 40m
        alertname: NobodyCanTakeOver
        exp_alerts:
          - exp_labels: {severity: ticket, cluster: prod, service: db}
            exp_annotations:
              summary: No standby would take over db in the cluster prod
              description: "Another machine was ready for that until lately. On any member: `memberctl` says who runs it."

  - name: a service that fails wherever it starts, and one that has moved twice
    interval: 1m
    input_series:
      - {series: 'memberd_info{instance="a", job="memberd", cluster="prod", member="a"}', values: 1x60}
      - {series: 'memberd_turns_total{instance="a", job="memberd", service="mail"}', values: 0+1x60}
      - {series: 'memberd_turns_total{instance="a", job="memberd", service="db"}', values: 0x20 1x20 2x20}
    alert_rule_test:
      - eval_time: 1h
        alertname: ServiceMovesAgainAndAgain
        exp_alerts:
          - exp_labels: {severity: ticket, cluster: prod, service: mail}
            exp_annotations:
              summary: mail in the cluster prod starts again and again
              description: "It may look well in between. On any member: `memberctl why --service mail`."

  - name: one agent's failing syncs or discards are a ticket, although the others see no fault
    interval: 1m
    input_series:
      - {series: 'memberd_info{instance="a", job="memberd", cluster="prod", member="a"}', values: 1x40}
      - {series: 'memberd_info{instance="b", job="memberd", cluster="prod", member="b"}', values: 1x40}
      - {series: 'memberd_unsynced_records{instance="a", job="memberd"}', values: 1x9 0x30}
      - {series: 'memberd_unreadable_peers{instance="a", job="memberd"}', values: 0x19 1x20}
      - {series: 'memberd_unsynced_records{instance="b", job="memberd"}', values: 0x40}
      - {series: 'memberd_unreadable_peers{instance="b", job="memberd"}', values: 0x40}
    alert_rule_test:
      - {eval_time: 4m, alertname: MembersDisagree, exp_alerts: []}
      - eval_time: 6m
        alertname: MembersDisagree
        exp_alerts: &disagree
          - exp_labels: {severity: ticket, cluster: prod}
            exp_annotations:
              summary: Live members of prod can't agree on the member list
              description: "Their programs may see different members, services and owners. Run `memberctl` on a member whose memberd_unsynced_records or memberd_unreadable_peers is above 0."
      - {eval_time: 15m, alertname: MembersDisagree, exp_alerts: []}
      - {eval_time: 26m, alertname: MembersDisagree, exp_alerts: *disagree}
