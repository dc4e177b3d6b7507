package images

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A tag may point to a new image by the time a revision is rolled back. Each node therefore records
// the image of every spec, and starts the replicas of an earlier revision from that image. A record
// comes from the node's own containers or from the registry. It never comes from the raft log,
// because the leader could then choose the image (G1).

// SpecImage is the image that a service's tag pointed to while one of the service's specs was
// current.
type SpecImage struct {
	Deployment string `json:"deployment"`
	Service    string `json:"service"`
	SpecHash   string `json:"spec_hash"`
	Reference  string `json:"reference"`        // the image as the spec names it
	ID         string `json:"id,omitempty"`     // "" if this node did not have the image
	Digest     string `json:"digest,omitempty"` // "repository@sha256:…", or "" if it is not known
	// StartedAt is the start time of the container that ran the image successfully. It is zero if
	// no such container has run on this node.
	StartedAt time.Time `json:"started_at,omitzero"`
	// WritesVolume is true if that container had a writable volume or host path.
	WritesVolume bool `json:"writes_volume,omitempty"`
}

// SpecImages persists the images of specs across restarts.
type SpecImages interface {
	// Load returns the images of all deployments. With an error, the list may be incomplete.
	Load() ([]SpecImage, error)
	// Save replaces the images of one deployment. The list may be empty.
	Save(deployment string, images []SpecImage) error
}

// specKey identifies one spec of a service.
type specKey struct{ deployment, service, hash string }

func (i *SpecImage) key() specKey { return specKey{i.Deployment, i.Service, i.SpecHash} }

// pinnedImage is the image to run in place of a tag. The zero value selects the tag.
type pinnedImage struct{ id, digest string }

// history records the image of each spec that names its image by tag.
type history struct {
	Deps
	cfg     Config
	puller  *puller
	unsaved chan struct{} // signalled when the records change
	stale   chan struct{} // signalled when the revisions or their outcomes change

	// The last view and statuses that observe received. Only the loop uses them.
	lastView     *verified.View
	lastStatuses []cluster.DeploymentStatus
	// lookedUp holds the last attempt to resolve each deployment's tags. Only resolveAll uses it.
	lookedUp map[string]lookupAttempt
	// checked is the view with which dropObsolete last compared the records. Only dropObsolete uses it.
	checked *verified.View
	// noDigest holds the time at which an image was found to have no digest. Only addDigests uses it.
	noDigest map[taggedImage]time.Time

	mu      sync.Mutex // guards the fields below
	records map[specKey]SpecImage
	dirty   map[string]bool // the deployments whose records have changed since they were saved
	// observed holds the deployments that got a record from a container since dropObsolete last ran.
	observed map[string]bool
}

func newHistory(deps Deps, cfg Config, puller *puller) *history {
	h := &history{Deps: deps, cfg: cfg, puller: puller, unsaved: make(chan struct{}, 1), stale: make(chan struct{}, 1), records: map[specKey]SpecImage{}}
	h.lookedUp, h.noDigest = map[string]lookupAttempt{}, map[taggedImage]time.Time{}
	h.dirty, h.observed = map[string]bool{}, map[string]bool{}
	list, err := h.SpecImages.Load()
	if err != nil {
		h.Log.Error("cannot load the images of earlier revisions; a rollback may run a newer image under the same tag", "error", err)
	}
	for _, image := range list {
		h.records[image.key()] = image
	}
	return h
}

// key returns the key of the image for a spec in one revision of a deployment. The newest
// revision follows its pull policy, and earlier revisions use their recorded image.
func (h *history) key(deployment string, revision signing.Hash, s *desired.Service) Key {
	key := Key{reference: s.Container.Image, policy: s.Container.PullPolicy, revision: revision}
	if view := h.Views.View(); view != nil && view.Deployments[deployment] != nil && view.Deployments[deployment].Revision != revision {
		key.pinned = h.pinned(deployment, s)
	}
	return key
}

// pinned returns the recorded image of a spec, or the zero value.
func (h *history) pinned(deployment string, s *desired.Service) pinnedImage {
	image, _ := h.record(specKey{deployment, s.Name, s.SpecHash})
	return pinnedImage{image.ID, image.Digest}
}

// imageThatRan returns the local image with which a spec has already run on this node.
func (h *history) imageThatRan(ctx context.Context, deployment string, s *desired.Service) (pinned pinnedImage, image engine.Image, found bool) {
	record, _ := h.record(specKey{deployment, s.Name, s.SpecHash})
	switch {
	case hasDigest(s.Container.Image):
		record.ID = s.Container.Image // a digest always names the same image
	case record.StartedAt.IsZero():
		return pinned, image, false
	}
	image, err := h.puller.lookup(ctx, record.ID)
	image.Digest = cmp.Or(record.Digest, image.Digest)
	return pinnedImage{id: image.ID}, image, err == nil
}

// isEstablished reports whether a spec has converged, or is serving in a deployment that never has. Any other spec is new, or
// is being retried after a failure, and its tag may point to a rebuilt image.
func (h *history) isEstablished(deployment string, s *desired.Service) bool {
	view, state := h.Views.View(), h.ReadState()
	if view == nil || view.Deployments[deployment] == nil {
		return false
	}
	status, _ := state.DeploymentStatus(deployment)
	if !status.Converged.IsZero() {
		proven := provenSpec(view.Deployments[deployment], status, s.Name)
		return proven != nil && proven.SpecHash == s.SpecHash
	}
	return slices.ContainsFunc(state.ReplicasOf(deployment), func(r cluster.Replica) bool {
		return r.Service == s.Name && r.SpecHash == s.SpecHash && r.Serving(s) && !r.Stop
	})
}

