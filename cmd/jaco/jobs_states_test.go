package main

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

// withJobs adds scheduled jobs, a job that runs once per version, and on-demand jobs.
func withJobs(s *status.Status) {
	at := func(d time.Duration) *time.Time { t := signedlog.Noon.Add(d); return &t }
	code := func(n int) *int { return &n }
	asked := func(d time.Duration, tag string) *status.RunRequest {
		return &status.RunRequest{Tag: "run/shop/" + tag, Signer: "alice", SignedAt: signedlog.Noon.Add(d)}
	}
	s.Jobs = []status.Job{
		{
			Deployment: "shop", Job: "backup", Schedule: []string{"0 * * * * UTC"}, Next: at(time.Hour),
			Reason: "left out the run of 2026-11-23 12:00 UTC: that of 2026-11-23 11:00 UTC still runs on node-1",
			Runs: []status.Run{
				{ID: "runcdefghijk", Due: at(-time.Hour), Node: "node-1", Phase: cluster.Running, StartedAt: at(-time.Hour), Revision: commitB},
				{ID: "runbcdefghij", Due: at(-2 * time.Hour), Node: "node-2", Phase: cluster.Failed, ExitCode: code(3), StartedAt: at(-2 * time.Hour), EndedAt: at(-2*time.Hour + 90*time.Second), Revision: commitB, Reason: "exit status 3\x1b[2J"},
			},
		},
		{Deployment: "shop", Job: "migrate", Schedule: []string{}, Runs: []status.Run{
			{ID: "runabcdefghi", Node: "node-1", Phase: cluster.Complete, ExitCode: code(0), StartedAt: at(-3 * time.Hour), EndedAt: at(-3*time.Hour + 2*time.Second), Revision: commitB},
		}},
		{Deployment: "shop", Job: "new", Schedule: []string{"0 2 * * * UTC"}, Next: at(14 * time.Hour), Runs: []status.Run{}},
		{Deployment: "shop", Job: "other", OnDemand: true},
		{Deployment: "shop", Job: "report", OnDemand: true, Waiting: []status.RunRequest{*asked(-time.Minute, "report/again")}, Runs: []status.Run{
			{ID: "rundefghijkl", Due: at(-2 * time.Minute), Request: asked(-2*time.Minute, "report/first"), Node: "node-1", Phase: cluster.Running, StartedAt: at(-2 * time.Minute), Revision: commitB},
		}},
	}
}
