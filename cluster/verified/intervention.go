package verified

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Intervention is maintenance or a replica count that is in force, and whose tags this node has verified.
//
// Accepted.Desired keeps the declared replica counts, because they return when the intervention ends. The rules that
// protect data therefore judge those counts. Interventions.Scale returns the counts that should run.
type Intervention struct {
	signing.Intervention
	Tag     string   // the tag that completed the request
	Signers []string // sorted
	Since   time.Time
}

// Interventions lists the interventions of one deployment.
type Interventions []Intervention

// HasMaintenance reports whether the routes of the deployment must serve no client.
func (all Interventions) HasMaintenance() bool {
	return slices.ContainsFunc(all, func(o Intervention) bool { return o.Action == signing.ActionMaintenance })
}

// Scale returns a revision with the requested numbers of replicas. It ignores a number that CheckScale refuses for this
// revision. The revision may be nil.
func (all Interventions) Scale(d *desired.Deployment) *desired.Deployment {
	scaled := d
	for _, o := range all {
		if d == nil || o.Action != signing.ActionScale || CheckScale(d, o.Service, o.Replicas) != nil {
			continue
		}
		if scaled == d {
			scaled = new(*d)
			scaled.Services = slices.Clone(d.Services)
		}
		scaled.Service(o.Service).Replicas = o.Replicas
	}
	return scaled
}

// Intervened describes the interventions of a whole view.
type Intervened struct {
	Deployments []string // sorted
	Index       uint64   // the raft index of the state from which the node has read them
}

// IsBehind reports whether the state has an intervention that the node is about to verify. Acting on the view would
// interrupt that intervention, for example while a restarted node replays its log.
func (in Intervened) IsBehind(s *cluster.Snapshot) bool {
	return s.Interventions().HasNewerThan(in.Index)
}

// Scale returns a view with Interventions.Scale applied to each deployment. Call it after the rollbacks and holds have
// selected the revisions.
func (in Intervened) Scale(v *View) *View {
	if len(in.Deployments) == 0 {
		return v
	}
	scaled := *v
	scaled.Deployments = maps.Clone(v.Deployments)
	for _, name := range in.Deployments {
		if a := v.Deployments[name]; a != nil {
			changed := *a
			changed.Desired = a.Interventions.Scale(a.Desired)
			scaled.Deployments[name] = &changed
		}
	}
	return &scaled
}

// CheckScale returns an error unless a tag may set the replica count of a service. A tag cannot start what the files
// have switched off, or give data another writer or copy.
func CheckScale(d *desired.Deployment, service string, replicas int) error {
	s := d.Service(service)
	joinsNetwork := func(other desired.Service) bool { return other.Container.Isolation.Network.Service() == service }
	switch {
	case s == nil:
		return errors.New("the deployment has no such service")
	case s.Job:
		return errors.New("it is a job")
	case s.Mode == desired.Global:
		return errors.New("it runs one replica on each node")
	case s.Container.Isolation.Network.Service() != "" || slices.ContainsFunc(d.Services, joinsNetwork):
		return errors.New("it shares its network namespace with another service")
	case replicas <= s.Replicas:
		return nil
	case replicas > desired.MaxReplicas:
		return fmt.Errorf("a service can have at most %d replicas", desired.MaxReplicas)
	case s.Replicas == 0:
		return errors.New("its files declare no replica")
	}
	for _, m := range DataMounts(d, s) {
		if !allowsMoreWriters(d, s, m.Storage) {
			return fmt.Errorf("it writes to %s, which more replicas cannot share", m.Storage)
		}
	}
	return nil
}

// allowsMoreWriters reports whether the files let any number of the replicas of s write to the same storage.
func allowsMoreWriters(d *desired.Deployment, s *desired.Service, storage Storage) bool {
	if storage.HostPath != "" {
		return s.SharesWrites(storage.HostPath)
	}
	return slices.ContainsFunc(d.Volumes, func(v desired.Volume) bool {
		return v.Shared && d.EngineVolume(v.Name) == storage.Volume
	})
}

// CheckIntervention returns an error if a new tag could have no effect. It takes the deployment's display name, and the
// revision that runs, or nil.
func CheckIntervention(name string, d *desired.Deployment, o signing.Intervention) error {
	switch {
	case d == nil:
		return fmt.Errorf("deployment %s is not running: check jaco status, then push a new tag", name)
	case o.Ends:
		return nil
	case o.Action == signing.ActionMaintenance && len(d.Routes) == 0:
		return fmt.Errorf("%s has no routes; to stop a service instead, run: %s",
			name, InterventionCommand(name, signing.Intervention{Action: signing.ActionScale, Service: "SERVICE"}))
	case o.Action == signing.ActionMaintenance:
		return nil
	}
	if err := CheckScale(d, o.Service, o.Replicas); err != nil {
		return fmt.Errorf("a tag cannot scale %s/%s to %d, because %w; change the compose file instead",
			name, o.Service, o.Replicas, err)
	}
	return nil
}

// InterventionCommand returns the command that shows and requests an intervention of a deployment.
func InterventionCommand(name string, o signing.Intervention) string {
	subject := name
	if o.Service != "" {
		subject += "/" + o.Service
	}
	switch {
	case o.Ends:
		return "jaco audit review " + subject + " --resume --sign"
	case o.Action == signing.ActionScale:
		return fmt.Sprintf("jaco audit review %s --scale %d --sign", subject, o.Replicas)
	}
	return ReviewCommand(subject, o.Action)
}
