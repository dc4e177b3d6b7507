package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

const (
	job = "tick" // name of the scheduled job
	// tickEvery is how often the job is due.
	tickEvery = 3 * time.Minute
	// lookEvery is the interval between status checks, well below the duration of a run. It is not
	// shorter because a status request costs more than a node's other work in that time.
	lookEvery = jobTime / 4
	tick      = `jobs:
  tick:
    image: tick-job
    triggers: {schedule: ["*/3 * * * *"]}
`
)

// ticks holds the job runs that any node has reported, by ID.
type ticks map[string]status.Run

// look reads the status of the next node in turn and checks for duplicate runs. Each scheduled time
// or request has one run, unless that run was lost with its node.
func (all ticks) look(p *player) {
	n := p.machines[int(time.Now().Unix()/int64(lookEvery/time.Second))%len(p.machines)].node.Load()
	if n == nil {
		return
	}
	st := n.Status()
	if st == nil || st.Cluster.Index < p.heard { // this node lags behind one that was checked earlier
		return
	}
	p.heard = st.Cluster.Index
	p.noteRefusals(st)
	listed := map[string]bool{}
	for _, j := range st.Jobs {
		for _, r := range j.Runs {
			if known, ok := all[r.ID]; !ok || known.EndedAt == nil {
				all[r.ID] = r
			}
			listed[r.ID] = true
		}
	}
	// A run that was lost with its node disappears from the status once it is restarted.
	maps.DeleteFunc(all, func(id string, r status.Run) bool { return r.EndedAt == nil && !listed[id] })
	runs := map[string]string{}
	for id, r := range all {
		if r.Phase == cluster.Lost || r.Phase == cluster.Rejected || early(&r) {
			continue
		}
		of := r.Due.Format(time.DateTime)
		if r.Request != nil {
			of = r.Request.Tag
		}
		if other := runs[of]; other != "" {
			p.fail("%s and %s are duplicate runs of %s", other, id, of)
		}
		runs[of] = id
	}
}

// early reports whether a run started before its scheduled time because a clock was ahead. Such a
// run is repeated only if the cluster has forgotten it, along with a revision that no other node
// accepted.
func early(r *status.Run) bool {
	return r.Request == nil && r.StartedAt != nil && r.StartedAt.Before(r.Due.Add(-time.Minute))
}

// hadEarly reports whether the given scheduled time had an early run.
func (all ticks) hadEarly(due time.Time) bool {
	for _, r := range all {
		if r.Due.Equal(due) && early(&r) {
			return true
		}
	}
	return false
}

// of returns the successful run for a scheduled time, or nil.
func (all ticks) of(due time.Time) *status.Run {
	for _, r := range all {
		if r.Request == nil && r.Due.Equal(due) && r.Phase == cluster.Complete {
			return &r
		}
	}
	return nil
}

// await advances time until happened returns true, and then long enough for a duplicate run to
// appear. It returns false after a timeout or a failure.
func (p *player) await(happened func() bool) bool {
	for end := time.Now().Add(settleTime); !happened(); p.pass(time.Second) {
		if time.Now().After(end) || p.failed() != "" {
			return false
		}
	}
	p.pass(stillTime)
	return true
}

// killAtMinute kills the leader within a few seconds of the job's scheduled time. The job must
// still run exactly once.
func (p *player) killAtMinute() {
	due := time.Now().Truncate(tickEvery).Add(tickEvery)
	for p.runs.hadEarly(due) {
		due = due.Add(tickEvery)
	}
	p.pass(time.Until(due) - 3*time.Second)
	<-time.After(time.Duration(p.dice.IntN(6000)) * time.Millisecond)
	p.killLeader()
	p.pass(time.Duration(10+p.dice.IntN(20)) * time.Second)
	p.repair()
	if !p.await(func() bool { return p.runs.of(due) != nil }) {
		p.fail("the run of %s is missing: %+v", due.Format(time.TimeOnly), p.runs)
	}
}

func (p *player) killLeader() {
	if m := p.leader(); m != nil {
		p.say("%s (leader): jacod is killed", m.name)
		p.calm = time.Now()
		m.crash()
	}
}

// leader returns a machine that reports itself as the leader, or nil.
func (p *player) leader() *machine {
	i := slices.IndexFunc(p.machines, func(m *machine) bool { return m.up && m.node.Load().Status().Cluster.Leader == m.name })
	if i < 0 {
		return nil
	}
	return p.machines[i]
}
