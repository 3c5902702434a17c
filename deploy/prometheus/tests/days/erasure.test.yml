# The default deadline is a week, and a broker starts a round of erasure every 42 hours. A sample covers 3 hours.
rule_files: [../../ottla.rules.yml]
evaluation_interval: 3h
tests:
  - name: erasure is held up on one broker, and never completes a round on another
    interval: 3h
    input_series:
      # Every round after the first fails.
      - {series: 'ottla_erasure_before_timestamp_seconds{job="held-up"}', values: 60x72}
      - {series: 'ottla_erasure_limit_seconds{job="held-up"}', values: 604800x72}
      # After a restart on the second day, a corrupt partition fails every round.
      - {series: 'ottla_erasure_before_timestamp_seconds{job="corrupt"}', values: 60x7 0x64}
      - {series: 'ottla_erasure_limit_seconds{job="corrupt"}', values: 604800x72}
    promql_expr_test:
      - {eval_time: 45h, expr: 'count_over_time(ALERTS{alertstate="firing"}[45h])', exp_samples: []}
      - eval_time: 54h # more than a day after the restart
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="corrupt", alertname="OttlaErasureUnknown"}', value: 1}
      - eval_time: 165h # shortly before the deadline
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="corrupt", alertname="OttlaErasureUnknown"}', value: 1}
      - eval_time: 174h # after the deadline
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="corrupt", alertname="OttlaErasureUnknown"}', value: 1}
          - {labels: '{job="held-up", alertname="OttlaErasureOverdue"}', value: 1}
  - name: the time of erasure is days old on a healthy broker
    interval: 3h
    input_series:
      # A round erases what the one before it has marked. The time is unknown for a moment after a restart.
      - {series: 'ottla_erasure_before_timestamp_seconds{job="rounds"}', values: 60x27 151200x13 302400x5 0 302400x6 453600x13 604800x2}
      - {series: 'ottla_erasure_limit_seconds{job="rounds"}', values: 604800x72}
    promql_expr_test:
      - {eval_time: 9d, expr: 'count_over_time(ALERTS{alertstate="firing"}[9d])', exp_samples: []}
