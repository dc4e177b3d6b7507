package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// moveWaitsForJob reports whether a job is using the data of a move that is ready for its final
// pass. The final pass cannot finish while the job writes, so the services keep running until the
// job ends. No new run starts meanwhile, because overlapping runs could postpone the move
// indefinitely.
func (p *pass) moveWaitsForJob(m *volumeMove) bool {
	run := cmp.Or(p.runUsing(m.sources), p.migrations.migrationUsing(m.services))
	if run == nil {
		return false
	}
	m.reportProgress(fmt.Sprintf("waiting for job %s/%s to finish on node %s; services keep running, and no new run starts",
		run.Deployment, run.Service, run.Node))
	for _, s := range m.services {
		for i := range s.slots {
			if sl := &s.slots[i]; s.spec.Job && !sl.waits && sl.running() == nil && (s.triggered() || !s.completed(sl)) {
				sl.waits, sl.why = true, s.reasons[reasonVolume]
			}
		}
	}
	return true
}

// runUsing returns an unfinished run of a job that mounts one of the volumes, or nil.
func (p *pass) runUsing(sets []*volumeCopy) *cluster.Replica {
	for _, s := range p.services.all {
		for _, r := range s.replicas {
			spec := s.likelySpecOf(r)
			if !active(r) || r.Due.IsZero() && (spec == nil || !spec.Job) {
				continue
			}
			engines := p.in.View.EngineVolumes(r)
			if slices.ContainsFunc(sets, func(d *volumeCopy) bool {
				return d.Node == r.Node && (slices.Contains(engines, d.DockerName) || d.Unnamed() && s.owns(d))
			}) {
				return r
			}
		}
	}
	return nil
}

// migrationUsing returns an unfinished migration that works with one of the services, or nil.
func (ms *migrations) migrationUsing(services []*service) *cluster.Replica {
	for _, s := range services {
		for _, m := range ms.running[s.key.Deployment] {
			if slices.Contains(m.uses, s.key.Service) && ms.nodes.isReady(m.run.Node) {
				return m.run
			}
		}
	}
	return nil
}
