package stackexport

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// revision is a deployment as compiled from one commit.
type revision struct {
	*desired.Deployment
	commit string
	hashes map[string]string // the spec hash of each service on the cluster
}

// service is a service at the revision that runs.
type service struct {
	*desired.Service
	revision *revision
	status   *status.Service
	// data lists the named volumes and host paths, and unnamed lists the unnamed volumes of each slot.
	data    []*dataset
	unnamed map[int][]*dataset
}

// isManual reports whether `docker compose up` must not start the service. That applies to a job with
// triggers, and to a job that has already completed.
func (s *service) isManual() bool {
	return s.Triggered() || s.Job && s.status.Running == 0 && s.status.Healthy >= s.status.Desired
}

// liveReplicas returns the replicas whose containers run.
func liveReplicas(s *status.Service) []status.Replica {
	return slices.DeleteFunc(slices.Clone(s.Replicas), func(r status.Replica) bool { return !r.Phase.Live() })
}

// compiler compiles the revisions of one deployment.
type compiler struct {
	in         *Input
	deployment *status.Deployment
	compiled   map[string][]*revision
}

// compile returns a commit's deployment under the current and the earlier rules, as far as they accept it.
func (c *compiler) compile(commit string) ([]*revision, error) {
	if known := c.compiled[commit]; known != nil {
		return known, nil
	}
	running, err := c.in.Revisions.Running(c.deployment.Name, commit)
	if err != nil {
		return nil, err
	}
	results, err := running.Standalone(desired.KeptDigests(c.deployment.KeptDigests))
	if err != nil {
		return nil, fmt.Errorf("compile revision %.12s: %w", commit, err)
	}
	for _, result := range results {
		r := &revision{Deployment: result.Deployment, commit: commit, hashes: map[string]string{}}
		for i := range result.OnCluster.Services {
			s := &result.OnCluster.Services[i]
			r.hashes[s.Name] = s.SpecHash
		}
		c.compiled[commit] = append(c.compiled[commit], r)
	}
	return c.compiled[commit], nil
}

// find returns the revision that has a replica's spec. It prefers the base, because the spec hash does not
// cover settings such as the number of replicas.
func (c *compiler) find(base *revision, name string, r status.Replica) (*revision, error) {
	for _, commit := range []string{base.commit, r.Revision} {
		revisions, err := c.compile(commit)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(revisions, func(found *revision) bool { return found.hashes[name] == r.SpecHash }); i >= 0 {
			return revisions[i], nil
		}
	}
	return nil, fmt.Errorf("service %s differs from its files in revision %.12s; use the cluster's version of jaco", name, r.Revision)
}

// selectServices returns the deployment's services, each at the revision of its replicas.
func selectServices(in *Input, d *status.Deployment) (*project, error) {
	hasStarted := func(s status.Service) bool {
		return slices.ContainsFunc(s.Replicas, func(r status.Replica) bool { return r.StartedAt != nil || r.Phase.Live() })
	}
	if d.Revision == "" && !slices.ContainsFunc(d.Services, hasStarted) {
		return nil, errNeverRan
	}
	c := &compiler{in: in, deployment: d, compiled: map[string][]*revision{}}
	bases, err := c.compile(cmp.Or(d.Revision, d.Target))
	if err != nil {
		return nil, err
	}
	p := &project{name: d.Name, base: bases[0]}
	isOther := func(b status.Backup) bool { return b.Deployment != d.Name }
	p.backups = slices.DeleteFunc(slices.Clone(in.Status.Backups), isOther)
	for i := range d.Services {
		s, from := &d.Services[i], p.base
		inBase := from.Service(s.Name)
		isTriggered := inBase != nil && inBase.Triggered() // its last run may have had an older spec
		if hasStarted(*s) && !isTriggered {
			replica, err := currentReplica(s)
			if err == nil {
				from, err = c.find(p.base, s.Name, replica)
			}
			if err != nil {
				return nil, err
			}
		}
		if spec := from.Service(s.Name); spec != nil {
			p.services = append(p.services, &service{Service: spec, revision: from, status: s})
		}
	}
	if len(p.services) == 0 {
		return nil, errors.New("no service of the last good revision remains; check `jaco status " + d.Name + "`")
	}
	return p, nil
}

// currentReplica returns a running replica, or else the replica that started last.
func currentReplica(s *status.Service) (status.Replica, error) {
	live := liveReplicas(s)
	if len(live) == 0 {
		started := slices.DeleteFunc(slices.Clone(s.Replicas), func(r status.Replica) bool { return r.StartedAt == nil })
		return slices.MaxFunc(started, func(a, b status.Replica) int { return a.StartedAt.Compare(*b.StartedAt) }), nil
	}
	if slices.ContainsFunc(live, func(r status.Replica) bool { return r.SpecHash != live[0].SpecHash }) {
		return live[0], fmt.Errorf("service %s runs two revisions; finish the rollout or roll it back", s.Name)
	}
	return live[0], nil
}
