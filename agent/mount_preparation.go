package agent

import (
	"context"
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// completeSpec fills in the parts of a spec that are specific to this node and replica: template
// values, secrets and repository files. It then prepares the mounts. The volumes must exist.
func (x *executor) completeSpec(ctx context.Context, a *action, spec *engine.ContainerSpec) error {
	if err := x.expandTemplates(a, spec); err != nil {
		return err
	}
	if err := x.do(ctx, 0, func(ctx context.Context) error { return x.secrets.provide(ctx, *a, spec) }); err != nil {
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
	return x.classifyEngineError(ctx, a.runsOnce(), "cannot prepare the mounts", err)
}

// dataFolders returns the service's volumes that replace relative bind mounts, by name.
func dataFolders(d *desired.Deployment, s *desired.Service) map[string]engine.DataFolder {
	var folders map[string]engine.DataFolder
	for i := range d.Volumes {
		v := &d.Volumes[i]
		if !v.Folder || v.External || !slices.ContainsFunc(s.Container.Mounts, func(m desired.Mount) bool { return m.Volume == v.Name }) {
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
