# Alert rules for Prometheus. A `page` is worth waking an operator for, and a `ticket` can wait until the morning.
#
# MONITORING.md has the lines for prometheus.yml, and the two settings that let Prometheus reach the agents.
#
# The first rules only repeat what `memberctl` says: exit code 2 is a page, and 1 a ticket. Each asks all agents that can tell,
# so one that is wrong or partitioned can't invent a fault. The other rules need Prometheus' history.
groups:
  - name: memberd
    rules:
      - alert: ServiceHasNoReadyInstance
        expr: min by (cluster, service) (memberd_service_down * on (instance, job) group_left (cluster) memberd_info) == 1
        for: 30s
        labels:
          severity: page
        annotations:
          summary: "No member serves {{ $labels.service }} in the cluster {{ $labels.cluster }}"
          description: "It has a service file or has crashed, and no instance is ready. On any member: `memberctl` says why. If it was stopped for good, remove its service files."

      - alert: StoreIsAway
        expr: min by (cluster) (memberd_store_fault_level * on (instance, job) group_left (cluster) memberd_info) == 2
        for: 1m
        labels:
          severity: page
        annotations:
          summary: "The lease store of {{ $labels.cluster }} doesn't work"
          description: "Locks, and services without a standby, have stopped. The other services can't fail over. On any member: `memberctl store`."

      - alert: ClusterIsSplit
        expr: avg by (cluster) (memberd_faults{level="unknown"} * on (instance, job) group_left (cluster) memberd_info) > 0.25
        for: 2m
        labels:
          severity: page
        annotations:
          summary: "Many members of {{ $labels.cluster }} can't tell who is alive"
          description: "The network is probably partitioned. Both sides go on, each with its own owners of the keys. Compare `memberctl members` on several members."

      - alert: StoreHasNoSpare
        expr: min by (cluster) (memberd_store_fault_level * on (instance, job) group_left (cluster) memberd_info) == 1
        for: 1h
        labels:
          severity: ticket
        annotations:
          summary: "The lease store of {{ $labels.cluster }} fails on some machines"
          description: "The next failure may stop locks and services. On any member: `memberctl store`."

      # Only an agent that can tell has memberd_store_fault_level.
      - alert: ClusterHasFault
        expr: |
          min by (cluster) (
            (memberd_faults{level="look"} and on (instance, job) memberd_store_fault_level)
            * on (instance, job) group_left (cluster) memberd_info
          ) > 0
        for: 15m
        labels:
          severity: ticket
        annotations:
          summary: "The cluster {{ $labels.cluster }} has a fault"
          description: "For example, a member has died, or a service file is wrong. On any member: `memberctl` lists the faults."

      # Only the agents that are affected know of this fault, so one of them is enough.
      - alert: MembersDisagree
        expr: max by (cluster) ((memberd_unsynced_records + memberd_unreadable_peers) * on (instance, job) group_left (cluster) memberd_info) > 0
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "Live members of {{ $labels.cluster }} can't agree on the member list"
          description: "Their programs may see different members, services and owners. Run `memberctl` on a member whose memberd_unsynced_records or memberd_unreadable_peers is above 0."

      - alert: NoAgentAnswers
        expr: sum by (job) (up{job="memberd"}) == 0
        for: 2m
        labels:
          severity: page
        annotations:
          summary: "Prometheus reaches no memberd agent at all"
          description: "Either all are down, or the network between them and Prometheus is. On any machine: `systemctl status memberd`."

      - alert: NobodyCanTakeOver
        expr: |
          (max by (cluster, service) (memberd_turn_standbys * on (instance, job) group_left (cluster) memberd_info) == 0)
          and max by (cluster, service) (max_over_time(memberd_turn_standbys[1d]) * on (instance, job) group_left (cluster) memberd_info) > 0
        for: 10m
        labels:
          severity: ticket
        annotations:
          summary: "No standby would take over {{ $labels.service }} in the cluster {{ $labels.cluster }}"
          description: "Another machine was ready for that until lately. On any member: `memberctl` says who runs it."

      - alert: ServiceMovesAgainAndAgain
        expr: max by (cluster, service) (increase(memberd_turns_total[1h]) * on (instance, job) group_left (cluster) memberd_info) > 5
        labels:
          severity: ticket
        annotations:
          summary: "{{ $labels.service }} in the cluster {{ $labels.cluster }} starts again and again"
          description: "It may look well in between. On any member: `memberctl why --service {{ $labels.service }}`."

      # Of jobs that run with `memberctl lock --once`. Agents forget them when they restart, so this looks back.
      - alert: JobDidNotRun
        expr: |
          time() - max by (name) (max_over_time(memberd_job_end_seconds{result="done"}[8d]))
            > 1.5 * max by (name) (max_over_time(memberd_job_period_seconds{result="done"}[8d]))
        for: 5m
        labels:
          severity: ticket
        annotations:
          summary: "The job {{ $labels.name }} was last done {{ $value | humanizeDuration }} ago"
          description: "It should have run again by now. If it was stopped for good, the alert ends 8 days after its metric has expired."

      - alert: JobFailed
        expr: |
          max by (name) (memberd_job_end_seconds{result="failed"})
            > (max by (name) (max_over_time(memberd_job_end_seconds{result="done"}[8d]))
               or 0 * max by (name) (memberd_job_end_seconds{result="failed"}))
        labels:
          severity: ticket
        annotations:
          summary: "The job {{ $labels.name }} has failed"
          description: "It was not done since then. Look at its output on the machine that ran it."
