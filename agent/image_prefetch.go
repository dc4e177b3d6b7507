package agent

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// prefetcher tracks image prefetches. The agent pulls the images for upcoming updates and
// incoming replicas while the current replicas still run, and the leader does not stop a replica
// until the image of its replacement is present.
type prefetcher struct {
	wanted   map[imageKey]*prefetch
	checks   arrivalChecks
	lastBeat *liveness.PrefetchStatus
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
	unknown   bool // the registry does not have the image
	// The newest claim and retry tag when the prefetch began; see liveness.PrefetchStatus.
	claim, retry uint64
	noSpace      bool // the image does not fit on the disk
}

// A registry may count each request for an image that it does not have against a rate limit. The delay between such
// requests is therefore the time since the first, divided by unknownImageDivisor, up to maxUnknownImageBackoff. An
// image that is pushed a few minutes after its commit is still found soon.
const (
	unknownImageDivisor    = 4
	maxUnknownImageBackoff = time.Hour
)

// recordResult records the result of a pull attempt.
func (c *prefetch) recordResult(err error) {
	c.present, c.lastError, c.unknown = err == nil, "", false
	c.noSpace = errors.Is(err, engine.ErrNoSpace)
	if err != nil {
		var final *finalError
		var unknown *unknownImageError
		c.lastError = engine.Reason(err.Error())
		c.unknown = errors.As(err, &final) && errors.As(err, &unknown)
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
func (in *input) imagesToPrefetch() map[imageKey]bool {
	wanted := map[imageKey]bool{}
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
			wanted[in.history.imageKey(r.Deployment, inForce.Deployments[r.Deployment].RevisionOf(r.Service), s)] = false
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
				wanted[in.history.imageKey(service.Deployment, a.RevisionOf(service.Name), s)] = true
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
			l.exec.wg.Go(func() { l.exec.prefetchImage(waiting, ctx, key, image) })
		}
	}
	l.prefetches.checks = l.prefetches.checks.update(ctx, l.exec, in)
	beat.Unmet = l.prefetches.checks.unmet()
	for key, image := range l.prefetches.wanted {
		if image.present && wanted[key] {
			beat.Here = append(beat.Here, key.reference)
		}
		if !image.present {
			if beat.Missing == nil {
				beat.Missing = map[string]string{}
			}
			beat.Missing[key.reference] = image.lastError
			if image.noSpace {
				beat.NoSpace = append(beat.NoSpace, key.reference)
			}
			if image.unknown {
				beat.Unknown = append(beat.Unknown, key.reference)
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

// prefetchImage retries a pull until it succeeds or ctx is done, and sends each result to the loop.
// Cancelling ctx does not abort a pull in progress, because the new replica may be waiting for the
// image. Only the loop's context, the parameter run, aborts the pull.
func (x *executor) prefetchImage(ctx, run context.Context, key imageKey, image *prefetch) {
	for began := time.Now(); ; {
		_, err := x.prep.image(ctx, run, key)
		if ctx.Err() != nil {
			return
		}
		x.put(prefetchResult{image, err})
		if err == nil {
			return
		}
		delay := x.cfg.BackoffMax
		if later := (*retryAfterError)(nil); errors.As(err, &later) {
			delay = time.Until(later.at)
		} else if errors.Is(err, engine.ErrUnavailable) {
			delay = x.cfg.BackoffMin
		} else if _, unknown := errors.AsType[*unknownImageError](err); unknown {
			delay = max(delay, min(time.Since(began)/unknownImageDivisor, maxUnknownImageBackoff))
		}
		if !wait.Sleep(ctx, delay) {
			return
		}
	}
}
