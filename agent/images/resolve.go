package images

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/distribution/reference"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A replica of a rolled-back service may be placed on a node that never ran the service. Each node
// therefore resolves the tags of a revision when it accepts the revision, without pulling them.

// lookupAttempt identifies an attempt to resolve a revision's tags. A failed lookup is repeated once,
// when the revision converges, because the image may have been pushed after the commit.
type lookupAttempt struct {
	revision  signing.Hash
	converged bool
}

// resolve resolves the tags of each new revision until ctx ends.
func (h *history) resolve(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-h.stale:
		}
		if view := h.Views.View(); view != nil && h.resolveAll(ctx, view, h.ReadState()) {
			wait.Wake(h.unsaved)
		}
	}
}

// resolveAll drops obsolete records, and resolves the tags of the specs that need a record. It
// reports whether the records have changed.
func (h *history) resolveAll(ctx context.Context, view *verified.View, state Snapshot) (changed bool) {
	changed = h.dropObsolete(view, state)
	maps.DeleteFunc(h.lookedUp, func(name string, _ lookupAttempt) bool {
		return view.Deployments[name] == nil || view.Deployments[name].Desired == nil
	})
	var open []string
	for name, a := range view.Deployments {
		if a.Desired != nil && h.lookedUp[name] != (lookupAttempt{a.Revision, true}) {
			open = append(open, name)
		}
	}
	slices.Sort(open)
	answers := map[Key]pinnedImage{}
	for _, name := range open {
		a := view.Deployments[name]
		status, _ := state.DeploymentStatus(name)
		attempt := lookupAttempt{a.Revision, status.Converged == a.Revision}
		if last := h.lookedUp[name]; last != attempt {
			h.lookedUp[name] = attempt
			changed = h.resolveRevision(ctx, a, status, last, answers) || changed
		}
	}
	return changed
}

// resolveRevision resolves the tags of one deployment's specs that need a record, given the previous
// attempt. It reports whether the records have changed.
func (h *history) resolveRevision(ctx context.Context, a *verified.Accepted, status cluster.DeploymentStatus,
	last lookupAttempt, answers map[Key]pinnedImage) (changed bool) {
	for i := range a.Desired.Services {
		s := &a.Desired.Services[i]
		if hasDigest(s.Container.Image) || writesVolume(s) {
			continue // only the node with the data knows which image last wrote it
		}
		key := specKey{a.Name, s.Name, s.SpecHash}
		proven := provenSpec(a, status, s.Name)
		old, recorded := h.record(key)
		// A commit that retries a failed spec may come with a new image under the same tag.
		retried := last.revision != a.Revision && (proven == nil || proven.SpecHash != s.SpecHash)
		if recorded && !retried {
			continue
		}
		image := h.expectedImage(ctx, a.Name, s, proven, answers)
		changed = h.replace(key, old, s.Container.Image, image) || changed
	}
	return changed
}

// provenSpec returns the spec that a service would have after a rollback, or nil.
func provenSpec(a *verified.Accepted, status cluster.DeploymentStatus, service string) *desired.Service {
	revision := status.Converged
	if i := slices.IndexFunc(status.Kept, func(k cluster.KeptService) bool { return k.Service == service }); i >= 0 {
		revision = status.Kept[i].Revision()
	}
	if a = a.Runnable(revision); a == nil {
		return nil
	}
	return a.Desired.Service(service)
}

// writesVolume reports whether a service other than a job mounts a volume for writing.
func writesVolume(s *desired.Service) bool {
	return !s.Job && slices.ContainsFunc(s.Container.Mounts, func(m desired.Mount) bool { return m.Kind == desired.VolumeMount && !m.ReadOnly })
}

// expectedImage returns the image that a spec's replicas are expected to run, or the zero value if
// it is unknown. The map answers caches the lookups of one pass.
func (h *history) expectedImage(ctx context.Context, deployment string, s, proven *desired.Service, answers map[Key]pinnedImage) pinnedImage {
	key := Key{reference: s.Container.Image, policy: s.Container.PullPolicy}
	if key.policy != desired.PullAlways && proven != nil && proven.Container.Image == key.reference {
		if image := h.pinned(deployment, proven); image != (pinnedImage{}) {
			return image // the nodes that run the service do not pull the tag again
		}
	}
	image, answered := answers[key]
	if !answered {
		var err error
		if image, err = h.resolveTag(ctx, key); err != nil && ctx.Err() == nil {
			h.Log.Debug("cannot resolve an image tag for a later rollback", "image", key.reference, "error", err)
		}
		answers[key] = image
	}
	return image
}

