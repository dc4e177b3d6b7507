// Package docker implements engine.Engine with the Docker Engine API.
//
// Requests that can weaken isolation are first checked by package guard. Otherwise the package only
// converts: container specs to the engine's requests, responses to the agent's types, and errors to
// the agent's sentinel errors.
//
// The API version is negotiated on the first call, because no single version suits all engines:
// Engine 20.10 supports up to 1.41, and Engine 29.0 requires at least 1.44. Apart from optional
// features such as volume subpaths, the package needs only 1.41.
package docker

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// unpauseTimeout limits an unpause that runs even if the caller's context has ended.
const unpauseTimeout = 10 * time.Second

// Engine is a client for a Docker Engine. It selects containers by the label of one cluster.
type Engine struct {
	client  atomic.Pointer[client.Client] // see newClient
	cluster string
	// legacyRootsGone is set once the engine is known to have no jaco-host-* volume from an earlier
	// JACO version. See legacyroot.go.
	legacyRootsGone atomic.Bool
	features        atomic.Pointer[securityFeatures] // nil until Info succeeds
	accountsMu      sync.Mutex                       // serializes readAccounts
	ownExecs        ownExecs
	disks           writeChecker
	dataRoots       atomic.Pointer[[]string] // the directories to which the engine writes; nil until Disk finds them
}

var _ engine.Engine = (*Engine)(nil)

// New returns a client for the engine at host ("unix:///path" or "tcp://address:port"). It does not
// connect, so the engine may start later.
func New(host, clusterID string) (*Engine, error) {
	e := &Engine{cluster: clusterID}
	api, err := e.newClient(host)
	if err != nil {
		return nil, err
	}
	e.client.Store(api)
	return e, nil
}

// Close closes idle connections.
func (e *Engine) Close() error {
	if err := e.api().Close(); err != nil {
		return fmt.Errorf("close docker client: %w", err)
	}
	return nil
}

// Info implements engine.Engine.
func (e *Engine) Info(ctx context.Context) (engine.Info, error) {
	res, err := e.api().Info(ctx, client.InfoOptions{})
	if err != nil {
		return engine.Info{}, translate(err)
	}
	e.features.Store(parseSecurityOptions(res.Info.SecurityOptions))
	return engine.Info{
		Version: res.Info.ServerVersion,
		CPU:     int64(res.Info.NCPU) * 1e9,
		Memory:  res.Info.MemTotal,

		LiveRestore: res.Info.LiveRestoreEnabled,
	}, nil
}

// Image implements engine.Engine.
func (e *Engine) Image(ctx context.Context, reference string) (engine.Image, error) {
	res, err := e.api().ImageInspect(ctx, reference)
	if err != nil {
		return engine.Image{}, translate(err)
	}
	img := engine.Image{ID: res.ID, Digest: digestOf(reference, res.ID, res.RepoDigests)}
	if res.Config != nil {
		img.PreStopLabel = res.Config.Labels[engine.LabelPreStop]
		for target := range res.Config.Volumes {
			img.Volumes = append(img.Volumes, path.Clean(target))
		}
		slices.Sort(img.Volumes)
		for _, variable := range res.Config.Env {
			if value, found := strings.CutPrefix(variable, desired.DataDirectoryVariable+"="); found {
				img.DataDirectory = value
			}
		}
	}
	return img, nil
}

// digestOf returns an image's digest in the repository that the given reference names. An image may
// have digests in several repositories. If none matches, digestOf falls back to the first digest,
// and then to the image ID.
func digestOf(reference, id string, digests []string) string {
	want := repository(reference)
	for _, d := range digests {
		if repository(d) == want {
			return d
		}
	}
	if len(digests) > 0 {
		return digests[0]
	}
	return id
}

// repository strips the tag and digest from an image reference. It also strips Docker Hub's default
// prefixes, as the engine does.
func repository(reference string) string {
	name, _, _ := strings.Cut(reference, "@")
	if i := strings.LastIndexByte(name, ':'); i > strings.LastIndexByte(name, '/') {
		name = name[:i]
	}
	name = strings.TrimPrefix(name, "docker.io/")
	return strings.TrimPrefix(name, "library/")
}

// Pull implements engine.Engine.
func (e *Engine) Pull(ctx context.Context, reference string, account *engine.Account) error {
	auth, err := encodeAccount(account)
	if err != nil {
		return err
	}
	res, err := e.api().ImagePull(ctx, reference, client.ImagePullOptions{RegistryAuth: auth})
	if err != nil {
		return translate(err)
	}
	// Only the containerd image store has an error code for an image of another architecture.
	if err = res.Wait(ctx); err != nil && strings.Contains(err.Error(), "no matching manifest for") {
		return engineError{engine.ErrNotFound, err}
	}
	return translate(err)
}

// RemoteDigest implements engine.Digests.
func (e *Engine) RemoteDigest(ctx context.Context, reference string, account *engine.Account) (string, error) {
	auth, err := encodeAccount(account)
	if err != nil {
		return "", err
	}
	res, err := e.api().DistributionInspect(ctx, reference, client.DistributionInspectOptions{EncodedRegistryAuth: auth})
	if err != nil {
		return "", translate(err)
	}
	if err := res.Descriptor.Digest.Validate(); err != nil {
		return "", fmt.Errorf("look up %s: %w", reference, err)
	}
	return repository(reference) + "@" + res.Descriptor.Digest.String(), nil
}

// encodeAccount returns the value of the engine's registry authentication header, or "" for a nil
// account.
func encodeAccount(account *engine.Account) (string, error) {
	if account == nil {
		return "", nil
	}
	auth := registry.AuthConfig{Username: account.Username, Password: account.Password}
	if account.Username == engine.TokenUsername {
		auth = registry.AuthConfig{IdentityToken: account.Password}
	}
	encoded, err := json.Marshal(auth)
	if err != nil {
		return "", fmt.Errorf("encode the account of %s", account.Username)
	}
	return base64.URLEncoding.EncodeToString(encoded), nil
}

