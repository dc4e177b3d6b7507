package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
)

// TrustFile is the path of the trust policy in the fleet repository.
const TrustFile = "trust.yaml"

// fleetPaths returns the top-level paths that affect a cluster.
func fleetPaths() []string {
	return []string{"cluster.yaml", "cluster.yml", "clusters", "deployments", "keys", "trust.yaml"}
}

// ReadTree reads the files in dir that affect a cluster.
func ReadTree(ctx context.Context, dir string) ([]dryrun.File, error) {
	t := treeReader{dir: dir}
	tops := fleetPaths()
	staged, err := t.readStaged(ctx, tops)
	if err == nil && !staged {
		err = t.walk(tops...)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", dir, err)
	}
	if len(t.files) == 0 {
		return nil, WithHint(fmt.Errorf("directory %s contains neither trust.yaml nor deployments/", dir),
			"Run the command in the fleet repository, or pass its path. To convert Compose stacks, run jaco bootstrap import.")
	}
	return t.files, nil
}

type treeReader struct {
	dir    string
	files  []dryrun.File
	limits dryrun.Limits
}

// walk reads the files below the given paths as they are on disk.
func (t *treeReader) walk(paths ...string) error {
	for _, path := range paths {
		err := filepath.WalkDir(filepath.Join(t.dir, path), t.visit)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (t *treeReader) visit(path string, entry fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	name, err := filepath.Rel(t.dir, path)
	if err != nil {
		return err
	}
	f := dryrun.File{Path: filepath.ToSlash(name), Mode: dryrun.Plain}
	switch {
	case entry.Name() == ".git" && entry.IsDir():
		return filepath.SkipDir
	case entry.Name() == ".git" || entry.IsDir() || !dryrun.Relevant(f.Path): // a worktree's .git is a file
		return nil
	case entry.Type()&fs.ModeSymlink != 0:
		target, err := os.Readlink(path)
		if err != nil {
			return err
		}
		f.Mode, f.Data = dryrun.Symlink, []byte(filepath.ToSlash(target))
		t.files = append(t.files, f)
		return t.limits.Add(f.Path, int64(len(target)))
	case !entry.Type().IsRegular():
		return fmt.Errorf("%s is not a regular file, directory or symbolic link", f.Path)
	}
	info, err := entry.Info()
	if err != nil {
		return err
	}
	if err := t.limits.Add(f.Path, info.Size()); err != nil {
		return err
	}
	if info.Mode()&0o100 != 0 {
		f.Mode = dryrun.Executable
	}
	// Read no more than the size that was counted against the limits, in case the file grows.
	if f.Data, err = ReadLimited(path, info.Size()); err != nil {
		return err
	}
	t.files = append(t.files, f)
	return nil
}

// FleetRoot returns the root directory of the fleet repository that contains dir. The root is the
// nearest directory that has trust.yaml or deployments/. A deployment's own files may have those
// names too, so a directory below the deployments/ of another root is never the root. The search
// ends at the top of a git working tree. If it finds nothing, FleetRoot returns dir.
func FleetRoot(dir string) (string, error) {
	info, err := os.Stat(dir)
	if err == nil && !info.IsDir() {
		err = errors.New("not a directory")
	}
	if err != nil {
		return "", fmt.Errorf("plan %s: %w", dir, err)
	}
	current, err := filepath.Abs(dir)
	if err == nil {
		current, err = filepath.EvalSymlinks(current)
	}
	if err != nil {
		return "", fmt.Errorf("plan %s: %w", dir, err)
	}
	has := func(name string) bool {
		_, err := os.Lstat(filepath.Join(current, name))
		return err == nil
	}
	root, child := "", ""
	for {
		if root == "" && (has("trust.yaml") || has("deployments")) || child == "deployments" && has("trust.yaml") {
			root = current
		}
		parent := filepath.Dir(current)
		if has(".git") || parent == current {
			break
		}
		current, child = parent, filepath.Base(current)
	}
	return cmp.Or(root, dir), nil
}

// OpenFiles returns the tree of the files that ReadTree has returned.
func OpenFiles(files []dryrun.File) (*fleet.Tree, error) {
	tree, err := dryrun.NewTree(files)
	if err != nil {
		return nil, err
	}
	return fleet.OpenTree(tree, tree.Root)
}
