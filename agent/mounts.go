package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// mountRetryDelay is how long a replica waits before its bind sources are checked again.
const mountRetryDelay = 5 * time.Second

// checkSources checks that the host disks behind a container's mounts of the given kind are
// mounted. If a disk is missing, the error makes the start wait instead of failing. The replica
// thus stays on this node, and starts as soon as the disk is back.
func (x *executor) checkSources(ctx context.Context, spec engine.ContainerSpec, kind desired.MountKind) error {
	spec.Container.Mounts = slices.DeleteFunc(slices.Clone(spec.Container.Mounts), func(m desired.Mount) bool { return m.Kind != kind })
	if err := x.do(ctx, 0, func(ctx context.Context) error { return x.host.CheckSources(ctx, spec) }); err != nil {
		return retry.Blocked(mountRetryDelay, err)
	}
	return nil
}

// checkHostPaths makes a start wait if a writable host path is empty although it may have had data.
func (x *executor) checkHostPaths(ctx context.Context, a *action) error {
	snapshot := x.state.Read()
	for _, h := range snapshot.HostPaths() {
		writes := slices.ContainsFunc(h.Writers, func(w cluster.PathWriter) bool {
			return w.Deployment == a.replica.Deployment && w.Service == a.replica.Service
		})
		if h.Node != x.cfg.Node || !writes || a.service != nil && !a.accepted.Desired.WritesPath(a.service, h.Path) {
			continue
		}
		if x.expectsData(snapshot, &h, &a.replica) && x.host.InspectPath(ctx, h.Path) == cluster.PathEmpty {
			return retry.Blocked(mountRetryDelay, fmt.Errorf(
				"host path %s may have had data, but is empty now; mount its disk or %s, or to start empty, create any file in it",
				h.Path, cluster.RefillAdvice(h.Path, h.Node)))
		}
		if h.Content == cluster.PathFilled {
			x.checkedPaths.Store(h.Path, true)
		}
	}
	return nil
}

// expectsData reports whether a replica must not start on an empty host path. The scheduler makes the same
// decision for new replicas, but a restored state may hold replicas that it had already placed.
//
// Otherwise only the first start after a reboot is checked, because a service may empty its own directory.
func (x *executor) expectsData(snapshot Snapshot, h *cluster.HostPath, replica *cluster.Replica) bool {
	era := snapshot.Era()
	if h.Missing || h.HadData() && !h.Checked(era) || era.Recovered && replica.StartedAt.IsZero() && replica.CreatedAt.Before(era.Since) {
		return true
	}
	if _, checked := x.checkedPaths.Load(h.Path); checked || h.Content != cluster.PathFilled {
		return false
	}
	var last cluster.Replica
	for _, r := range snapshot.Assignments(x.cfg.Node) {
		if r.Deployment == replica.Deployment && r.Service == replica.Service && !r.StartedAt.IsZero() && r.CreateIndex >= last.CreateIndex {
			last = *r
		}
	}
	return last.Phase != cluster.Stopped // a stopped replica means an update, not a reboot
}

// completeSpec fills in the parts of a spec that are specific to this node and replica: template
// values, secrets and repository files. It then prepares the mounts. The volumes must exist.
func (x *executor) completeSpec(ctx context.Context, a *action, spec *engine.ContainerSpec) error {
	if err := x.expandTemplates(a, spec); err != nil {
		return err
	}
	if err := x.do(ctx, 0, func(ctx context.Context) error { return x.secrets.provide(ctx, *a, spec) }); err != nil {
		return err
	}
	if err := x.do(ctx, 0, func(ctx context.Context) error { return x.secrets.resolveFields(ctx, *a, spec) }); err != nil {
		return err
	}
	if err := x.files.provide(*a, spec); err != nil {
		return err
	}
	preparer, ok := x.engine.(engine.MountPreparer)
	if !ok {
		return nil
	}
	folders := dataFolders(a.accepted.Desired, a.service)
	err := x.do(ctx, 0, func(ctx context.Context) error { return preparer.PrepareMounts(ctx, spec, folders) })
	return x.classifyEngineError(ctx, "cannot prepare the mounts", err)
}

// dataFolders returns the service's volumes that replace bind mounts, by name.
func dataFolders(d *desired.Deployment, s *desired.Service) map[string]engine.DataFolder {
	var folders map[string]engine.DataFolder
	for _, v := range d.BackedUp() { // a verification mounts a volume in place of the host path
		if v.HostPath != nil && slices.ContainsFunc(s.Container.Mounts, v.IsMountedBy) {
			if folders == nil {
				folders = map[string]engine.DataFolder{}
			}
			folders[v.Name] = engine.DataFolder{}
		}
	}
	for i := range d.Volumes {
		v := &d.Volumes[i]
		if !v.Folder && !v.MayComeFromPath() || v.External || !slices.ContainsFunc(s.Container.Mounts, func(m desired.Mount) bool { return m.Volume == v.Name }) {
			continue
		}
		var folder engine.DataFolder
		for j := range d.Services {
			other := &d.Services[j]
			if other.Name != s.Name && slices.ContainsFunc(other.Container.Mounts, func(m desired.Mount) bool { return m.Volume == v.Name && !m.ReadOnly }) {
				folder.OtherUsers = append(folder.OtherUsers, other.Container.User)
			}
		}
		if folders == nil {
			folders = map[string]engine.DataFolder{}
		}
		folders[v.Name] = folder
	}
	return folders
}

// MountedFiles writes files from the fleet repository to a place where the engine can mount them.
// It may be used concurrently for different replicas.
type MountedFiles interface {
	// Put replaces the files of a replica and returns the path of each mount. After an error, the
	// replica has no files.
	Put(replica string, mounts []desired.Mount) (paths []string, err error)
	replicaStore
}

// fileKeeper manages the files that replicas mount from the fleet repository.
type fileKeeper struct {
	files MountedFiles
	replicaFiles
}

func newFileKeeper(files MountedFiles) *fileKeeper {
	return &fileKeeper{files: files, replicaFiles: replicaFiles{store: files, held: map[string]bool{}}}
}

// provide writes a replica's files and adds their paths to spec.
func (k *fileKeeper) provide(a action, spec *engine.ContainerSpec) error {
	var mounts []desired.Mount
	for _, m := range spec.Container.Mounts {
		if m.Kind == desired.FilesMount {
			mounts = append(mounts, m)
		}
	}
	if len(mounts) == 0 {
		return nil
	}
	k.hold(a.replica.ID)
	paths, err := k.files.Put(a.replica.ID, mounts)
	if err != nil {
		return err
	}
	spec.Files = map[string]string{}
	for i, m := range mounts {
		spec.Files[m.Target] = paths[i]
	}
	return nil
}
