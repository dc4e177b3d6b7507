package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

const (
	// maxImages limits the number of cached pull results.
	maxImages = 256
	// maxPulls is the number of attempts after which "image not found" is final. An image that was
	// just pushed may take a moment to appear in the registry.
	maxPulls = 3
)

// retryAfterError is a temporary error that specifies the earliest time for a retry.
type retryAfterError struct {
	at     time.Time
	writer string // ID of this cluster's container that must end first, or ""
	err    error
}

func (e *retryAfterError) Error() string { return e.err.Error() }
func (e *retryAfterError) Unwrap() error { return e.err }

// finalError is an error that a retry cannot fix. It fails the replica.
type finalError struct{ err error }

func (e *finalError) Error() string { return e.err.Error() }
func (e *finalError) Unwrap() error { return e.err }

// unknownImageError means that the registry does not have an image. Unlike an unreachable registry,
// this is retried only a few times.
type unknownImageError struct{ err error }

func (e *unknownImageError) Error() string { return e.err.Error() }
func (e *unknownImageError) Unwrap() error { return e.err }

// pullError is a failure to get an image from its registry.
type pullError struct {
	reference string
	err       error
}

func (e *pullError) Error() string { return "pull " + e.reference + ": " + e.err.Error() }
func (e *pullError) Unwrap() error { return e.err }

// reasonCodeOf classifies the error of a start. It returns "" if no code applies.
func reasonCodeOf(err error) cluster.ReplicaReason {
	if errors.Is(err, engine.ErrNoSpace) {
		return cluster.ReplicaDiskFull
	}
	if _, pull := errors.AsType[*pullError](err); pull {
		return cluster.ReplicaPullFailed
	}
	if errors.Is(err, errAwaitsCutover) {
		return cluster.ReplicaCutover
	}
	return ""
}

// preparer pulls images. Concurrent requests for the same image share one pull.
type preparer struct {
	engine engine.Engine
	// account returns the registry credentials for an image.
	account func(ctx context.Context, reference string) (*engine.Account, error)
	pull    func(ctx context.Context, reference string, account *engine.Account) error // nil means Engine.Pull
	hint    func(reference string) string                                              // Deps.HelperHint
	digests engine.Digests
	cfg     Config
	wg      sync.WaitGroup // pulls in progress

	mu     sync.Mutex // guards the field below
	images map[imageKey]*imageJob
}

// imageKey identifies an image for one revision. With pull policy "always", this process pulls the
// image once per revision, so that the revision's replicas on this node run the same image, and
// replacing a replica does not depend on the registry.
type imageKey struct {
	reference string
	policy    desired.PullPolicy
	revision  signing.Hash
	pinned    pinnedImage // set for an earlier revision; see imageHistory
}

// imageJob is one attempt to obtain an image. image and err are valid once done is closed.
type imageJob struct {
	done    chan struct{}
	err     error
	image   engine.Image
	tries   int
	retryAt time.Time
}

func newPreparer(e engine.Engine, cfg Config, account func(context.Context, string) (*engine.Account, error)) *preparer {
	return &preparer{engine: e, account: account, cfg: cfg, images: map[imageKey]*imageJob{}}
}

// image returns a local image, pulling it if needed. A *finalError fails the replica, and a
// *retryAfterError specifies the time for a retry. Cancelling ctx only stops the wait: the pull
// continues for the next caller until the loop's context, the parameter run, is done.
func (p *preparer) image(ctx, run context.Context, key imageKey) (engine.Image, error) {
	j := p.imageJob(run, key)
	select {
	case <-ctx.Done():
		return engine.Image{}, ctx.Err()
	case <-j.done:
		return j.image, j.err
	}
}

// imageJob returns the job that obtains an image. It reuses the existing job if that job is
// running, has succeeded, or has failed and is not yet due for a retry. Otherwise it starts a new
// job.
func (p *preparer) imageJob(run context.Context, key imageKey) *imageJob {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.images[key]
	if old != nil {
		select {
		case <-old.done:
			if old.err == nil || time.Now().Before(old.retryAt) {
				return old
			}
		default:
			return old
		}
	}
	j := &imageJob{done: make(chan struct{}), tries: 1}
	if old != nil {
		j.tries = old.tries + 1
	}
	p.forgetOldLocked()
	p.images[key] = j
	p.wg.Go(func() {
		defer close(j.done)
		j.image, j.err = p.fetch(run, key)
		var final *finalError
		if unknown := (*unknownImageError)(nil); j.tries >= maxPulls && errors.As(j.err, &unknown) {
			j.err = &finalError{j.err}
		}
		// An unreachable engine gets no backoff, so that the pull is retried as soon as the engine
		// is back.
		if j.err != nil && !errors.As(j.err, &final) && !errors.Is(j.err, engine.ErrUnavailable) {
			j.retryAt = time.Now().Add(p.cfg.backoff(j.tries))
			j.err = &retryAfterError{at: j.retryAt, err: j.err}
		}
	})
	return j
}

