package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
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
	// updatePatience is how long an update waits for such an image, while the previous release serves. The pulls are
	// then at most patientBackoff apart.
	updatePatience = 2 * time.Minute
	patientBackoff = 15 * time.Second
)

// unknownImageError means that the registry does not have an image. Unlike an unreachable registry,
// this is retried only a few times.
type unknownImageError struct{ err error }

func (e *unknownImageError) Error() string { return e.err.Error() }
func (e *unknownImageError) Unwrap() error { return e.err }

// refusedError means that the registry has refused the login for maxPulls attempts.
type refusedError struct{ error }

func (e *refusedError) Unwrap() error { return e.error }

// IsPullFailure reports whether an error is a failure to get an image from its registry.
func IsPullFailure(err error) bool {
	_, failed := errors.AsType[*pullError](err)
	return failed
}

// pullError is a failure to get an image from its registry.
type pullError struct {
	reference string
	err       error
	// mayBeLate is set if the answer may only mean that the image has not been pushed yet.
	mayBeLate bool
}

func (e *pullError) Error() string { return "pull " + e.reference + ": " + e.err.Error() }
func (e *pullError) Unwrap() error { return e.err }

// puller pulls images. Concurrent requests for the same image share one pull.
type puller struct {
	Deps
	cfg Config
	// pull is Engine.Pull, which New replaces with collector.pull.
	pull func(ctx context.Context, reference string, account *engine.Account) error
	wg   sync.WaitGroup // pulls in progress

	mu     sync.Mutex // guards the field below
	images map[Key]*imageJob
}

// Key identifies an image for one revision. With pull policy "always", this process pulls the
// image once per revision, so that the revision's replicas on this node run the same image, and
// replacing a replica does not depend on the registry.
type Key struct {
	reference string
	policy    desired.PullPolicy
	revision  signing.Hash
	pinned    pinnedImage // set for an earlier revision; see history
}

// Reference returns the image as the spec names it.
func (k Key) Reference() string { return k.reference }

// imageJob is one attempt to obtain an image. image and err are valid once done is closed.
type imageJob struct {
	done    chan struct{}
	err     error
	image   engine.Image
	tries   int
	began   time.Time // of the first attempt
	retryAt time.Time
}

func newPuller(deps Deps, cfg Config) *puller {
	return &puller{Deps: deps, cfg: cfg, pull: deps.Engine.Pull, images: map[Key]*imageJob{}}
}

// image returns a local image, pulling it if needed. A *retry.FinalError fails the replica, and a
// *retry.AfterError specifies the time for a retry. Cancelling ctx only stops the wait: the pull
// continues for the next caller until the loop's context, the parameter run, is done.
func (p *puller) image(ctx, run context.Context, key Key) (engine.Image, error) {
	return p.imageJob(run, key).wait(ctx)
}

// imageForUpdate is like image, but does not give up on an image that may be late before updatePatience has passed.
func (p *puller) imageForUpdate(ctx, run context.Context, key Key) (engine.Image, error) {
	j := p.imageJob(run, key)
	image, err := j.wait(ctx)
	failure, failed := errors.AsType[*pullError](err)
	waited := time.Since(j.began)
	if !failed || !failure.mayBeLate || waited >= updatePatience {
		return image, err
	}
	delay := min(max(waited, p.cfg.BackoffMin), patientBackoff)
	return image, &retry.AfterError{At: time.Now().Add(delay), Err: failure}
}

