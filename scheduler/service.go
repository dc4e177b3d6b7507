package scheduler

import (
	"slices"
	"sort"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// serviceSet holds the services of a pass, and resolves the references between them.
type serviceSet struct {
	in    *Input
	all   []*service // sorted by key
	byKey map[cluster.ServiceKey]*service
	// usersByOwner maps a service to the other services that use its network namespace.
	usersByOwner map[cluster.ServiceKey][]*service
}

// find returns the named service of a deployment, or nil.
func (ss *serviceSet) find(deployment, name string) *service {
	return ss.byKey[cluster.ServiceKey{Deployment: deployment, Service: name}]
}

// shareNetwork reports whether one of two services uses the network namespace of the other.
func (ss *serviceSet) shareNetwork(a, b *service) bool {
	return ss.networkOwner(a) == b || ss.networkOwner(b) == a
}

// of returns the services of a deployment.
func (ss *serviceSet) of(deployment string) []*service {
	first := sort.Search(len(ss.all), func(i int) bool { return ss.all[i].key.Deployment >= deployment })
	end := sort.Search(len(ss.all), func(i int) bool { return ss.all[i].key.Deployment > deployment })
	return ss.all[first:end]
}

// service combines a service's spec, record and replicas with the pass's decisions about it.
type service struct {
	key      cluster.ServiceKey
	accepted *verified.Accepted // nil if the deployment was removed
	spec     *desired.Service   // nil if the service was removed or is untouchable
	previous *desired.Service   // the spec in accepted.Fallback, if it differs from spec
	others   []otherSpec        // the remaining specs that replicas have
	// untouchable is set if the pass must not change the service. The possible causes are:
	//   - the deployment has never compiled;
	//   - the deployment is quarantined;
	//   - the service's update waits for a backup (freezeHeld).
	untouchable bool

	stored           *cluster.Service   // the stored record, or nil
	rec              cluster.Service    // the record as it will be after this plan
	replicas         []*cluster.Replica // sorted by slot, then serial
	count            int                // number of replicas
	slots            []slot             // wanted slots, sorted by number
	surplus          []slot             // slots that are no longer wanted
	networks         []int32            // the mesh networks that spec needs
	previousNetworks []int32            // the mesh networks that the previous spec needs
	needsWork        bool               // the service is not steady
	onDisruptedNode  bool               // has a replica on a node that is Down, being removed or drained
	sharesNetwork    bool               // other services use its network namespace
	unnamed          bool               // has unnamed volumes
	paths            *pathUser          // nil if the service mounts no host path that may hold data
	placed           string             // the node of the last replica that this plan has created
	converged        bool               // the accepted revision has converged
	// noFallback is set if starting the previous spec again would endanger data.
	noFallback bool
	// refused is set if the spec would switch the service to other data unintentionally. The pass
	// must then neither use nor move that data.
	refused bool
	canary  canary
	// updateWait explains why the update stops no further replica while a slot is unavailable, or is "".
	updateWait string
	gate       gateState         // only for a migration gate
	move       *cluster.SlotMove // the rebalancing move in progress, or nil
	booked     []int             // node indexes of the replicas that this plan creates
	// superseded holds the successful runs that a later run has replaced (job.go).
	superseded map[*cluster.Replica]bool
	// restart tracks the dependencies with restart: true, and restartsOthers is set for such a
	// dependency (dependency_restart.go).
	restart        restartState
	restartsOthers bool
	// recorded is set if the plan already has the service's record, and must not change it again.
	recorded bool
	// command is the request for the next one-off command, or nil (action_exec.go).
	command *cluster.TagRequest

	quota    quota      // set by reconcile
	requests []*request // at most one each for the current and the previous spec
	reasons  [reasonKinds]reason
}

// indexRecords adds a service for each record. Records and specs are usually in the same order, which
// yields most specs without a lookup. It returns the number of specs that it found.
func (ss *serviceSet) indexRecords(indexed bool) (found int) {
	var a *verified.Accepted
	var specs []desired.Service // the specs of a that follow the last match
	for i := range ss.in.Services {
		rec := &ss.in.Services[i]
		if i == 0 || rec.Deployment != ss.in.Services[i-1].Deployment {
			if a, specs = ss.in.View.Deployments[rec.Deployment], nil; a != nil && a.Desired != nil {
				specs = a.Desired.Services
			}
		}
		s := ss.add(cluster.ServiceKey{Deployment: rec.Deployment, Service: rec.Name}, a)
		s.stored, s.rec = rec, *rec
		if !indexed {
			ss.byKey[s.key] = s
		}
		if len(specs) > 0 && specs[0].Name == rec.Name {
			s.spec, specs = &specs[0], specs[1:]
			found++
		}
	}
	return found
}

// indexSpecs assigns the view's specs to their services, unless indexRecords has found them all.
func (ss *serviceSet) indexSpecs(found int) {
	total := 0
	for _, a := range ss.in.View.Deployments {
		if a.Desired != nil {
			total += len(a.Desired.Services)
		}
	}
	if found == total {
		return
	}
	for name, a := range ss.in.View.Deployments {
		if a.Desired == nil {
			continue
		}
		for i := range a.Desired.Services {
			spec := &a.Desired.Services[i]
			ss.ensure(cluster.ServiceKey{Deployment: name, Service: spec.Name}).spec = spec
		}
	}
}

// assignReplicas assigns the replicas to their services. All lists share one backing array, because
// there may be ten thousand replicas.
func (ss *serviceSet) assignReplicas() {
	of := make([]*service, len(ss.in.Replicas))
	for i := range ss.in.Replicas {
		r := &ss.in.Replicas[i]
		of[i] = ss.ensure(cluster.ServiceKey{Deployment: r.Deployment, Service: r.Service})
		of[i].count++
	}
	all := make([]*cluster.Replica, len(ss.in.Replicas))
	for _, s := range ss.all {
		s.replicas, all = all[:0:s.count], all[s.count:]
	}
	for i, s := range of {
		s.replicas = append(s.replicas, &ss.in.Replicas[i])
	}
}

// ensure returns the service with the given key, creating it if necessary.
func (ss *serviceSet) ensure(key cluster.ServiceKey) *service {
	if s := ss.byKey[key]; s != nil {
		return s
	}
	s := ss.add(key, ss.in.View.Deployments[key.Deployment])
	ss.byKey[key] = s
	return s
}

// add appends a service of revision a to ss.all, but does not add it to ss.byKey.
func (ss *serviceSet) add(key cluster.ServiceKey, a *verified.Accepted) *service {
	s := ss.in.workspace.newService()
	s.key, s.accepted, s.untouchable = key, a, a != nil && a.Desired == nil
	s.rec.Deployment, s.rec.Name = key.Deployment, key.Service
	ss.all = append(ss.all, s)
	return s
}

// previousSpec returns a service's spec in the fallback of revision a. It returns nil if the
// service did not exist then, or if its spec is unchanged.
func previousSpec(a *verified.Accepted, name string, spec *desired.Service) *desired.Service {
	before := a.Fallback()
	if before == nil || before.Desired == nil {
		return nil
	}
	services := before.Desired.Services
	i := sort.Search(len(services), func(i int) bool { return services[i].Name >= name })
	if i == len(services) || services[i].Name != name || spec != nil && services[i].SpecHash == spec.SpecHash {
		return nil
	}
	return &services[i]
}

// otherSpec is a spec that a replica has, and that no new replica gets.
type otherSpec struct {
	spec       *desired.Service
	deployment *desired.Deployment
	networks   []int32
}

// indexOtherSpecs looks up the specs of the replicas that have neither the current nor the previous spec. The
// view must be as the node accepted it.
func (s *service) indexOtherSpecs(accepted *verified.View) {
	for _, r := range s.replicas {
		if s.specOf(r) != nil {
			continue
		}
		if spec, a := accepted.Spec(r.Deployment, r.Service, r.SpecHash); spec != nil {
			s.others = append(s.others, otherSpec{spec: spec, deployment: a.Desired})
		}
	}
}

// other returns the entry of s.others with the given spec hash, or nil.
func (s *service) other(specHash string) *otherSpec {
	for i := range s.others {
		if s.others[i].spec.SpecHash == specHash {
			return &s.others[i]
		}
	}
	return nil
}

// deploymentOf returns the revision that declares a spec of s.
func (s *service) deploymentOf(spec *desired.Service) *desired.Deployment {
	if spec == s.previous {
		return s.accepted.Fallback().Desired
	}
	if other := s.other(spec.SpecHash); other != nil {
		return other.deployment
	}
	return s.accepted.Desired
}

// specOf returns the spec that r runs, or nil if the view no longer has it.
func (s *service) specOf(r *cluster.Replica) *desired.Service {
	switch {
	case s.spec != nil && s.spec.SpecHash == r.SpecHash:
		return s.spec
	case s.previous != nil && s.previous.SpecHash == r.SpecHash:
		return s.previous
	}
	if other := s.other(r.SpecHash); other != nil {
		return other.spec
	}
	return nil
}

// likelySpecOf is like specOf, but falls back to the current spec. That is a good guess, because
// reservations and ports rarely change.
func (s *service) likelySpecOf(r *cluster.Replica) *desired.Service {
	if spec := s.specOf(r); spec != nil {
		return spec
	}
	return s.spec
}

// compareKeys orders services by deployment, then name.
func compareKeys(a, b cluster.ServiceKey) int {
	if c := strings.Compare(a.Deployment, b.Deployment); c != 0 {
		return c
	}
	return strings.Compare(a.Service, b.Service)
}

// sortReplicas orders the replicas of one service by slot, then by age.
func sortReplicas(replicas []*cluster.Replica) {
	compare := func(a, b *cluster.Replica) int {
		switch {
		case a.Slot != b.Slot:
			return a.Slot - b.Slot
		case a.Serial < b.Serial:
			return -1
		case a.Serial > b.Serial:
			return 1
		}
		return strings.Compare(a.ID, b.ID)
	}
	if !slices.IsSortedFunc(replicas, compare) {
		slices.SortFunc(replicas, compare)
	}
}
