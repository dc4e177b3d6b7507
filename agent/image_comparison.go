package agent

import (
	"context"
	"errors"
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// These limits keep an image from inflating the heartbeat.
const (
	maxImageVolumes     = 32
	maxImageVolumeBytes = 256
)

// imageUpdate identifies the update of a replica with data.
type imageUpdate struct {
	replica  string
	specHash string // of the replacement
	from     string // the ID of the container's image, or the spec's reference if there is no container
	to       images.Key
}

// imageComparisons compares the VOLUME paths of each update's two images. The leader keeps the old replica running until it
// has the result, because the new image may expect its data at another path.
type imageComparisons map[imageUpdate]*imageComparison

type imageComparison struct {
	cancel context.CancelFunc
	result *liveness.ImageVolumes // nil until both images are inspected
}

// imagesCompared carries the result of a comparison to the loop.
type imagesCompared struct {
	comparison *imageComparison
	result     liveness.ImageVolumes
}

func (imagesCompared) message() {}

// updatesToCompare returns the updates of this node's replicas with data whose new image has been pulled.
func (in *input) updatesToCompare(prefetches map[images.Key]*prefetch) (updates []imageUpdate) {
	if len(prefetches) == 0 {
		return nil
	}
	view := in.viewToPrefetch()
	containers, _ := in.match()
	for _, r := range in.assigned {
		running, _ := in.view.Spec(r.Deployment, r.Service, r.SpecHash)
		next := nextSpec(view, &r)
		isEnding := r.Phase.Final() || r.Stop
		if isEnding || running == nil || next == nil {
			continue
		}
		a := view.Deployments[r.Deployment]
		if len(verified.DataMounts(a.Desired, next)) == 0 {
			continue
		}
		update := imageUpdate{
			replica:  r.ID,
			specHash: next.SpecHash,
			from:     running.Container.Image,
			to:       in.imageKey(r.Deployment, a.RevisionOf(r.Service), next),
		}
		if c := containers[r.ID]; c != nil {
			update.from = c.ImageID
		}
		if pull := prefetches[update.to]; pull != nil && pull.present {
			updates = append(updates, update)
		}
	}
	return updates
}

// update starts and cancels comparisons, and returns the comparisons that are needed now.
func (all imageComparisons) update(ctx context.Context, x *executor, wanted []imageUpdate) imageComparisons {
	next := imageComparisons{}
	for _, update := range wanted {
		if next[update] = all[update]; next[update] == nil {
			next[update] = startComparison(ctx, x, update)
		}
	}
	for update, comparison := range all {
		if next[update] == nil {
			comparison.cancel()
		}
	}
	return next
}

// startComparison inspects the images of an update until the engine responds, and sends the result to the loop.
func startComparison(run context.Context, x *executor, update imageUpdate) *imageComparison {
	ctx, cancel := context.WithCancel(run)
	comparison := &imageComparison{cancel: cancel}
	x.wg.Go(func() {
		for {
			to, toErr := x.images.Get(ctx, run, update.to)
			from, fromErr := x.images.Lookup(ctx, update.from)
			// A deleted image has no known paths, and must not block the update.
			if toErr == nil && (fromErr == nil || errors.Is(fromErr, engine.ErrNotFound)) {
				x.put(imagesCompared{comparison, liveness.ImageVolumes{
					SpecHash: update.specHash,
					Old:      volumePaths(from),
					New:      volumePaths(to),
					OldData:  reportedPath(from.DataDirectory),
					NewData:  reportedPath(to.DataDirectory),
				}})
				return
			}
			if !wait.Sleep(ctx, mountRetryDelay) {
				return
			}
		}
	})
	return comparison
}

// volumePaths returns the VOLUME paths of an image in a form that is safe to report.
func volumePaths(image engine.Image) []string {
	paths := slices.Clone(image.Volumes[:min(len(image.Volumes), maxImageVolumes)])
	for i, path := range paths {
		paths[i] = reportedPath(path)
	}
	return paths
}

func reportedPath(path string) string { return display.Cut(engine.Sanitize(path), maxImageVolumeBytes) }

// results returns the value of liveness.PrefetchStatus.Volumes.
func (all imageComparisons) results() (byReplica map[string]liveness.ImageVolumes) {
	for update, comparison := range all {
		if comparison.result == nil {
			continue
		}
		if byReplica == nil {
			byReplica = map[string]liveness.ImageVolumes{}
		}
		byReplica[update.replica] = *comparison.result
	}
	return byReplica
}