// resolveTag returns the image that this node would run for a tag now. Docker Hub counts a lookup
// as a pull, so its images are looked up only with the pull policy "always".
func (h *history) resolveTag(ctx context.Context, key Key) (pinnedImage, error) {
	if key.policy != desired.PullAlways {
		local, err := h.puller.lookup(ctx, key.reference)
		if err == nil {
			return pinnedImage{id: local.ID}, nil
		}
		if !errors.Is(err, engine.ErrNotFound) || key.policy == desired.PullNever || onDockerHub(key.reference) {
			return pinnedImage{}, err
		}
	}
	return engine.Call(ctx, h.cfg.CallTimeout, func(ctx context.Context) (pinnedImage, error) {
		account, err := h.Account(ctx, key.reference)
		if err != nil {
			return pinnedImage{}, err
		}
		digest, err := h.Digests.RemoteDigest(ctx, key.reference, account)
		return pinnedImage{digest: digest}, err
	})
}

func onDockerHub(image string) bool {
	named, err := reference.ParseNormalizedNamed(image)
	return err == nil && reference.Domain(named) == "docker.io"
}

// replace stores the result of a lookup, and reports whether the record has changed. It keeps a
// record that a container has replaced during the lookup. After a failed lookup, it drops the old
// record.
func (h *history) replace(key specKey, old SpecImage, tag string, image pinnedImage) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, found := h.records[key]
	switch {
	case !now.StartedAt.Equal(old.StartedAt), image.id != "" && image.id == now.ID, image.digest != "" && image.digest == now.Digest:
		return false
	case image == (pinnedImage{}):
		if found {
			delete(h.records, key)
			h.dirty[key.deployment] = true
		}
		return found
	}
	h.dirty[key.deployment] = true
	h.records[key] = SpecImage{Deployment: key.deployment, Service: key.service, SpecHash: key.hash, Reference: tag, ID: image.id, Digest: image.digest}
	return true
}

// dropObsolete drops the records of specs that the view no longer has. It also drops the records of
// a service whose data has moved to another node, where a newer image may write it. It reports
// whether it dropped any record.
func (h *history) dropObsolete(view *verified.View, state Snapshot) bool {
	if len(view.Deployments) == 0 {
		return false // the node may not have verified a commit yet
	}
	moved := func(key specKey) bool {
		replicas := slices.DeleteFunc(state.ReplicasOf(key.deployment), func(r cluster.Replica) bool { return r.Service != key.service || r.Phase.Final() })
		return len(replicas) > 0 && !slices.ContainsFunc(replicas, func(r cluster.Replica) bool { return r.Node == h.cfg.Node })
	}
	first, suspects := h.checked == nil, changedRevisions(h.checked, view)
	h.checked = view
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.Copy(suspects, h.observed) // the loop may have used another view
	clear(h.observed)
	count := len(h.records)
	maps.DeleteFunc(h.records, func(key specKey, image SpecImage) bool {
		obsolete := image.WritesVolume && moved(key)
		if !obsolete && (first || suspects[key.deployment]) {
			s, _ := view.Spec(key.deployment, key.service, key.hash)
			obsolete = s == nil
		}
		if obsolete {
			h.dirty[key.deployment] = true
		}
		return obsolete
	})
	return len(h.records) != count
}

// changedRevisions returns the deployments of an earlier view, which may be nil, that have other
// revisions in a later view.
func changedRevisions(earlier, later *verified.View) map[string]bool {
	changed := map[string]bool{}
	if earlier == nil || earlier == later {
		return changed
	}
	for name, a := range earlier.Deployments {
		b := later.Deployments[name]
		for a != nil && b != nil && a.Desired == b.Desired {
			a, b = a.Previous, b.Previous
		}
		if a != nil || b != nil {
			changed[name] = true
		}
	}
	return changed
}