func (j *imageJob) wait(ctx context.Context) (engine.Image, error) {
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
func (p *puller) imageJob(run context.Context, key Key) *imageJob {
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
	j := &imageJob{done: make(chan struct{}), tries: 1, began: time.Now()}
	if old != nil {
		j.tries = old.tries + 1
		j.began = old.began
	}
	p.forgetOldLocked()
	p.images[key] = j
	p.wg.Go(func() {
		defer close(j.done)
		j.image, j.err = p.fetch(run, key)
		if _, isUnknown := errors.AsType[*unknownImageError](j.err); isUnknown && j.tries >= maxPulls {
			j.err = &retry.FinalError{Err: j.err}
		}
		_, isFinal := errors.AsType[*retry.FinalError](j.err)
		// An unreachable engine gets no backoff, so that the pull is retried as soon as the engine
		// is back.
		if j.err != nil && !isFinal && !errors.Is(j.err, engine.ErrUnavailable) {
			j.retryAt = time.Now().Add(wait.Backoff{Min: p.cfg.BackoffMin, Max: p.cfg.BackoffMax}.Delay(j.tries - 1))
			j.err = &retry.AfterError{At: j.retryAt, Err: j.err}
		}
		pull, failed := errors.AsType[*pullError](j.err)
		if failed && j.tries >= maxPulls && registryRefusal.MatchString(pull.err.Error()) {
			j.err = &refusedError{j.err}
			j.retryAt = time.Time{} // a retry with new credentials must not get this result
		}
	})
	return j
}

// forgetOldLocked drops all finished jobs if the cache is full.
func (p *puller) forgetOldLocked() {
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
func (p *puller) fetch(ctx context.Context, key Key) (engine.Image, error) {
	if key.pinned != (pinnedImage{}) {
		return p.fetchPinned(ctx, key)
	}
	if key.policy != desired.PullAlways {
		img, err := p.lookup(ctx, key.reference)
		if err == nil || !errors.Is(err, engine.ErrNotFound) {
			return img, err
		}
		if key.policy == desired.PullNever {
			return engine.Image{}, &retry.FinalError{Err: fmt.Errorf("image %s is not on this node and its pull_policy is never", key.reference)}
		}
	}
	pullCtx, cancel := context.WithTimeout(ctx, p.cfg.PullTimeout)
	defer cancel()
	account, err := p.Account(pullCtx, key.reference)
	if err != nil {
		return engine.Image{}, &pullError{reference: key.reference, err: err}
	}
	if err := p.pull(pullCtx, key.reference, account); err != nil {
		mayBeLate := errors.Is(err, engine.ErrNotFound) || account == nil && loginHint(err) != ""
		if errors.Is(err, engine.ErrNotFound) {
			err = &unknownImageError{err}
		}
		if hint := cmp.Or(p.Hint(key.reference), loginHint(err)); account == nil && hint != "" {
			err = fmt.Errorf("%s: %w", hint, err) // first, because a long reason is cut
		}
		return engine.Image{}, &pullError{key.reference, err, mayBeLate}
	}
	return p.lookup(ctx, key.reference)
}

// loginHint returns the remedy for a pull without credentials that the registry has refused, or "". The engine passes the
// registry's response on only as text. Many registries also refuse the pull of an image that does not exist.
func loginHint(err error) string {
	if registryRefusal.MatchString(err.Error()) {
		return "if the image is private, add a login to `registries` in cluster.yaml"
	}
	return ""
}

// registryRefusal matches the error codes UNAUTHORIZED and DENIED of the registry API, the HTTP statuses 401 and 403, and the
// engine's own texts for them. It does not match "permission denied", which comes from the node.
var registryRefusal = regexp.MustCompile(`(?i)unauthorized|forbidden|authentication required|authorization failed|` +
	`no basic auth credentials|access denied|(^|: )denied\b`)

// fetchPinned looks up or pulls the image that an earlier revision ran. It falls back to the tag
// only if that image is gone and did not come from a registry.
func (p *puller) fetchPinned(ctx context.Context, key Key) (engine.Image, error) {
	pinned := key.pinned
	if pinned.id != "" {
		if img, err := p.lookup(ctx, pinned.id); !errors.Is(err, engine.ErrNotFound) {
			img.Digest = cmp.Or(pinned.digest, img.Digest) // an image may lose its digest along with its tag
			return img, err
		}
	}
	if pinned.digest == "" || key.policy == desired.PullNever {
		return p.fetch(ctx, Key{reference: key.reference, policy: key.policy})
	}
	img, err := p.fetch(ctx, Key{reference: pinned.digest, policy: desired.PullMissing})
	if _, gone := errors.AsType[*unknownImageError](err); gone {
		if p.wasBuiltLocally(ctx, key) {
			return p.fetch(ctx, Key{reference: key.reference, policy: key.policy})
		}
		err = fmt.Errorf("cannot get the image of %s that this revision ran; push that image again, or commit an image that works: %w", key.reference, err)
	}
	return img, err
}

// wasBuiltLocally reports whether a pinned image, which its registry does not have, was never pulled. The
// containerd image store gives every image its ID as a digest, so the digest proves nothing. The
// image is treated as a local build if the registry does not have its tag either.
func (p *puller) wasBuiltLocally(ctx context.Context, key Key) bool {
	if !strings.HasSuffix(key.pinned.digest, "@"+key.pinned.id) {
		return false
	}
	account, err := p.Account(ctx, key.reference)
	if err != nil {
		return false
	}
	_, err = engine.Call(ctx, p.cfg.CallTimeout, func(ctx context.Context) (string, error) { return p.Digests.RemoteDigest(ctx, key.reference, account) })
	return err != nil && ctx.Err() == nil && !errors.Is(err, engine.ErrUnavailable) && !errors.Is(err, context.DeadlineExceeded)
}

// containerImage returns the name with which to create a container from the image of a key. That is
// the spec's own reference, unless the key is pinned and the tag points to another image.
func (p *puller) containerImage(ctx context.Context, key Key, img engine.Image) string {
	if key.pinned == (pinnedImage{}) {
		return key.reference
	}
	if tagged, err := p.lookup(ctx, key.reference); err == nil && tagged.ID == img.ID {
		return key.reference
	}
	return img.ID
}

func (p *puller) lookup(ctx context.Context, reference string) (engine.Image, error) {
	img, err := engine.Call(ctx, p.cfg.CallTimeout, func(ctx context.Context) (engine.Image, error) { return p.Engine.Image(ctx, reference) })
	if err != nil {
		return engine.Image{}, fmt.Errorf("look up image %s: %w", reference, err)
	}
	return img, nil
}

// forgetImage drops a cached result, so that the next start resolves the image again.
func (p *puller) forgetImage(key Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.images, key)
}
