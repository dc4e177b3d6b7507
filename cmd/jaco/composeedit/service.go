package composeedit

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
)

// ServiceEdit changes what the services of one deployment mount. Its values may come from an untrusted node.
type ServiceEdit struct {
	Deployment  string // the deployment's name on the cluster
	Prefix      string // the deployment's folder in the repository
	Environment string // "" for a deployment without environments

	// Volume replaces every mount of HostPath, unless HostPath is "".
	HostPath, Volume string
	// LeaveData is added to x-jaco-leave-data of Service, unless it is "".
	Service, LeaveData string
}

// Apply returns the edited files. It edits the last compose file, which for an environment is a file of that environment.
func (e *ServiceEdit) Apply(files Files) (Files, error) {
	if e.HostPath == "" && e.LeaveData == "" {
		return files, nil
	}
	folder := &Restore{Deployment: e.Deployment, Prefix: e.Prefix, Environment: e.Environment}
	before, err := folder.compile(files)
	if err != nil {
		return nil, err
	}
	switch {
	case e.HostPath != "" && !plainName.MatchString(e.Volume):
		return nil, fmt.Errorf("a patch cannot add the volume %q", e.Volume)
	case e.LeaveData != "" && before.Service(e.Service) == nil:
		return nil, fmt.Errorf("%s has no service %q", e.Prefix, e.Service)
	}
	files = maps.Clone(files)
	file, err := folder.lastFile(files)
	if err != nil {
		return nil, err
	}
	if files[file], err = edit(files[file], func(d *document) { e.edit(d, before) }); err != nil {
		return nil, fmt.Errorf("edit %s: %w", path.Join(e.Prefix, file), err)
	}
	if after, err := folder.compile(files); err != nil || !e.hasEffect(after) {
		return nil, errors.Join(fmt.Errorf("the edit would not have the intended effect on the services of %s", e.Prefix), err)
	}
	return files, nil
}

func (e *ServiceEdit) edit(d *document, before *desired.Deployment) {
	if e.HostPath != "" {
		d.replacePath(before, e.HostPath, e.Volume)
	}
	if e.LeaveData != "" {
		d.addLeaveData(before.Service(e.Service), e.LeaveData)
	}
}

// addLeaveData adds a path to x-jaco-leave-data of a service.
func (d *document) addLeaveData(s *desired.Service, added string) {
	list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, target := range slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(s.LeaveData), added)))) {
		list.Content = append(list.Content, scalar(strings.ReplaceAll(target, "$", "$$")))
	}
	d.set(d.service(s), desired.LeaveDataField, list)
}

func (e *ServiceEdit) hasEffect(after *desired.Deployment) bool {
	mountsPath := func(s desired.Service) bool {
		return slices.ContainsFunc(s.Container.Mounts, func(m desired.Mount) bool { return m.Kind == desired.BindMount && m.Source == e.HostPath })
	}
	return !slices.ContainsFunc(after.Services, mountsPath) && (e.LeaveData == "" || slices.Contains(after.Service(e.Service).LeaveData, e.LeaveData))
}
