package protection

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// pathTimeout limits the access to one host path, which may be on a file system that hangs.
const pathTimeout = 10 * time.Second

// pathReader opens host paths for backups and copies, and finds the containers that write to them.
type pathReader struct {
	cfg       Config
	inspector engine.PathInspector
	opener    engine.DirectoryOpener
	copier    Copies
	views     Views
	state     State
}

func newPathReader(n *node) *pathReader {
	return &pathReader{cfg: n.cfg, inspector: n.HostPaths, opener: n.Directories, copier: n.Copies, views: n.Views, state: n.State}
}

// content returns the content of a host path.
func (r *pathReader) content(ctx context.Context, path string) cluster.PathContent {
	ctx, cancel := context.WithTimeout(ctx, pathTimeout)
	defer cancel()
	return r.inspector.InspectPath(ctx, path)
}

// open returns a directory that has the files of a host path until release is called. It fails if the revision
// has no privilege to mount the path, or if the path is empty, because its disk may be missing.
// It sets the Root and Privileges of the request.
func (r *pathReader) open(
	ctx context.Context, a *verified.Accepted, request engine.HostDirectory,
) (directory string, release func(), err error) {
	path := request.Path
	if content := r.content(ctx, path); content == cluster.PathEmpty || content == cluster.PathUnreadable {
		return "", nil, fmt.Errorf("host path %s is empty or not mounted on node %s; mount its disk, or if the path should be empty, create any file in it", path, r.cfg.Node)
	}
	return r.openAny(ctx, a, request)
}

// openAny is like open, but accepts an empty path.
func (r *pathReader) openAny(
	ctx context.Context, a *verified.Accepted, request engine.HostDirectory,
) (directory string, release func(), err error) {
	request.Root = a.HostRoots[request.Path]
	request.Privileges = a.Privileges
	ctx, cancel := context.WithTimeout(ctx, pathTimeout)
	defer cancel()
	directory, release, err = r.opener.OpenDirectory(ctx, request)
	if err != nil {
		return "", nil, fmt.Errorf("read host path %s: %w", request.Path, err)
	}
	return directory, release, nil
}

// specWrites reports whether a spec that this node has accepted has write access to a host path.
func (r *pathReader) specWrites(deployment, service, specHash, path string) bool {
	spec, a := r.views.View().Spec(deployment, cluster.DeclaredService(service), specHash)
	return spec != nil && a.Desired.WritesPath(spec, path)
}

// writes reports whether a container has write access to a host path. It also consults the spec of a replica,
// because the engine lists a confined bind mount as a volume.
func (r *pathReader) writes(c *engine.Container, path string) bool {
	if c.Labels[engine.LabelCluster] == r.cfg.Cluster && r.specWrites(c.Labels[engine.LabelDeployment], c.Labels[engine.LabelService], c.Labels[engine.LabelSpec], path) {
		return true
	}
	return slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool {
		return m.Writable && m.Volume == "" && desired.PathsOverlap(m.Source, path) && new(desired.Cluster).MayHoldData(m.Source)
	})
}

// checkCurrent returns an error if a host path may be an outdated copy. A recovered state can predate a move,
// so the path is current only once one of its writers has run since the recovery.
func (r *pathReader) checkCurrent(path string) error {
	snapshot := r.state.Read()
	era := snapshot.Era()
	moved := slices.ContainsFunc(r.views.View().PastChoices.Paths, func(p verified.PathChoice) bool {
		return p.Node != r.cfg.Node && desired.PathsOverlap(p.Path, path)
	})
	if !era.Recovered || !moved {
		return nil
	}
	for _, replica := range snapshot.Assignments(r.cfg.Node) {
		if (replica.Phase.Live() || replica.StartedAt.After(era.Since)) && r.specWrites(replica.Deployment, replica.Service, replica.SpecHash, path) {
			return nil
		}
	}
	return fmt.Errorf("host path %s may have moved to another node before the recovery; it is backed up once its service runs again", path)
}
