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
// protect data therefore judge those counts. View.Scaled returns the counts that should run.
type Intervention struct {
	signing.Intervention
	Tag     string   // the tag that completed the request
	Signers []string // sorted
	Since   time.Time
}

// MissesIntervention reports whether the state has an intervention that the node is about to verify. Acting on the view
// would interrupt that intervention, for example while a restarted node replays its log.
func (v *View) MissesIntervention(s *cluster.Snapshot) bool {
	return s.HasInterventionAfter(v.InterventionsIndex)
}

// InMaintenance reports whether the routes of the deployment must serve no client. The receiver may be nil.
func (a *Accepted) InMaintenance() bool {
	isMaintenance := func(o Intervention) bool { return o.Action == signing.ActionMaintenance }
	return a != nil && slices.ContainsFunc(a.Interventions, isMaintenance)
}

// Scaled returns the revision with the replica counts of its interventions. It ignores a count that CheckScale
// refuses for this revision. The receiver may be nil.
func (a *Accepted) Scaled() *Accepted {
	if a == nil || a.Desired == nil {
		return a
	}
	scaled := a
	for _, o := range a.Interventions {
		if o.Action != signing.ActionScale || CheckScale(a.Desired, o.Service, o.Replicas) != nil {
			continue
		}
		if scaled == a {
			scaled = new(*a)
			scaled.Desired = new(*a.Desired)
			scaled.Desired.Services = slices.Clone(a.Desired.Services)
		}
		scaled.Desired.Service(o.Service).Replicas = o.Replicas
	}
	return scaled
}

// Scaled returns the view with Accepted.Scaled applied to each deployment. Call it after the rollbacks and holds have
// selected the revisions.
func (v *View) Scaled() *View {
	scaled := v
	for _, name := range v.Intervened {
		a := v.Deployments[name].Scaled()
		if a == v.Deployments[name] {
			continue
		}
		if scaled == v {
			scaled = new(*v)
			scaled.Deployments = maps.Clone(v.Deployments)
		}
		scaled.Deployments[name] = a
	}
	return scaled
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
