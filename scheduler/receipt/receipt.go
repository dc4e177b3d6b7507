// Package receipt drafts the receipt of a deployment: the statement that a revision has been healthy
// for a period, which a node then signs. It only reads the cluster state and the audit log.
package receipt

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// Draft returns the part of a receipt that the state determines: the cluster, the revision,
// the images and the period of health. It fails unless the deployment runs the view's revision and
// is Healthy. It reads the period from the audit log, so a healthy deployment needs no writes.
func Draft(snap *cluster.Snapshot, view *verified.View, name string, now time.Time) (*signing.Receipt, error) {
	if view == nil || view.Deployments[name] == nil || view.Deployments[name].Desired == nil {
		return nil, fmt.Errorf("this node has accepted no valid revision of %s; check `jaco status`", name)
	}
	accepted := view.Deployments[name]
	for _, h := range scheduler.Health(scheduler.InputOf(snap, view, now)) {
		if h.Deployment == name && h.State != status.HealthHealthy {
			return nil, fmt.Errorf("the deployment is %s, and a receipt needs Healthy; check `jaco status %s`", h.State, name)
		}
	}
	recorded, _ := snap.DeploymentStatus(name)
	if recorded.Converged != accepted.Revision {
		return nil, fmt.Errorf("revision %s has not finished rolling out; wait with `jaco status %s --wait`", accepted.Revision.Short(), name)
	}
	receipt := &signing.Receipt{Cluster: snap.Meta().ID, Revision: accepted.Revision, Until: now.UTC().Truncate(time.Second)}
	period := newHealthyPeriod(name, recorded.ConvergedAt)
	replicas := snap.Replicas()
	for i := range accepted.Desired.Services {
		spec := &accepted.Desired.Services[i]
		running := runningReplicas(replicas, name, spec)
		image, err := imageOf(spec, running)
		if err != nil {
			return nil, err
		}
		if image.Digest != "" {
			receipt.Images = append(receipt.Images, image)
		}
		period.addService(spec, running)
	}
	if err := period.readLog(snap); err != nil {
		return nil, err
	}
	if receipt.From = period.start.UTC().Add(time.Second - 1).Truncate(time.Second); receipt.From.After(receipt.Until) {
		receipt.From = receipt.Until
	}
	return receipt, nil
}

// runningReplicas returns the replicas of a service that run or have completed. It omits runs that
// a schedule or a request started.
func runningReplicas(all []cluster.Replica, deployment string, spec *desired.Service) []cluster.Replica {
	var running []cluster.Replica
	for i := range all {
		r := &all[i]
		if r.Deployment == deployment && r.Service == spec.Name && r.Due.IsZero() && !r.Stop &&
			(r.Phase.Live() || r.SpecHash == spec.SpecHash && r.Completed(spec)) {
			running = append(running, *r)
		}
	}
	return running
}

// imageOf returns the image that a service's replicas run. The digest is empty for a service
// without replicas whose image is not pinned.
//
// A digest in the spec takes precedence over the reports. The engine runs exactly that image, but
// may report another of the image's digests.
func imageOf(spec *desired.Service, running []cluster.Replica) (signing.ServiceImage, error) {
	_, pinned, _ := strings.Cut(spec.Container.Image, "@")
	image := signing.ServiceImage{Service: spec.Name, Digest: pinned, Idle: len(running) == 0}
	for i := range running {
		r := &running[i]
		reported := r.ImageDigest[strings.IndexByte(r.ImageDigest, '@')+1:]
		switch {
		case r.SpecHash != spec.SpecHash:
			return image, fmt.Errorf("replica %s of service %s runs another revision; try again when it is replaced", r.ID, spec.Name)
		case pinned != "":
		case reported == "" || image.Digest != "" && image.Digest != reported:
			return image, fmt.Errorf("the replicas of service %s do not all run the same image; pin the image by digest", spec.Name)
		default:
			image.Digest = reported
		}
	}
	return image, nil
}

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
