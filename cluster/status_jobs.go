package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// JobStatus describes a job, which is a service that runs to completion.
type JobStatus struct {
	Deployment string `json:"deployment"`
	Job        string `json:"job"`
	// Schedule lists the job's schedules with their time zones, such as "0 2 * * * UTC". It is
	// empty for a job without a schedule.
	Schedule []string   `json:"schedule"`
	Next     *time.Time `json:"next"` // null without a schedule
	// OnDemand is true if a signed tag run/DEPLOYMENT/JOB/ANYTHING starts the job. Waiting lists
	// the tags whose run has not started, oldest first.
	OnDemand bool               `json:"on_demand"`
	Waiting  []RunRequestStatus `json:"waiting"`
	// Reason explains why a due run has not started, that a run was skipped, or that the last run
	// failed.
	Reason string      `json:"reason"`
	Runs   []RunStatus `json:"runs"` // newest first
}

// RunRequestStatus describes the signed tag that requested a run.
type RunRequestStatus struct {
	Tag      string    `json:"tag"`
	Signer   string    `json:"signer"`
	SignedAt time.Time `json:"signed_at"`
}

// RunStatus is one run of a job.
type RunStatus struct {
	ID string `json:"id"` // the replica's id
	// Due is when the run was scheduled or requested. It is null for a job that runs once per spec.
	Due *time.Time `json:"due"`
	// Request is null if no tag requested the run, or if the request is no longer among the 1000
	// that the state keeps.
	Request *RunRequestStatus `json:"request"`
	Node    string            `json:"node"`
	// Phase is the replica's phase, or Complete if the run succeeded.
	Phase     Phase      `json:"phase"`
	ExitCode  *int       `json:"exit_code"` // null unless the run has exited on its own
	StartedAt *time.Time `json:"started_at"`
	EndedAt   *time.Time `json:"ended_at"`
	Revision  string     `json:"revision"`
	Reason    string     `json:"reason"`
}

// jobStatuses lists the jobs in force and the one-shot jobs that a rolled-back revision has run,
// sorted by deployment and name.
func jobStatuses(in StatusInput) []JobStatus {
	out := []JobStatus{}
	if in.View == nil {
		return out
	}
	runs := map[ServiceKey][]Replica{}
	for _, r := range in.Snapshot.Replicas() {
		key := ServiceKey{r.Deployment, r.Service}
		runs[key] = append(runs[key], r)
	}
	for name, a := range in.View.InForce(in.Snapshot.DeploymentStatuses()).Deployments {
		if a.Desired == nil {
			continue
		}
		for i := range a.Desired.Services {
			if spec := &a.Desired.Services[i]; spec.Job {
				out = append(out, jobStatus(in, name, spec, runs[ServiceKey{name, spec.Name}]))
			}
		}
	}
	out = append(out, heldJobStatuses(in, runs, out)...)
	slices.SortFunc(out, func(a, b JobStatus) int {
		return cmp.Or(cmp.Compare(a.Deployment, b.Deployment), cmp.Compare(a.Job, b.Job))
	})
	return out
}

func jobStatus(in StatusInput, deployment string, spec *desired.Service, runs []Replica) JobStatus {
	s := JobStatus{
		Deployment: deployment, Job: spec.Name, Schedule: []string{}, OnDemand: spec.OnDemand, Waiting: []RunRequestStatus{}, Runs: []RunStatus{},
	}
	requests := map[RunID]*RunRequestStatus{}
	for _, q := range in.Snapshot.RunRequests() {
		if q.Deployment != deployment || q.Job != spec.Name {
			continue
		}
		requests[q.ID] = &RunRequestStatus{Tag: q.Tag, Signer: q.Signer, SignedAt: q.SignedAt}
		if spec.OnDemand && q.Waits(in.Now) {
			s.Waiting = append(s.Waiting, *requests[q.ID])
		}
	}
	if record, found := in.Snapshot.Service(deployment, spec.Name); found {
		s.Reason = record.Reason
	}
	for i := range spec.Schedules {
		s.Schedule = append(s.Schedule, spec.Schedules[i].String())
		if next := spec.Schedules[i].Next(in.Now); !next.IsZero() && (s.Next == nil || next.Before(*s.Next)) {
			s.Next = &next
		}
	}
	slices.SortFunc(runs, func(a, b Replica) int { return cmp.Compare(b.Serial, a.Serial) })
	for i := range runs {
		if r := &runs[i]; !spec.Triggered() || !r.Due.IsZero() {
			run := runStatus(r)
			run.Request = requests[r.Request]
			s.Runs = append(s.Runs, run)
		}
	}
	return s
}

func runStatus(r *Replica) RunStatus {
	s := RunStatus{
		ID: r.ID, Due: known(r.Due), Node: r.Node, Phase: r.Phase, StartedAt: known(r.StartedAt), EndedAt: known(r.FinishedAt),
		Revision: hashText(r.Revision), Reason: r.Reason,
	}
	if r.Succeeded() && !r.Stop {
		s.Phase = Complete
	}
	if r.Phase == Failed && !r.StartedAt.IsZero() {
		s.ExitCode = &r.ExitCode
	}
	return s
}

// known returns a pointer to t, or nil if t is zero.
func known(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

// ofSchedule returns only the last replica of a scheduled or on-demand job, because JobStatus lists
// all its runs. For other services it returns replicas unchanged.
func ofSchedule(spec *desired.Service, replicas []Replica) []Replica {
	if spec == nil || !spec.Triggered() || len(replicas) == 0 {
		return replicas
	}
	return replicas[len(replicas)-1:]
}

// runRequestAge is how long status warns about a tag that started no run. refusedShown limits how
// many such tags it lists.
const (
	runRequestAge = 24 * time.Hour
	refusedShown  = 3
)

// refusedRunTexts returns warnings for the run tags that were refused or expired within the last
// day.
func refusedRunTexts(in StatusInput) []string {
	var out []string
	for _, q := range slices.Backward(in.Snapshot.RunRequests()) {
		if q.IsBackup() {
			continue
		}
		why, since := q.Refused, q.CreatedAt
		if why == "" && q.Replica == "" && !q.Waits(in.Now) {
			why, since = "it could not begin within "+RunRequestAge.String()+": see jaco status jobs, and make a new tag", q.SignedAt.Add(RunRequestAge)
		}
		if why != "" && in.Now.Sub(since) < runRequestAge {
			out = append(out, fmt.Sprintf("the tag %s starts no run: %s", q.Tag, why))
		}
	}
	if more := len(out) - refusedShown; more > 0 {
		out = append(out[:refusedShown], fmt.Sprintf("%d more tags start no run: jaco audit --type %s", more, EventRunRefused))
	}
	return out
}
