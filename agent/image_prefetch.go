package agent

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// prefetcher tracks image prefetches. The agent pulls the images for upcoming updates and
// incoming replicas while the current replicas still run, and the leader does not stop a replica
// until the image of its replacement is present.
type prefetcher struct {
	wanted      map[images.Key]*prefetch
	checks      arrivalChecks
	comparisons imageComparisons
	lastBeat    *liveness.PrefetchStatus
}

// anyUnknown reports whether a registry lacks one of the wanted images.
func (p *prefetcher) anyUnknown() bool {
	for _, image := range p.wanted {
		if image.unknown {
			return true
		}
	}
	return false
}

type prefetch struct {
	cancel    context.CancelFunc // cancels the prefetch
	present   bool
	lastError string
	unknown   bool // see images.IsUnknown
	// The newest claim and retry tag when the prefetch began; see liveness.PrefetchStatus.
	claim, retry uint64
	noSpace      bool // the image does not fit on the disk
}

// recordResult records the result of a pull attempt.
func (c *prefetch) recordResult(err error) {
	c.present, c.lastError, c.unknown = err == nil, "", false
	c.noSpace = errors.Is(err, engine.ErrNoSpace)
	if err != nil {
		c.lastError = engine.Reason(err.Error())
		c.unknown = images.IsUnknown(err)
	}
}

// prefetchResult carries the result of a prefetch attempt to the loop.
type prefetchResult struct {
	image *prefetch
	err   error
}

func (prefetchResult) message() {}

// imagesToPrefetch returns the images that this node will soon need, either to update its replicas
// or to run replicas that are moving here from another node. The map value is true for the images
// of moving replicas.
func (in *input) imagesToPrefetch() map[images.Key]bool {
	wanted := map[images.Key]bool{}
	var inForce *verified.View
	if len(in.arriving) > 0 {
		inForce = in.viewToPrefetch()
	}
	for _, r := range in.assigned {
		if r.Phase.Final() || r.Stop || nextSpec(in.view, &r) == nil {
			continue
		}
		if running, _ := in.view.Spec(r.Deployment, r.Service, r.SpecHash); running == nil {
			continue // this node has not accepted the replica's spec
		}
		if inForce == nil {
			inForce = in.viewToPrefetch()
		}
		if s := nextSpec(inForce, &r); s != nil {
			wanted[in.imageKey(r.Deployment, inForce.Deployments[r.Deployment].RevisionOf(r.Service), s)] = false
		}
	}
	if slices.ContainsFunc(in.records, func(v cluster.Volume) bool { return v.IsFollowing() }) {
		if inForce == nil {
			inForce = in.viewToPrefetch()
		}
		maps.Copy(wanted, in.imagesOfIncomingVolumes(inForce))
	}
	for _, service := range in.arriving {
		if a := inForce.Deployments[service.Deployment]; a != nil && a.Desired != nil {
			if s := a.Desired.Service(service.Name); s != nil && s.SpecHash == service.Rollout.SpecHash {
				wanted[in.imageKey(service.Deployment, a.RevisionOf(service.Name), s)] = true
			}
		}
	}
	return wanted
}

// viewToPrefetch returns the view with rollbacks applied, except for the rollbacks that the
// scheduler is about to end with a retry.
func (in *input) viewToPrefetch() *verified.View {
	return in.view.InForce(in.view.WithRetries(in.deployments, in.retries))
}

// nextSpec returns the spec that will replace r's spec. It returns nil if the spec is unchanged or
// the service was removed.
func nextSpec(view *verified.View, r *cluster.Replica) *desired.Service {
	a := view.Deployments[r.Deployment]
	if a == nil || a.Desired == nil {
		return nil
	}
	if s := a.Desired.Service(r.Service); s != nil && s.SpecHash != r.SpecHash {
		return s
	}
	return nil
}

// updatePrefetches starts and cancels prefetches, and passes status changes to Deps.ReportPrefetch.
func (l *loop) updatePrefetches(ctx context.Context, in *input) {
	if in.view == nil {
		return
	}
	wanted := in.imagesToPrefetch()
	beat := &liveness.PrefetchStatus{Claim: in.view.Claim, Accepted: max(in.view.ClaimIndex, liveness.AcceptedNone)}
	retries := in.retries // set only while a revision is rolled back
	if l.prefetches.anyUnknown() {
		retries = in.view.WaitingRetries(l.State.Read().TagRequests(), in.now)
	}
	for _, q := range retries {
		beat.Retry = max(beat.Retry, q.CreateIndex)
	}
	for key, image := range l.prefetches.wanted {
		startOver := image.unknown && (beat.Claim > image.claim || beat.Retry > image.retry)
		if _, still := wanted[key]; !still || startOver {
			image.cancel()
			delete(l.prefetches.wanted, key)
		}
	}
	for key := range wanted {
		if l.prefetches.wanted[key] == nil {
			waiting, end := context.WithCancel(ctx)
			image := &prefetch{cancel: end, claim: beat.Claim, retry: beat.Retry}
			l.prefetches.wanted[key] = image
			report := func(err error) { l.exec.put(prefetchResult{image, err}) }
			l.exec.wg.Go(func() { l.exec.images.Prefetch(waiting, ctx, key, report) })
		}
	}
	l.prefetches.checks = l.prefetches.checks.update(ctx, l.exec, in)
	beat.Unmet = l.prefetches.checks.unmet()
	l.prefetches.comparisons = l.prefetches.comparisons.update(ctx, l.exec, in.updatesToCompare(l.prefetches.wanted))
	beat.Volumes = l.prefetches.comparisons.results()
	for key, image := range l.prefetches.wanted {
		if image.present && wanted[key] {
			beat.Here = append(beat.Here, key.Reference())
		}
		if !image.present {
			if beat.Missing == nil {
				beat.Missing = map[string]string{}
			}
			beat.Missing[key.Reference()] = image.lastError
			if image.noSpace {
				beat.NoSpace = append(beat.NoSpace, key.Reference())
			}
			if image.unknown {
				beat.Unknown = append(beat.Unknown, key.Reference())
			}
		}
	}
	slices.Sort(beat.Unknown)
	slices.Sort(beat.NoSpace)
	slices.Sort(beat.Here)
	if !beat.Same(l.prefetches.lastBeat) {
		l.prefetches.lastBeat = beat
		l.ReportPrefetch(beat)
	}
}

// imagesOfIncomingVolumes returns the images of the services that move to this node with a volume.
func (in *input) imagesOfIncomingVolumes(view *verified.View) map[images.Key]bool {
	found := map[images.Key]bool{}
	for i := range in.records {
		v := &in.records[i]
		if !v.IsFollowing() {
			continue
		}
		for _, m := range view.MovingServices(v.DockerName, v.Node) {
			found[in.imageKey(m.Accepted.Name, m.Accepted.RevisionOf(m.Spec.Name), m.Spec)] = true
		}
		for _, a := range view.Deployments { // the leader also waits for the images of services without replicas
			if a.Desired == nil {
				continue
			}
			for k := range a.Desired.Services {
				s := &a.Desired.Services[k]
				if slices.ContainsFunc(verified.VolumesOf(a.Desired, s), func(u verified.VolumeUse) bool { return u.DockerName == v.DockerName }) {
					found[in.imageKey(a.Name, a.RevisionOf(s.Name), s)] = true
				}
			}
		}
	}
	return found
}
