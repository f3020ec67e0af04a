# Alerts of a repld cluster for Prometheus: rule_files: [alert-rules.yml]. Each says what to do first.
groups:
  - name: repld
    rules:
      - alert: RepldNobodyActive
        expr: sum by (cluster, group) (repld_role{role="active"}) != 1 unless on (cluster, group) repld_log_shipping
        for: 5s
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} has {{ $value }} active nodes"
          action: "Run replctl status on a node: it says who could take over, and what to do. 2 for a moment is a stale active that has not heard yet."
      - alert: RepldNobodyWouldTakeOver
        expr: max by (cluster, group) (repld_would_take_over) == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "If the active of {{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} died now, nobody would take over"
          action: "replctl status says why, and what to do."
      - alert: RepldNodeDown
        expr: up{job="repld"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "Look at the node's service and its journal: systemctl status repld."
      - alert: RepldGroupDown
        expr: repld_group_up == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Group {{ $labels.group }} does not run on {{ $labels.node }}"
          action: "replctl status on that node says why."
      - alert: RepldFewerCopies
        expr: repld_degraded == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} promises fewer copies than configured"
          action: "Bring the missing standby back. The sync set grows back by itself."
      - alert: RepldAlarm
        expr: repld_alarms > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.node }} raised {{ $value }} alarms"
          action: "replctl status shows each with its cure."
      - alert: RepldWritesUnknown
        expr: increase(repld_unknown_outcomes_total[5m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Writes on {{ $labels.node }} were not acknowledged in time"
          action: "Expected around a failover. Otherwise look for a slow disk or network: repld_write_phase_seconds."
      - alert: RepldLag
        expr: repld_lag_seconds > 10
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.node }} is {{ $value }} s behind the active"
          action: "Look at its disk and its network."
      - alert: RepldDoesNotCount
        expr: repld_voter == 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.node }} cannot help in a promotion"
          action: "replctl status shows what it waits for."
      - alert: RepldSetAside
        expr: repld_diverged > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.node }} has set records aside that the history does not contain"
          action: "replctl diverged list on that node; replctl salvage writes them again."
      - alert: RepldBackup
        expr: repld_archive_failed == 1 or repld_archive_lag_seconds > 600
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The log of {{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} is not archived"
          action: "replctl status says the error of the archive."
      - alert: RepldCertificate
        expr: repld_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: ticket}
        annotations:
          summary: "The certificate of {{ $labels.node }} ends in less than two weeks"
          action: "replctl certs issue, then reload the node."
