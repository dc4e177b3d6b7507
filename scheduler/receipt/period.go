package receipt

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
)

// healthyPeriod finds the time since which a healthy deployment has been healthy.
type healthyPeriod struct {
	deployment string
	converged  time.Time
	start      time.Time
	replicas   map[string]bool // the running replicas, by ID
	nodes      map[string]bool // the nodes of those replicas
	global     bool            // a service is global, so every node may have had a replica
	// recovered holds, for each check, the oldest good result that the log has after the entry
	// being read.
	recovered  map[healthCheck]time.Time
	maxEntries int // maxReceiptEntries, except in tests
}

// healthCheck identifies one condition of a deployment's health.
type healthCheck struct {
	kind   healthCheckKind
	object string // a replica's ID, or the name of a node or a service
}

type healthCheckKind int

const (
	checkReplica healthCheckKind = iota
	checkPorts
	checkNode
	checkService
)

func newHealthyPeriod(deployment string, converged time.Time) *healthyPeriod {
	return &healthyPeriod{
		deployment: deployment, converged: converged, start: converged, maxEntries: maxReceiptEntries,
		replicas: map[string]bool{}, nodes: map[string]bool{}, recovered: map[healthCheck]time.Time{},
	}
}

// startAfter moves the start of the period to t, unless it is already later.
func (p *healthyPeriod) startAfter(t time.Time) {
	if t.After(p.start) {
		p.start = t
	}
}

// addService starts the period no earlier than the youngest replica. That covers every
// interruption that replaces a container, such as a crash, a lost node or a new image.
func (p *healthyPeriod) addService(spec *desired.Service, running []cluster.Replica) {
	p.global = p.global || spec.Mode == desired.Global
	for i := range running {
		r := &running[i]
		p.startAfter(r.StartedAt)
		p.startAfter(r.HealthyAt)
		p.startAfter(r.FinishedAt)
		if r.Phase.Live() {
			p.replicas[r.ID], p.nodes[r.Node] = true, true
		}
	}
}

// addFaults starts the period no earlier than the end of the faults, if one of them left clients unserved.
func (p *healthyPeriod) addFaults(faults []cluster.ServingFault, end time.Time) {
	if slices.ContainsFunc(faults, func(f cluster.ServingFault) bool { return f.Deployment == p.deployment && f.Unserved }) {
		p.startAfter(end)
	}
}

// readLog stops once it has read maxReceiptEntries entries and has covered busyReceiptPeriod. The
// period then starts no earlier than those entries prove.
const (
	maxReceiptEntries = 100_000
	busyReceiptPeriod = 30 * 24 * time.Hour
)

// readLog finds the interruptions that left the containers in place. It reads the deployment's part
// of the audit log backwards, until no older entry can move the start of the period.
func (p *healthyPeriod) readLog(snap *cluster.Snapshot) error {
	search := cluster.AuditSearch{Deployment: p.deployment, Or: []cluster.AuditSearch{{Type: string(cluster.KindUpdateNode)}},
		Since: p.converged, NewestFirst: true}
	for id := range p.replicas {
		search.Or = append(search.Or, cluster.AuditSearch{Replica: id})
	}
	read := 0
	for e, err := range snap.SearchAudit(search) {
		if err != nil {
			return err
		}
		p.readCommand(e.Applied(), e.Time)
		if read++; read > p.maxEntries && snap.Time().Sub(e.Time) > busyReceiptPeriod {
			// A good result may have ended an interruption that is older than this entry.
			p.startAfter(e.Time)
			p.startAfter(p.latestRecovery())
			break
		}
		if e.Time.Before(p.start) && !p.latestRecovery().After(p.start) {
			break
		}
	}
	return nil
}

// latestRecovery returns the latest time in p.recovered.
func (p *healthyPeriod) latestRecovery() (latest time.Time) {
	for _, at := range p.recovered {
		if at.After(latest) {
			latest = at
		}
	}
	return latest
}

func (p *healthyPeriod) readCommand(command cluster.Command, at time.Time) {
	switch c := command.(type) {
	case *cluster.ReportReplicas:
		for i := range c.Reports {
			r := &c.Reports[i]
			if p.replicas[r.ID] && r.Phase.Live() {
				p.observe(healthCheck{checkReplica, r.ID}, at, r.Phase != cluster.Unhealthy)
			}
			if p.replicas[r.ID] && r.Ports.Reported {
				p.observe(healthCheck{checkPorts, r.ID}, at, r.Ports.Closed == "")
			}
		}
	case *cluster.UpdateNode:
		if p.global || p.nodes[c.Node.Name] {
			p.observe(healthCheck{checkNode, c.Node.Name}, at, c.Node.Outage() == "")
		}
	case *cluster.ApplyPlan:
		for i := range c.Services {
			if s := &c.Services[i]; s.Deployment == p.deployment {
				p.observe(healthCheck{checkService, s.Name}, at, !scheduler.IsFault(s.Code()) && s.Rollout.State != cluster.RolloutPaused)
			}
		}
	case *cluster.RecordServing:
		p.addFaults(c.Ended, at)
	case *cluster.RecordEvents:
		if slices.ContainsFunc(c.Events, func(e cluster.Event) bool {
			return e.Type == cluster.EventReplicaCrashed && e.Deployment == p.deployment
		}) {
			p.startAfter(at)
		}
	}
}

// observe records the result of a check. Results must be passed newest first. A bad result moves
// the start of the period to the good result that followed it.
func (p *healthyPeriod) observe(check healthCheck, at time.Time, good bool) {
	if good {
		p.recovered[check] = at
		return
	}
	p.startAfter(at)
	p.startAfter(p.recovered[check])
}
