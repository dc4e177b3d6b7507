# Every node reports the state of the whole cluster, so the rules for that state aggregate over nodes.
groups:
  - name: cluster
    rules:
      - alert: JacoMetricsMissing
        expr: absent(up{job="jaco"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus has discovered no nodes.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacometricsmissing

      - alert: JacoNodeUnreachable
        expr: up{job="jaco"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot scrape node {{ $labels.node }}.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jaconodeunreachable

      - alert: JacoNodeNotReady
        expr: max(jaco_nodes{job="jaco"} - jaco_nodes_ready{job="jaco"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Nodes that cannot run replicas: {{ $value }}."
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jaconodenotready

      - alert: JacoNoLeader
        expr: jaco_raft_has_leader{job="jaco"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} has no leader.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jaconoleader

      - alert: JacoFirewallNotReady
        expr: jaco_firewall_ready{job="jaco"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The firewall of node {{ $labels.node }} is not ready.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacofirewallnotready

      - alert: JacoMeshPeerBroken
        expr: jaco_mesh_peer_broken{job="jaco"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The WireGuard link from {{ $labels.node }} to {{ $labels.peer }} is broken.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacomeshpeerbroken

      - alert: JacoCommitRefused
        expr: max(jaco_verification_head_refused{job="jaco"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The head of the branch is refused, so no change is deployed.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacocommitrefused

      - alert: JacoRepositoryUnreachable
        expr: max(jaco_sync_state{job="jaco", state="Unreachable"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The cluster cannot fetch the fleet repository.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacorepositoryunreachable

  - name: deployments
    rules:
      - alert: JacoDeploymentUnhealthy
        expr: min by (deployment) (jaco_deployment_healthy{job="jaco"} unless jaco_deployment_suspended == 1) == 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Deployment {{ $labels.deployment }} is not healthy.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacodeploymentunhealthy

      - alert: JacoDeploymentNotSynced
        expr: min by (deployment) (jaco_deployment_synced{job="jaco"}) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Deployment {{ $labels.deployment }} does not run its newest revision.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacodeploymentnotsynced

      - alert: JacoCrashLoop
        expr: max by (deployment, service) (jaco_service_crash_loop{job="jaco"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Service {{ $labels.deployment }}/{{ $labels.service }} is in a crash loop.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacocrashloop

      - alert: JacoBackupFailed
        expr: max by (deployment, volume) (jaco_backup_state{job="jaco", state="failed"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The last backup of {{ $labels.deployment }}/{{ $labels.volume }} failed.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacobackupfailed

      - alert: JacoBackupOverdue
        expr: max by (deployment, volume) (jaco_backup_state{job="jaco", state="overdue"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The backup of {{ $labels.deployment }}/{{ $labels.volume }} is overdue.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacobackupoverdue

      - alert: JacoBackupUnverified
        expr: max by (deployment, volume) (jaco_backup_state{job="jaco", state="unproved"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The backup of {{ $labels.deployment }}/{{ $labels.volume }} could not be verified.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacobackupunverified

      - alert: JacoBackupWarning
        expr: max by (deployment, volume, kind) (jaco_backup_warning{job="jaco"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The newest backup of {{ $labels.deployment }}/{{ $labels.volume }} has the warning {{ $labels.kind }}.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacobackupwarning

      - alert: JacoBackupsEnded
        expr: |
          max by (deployment, volume) (max_over_time(jaco_backup_state{job="jaco"}[3d]))
            unless max by (deployment, volume) (jaco_backup_state{job="jaco"})
            and on (deployment) jaco_data_unprotected{job="jaco"}
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.deployment }}/{{ $labels.volume }} is no longer backed up."
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacobackupsended

      - alert: JacoJobFailed
        expr: max by (deployment, service) (jaco_job_failed{job="jaco"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The last run of job {{ $labels.deployment }}/{{ $labels.service }} failed.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacojobfailed

      - alert: JacoExpiresSoon
        expr: min by (kind, name) (jaco_expires_timestamp_seconds{job="jaco"}) - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.kind }} {{ $labels.name }} expires within 30 days, or has expired.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacoexpiressoon

      - alert: JacoCertificateProblem
        expr: max by (domain) (jaco_certificate_problem{job="jaco"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.domain }} is missing or overdue for renewal.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacocertificateproblem

      - alert: JacoRouteErrors
        expr: |
          sum by (deployment, domain) (rate(jaco_route_requests_total{job="jaco", code=~"5.."}[5m]))
            / sum by (deployment, domain) (rate(jaco_route_requests_total{job="jaco"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Over 5% of the requests to {{ $labels.domain }} fail.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacorouteerrors

      - alert: JacoReplicaScrapeFailed
        expr: up{job="replicas"} == 0 unless on (node) up{job="jaco"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.deployment }}/{{ $labels.service }} on {{ $labels.node }}.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacoreplicascrapefailed

  - name: machines
    rules:
      - alert: NodeDiskAlmostFull
        expr: |
          min by (node, device) (
            node_filesystem_avail_bytes{deployment="node-exporter", fstype=~"ext4|xfs|btrfs|zfs"} / node_filesystem_size_bytes
          ) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Disk {{ $labels.device }} of node {{ $labels.node }} has under 10% free space.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#nodediskalmostfull

      - alert: NodeMemoryLow
        expr: min by (node) (node_memory_MemAvailable_bytes{deployment="node-exporter"} / node_memory_MemTotal_bytes) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} has under 10% available memory.
          runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#nodememorylow
