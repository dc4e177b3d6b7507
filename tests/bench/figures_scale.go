package main

// scaleFigures show how cost grows with the number of nodes, deployments and commits. They count
// CPU time, bytes or entries. See docs/operate/sizing.md.
var scaleFigures = []figure{
	{name: "idle-traffic", directory: "tests/sim", ours: "IdleTraffic", budget: 5, unit: "MB-sent/min", scale: 1, want: 1, times: 1, once: true,
		parts: []string{"MB-received/min"}},
	{name: "update-per-node", directory: "tests/sim", ours: "Update100Nodes", reference: "Update5Nodes", unit: "cpu-ms/node", scale: 1, want: 2, times: 1, once: true, parts: []string{"idle-cpu-ms/node", "edge-kB/node"}},
	// One run of the benchmark LeaderTraffic yields the next two figures. A budget of 240 bytes makes 600 MB for
	// 5,000 replicas on 500 nodes.
	{name: "deploy-traffic", directory: "tests/sim", ours: "LeaderTraffic", budget: 240, unit: "bytes/replica-follower-200", scale: 1, want: 1, times: 1, once: true,
		parts: []string{"bytes/replica-follower-100", "MB/deploy-200", "MB/deploy-100"}},
	// Twice the nodes cost 4 times the bytes if the growth is quadratic, and 8 times if it is cubic. The margin is for
	// snapshots, which only the nodes after about the 160th receive.
	{name: "join-traffic", directory: "tests/sim", ours: "LeaderTraffic", unit: "MB/join-200", against: "MB/join-100", scale: 1, want: 4.4, times: 1, once: true},
	// One run of the benchmark Cost yields the next four figures.
	{name: "density-start", directory: "tests/bench/density", ours: "Cost", unit: "jacod-ms/start-250", against: "jacod-ms/start-10", scale: 1, want: 1.5,
		suite: true, times: 1, once: true, parts: []string{"edge-ms/start-250", "edge-ms/start-10"}},
	{name: "density-start-vs-dockerd", directory: "tests/bench/density", ours: "Cost", unit: "jacod-ms/start-250", against: "dockerd-ms/start-250", scale: 1, want: 1,
		suite: true, times: 1, once: true},
	{name: "density-fill-vs-dockerd", directory: "tests/bench/density", ours: "Cost", unit: "jacod-ms/fill", against: "dockerd-ms/fill", scale: 1, want: 1,
		suite: true, times: 1, once: true},
	{name: "density-update", directory: "tests/bench/density", ours: "Cost", unit: "jacod-ms/update-250", against: "jacod-ms/update-10", scale: 1, want: 1.5,
		suite: true, times: 1, once: true, parts: []string{"edge-ms/update-250", "edge-ms/update-10"}},
	// One request of x-jaco-healthcheck, with 250 and 25 containers.
	{name: "density-check", directory: "tests/bench/density", ours: "Checks", unit: "jacod-ms/check-many", against: "jacod-ms/check-few", scale: 1, want: 1.5,
		suite: true, times: 1, once: true, parts: []string{"node-ms/check-many", "node-ms/check-few", "checks/s-many", "checks/s-few"}},
	// One run of each benchmark yields both figures.
	{name: "density-reboot", directory: "tests/bench/density", ours: "Return", reference: "DockerReturn", unit: "s/reboot", scale: 1, want: 1.5, suite: true, times: 1, once: true},
	{name: "density-restart", directory: "tests/bench/density", ours: "Return", reference: "DockerReturn", unit: "s/restart", scale: 1, want: 1, suite: true, times: 1, once: true},
	{name: "status-one-of-1000", directory: "tests/bench/deployments", ours: "StatusOne", unit: "cpu-ms/status-1000", against: "cpu-ms/status-10", scale: 1, want: 2,
		suite: true, times: 1, once: true},
	{name: "notify-one-of-1000", directory: "tests/bench/notifications", ours: "Notify", unit: "cpu-ms/notification-1000", against: "cpu-ms/notification-10", scale: 1, want: 2,
		times: 1, once: true, parts: []string{"cpu-ms/whole-1000"}},
	// At 200 commits, the state's windows of audit entries and commits are not full yet.
	{name: "snapshot-age", directory: "cluster/verifier", ours: "SnapshotAge", unit: "bytes/20000", against: "bytes/200", scale: 1e-6, want: 5, times: 1, once: true,
		parts: []string{"bytes/2000"}},
	{name: "push-one-of-1000", directory: "tests/bench/deployments", ours: "PushOne",
		unit: "cpu-ms/push-1000", against: "cpu-ms/push-10", scale: 1, want: 4, suite: true, times: 1, once: true},
	// A linear plan costs the same per deployment at both sizes. The margin is for garbage collection.
	{name: "plan-per-deployment", directory: "tests/bench/deployments", ours: "Plan", unit: "cpu-ms/deployment-1000", against: "cpu-ms/deployment-100", scale: 1, want: 1.5,
		suite: true, times: 1, once: true},
	// One run of the benchmark Age yields all figures named age-*. It takes about ten minutes.
	{name: "age-restart-cpu", directory: "tests/bench/age", ours: "Age", unit: "cpu-s/restart", against: "cpu-s/restart-young", scale: 1, want: 2, suite: true, times: 1, once: true},
	{name: "age-restart-memory", directory: "tests/bench/age", ours: "Age", unit: "MiB/restart", against: "MiB/restart-young", scale: 1, want: 2, suite: true, times: 1, once: true},
	{name: "age-admit-cpu", directory: "tests/bench/age", ours: "Age", unit: "cpu-s/admit", against: "cpu-s/admit-young", scale: 1, want: 2, suite: true, times: 1, once: true},
	{name: "age-admit-memory", directory: "tests/bench/age", ours: "Age", unit: "MiB/admit", against: "MiB/admit-young", scale: 1, want: 2, suite: true, times: 1, once: true},
	{name: "age-join-cpu", directory: "tests/bench/age", ours: "Age", unit: "cpu-s/join", against: "cpu-s/join-young", scale: 1, want: 2, suite: true, times: 1, once: true,
		parts: []string{"cpu-s/backfill", "cpu-s/backfill-sender", "MiB/backfill", "MiB/segments"}},
	{name: "age-join-memory", directory: "tests/bench/age", ours: "Age", unit: "MiB/join", against: "MiB/join-young", scale: 1, want: 2, suite: true, times: 1, once: true},
	{name: "age-verify-memory", directory: "tests/bench/age", ours: "Age", budget: 100, unit: "MiB/verify", scale: 1, want: 1, suite: true, times: 1, once: true,
		parts: []string{"cpu-s/verify", "cpu-s/trace", "cpu-s/trace-young"}},
	{name: "age-export-memory", directory: "tests/bench/age", ours: "Age", budget: 100, unit: "MiB/export", scale: 1, want: 1, suite: true, times: 1, once: true,
		parts: []string{"MiB/export-node", "MiB/export-node-young"}},
	// One run of the benchmark Tags yields these three figures: 3,000 commits and 1,000 used tags, against a tenth of both.
	{name: "tags-push", directory: "tests/bench/age", ours: "Tags", unit: "cpu-s/push", against: "cpu-s/push-young", scale: 1, want: 2, suite: true, times: 1, once: true},
	{name: "tags-push-waiting", directory: "tests/bench/age", ours: "Tags",
		unit: "cpu-s/push-waiting", against: "cpu-s/push-waiting-young", scale: 1, want: 3,
		suite: true, times: 1, once: true},
	{name: "tags-review", directory: "tests/bench/age", ours: "Tags",
		unit: "cpu-s/review", against: "cpu-s/review-young", scale: 1, want: 3, suite: true, times: 1, once: true},
	{name: "token-entry", directory: "cmd/jacod/node", ours: "TokenEntry", budget: 10_000, unit: "bytes", scale: 1, want: 1, times: 1, once: true,
		parts: []string{"bytes-checkpoint", "bytes-file"}},
	// A join at 10,000 deployments, against a join at 1,000.
	{name: "join-large-fleet", directory: "cmd/jacod/node", ours: "Join", unit: "cpu-ms/deployment", against: "cpu-ms/deployment-small", scale: 1, want: 2, times: 1, once: true},
	// A history of 200,000 commits, against a history of 200.
	{name: "empty-mirror", directory: "gitsync", ours: "EmptyMirror", unit: "objects", against: "objects-young", scale: 1, want: 1.1, times: 1, once: true},
	// The log of a job that runs every minute, after 300 audit segments and after 10.
	{name: "audit-since", directory: "scheduler", ours: "JobHistory", unit: "cpu-s-since", against: "cpu-s-since-young", scale: 1, want: 1.5, times: 1, once: true},
	{name: "quiet-events", directory: "scheduler", ours: "JobHistory", unit: "cpu-s-quiet", against: "cpu-s-quiet-young", scale: 1, want: 1.5, times: 1, once: true},
	{name: "audit-disk", directory: "scheduler", ours: "JobHistory", budget: 120, unit: "bytes/entry", scale: 1, want: 1, times: 1, once: true},
	{name: "job-snapshot", directory: "scheduler", ours: "JobSnapshot", unit: "bytes", against: "bytes-young", scale: 1, want: 1.05, times: 1, once: true, parts: []string{"runs"}},
}
