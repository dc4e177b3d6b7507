package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// PlanOnNode returns the selected cluster's plan for some files.
func PlanOnNode(ctx context.Context, global *Flags, files []dryrun.File) (plan *dryrun.Plan, err error) {
	sent := make([]rpc.PlanFile, len(files))
	for i, f := range files {
		sent[i] = rpc.PlanFile{Path: f.Path, Mode: string(f.Mode), Data: f.Data}
	}
	err = WithClient(global, func(client *rpc.Client) error {
		data, err := client.Plan(ctx, sent)
		if err != nil {
			return err
		}
		plan = new(dryrun.Plan)
		if err := json.Unmarshal(data, plan); err != nil {
			return fmt.Errorf("decode plan: %w", err)
		}
		return nil
	})
	return plan, err
}

// Files returns the selected files of a commit or tree that can affect a cluster.
func (c *Clone) Files(ctx context.Context, tree signing.Hash, selects func(path string) bool) ([]dryrun.File, error) {
	entries, err := c.Output(ctx, append([]string{"ls-tree", "-r", "-z", "--full-tree", tree.String(), "--"},
		fleetPaths()...)...)
	if err != nil {
		return nil, err
	}
	var files []dryrun.File
	for entry := range strings.SplitSeq(entries, "\x00") {
		meta, path, _ := strings.Cut(entry, "\t")
		mode, hash, _ := strings.Cut(meta, " blob ")
		if GitModes[mode] == "" || !dryrun.Relevant(path) || !selects(path) {
			continue
		}
		id, _ := signing.ParseHash(hash) // git prints full hashes
		data, err := signing.ReadObject(c, id, signing.BlobObject)
		if err != nil {
			return nil, fmt.Errorf("read %q: %w", path, err)
		}
		files = append(files, dryrun.File{Path: path, Mode: GitModes[mode], Data: data})
	}
	return files, nil
}
