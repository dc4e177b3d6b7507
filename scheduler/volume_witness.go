package scheduler

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// Witness returns the verified.Witness of the records, for a view.
func (in *Input) Witness(view *verified.View) *verified.Witness {
	isMember := func(name string) bool {
		return slices.ContainsFunc(in.Nodes, func(n cluster.Node) bool { return n.Name == name })
	}
	era := in.Era
	era.ID = in.ClusterID
	return &verified.Witness{View: view, Records: in.Backups, Volumes: in.Volumes, IsMember: isMember, Cluster: era, Format: in.Format, Now: in.Now}
}

// witness returns the verified.Witness of the pass. It has the volume records as indexVolumes has left them.
func (p *pass) witness() *verified.Witness {
	if p.volumes.witness == nil {
		w := p.in.Witness(p.accepted)
		w.Volumes = nil
		for _, d := range p.volumes.allCopies() {
			w.Volumes = append(w.Volumes, d.Volume)
		}
		p.volumes.witness = w
	}
	return p.volumes.witness
}

// switchWait returns why a slot must not switch to other data yet, or "". The parameter d is the slot's
// copy of the volume, or nil.
func (p *pass) switchWait(s *service, u volumeUse, d *volumeCopy) string {
	if d != nil && d.used && d.State != cluster.VolumePlanned {
		return ""
	}
	if v := p.declaration(u.DockerName); v != nil && (v.Backup != nil || v.Restores()) && (d == nil || d.isVacant() || d.State == cluster.VolumePlanned) {
		if why := p.witness().Objection(s.key.Deployment, v); why != "" {
			return why
		}
	}
	if d != nil && d.used {
		return ""
	}
	// The writes of a run that outlives the switch would go to data that is no longer live.
	replaced := slices.DeleteFunc(slices.Clone(p.volumes.family(u.DockerName)), func(o *volumeCopy) bool {
		return !p.nodes.isReady(o.Node) || o.DockerName == u.DockerName && (u.Home == "" || o.Node == u.Home) || o.DockerName != u.DockerName && p.declared(o.DockerName)
	})
	if len(replaced) == 0 {
		return ""
	}
	if run := p.runUsing(replaced); run != nil {
		return fmt.Sprintf("volume %s is waiting for job %s/%s to finish on node %s, because the job uses the current data", u.Name, run.Deployment, run.Service, run.Node)
	}
	return ""
}
