package status

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// Job describes a job, which is a service that runs to completion.
type Job struct {
	Deployment string `json:"deployment"`
	Job        string `json:"job"`
	// Schedule lists the job's schedules with their time zones, such as "0 2 * * * UTC". It is
	// empty for a job without a schedule.
	Schedule []string   `json:"schedule"`
	Next     *time.Time `json:"next"` // null without a schedule
	// OnDemand is true if a signed tag run/DEPLOYMENT/JOB/ANYTHING starts the job.
	OnDemand bool `json:"on_demand"`
	// Waiting lists the tags whose run has not started, oldest first.
	Waiting []RunRequest `json:"waiting"`
	// Reason reports a problem: a due run has not started, a run was skipped, or the last run
	// failed.
	Reason string `json:"reason"`
	Code   Code   `json:"code,omitempty"`
	Runs   []Run  `json:"runs"` // newest first
}

// RunRequest describes the signed tag that requested a run.
type RunRequest struct {
	Tag      string    `json:"tag"`
	Signer   string    `json:"signer"`
	SignedAt time.Time `json:"signed_at"`
}

// Run is one run of a job.
type Run struct {
	ID string `json:"id"` // the replica's id
	// Due is when the run was scheduled or requested. It is null for a job that runs once per spec.
	Due *time.Time `json:"due"`
	// Request is null if no tag requested the run. It is also null once the request is no longer
	// among the 1000 requests that the cluster state retains.
	Request *RunRequest `json:"request"`
	Node    string      `json:"node"`
	// Phase is the replica's phase, or Complete if the run succeeded.
	Phase     cluster.Phase `json:"phase"`
	ExitCode  *int          `json:"exit_code"` // null unless the run has exited on its own
	StartedAt *time.Time    `json:"started_at"`
	EndedAt   *time.Time    `json:"ended_at"`
	Revision  string        `json:"revision"`
	Reason    string        `json:"reason"`
	Code      Code          `json:"code,omitempty"`
}