// forgetOldLocked drops all finished jobs if the cache is full.
func (p *preparer) forgetOldLocked() {
	if len(p.images) < maxImages {
		return
	}
	for k, j := range p.images {
		select {
		case <-j.done:
			delete(p.images, k)
		default:
		}
	}
}

// fetch looks up or pulls an image, according to its pull policy.
func (p *preparer) fetch(ctx context.Context, key imageKey) (engine.Image, error) {
	if key.pinned != (pinnedImage{}) {
		return p.fetchPinned(ctx, key)
	}
	if key.policy != desired.PullAlways {
		img, err := p.lookup(ctx, key.reference)
		if err == nil || !errors.Is(err, engine.ErrNotFound) {
			return img, err
		}
		if key.policy == desired.PullNever {
			return engine.Image{}, &finalError{fmt.Errorf("image %s is not on this node and its pull_policy is never", key.reference)}
		}
	}
	pullCtx, cancel := context.WithTimeout(ctx, p.cfg.PullTimeout)
	defer cancel()
	account, err := p.account(pullCtx, key.reference)
	if err != nil {
		return engine.Image{}, &pullError{key.reference, err}
	}
	pull := p.pull
	if pull == nil {
		pull = p.engine.Pull
	}
	if err := pull(pullCtx, key.reference, account); err != nil {
		if errors.Is(err, engine.ErrNotFound) {
			err = &unknownImageError{err}
		}
		if account == nil && p.hint(key.reference) != "" {
			err = fmt.Errorf("%s: %w", p.hint(key.reference), err) // first, because a long reason is cut
		}
		return engine.Image{}, &pullError{key.reference, err}
	}
	return p.lookup(ctx, key.reference)
}

// fetchPinned looks up or pulls the image that an earlier revision ran. It falls back to the tag
// only if that image is gone and did not come from a registry.
func (p *preparer) fetchPinned(ctx context.Context, key imageKey) (engine.Image, error) {
	pinned := key.pinned
	if pinned.id != "" {
		if img, err := p.lookup(ctx, pinned.id); !errors.Is(err, engine.ErrNotFound) {
			img.Digest = cmp.Or(pinned.digest, img.Digest) // an image may lose its digest along with its tag
			return img, err
		}
	}
	if pinned.digest == "" || key.policy == desired.PullNever {
		return p.fetch(ctx, imageKey{reference: key.reference, policy: key.policy})
	}
	img, err := p.fetch(ctx, imageKey{reference: pinned.digest, policy: desired.PullMissing})
	if _, gone := errors.AsType[*unknownImageError](err); gone {
		if p.wasBuiltLocally(ctx, key) {
			return p.fetch(ctx, imageKey{reference: key.reference, policy: key.policy})
		}
		err = fmt.Errorf("cannot get the image of %s that this revision ran; push that image again, or commit an image that works: %w", key.reference, err)
	}
	return img, err
}

// wasBuiltLocally reports whether a pinned image, which its registry does not have, was never pulled. The
// containerd image store gives every image its ID as a digest, so the digest proves nothing. The
// image is treated as a local build if the registry does not have its tag either.
func (p *preparer) wasBuiltLocally(ctx context.Context, key imageKey) bool {
	if !strings.HasSuffix(key.pinned.digest, "@"+key.pinned.id) {
		return false
	}
	account, err := p.account(ctx, key.reference)
	if err != nil {
		return false
	}
	_, err = call(ctx, p.cfg.CallTimeout, func(ctx context.Context) (string, error) { return p.digests.RemoteDigest(ctx, key.reference, account) })
	return err != nil && ctx.Err() == nil && !errors.Is(err, engine.ErrUnavailable) && !errors.Is(err, context.DeadlineExceeded)
}

// containerImage returns the name with which to create a container from the image of a key. That is
// the spec's own reference, unless the key is pinned and the tag points to another image.
func (p *preparer) containerImage(ctx context.Context, key imageKey, img engine.Image) string {
	if key.pinned == (pinnedImage{}) {
		return key.reference
	}
	if tagged, err := p.lookup(ctx, key.reference); err == nil && tagged.ID == img.ID {
		return key.reference
	}
	return img.ID
}

func (p *preparer) lookup(ctx context.Context, reference string) (engine.Image, error) {
	img, err := call(ctx, p.cfg.CallTimeout, func(ctx context.Context) (engine.Image, error) { return p.engine.Image(ctx, reference) })
	if err != nil {
		return engine.Image{}, fmt.Errorf("look up image %s: %w", reference, err)
	}
	return img, nil
}

// forgetImage drops a cached result, so that the next start resolves the image again.
func (p *preparer) forgetImage(key imageKey) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.images, key)
}

// backoff is the time to wait after the given number of failed attempts.
func (c Config) backoff(tries int) time.Duration {
	return wait.Backoff{Min: c.BackoffMin, Max: c.BackoffMax}.Delay(tries - 1)
}
