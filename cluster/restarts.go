package cluster

import "time"

// Restarts summarizes the earlier replicas in a slot that ran the same spec and either exited on
// their own or were lost with their node. It is stored from FormatJobs on.
type Restarts struct {
	Count int
	Since time.Time // when the first of those replicas ended
	// Reason and ExitCode describe how the last of those replicas ended.
	Reason   string
	ExitCode int
}

// RestartsAfter returns the Restarts of the replica that replaces ended.
func RestartsAfter(ended *Replica) Restarts {
	r := ended.Restarts
	if r.Count == 0 {
		r.Since = ended.FinishedAt
	}
	r.Count++
	r.Reason, r.ExitCode = ended.Reason, ended.ExitCode
	return r
}

// RestartStatus describes how often a replica was restarted.
type RestartStatus struct {
	Count    int       `json:"count"`
	Since    time.Time `json:"since"` // when the exit that caused the first restart was recorded
	Reason   string    `json:"reason"`
	ExitCode int       `json:"exit_code"` // ExitCode and Reason describe the most recent exit
}

func (r Restarts) status() *RestartStatus {
	if r.Count == 0 {
		return nil
	}
	return &RestartStatus{Count: r.Count, Since: r.Since, Reason: r.Reason, ExitCode: r.ExitCode}
}
