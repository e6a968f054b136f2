# Unit tests of the alerts about jobs in cli/packaging/alerts.yml. They span days, so they evaluate the rules less often than alerts_test.yml.
rule_files: [../../../cli/packaging/alerts.yml]
evaluation_interval: 5m
tests:
  - name: last night's job didn't run on any machine
    interval: 1h
    input_series:
      - {series: 'memberd_job_end_seconds{instance="a", job="memberd", name="report", result="done"}', values: 3600x20 _x60}
      - {series: 'memberd_job_period_seconds{instance="a", job="memberd", name="report", result="done"}', values: 72000x20 _x60}
      - {series: 'memberd_job_end_seconds{instance="b", job="memberd", name="backup", result="done"}', values: 3600x24 90000x60}
      - {series: 'memberd_job_period_seconds{instance="b", job="memberd", name="backup", result="done"}', values: 72000x84}
    alert_rule_test:
      - {eval_time: 30h, alertname: JobDidNotRun, exp_alerts: []}
      - eval_time: 33h
        alertname: JobDidNotRun
        exp_alerts:
          - exp_labels: {severity: ticket, name: report}
            exp_annotations:
              summary: The job report was last done 1d 8h 0m 0s ago
              description: It should have run again by now. If it was stopped for good, the alert ends 8 days after its metric has expired.

  - name: a job has failed, and another one was done after its failure
    interval: 1h
    input_series:
      - {series: 'memberd_job_end_seconds{instance="a", job="memberd", name="report", result="failed"}', values: 3600x10}
      - {series: 'memberd_job_end_seconds{instance="a", job="memberd", name="backup", result="failed"}', values: 3600x10}
      - {series: 'memberd_job_end_seconds{instance="b", job="memberd", name="backup", result="done"}', values: _x2 7200x8}
    alert_rule_test:
      - eval_time: 5h
        alertname: JobFailed
        exp_alerts:
          - exp_labels: {severity: ticket, name: report}
            exp_annotations:
              summary: The job report has failed
              description: It was not done since then. Look at its output on the machine that ran it.
