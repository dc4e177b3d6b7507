// Package protection protects the data of one node (guarantee G9). It makes and verifies backups,
// restores volumes, copies volumes between nodes, keeps outdated copies out of use, and stops writers
// when the node loses contact with the cluster.
//
// The agent's container loop calls it through Keeper, and it calls the loop through Containers. It
// never starts a replica. Package backup decides which backups are due and which are kept.
//
// The package keeps these invariants:
//   - A volume's on-disk mark (engine.CopyMark) shows at every step whether its data is complete. No
//     record in the cluster can override the mark.
//   - A volume that held data and has disappeared is not recreated automatically.
//   - A move, a restore and a container's start each hold the volume's lock while they check and
//     change the volume.
package protection

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// Keeper protects the data of one node. It is safe for concurrent use.
type Keeper struct {
	preparer *preparer
	fence    *fence
	backups  *backupKeeper
	incoming *copyKeeper
	outgoing *copySource
}

// New returns a Keeper. Call Run to start it.
func New(deps Deps, cfg Config) *Keeper {
	n, locks := &node{Deps: deps, cfg: cfg}, &volumeLocks{}
	lister := newBackupLister(n)
	p := &preparer{
		node: n, locks: locks, lister: lister, checker: newCopyChecker(n, lister), paths: newPathReader(n),
		scratch: &scratch{node: n, names: map[string]bool{}},
	}
	fence := newFence(n)
	return &Keeper{
		preparer: p,
		fence:    fence,
		backups:  newBackupKeeper(n, p.scratch, p.checker, p.paths, fence),
		incoming: newCopyKeeper(n, locks),
		outgoing: &copySource{node: n, locks: locks, checker: p.checker},
	}
}

// Run makes backups, receives copies and watches the contact with the leader until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	p := k.preparer
	g.Go(func() error { return k.fence.run(ctx) })
	g.Go(func() error { return k.backups.demands.Report(ctx) })
	g.Go(func() error { return k.backups.run(ctx) })
	g.Go(func() error { return p.lister.run(ctx, p.Ready, p.Cluster.Complete) })
	g.Go(func() error { return k.incoming.run(ctx) })
	return g.Wait()
}

// CheckStart returns why a replica must wait for a decision about its data, or for a backup of an
// empty host path. Call it before PrepareVolumes.
func (k *Keeper) CheckStart(ctx context.Context, s *Start, volumes []Volume) error {
	p := k.preparer
	if err := checkDataGate(p.State.Read(), s, volumes, time.Now()); err != nil {
		return err
	}
	return p.lister.checkPathBackups(ctx, p.paths, s)
}

// PrepareVolumes creates or restores the volumes that a start needs. A new volume is recorded in the
// raft log before any replica can write to it, so that the cluster knows about all data. See package
// retry for the errors.
func (k *Keeper) PrepareVolumes(ctx context.Context, s *Start, volumes []Volume) error {
	k.backups.awaitLastPasses(ctx, s)
	return k.preparer.prepareVolumes(ctx, s, volumes)
}

// CheckCopy returns an error if this node's copy of a volume is outdated or incomplete.
func (k *Keeper) CheckCopy(ctx context.Context, engineName string) error {
	return k.preparer.checker.checkCopy(ctx, engineName)
}

// Lock locks volumes and host paths, so that checking for writers and starting a container is atomic.
func (k *Keeper) Lock(ctx context.Context, names []string) (unlock func(), err error) {
	return k.preparer.locks.lock(ctx, names)
}

// MovedAway returns why the volumes are not this node's to write, or "". The result is valid while the
// caller holds their locks.
func (k *Keeper) MovedAway(volumes []string) string { return k.preparer.movedAway(volumes) }

// Fenced returns why a writer of the volumes must wait for contact with the cluster, or "".
func (k *Keeper) Fenced(volumes []string) string { return k.fence.blockReason(volumes) }

// MarkInUse records on disk that a replica may write to a volume. It refuses an incomplete copy. The
// caller holds the volume's lock.
func (k *Keeper) MarkInUse(ctx context.Context, view *verified.View, engineName string) error {
	return k.preparer.markInUse(ctx, view, engineName, k.preparer.recordOf(engineName))
}

// DiscardAbandoned removes a volume if IsAbandonedRestore still applies to it. It then passes the
// remaining volumes, and the time of their listing, to the callback.
func (k *Keeper) DiscardAbandoned(ctx context.Context, engineName string, listed func(time.Time, []engine.Volume)) error {
	return k.preparer.discard(ctx, engineName, listed)
}

// UsesContainer reports whether the named temporary container is in use, so that its files must be kept.
func (k *Keeper) UsesContainer(name string) bool { return k.preparer.scratch.holds(name) }

// ServeVolume serves one pass of a volume copy to another node. It passes the volume's directory to
// the callback give. A revision that this node has accepted must place the volume on the requesting
// node.
//
// For the final pass, ServeVolume waits until the volume has no writer. The agent then starts no
// new writer until the callback returns.
func (k *Keeper) ServeVolume(ctx context.Context, node, engineName string, generation uint64, last bool, give func(directory string) error) error {
	return k.outgoing.serve(ctx, node, engineName, generation, last, give)
}
