// Package images manages the container images of one node. It pulls and prefetches them, records which
// image each spec ran so that a rollback gets the same image, and removes the images that are no
// longer needed.
//
// The package keeps these invariants:
//   - The image of a spec never comes from the raft log, so the leader cannot choose it (guarantee G1).
//   - An image is removed only if this package pulled it, it has no other tags, no container uses it,
//     and neither the current nor the previous revision of any deployment needs it.
package images

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Engine is the part of engine.Engine that looks up and pulls images.
type Engine interface {
	Image(ctx context.Context, reference string) (engine.Image, error)
	Pull(ctx context.Context, reference string, account *engine.Account) error
}

// Views provides the desired state that this node has verified; see agent.Views.
type Views interface {
	View() *verified.View
	Changed() <-chan struct{}
}

// Snapshot is the part of cluster.Snapshot that this package reads.
type Snapshot interface {
	ReplicasOf(deployment string) []cluster.Replica
	DeploymentStatus(name string) (cluster.DeploymentStatus, bool)
	DeploymentStatuses() []cluster.DeploymentStatus
}

// Deps holds a Manager's dependencies. Every field is required.
type Deps struct {
	Engine     Engine
	Store      engine.Images
	Digests    engine.Digests
	Pulled     PulledImages
	SpecImages SpecImages
	// Account returns the registry credentials for an image, or nil.
	Account func(ctx context.Context, reference string) (*engine.Account, error)
	// Hint explains a failed pull without credentials, or returns "".
	Hint      func(reference string) string
	Views     Views
	ReadState func() Snapshot
	// Ready is closed once the state is up to date. No image is removed before then.
	Ready <-chan struct{}
	// CheckDisk triggers a check of the engine's disk, and ReportPressure receives each change of the result.
	CheckDisk      <-chan struct{}
	ReportPressure func(DiskPressure)
	// CheckEngine is signalled when the engine did not respond in time.
	CheckEngine chan struct{}
	Log         *slog.Logger
}

// Config holds a Manager's settings. agent.Config describes the fields.
type Config struct {
	Node                   string
	CallTimeout            time.Duration
	PullTimeout            time.Duration
	KeepImages             time.Duration
	BackoffMin, BackoffMax time.Duration
}

// Manager manages the images of one node. It is safe for concurrent use, except for Observe.
type Manager struct {
	puller    *puller
	history   *history
	collector *collector
}

// New returns a Manager with the records that Deps.Pulled and Deps.SpecImages have stored.
func New(deps Deps, cfg Config) *Manager {
	m := &Manager{puller: newPuller(deps, cfg)}
	m.history = newHistory(deps, cfg, m.puller)
	m.collector = newCollector(deps, cfg, m.history)
	m.puller.pull = m.collector.pull
	return m
}

// Run resolves tags, saves the history, watches the disk and removes unused images until ctx ends.
func (m *Manager) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.history.resolve(ctx) })
	g.Go(func() error { return m.history.persist(ctx) })
	g.Go(func() error { return m.collector.run(ctx) })
	g.Go(func() error { return m.collector.disk.watchUsage(ctx) })
	return g.Wait()
}

// Wait returns when every pull has ended.
func (m *Manager) Wait() { m.puller.wg.Wait() }

// Observation holds the containers of one pass of the agent's loop.
type Observation struct {
	View       *verified.View // nil if the node has no verified desired state
	Statuses   []cluster.DeploymentStatus
	Containers map[string]engine.Container
	// RunsSuccessfully reports whether a container has shown that its image works.
	RunsSuccessfully func(*engine.Container, *desired.Service) bool
}

// Observe records the images of the containers that run successfully. Call it from one goroutine.
func (m *Manager) Observe(o Observation) { m.history.observe(o) }

// Key returns the key of the image for a spec in one revision of a deployment.
func (m *Manager) Key(deployment string, revision signing.Hash, s *desired.Service) Key {
	return m.history.key(deployment, revision, s)
}

// Get returns a local image, pulling it if needed. Cancelling ctx only stops the wait, and the pull
// continues until the context run is done. See package retry for the errors.
func (m *Manager) Get(ctx, run context.Context, key Key) (engine.Image, error) {
	return m.puller.image(ctx, run, key)
}

// ContainerImage returns the name with which to create a container from the image of a key.
func (m *Manager) ContainerImage(ctx context.Context, key Key, img engine.Image) string {
	return m.puller.containerImage(ctx, key, img)
}

// Lookup returns a local image. It never pulls.
func (m *Manager) Lookup(ctx context.Context, reference string) (engine.Image, error) {
	return m.puller.lookup(ctx, reference)
}

// Forget drops the cached result of a key, so that the next start resolves the image again.
func (m *Manager) Forget(key Key) { m.puller.forgetImage(key) }

// Start describes the start of a replica.
type Start struct {
	Replica    string
	Deployment string
	Revision   signing.Hash
	Service    *desired.Service
	IsRestart  bool // the replica's slot has run this spec before
	KeepImage  bool // use the recorded image, even for the newest revision
}

// Choose is like Get, for the image of a start. A restart, and a further replica of a spec that already serves, run the image
// that the spec ran before, even if its tag has moved. So does any other start whose pull fails.
func (m *Manager) Choose(ctx, run context.Context, s Start) (Key, engine.Image, error) {
	key := m.Key(s.Deployment, s.Revision, s.Service)
	continues := !s.Service.Job && (s.IsRestart || m.history.isEstablished(s.Deployment, s.Service))
	if continues {
		if pinned, ran, found := m.history.imageThatRan(ctx, s.Deployment, s.Service); found {
			key.pinned = pinned
			return key, ran, nil
		}
	}
	recorded := key
	recorded.pinned = m.history.pinned(s.Deployment, s.Service)
	if s.KeepImage {
		key = recorded
	}
	if continues && key != recorded { // this node has not run the spec, but has resolved its tag when the spec was new
		if img, err := m.Get(ctx, run, recorded); !IsPullFailure(err) {
			return recorded, img, err
		}
	}
	get := m.puller.image
	if m.history.isUpdate(s) {
		get = m.puller.imageForUpdate
	}
	img, err := get(ctx, run, key)
	if IsPullFailure(err) {
		if pinned, ran, found := m.history.imageThatRan(ctx, s.Deployment, s.Service); found {
			m.puller.Log.Warn("cannot pull an image; starting the image that the service ran before", "replica", s.Replica, "error", err)
			key.pinned, img, err = pinned, ran, nil
		}
	}
	return key, img, err
}
