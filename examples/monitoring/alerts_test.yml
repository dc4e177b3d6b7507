# Run with: promtool test rules alerts_test.yml
rule_files: [deployments/monitoring/prometheus/alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="replicas"}', values: 1x90}
    alert_rule_test:
      - {alertname: JacoMetricsMissing, eval_time: 4m}
      - alertname: JacoMetricsMissing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: jaco}
            exp_annotations:
              summary: Prometheus has discovered no nodes.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacometricsmissing

  - interval: 1m
    input_series:
      - {series: 'up{job="jaco", node="a"}', values: 0x90}
      - {series: 'up{job="jaco", node="b"}', values: 1x90}
    alert_rule_test:
      - {alertname: JacoNodeUnreachable, eval_time: 1m}
      - alertname: JacoNodeUnreachable
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: jaco, node: a}
            exp_annotations:
              summary: Prometheus cannot scrape node a.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jaconodeunreachable

  - interval: 1m
    input_series:
      - {series: 'jaco_nodes{job="jaco", node="a"}', values: 3x90}
      - {series: 'jaco_nodes_ready{job="jaco", node="a"}', values: 2x90}
    alert_rule_test:
      - {alertname: JacoNodeNotReady, eval_time: 4m}
      - alertname: JacoNodeNotReady
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "Nodes that cannot run replicas: 1."
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jaconodenotready

  - interval: 1m
    input_series:
      - {series: 'jaco_raft_has_leader{job="jaco", node="a"}', values: 0x90}
      - {series: 'jaco_raft_has_leader{job="jaco", node="b"}', values: 1x90}
    alert_rule_test:
      - {alertname: JacoNoLeader, eval_time: 1m}
      - alertname: JacoNoLeader
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: jaco, node: a}
            exp_annotations:
              summary: Node a has no leader.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jaconoleader

  - interval: 1m
    input_series:
      - {series: 'jaco_firewall_ready{job="jaco", node="a"}', values: 0x90}
      - {series: 'jaco_firewall_ready{job="jaco", node="b"}', values: 1x90}
    alert_rule_test:
      - {alertname: JacoFirewallNotReady, eval_time: 1m}
      - alertname: JacoFirewallNotReady
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: jaco, node: a}
            exp_annotations:
              summary: The firewall of node a is not ready.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacofirewallnotready

  - interval: 1m
    input_series:
      - {series: 'jaco_mesh_peer_broken{job="jaco", node="a", peer="b"}', values: 1x90}
      - {series: 'jaco_mesh_peer_broken{job="jaco", node="a", peer="c"}', values: 0x90}
    alert_rule_test:
      - {alertname: JacoMeshPeerBroken, eval_time: 4m}
      - alertname: JacoMeshPeerBroken
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: jaco, node: a, peer: b}
            exp_annotations:
              summary: The WireGuard link from a to b is broken.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacomeshpeerbroken

  - interval: 1m
    input_series:
      - {series: 'jaco_verification_head_refused{job="jaco", node="a"}', values: 1x10 0x80}
      - {series: 'jaco_verification_refused{job="jaco", node="a"}', values: 1x90}
    alert_rule_test:
      - {alertname: JacoCommitRefused, eval_time: 0m}
      - alertname: JacoCommitRefused
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The head of the branch is refused, so no change is deployed.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacocommitrefused
      - {alertname: JacoCommitRefused, eval_time: 30m} # repaired

  - interval: 1m
    input_series:
      - {series: 'jaco_sync_state{job="jaco", node="a", state="Unreachable"}', values: 1x20 stale}
      - {series: 'jaco_sync_state{job="jaco", node="a", state="Synced"}', values: _x21 1x60}
    alert_rule_test:
      - {alertname: JacoRepositoryUnreachable, eval_time: 14m}
      - alertname: JacoRepositoryUnreachable
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The cluster cannot fetch the fleet repository.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacorepositoryunreachable
      - {alertname: JacoRepositoryUnreachable, eval_time: 30m} # repaired

  - interval: 1m
    input_series:
      - {series: 'jaco_deployment_healthy{job="jaco", node="a", deployment="shop"}', values: 0x90}
      - {series: 'jaco_deployment_healthy{job="jaco", node="a", deployment="blog"}', values: 1x90}
      - {series: 'jaco_deployment_healthy{job="jaco", node="a", deployment="archive"}', values: 0x90}
      - {series: 'jaco_deployment_suspended{job="jaco", node="a", deployment="archive"}', values: 1x90}
      - {series: 'jaco_deployment_suspended{job="jaco", node="a", deployment="shop"}', values: 0x90}
    alert_rule_test:
      - {alertname: JacoDeploymentUnhealthy, eval_time: 9m}
      - alertname: JacoDeploymentUnhealthy
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, deployment: shop}
            exp_annotations:
              summary: Deployment shop is not healthy.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacodeploymentunhealthy

  - interval: 1m
    input_series:
      - {series: 'jaco_deployment_synced{job="jaco", node="a", deployment="shop"}', values: 0x90}
      - {series: 'jaco_deployment_synced{job="jaco", node="a", deployment="blog"}', values: 1x90}
    alert_rule_test:
      - {alertname: JacoDeploymentNotSynced, eval_time: 59m}
      - alertname: JacoDeploymentNotSynced
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: warning, deployment: shop}
            exp_annotations:
              summary: Deployment shop does not run its newest revision.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacodeploymentnotsynced

  - interval: 1m
    input_series:
      - {series: 'jaco_service_crash_loop{job="jaco", node="a", deployment="shop", service="web"}', values: 1x90}
      - {series: 'jaco_service_crash_loop{job="jaco", node="a", deployment="shop", service="db"}', values: 0x90}
      - {series: 'jaco_service_crash_loop{job="replicas", deployment="blog", service="web"}', values: 1x90}
    alert_rule_test:
      - {alertname: JacoCrashLoop, eval_time: 0m}
      - alertname: JacoCrashLoop
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, deployment: shop, service: web}
            exp_annotations:
              summary: Service shop/web is in a crash loop.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacocrashloop

  - interval: 1m
    input_series:
      - {series: 'jaco_backup_state{job="jaco", node="a", deployment="shop", volume="data", state="failed"}', values: 1x90}
      - {series: 'jaco_backup_state{job="jaco", node="b", deployment="shop", volume="data", state="failed"}', values: 1x90}
      - {series: 'jaco_backup_state{job="jaco", node="a", deployment="shop", volume="new", state="waits"}', values: 1x90}
    alert_rule_test:
      - {alertname: JacoBackupFailed, eval_time: 0m}
      - alertname: JacoBackupFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, deployment: shop, volume: data}
            exp_annotations:
              summary: The last backup of shop/data failed.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacobackupfailed

  - interval: 1m
    input_series:
      - {series: 'jaco_backup_state{job="jaco", node="a", deployment="shop", volume="data", state="overdue"}', values: 1x90}
      - {series: 'jaco_backup_state{job="jaco", node="b", deployment="shop", volume="data", state="overdue"}', values: 1x90}
      - {series: 'jaco_backup_state{job="jaco", node="a", deployment="shop", volume="new", state="waits"}', values: 1x90}
    alert_rule_test:
      - {alertname: JacoBackupOverdue, eval_time: 4m}
      - alertname: JacoBackupOverdue
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, deployment: shop, volume: data}
            exp_annotations:
              summary: The backup of shop/data is overdue.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacobackupoverdue

  - interval: 1m
    input_series:
      - {series: 'jaco_backup_state{job="jaco", node="a", deployment="shop", volume="data", state="unproved"}', values: 1x90}
      - {series: 'jaco_backup_state{job="jaco", node="b", deployment="shop", volume="data", state="unproved"}', values: 1x90}
      - {series: 'jaco_backup_state{job="jaco", node="a", deployment="shop", volume="new", state="waits"}', values: 1x90}
    alert_rule_test:
      - {alertname: JacoBackupUnverified, eval_time: 4m}
      - alertname: JacoBackupUnverified
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, deployment: shop, volume: data}
            exp_annotations:
              summary: The backup of shop/data could not be verified.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacobackupunverified

  - interval: 1m
    input_series:
      - {series: 'jaco_certificate_problem{job="jaco", node="a", domain="example.com", state="failing"}', values: 1x90}
    alert_rule_test:
      - {alertname: JacoCertificateProblem, eval_time: 14m}
      - alertname: JacoCertificateProblem
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, domain: example.com}
            exp_annotations:
              summary: The certificate of example.com is missing or overdue for renewal.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacocertificateproblem

  - interval: 1m
    input_series:
      - {series: 'jaco_route_requests_total{job="jaco", node="a", deployment="shop", domain="example.com", code="503"}', values: 0+10x90}
      - {series: 'jaco_route_requests_total{job="jaco", node="a", deployment="shop", domain="example.com", code="200"}', values: 0+90x90}
      - {series: 'jaco_route_requests_total{job="jaco", node="a", deployment="shop", domain="example.org", code="503"}', values: 0+1x90}
      - {series: 'jaco_route_requests_total{job="jaco", node="a", deployment="shop", domain="example.org", code="200"}', values: 0+99x90}
    alert_rule_test:
      - {alertname: JacoRouteErrors, eval_time: 9m}
      - alertname: JacoRouteErrors
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, deployment: shop, domain: example.com}
            exp_annotations:
              summary: Over 5% of the requests to example.com fail.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacorouteerrors

  - interval: 1m
    input_series:
      - {series: 'up{job="replicas", node="a", deployment="shop", service="web"}', values: 0x90}
      - {series: 'up{job="replicas", node="b", deployment="shop", service="web"}', values: 0x90}
      - {series: 'up{job="jaco", node="a"}', values: 1x90}
      - {series: 'up{job="jaco", node="b"}', values: 0x90}
    alert_rule_test:
      - {alertname: JacoReplicaScrapeFailed, eval_time: 4m}
      - alertname: JacoReplicaScrapeFailed
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: replicas, node: a, deployment: shop, service: web}
            exp_annotations:
              summary: Prometheus cannot scrape shop/web on a.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacoreplicascrapefailed

  - interval: 1m
    input_series:
      - {series: 'node_filesystem_avail_bytes{deployment="node-exporter", node="a", device="/dev/sda1", fstype="ext4"}', values: 5x90}
      - {series: 'node_filesystem_size_bytes{deployment="node-exporter", node="a", device="/dev/sda1", fstype="ext4"}', values: 100x90}
      - {series: 'node_filesystem_avail_bytes{deployment="node-exporter", node="b", device="/dev/sda1", fstype="ext4"}', values: 50x90}
      - {series: 'node_filesystem_size_bytes{deployment="node-exporter", node="b", device="/dev/sda1", fstype="ext4"}', values: 100x90}
    alert_rule_test:
      - {alertname: NodeDiskAlmostFull, eval_time: 9m}
      - alertname: NodeDiskAlmostFull
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, node: a, device: /dev/sda1}
            exp_annotations:
              summary: Disk /dev/sda1 of node a has under 10% free space.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#nodediskalmostfull

  - interval: 1m
    input_series:
      - {series: 'node_memory_MemAvailable_bytes{deployment="node-exporter", node="a"}', values: 5x90}
      - {series: 'node_memory_MemTotal_bytes{deployment="node-exporter", node="a"}', values: 100x90}
      - {series: 'node_memory_MemAvailable_bytes{deployment="node-exporter", node="b"}', values: 50x90}
      - {series: 'node_memory_MemTotal_bytes{deployment="node-exporter", node="b"}', values: 100x90}
    alert_rule_test:
      - {alertname: NodeMemoryLow, eval_time: 9m}
      - alertname: NodeMemoryLow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, node: a}
            exp_annotations:
              summary: Node a has under 10% available memory.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#nodememorylow

  - interval: 1m
    input_series:
      - {series: 'jaco_backup_warning{job="jaco", node="a", deployment="shop", volume="data", kind="shrank"}', values: 1x90}
    alert_rule_test:
      - {alertname: JacoBackupWarning, eval_time: 4m}
      - alertname: JacoBackupWarning
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, deployment: shop, volume: data, kind: shrank}
            exp_annotations:
              summary: The newest backup of shop/data has the warning shrank.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacobackupwarning

  - interval: 1m
    input_series:
      - {series: 'jaco_backup_state{job="jaco", node="a", deployment="shop", volume="data", state="ok"}', values: 1x9 stale}
      - {series: 'jaco_backup_state{job="jaco", node="a", deployment="removed", volume="data", state="ok"}', values: 1x9 stale}
      - {series: 'jaco_data_unprotected{job="jaco", node="a", deployment="shop", volume="data"}', values: _x10 1x80}
    alert_rule_test:
      - {alertname: JacoBackupsEnded, eval_time: 20m}
      - alertname: JacoBackupsEnded
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, deployment: shop, volume: data}
            exp_annotations:
              summary: shop/data is no longer backed up.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacobackupsended

  - interval: 1m
    input_series:
      - {series: 'jaco_job_failed{job="jaco", node="a", deployment="shop", service="report"}', values: 1x90}
      - {series: 'jaco_job_failed{job="jaco", node="a", deployment="shop", service="migrate"}', values: 0x90}
    alert_rule_test:
      - {alertname: JacoJobFailed, eval_time: 0m}
      - alertname: JacoJobFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, deployment: shop, service: report}
            exp_annotations:
              summary: The last run of job shop/report failed.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacojobfailed

  - interval: 1m
    input_series:
      - {series: 'jaco_expires_timestamp_seconds{job="jaco", node="a", kind="signer", name="alice"}', values: 86400x90}
      - {series: 'jaco_expires_timestamp_seconds{job="jaco", node="a", kind="signer", name="bob"}', values: 8640000x90}
    alert_rule_test:
      - {alertname: JacoExpiresSoon, eval_time: 59m}
      - alertname: JacoExpiresSoon
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: warning, kind: signer, name: alice}
            exp_annotations:
              summary: The signer alice expires within 30 days, or has expired.
              runbook_url: https://github.com/jaco-sh/jaco/blob/main/docs/operate/troubleshooting.md#jacoexpiressoon
