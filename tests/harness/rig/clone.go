package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Clone adds a node with a copy of a running node's disks, like a cloned virtual machine. The copy
// has the original's data directory, images, volumes and containers, but its own address. The
// original is paused while its disks are copied.
//
// Clone starts the new node's engine, but not its jacod. The settings are for the copy's jacod.yaml,
// as in DaemonConfig. The copy's data directory is not on a separate file system.
func (r *Rig) Clone(ctx context.Context, original *Daemon, settings map[string]any) (*Daemon, error) {
	node, err := r.makeNode(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.applyFaults(ctx); err != nil {
		return nil, err
	}
	if err := copyDisks(ctx, original, node); err != nil {
		return nil, fmt.Errorf("clone %s: %w", original.Node.Name, err)
	}
	if err := r.startEngine(ctx, node); err != nil {
		return nil, err
	}
	return NewDaemon(node, DaemonConfig{Jacod: original.jacod, Jaco: original.jaco, Env: original.env, Settings: settings})
}

// copyDisks copies the data directory and the engine's root directory to a node that runs no engine yet.
func copyDisks(ctx context.Context, from *Daemon, to *Node) (err error) {
	directories := map[string]string{from.DataDir: defaultDataDir(to)}
	if from.Node.Engine != nil {
		directories[engineRoot(&from.Node.Space)] = engineRoot(&to.Space)
	}
	defer func() { err = errors.Join(err, from.Node.Resume(context.WithoutCancel(ctx))) }()
	if err := from.Node.Pause(ctx); err != nil {
		return err
	}
	for source, target := range directories {
		if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
			return fmt.Errorf("create directory for the copy: %w", err)
		}
		// --one-file-system skips the mounted root file systems of running containers.
		if _, err := output(exec.CommandContext(ctx, "cp", "--archive", "--one-file-system", source, target)); err != nil {
			return err
		}
	}
	return relocateContainers(to, strings.NewReplacer(from.DataDir, defaultDataDir(to), from.Node.Dir+"/", to.Dir+"/"))
}

// relocateContainers rewrites the absolute paths in the configuration of copied containers. Nodes
// share the machine's file system, so these containers would otherwise use the original's files.
func relocateContainers(node *Node, paths *strings.Replacer) error {
	files, err := filepath.Glob(filepath.Join(engineRoot(&node.Space), "containers", "*", "*config*.json"))
	if err != nil {
		return fmt.Errorf("list copied containers: %w", err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(file, []byte(paths.Replace(string(data))), 0o600)
		}
		if err != nil {
			return fmt.Errorf("relocate a copied container: %w", err)
		}
	}
	return nil
}