// isUpdate reports whether a start is part of an update, during which an earlier revision keeps running.
func (h *history) isUpdate(s Start) bool {
	isEarlier := func(r cluster.Replica) bool { return r.Revision != s.Revision && r.Phase.Live() && !r.Stop }
	return !h.isEstablished(s.Deployment, s.Service) &&
		slices.ContainsFunc(h.ReadState().ReplicasOf(s.Deployment), isEarlier)
}

func (h *history) record(key specKey) (SpecImage, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	image, found := h.records[key]
	return image, found
}

// observe records the images of the containers that run successfully. The loop calls it in every
// pass.
func (h *history) observe(in Observation) {
	if in.View == nil {
		return
	}
	sameOutcome := func(a, b cluster.DeploymentStatus) bool {
		return a.Converged == b.Converged && a.RolledBack == b.RolledBack && a.Hold.Revision == b.Hold.Revision
	}
	if in.View != h.lastView || !slices.EqualFunc(in.Statuses, h.lastStatuses, sameOutcome) {
		h.lastView, h.lastStatuses = in.View, in.Statuses
		wait.Wake(h.stale)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for id := range in.Containers {
		c := in.Containers[id]
		key := specKey{c.Labels[engine.LabelDeployment], c.Labels[engine.LabelService], c.Labels[engine.LabelSpec]}
		old := h.records[key]
		if c.ImageID == "" || !c.StartedAt.After(old.StartedAt) || c.ImageID == old.ID && !old.StartedAt.IsZero() {
			continue
		}
		s, a := in.View.Spec(key.deployment, key.service, key.hash)
		if s != nil && !hasDigest(s.Container.Image) && in.RunsSuccessfully(&c, s) {
			h.recordContainerLocked(key, a, s, &c)
		}
	}
}

// recordContainerLocked records the image of a spec's container. If a service writes to a volume or host path,
// its other specs with the same tag get that image too, because an older image may be unable to
// read the data.
func (h *history) recordContainerLocked(key specKey, a *verified.Accepted, s *desired.Service, c *engine.Container) {
	hasVolume := slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool { return m.Writable && m.Volume != "" })
	hasData := hasVolume || a.CountsHostPaths() && len(verified.DataMounts(a.Desired, s)) > 0
	writes := hasData && !s.Job
	image := SpecImage{
		Deployment: key.deployment, Service: key.service, SpecHash: key.hash, Reference: s.Container.Image,
		ID: c.ImageID, StartedAt: c.StartedAt, WritesVolume: writes,
	}
	h.records[key], h.dirty[key.deployment], h.observed[key.deployment] = image, true, true
	for other, old := range h.records {
		if writes && other.deployment == key.deployment && other.service == key.service && old.Reference == image.Reference && old.StartedAt.Before(image.StartedAt) {
			image.SpecHash = other.hash
			h.records[other] = image
		}
	}
	wait.Wake(h.unsaved)
}

// persist saves the records after each change, until ctx ends.
func (h *history) persist(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-h.unsaved:
		}
		h.addDigests(ctx)
		h.save()
	}
}

// save saves the records of the deployments that have changed. After a failure, the next call tries
// again.
func (h *history) save() {
	var failure error
	for deployment, images := range h.takeDirty() {
		if err := h.SpecImages.Save(deployment, images); err != nil {
			failure = err
			h.mu.Lock()
			h.dirty[deployment] = true
			h.mu.Unlock()
		}
	}
	if failure != nil {
		h.Log.Warn("cannot save the images of earlier revisions", "error", failure)
	}
}

// taggedImage is an image ID with the tag that selected it.
type taggedImage struct{ reference, id string }

// digestRetryDelay is the minimum time between two lookups of an image that has no digest, such as an
// image that was built on the node.
const digestRetryDelay = 10 * time.Minute

// addDigests looks up the registry digests of the images that were recorded from containers, so
// that an image can be pulled again after it was removed.
func (h *history) addDigests(ctx context.Context) {
	maps.DeleteFunc(h.noDigest, func(_ taggedImage, at time.Time) bool { return time.Since(at) >= digestRetryDelay })
	digests := map[taggedImage]string{}
	h.mu.Lock()
	for _, r := range h.records {
		if image := (taggedImage{r.Reference, r.ID}); r.ID != "" && r.Digest == "" && h.noDigest[image].IsZero() {
			digests[image] = ""
		}
	}
	h.mu.Unlock()
	if len(digests) == 0 {
		return
	}
	for image := range digests {
		local, err := h.puller.lookup(ctx, image.reference) // the tag selects the right repository if the image is in several
		if err != nil || local.ID != image.id {
			local, err = h.puller.lookup(ctx, image.id)
		}
		if err == nil && hasDigest(local.Digest) {
			digests[image] = local.Digest
		} else if err == nil || errors.Is(err, engine.ErrNotFound) {
			h.noDigest[image] = time.Now()
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, r := range h.records {
		if digest := digests[taggedImage{r.Reference, r.ID}]; digest != "" && r.Digest == "" {
			r.Digest = digest
			h.records[key], h.dirty[key.deployment] = r, true
		}
	}
}

// takeDirty returns the records of each deployment in h.dirty, and empties that set.
func (h *history) takeDirty() map[string][]SpecImage {
	h.mu.Lock()
	defer h.mu.Unlock()
	lists := make(map[string][]SpecImage, len(h.dirty))
	for deployment := range h.dirty {
		lists[deployment] = nil
	}
	for key := range h.records {
		if list, dirty := lists[key.deployment]; dirty {
			lists[key.deployment] = append(list, h.records[key])
		}
	}
	clear(h.dirty)
	return lists
}

// hasDigest reports whether an image reference includes a digest.
func hasDigest(reference string) bool { return strings.Contains(reference, "@") }
