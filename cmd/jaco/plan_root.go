package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// fleetRoot returns the root directory of the fleet repository that contains dir. The root is the
// nearest directory that has trust.yaml or deployments/. A deployment's own files may have those
// names too, so a directory below the deployments/ of another root is never the root. The search
// ends at the top of a git working tree. If it finds nothing, fleetRoot returns dir.
func fleetRoot(dir string) (string, error) {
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
