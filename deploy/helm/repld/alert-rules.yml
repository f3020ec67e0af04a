# Alerts of a repld cluster for Prometheus: rule_files: [alert-rules.yml]. Each says what to do first.
# Clusters of the same name are told apart by the target label namespace, which Kubernetes sets.
groups:
  - name: repld
    rules:
      - alert: RepldNobodyActive
        expr: sum by (namespace, cluster, group) (repld_role{role="active"}) != 1 unless on (namespace, cluster, group) repld_log_shipping
        for: 5s
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} has {{ $value }} active nodes"
          action: "Run replctl status to see which node can take over and what to do. A brief value of 2 means that the old active has not yet learned of the failover."
      - alert: RepldNobodyWouldTakeOver
        expr: max by (namespace, cluster, group) (repld_would_take_over) == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "If the active of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} failed now, no node would take over"
          action: "Run replctl status for the cause and the fix."
      - alert: RepldNodeDown
        expr: up{job="repld"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          action: "Check the node's service and its journal: systemctl status repld."
      # A target that service discovery drops has no series, not even up. Only data nodes have the
      # role "active", as 0 or 1. The group "default" has no label while it is the only one.
      - alert: RepldClusterGone
        expr: >-
          count by (namespace, cluster, group) (last_over_time(repld_role{role="active"}[1d]))
          unless count by (namespace, cluster, group) (repld_role{role="active"})
          unless count by (namespace, cluster) (repld_role{role="active", group="default"})
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "No data node of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} reports metrics any more"
          action: "Check that its nodes or pods exist, and that Prometheus discovers them. If you removed the cluster, silence this alert for a day."
      - alert: RepldNodeGone
        expr: >-
          (count by (namespace, cluster, node) (last_over_time(repld_epoch[1h])) unless count by (namespace, cluster, node) (repld_epoch))
          and on (namespace, cluster) repld_epoch
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.node }} of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.cluster }} reports no metrics any more"
          action: "Check that the node or pod exists, and that Prometheus discovers it. If you removed it, this alert ends within an hour."
      - alert: RepldNoTargets
        expr: absent(up{job="repld"}) unless on () repld_role
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Prometheus scrapes no repld node, so no other alert can fire"
          action: "Add the admin.http address of each node to a job named repld."
      - alert: RepldGroupDown
        expr: repld_group_up == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Group {{ $labels.group }} is not running on {{ $labels.node }}"
          action: "Run replctl status on that node for the cause."
      - alert: RepldFewerCopies
        expr: repld_degraded == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} has fewer synchronous standbys than configured"
          action: "Restore the missing standby. It rejoins the sync set automatically."
      # Every node reports every shard, also one that no node runs. A node that is cut off reports
      # them all, hence the minimum.
      - alert: RepldShardDown
        expr: min by (namespace, cluster, group) (repld_shard_down) == 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "No node knows an active of shard {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }}"
          action: "Run replctl slots status for the cause and the fix."
      - alert: RepldSlotsNotServed
        expr: repld_slots_served < repld_slots_configured
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.node }} does not serve the slots of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }}"
          action: "Run replctl slots status for the cause and the fix."
      - alert: RepldSizeLimit
        expr: repld_size_used_bytes / repld_size_limit_bytes > 0.97
        labels: {severity: ticket}
        annotations:
          summary: "The data of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} is at {{ $value | humanizePercentage }} of its size limit"
          action: "Run replctl usage to see what takes the space. Delete keys, or raise limits.size."
      - alert: RepldWritesDelayed
        expr: repld_background_write_delay_seconds > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.node }} delays writes, because a background job cannot keep up"
          action: "repld_background_backlog_seconds shows the job. Reduce the writes, or use a faster disk or processor."
      # The excluded alarms page through the rules above.
      - alert: RepldCriticalAlarm
        expr: max by (namespace, cluster, group, alarm) (repld_alarm_raised{level="critical", alarm!~"no-active|no-take-over|shard-down|slots"})
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} has the alarm {{ $labels.alarm }}"
          action: "The status page shows the node, the cause and the fix, and replctl status the details."
      - alert: RepldAlarm
        expr: >-
          max by (namespace, cluster, group, alarm) (repld_alarm_raised unless on (namespace, cluster, group, alarm)
            repld_alarm_raised{level="critical", alarm!~"no-active|no-take-over|shard-down|slots"})
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} has the alarm {{ $labels.alarm }}"
          action: "The status page shows the node, the cause and the fix, and replctl status the details."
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
          action: "Check the node's disk and network."
      - alert: RepldDoesNotCount
        expr: repld_voter == 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.node }} does not count toward a promotion quorum"
          action: "Run replctl status to see what the node is waiting for."
      - alert: RepldSetAside
        expr: repld_diverged > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.node }} has quarantined diverged records"
          action: "Run replctl diverged list on that node. Use replctl salvage to reapply the records."
      - alert: RepldWritesRefused
        expr: increase(repld_refused_writes_total[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "The limit {{ $labels.limit }} has refused writes on {{ $labels.node }}"
          action: "Run replctl status to see the command and the remedy."
      - alert: RepldAgentDown
        expr: up{job="repld-agent"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "The agent {{ $labels.instance }} is not responding"
          action: "Check the agent's service and its journal: systemctl status 'repld-agent@*'."
      - alert: RepldAgentCertificate
        expr: (repld_agent_certificate_expiry_timestamp_seconds > 0) - time() < 14 * 86400
        labels: {severity: ticket}
        annotations:
          summary: "The certificate of the agent {{ $labels.instance }} expires in less than two weeks"
          action: "Put a new certificate into its folder, which it reads every 2 seconds."
      - alert: RepldAgentNotReady
        expr: repld_agent_ready == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "The agent {{ $labels.instance }} reaches no active, or has lost its socket"
          action: "Read the cause in its log or at its /readyz. If all agents are affected, run replctl status."
      - alert: RepldBackup
        expr: repld_archive_failed == 1 or repld_archive_lag_seconds > 600
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The log of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} is not archived"
          action: "Run replctl status to see the archive error."
      - alert: RepldBackupOld
        expr: time() - max by (namespace, cluster, group) (repld_backup_timestamp_seconds) > 36 * 3600
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.cluster }}{{ with $labels.group }}/{{ . }}{{ end }} has no backup from the last 36 hours"
          action: "Run replctl backup create, and set archive.backup_every."
      - alert: RepldCertificate
        expr: repld_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: ticket}
        annotations:
          summary: "The certificate of {{ $labels.node }} expires in less than two weeks"
          action: "Run replctl doctor, which names the file and says how to renew it."