// Start implements engine.Engine.
func (e *Engine) Start(ctx context.Context, id string) error {
	_, err := e.api().ContainerStart(ctx, id, client.ContainerStartOptions{})
	return translate(err)
}

// Stop implements engine.Engine. It uses the signal and grace period that the container was
// created with, because API 1.41 accepts no signal here.
func (e *Engine) Stop(ctx context.Context, id string) error {
	e.beforeUnmount(ctx)
	_, err := e.api().ContainerStop(ctx, id, client.ContainerStopOptions{})
	return translate(err)
}

// Recheck implements engine.Engine. It pauses and unpauses the container, which makes the engine
// resume its healthchecks. The container is frozen for a few tens of milliseconds.
func (e *Engine) Recheck(ctx context.Context, id string) error {
	_, pauseErr := e.api().ContainerPause(ctx, id, client.ContainerPauseOptions{})
	if pauseErr != nil && ctx.Err() != nil {
		return translate(pauseErr)
	}
	// The container must not stay frozen, so unpause it even if ctx is done or the pause failed.
	// The container may have been paused already, or the response to the pause may have been lost.
	thaw, cancel := context.WithTimeout(context.WithoutCancel(ctx), unpauseTimeout)
	defer cancel()
	_, err := e.api().ContainerUnpause(thaw, id, client.ContainerUnpauseOptions{})
	// The API has no error codes for these two refusals. The first comes from containerd, and the second from dockerd.
	isPaused := pauseErr != nil && strings.Contains(pauseErr.Error(), "cannot pause a paused container")
	if isPaused && err != nil && strings.Contains(err.Error(), "is not paused") {
		return engine.ErrFrozen
	}
	return translate(err)
}

// Remove implements engine.Engine.
func (e *Engine) Remove(ctx context.Context, id string) error {
	err := e.remove(ctx, id, false)
	if !cerrdefs.IsConflict(err) {
		return translate(err)
	}
	c, looked := e.Inspect(ctx, id)
	switch {
	case errors.Is(looked, engine.ErrNotFound):
		return nil
	case looked != nil:
		return looked
	case c.Status == engine.StatusRunning || c.Status == engine.StatusPaused:
		return translate(err)
	}
	return nil // removal is already in progress, and an event will report its end
}

// Destroy implements engine.Engine.
func (e *Engine) Destroy(ctx context.Context, id string) error {
	e.beforeUnmount(ctx)
	err := e.remove(ctx, id, true)
	if cerrdefs.IsConflict(err) {
		return nil // removal is already in progress
	}
	return translate(err)
}

func (e *Engine) remove(ctx context.Context, id string, kill bool) error {
	_, err := e.api().ContainerRemove(ctx, id, client.ContainerRemoveOptions{Force: kill})
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	return err
}

// translate wraps a client error in the matching sentinel error of the package engine, such as
// ErrNotFound for that response, or ErrUnavailable for transport errors and timeouts. Other errors
// get no sentinel.
func translate(err error) error {
	_, isNetworkError := errors.AsType[net.Error](err)
	switch {
	case err == nil || errors.Is(err, context.Canceled):
		return err
	case cerrdefs.IsNotFound(err):
		return engineError{engine.ErrNotFound, err}
	case cerrdefs.IsConflict(err):
		return engineError{engine.ErrConflict, err}
	case client.IsErrConnectionFailed(err), errors.Is(err, context.DeadlineExceeded), errors.Is(err, io.EOF),
		errors.Is(err, io.ErrUnexpectedEOF), isNetworkError:
		return engineError{engine.ErrUnavailable, err}
	case mentionsNoSpace(err):
		return engineError{engine.ErrNoSpace, err}
	case strings.Contains(err.Error(), "No chain/target/match by that name"), strings.Contains(err.Error(), "Chain 'DOCKER"):
		return engineError{nil, fmt.Errorf("the engine's iptables chains are missing, probably after a firewall reload: "+
			"restart Docker with `systemctl restart docker` (%w)", engineError{nil, err})}
	case strings.Contains(err.Error(), "Error grabbing logs"):
		return fmt.Errorf("%w (%s)", engine.ErrLogDamaged, strings.TrimSpace(err.Error()))
	}
	return engineError{nil, err}
}

// mentionsNoSpace reports whether the engine's message has the text of ENOSPC or EDQUOT. The API has
// no error code for them. The message may quote a compose file, an image or a registry.
func mentionsNoSpace(err error) bool {
	text := strings.ToLower(err.Error())
	return strings.Contains(text, syscall.ENOSPC.Error()) || strings.Contains(text, syscall.EDQUOT.Error())
}

// engineError is a client error that also matches one of the agent's sentinel errors. Its message
// does not include the sentinel's text.
type engineError struct {
	sentinel error
	err      error
}

// Error returns the engine's message.
func (t engineError) Error() string {
	if errors.Is(t.err, context.DeadlineExceeded) {
		return "the request to Docker Engine timed out"
	}
	return strings.TrimPrefix(t.err.Error(), "Error response from daemon: ")
}

// Unwrap returns the sentinel, if any, and the client error.
func (t engineError) Unwrap() []error {
	if t.sentinel == nil {
		return []error{t.err}
	}
	return []error{t.sentinel, t.err}
}

// isPausedError reports whether the engine refused a request because the container is paused. The status code is the
// same as for a stopped container.
func isPausedError(err error) bool { return err != nil && strings.Contains(err.Error(), "is paused") }
