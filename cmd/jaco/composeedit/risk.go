package composeedit

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
)

// RiskAnswer writes one choice for a risk of a deployment.
type RiskAnswer struct {
	Deployment  string // the deployment's name on the cluster
	Prefix      string // the deployment's folder in the repository
	Environment string // "" for a deployment without environments
	Key         string // see desired.Risk
	Edit        desired.RiskEdit
}

// Apply returns the edited files.
func (a *RiskAnswer) Apply(files Files) (Files, error) {
	folder := &Restore{Deployment: a.Deployment, Prefix: a.Prefix, Environment: a.Environment}
	files = maps.Clone(files)
	if err := a.write(folder, files); err != nil {
		return nil, err
	}
	after, err := folder.compile(files)
	if err != nil || after.Risks.Has(a.Key) {
		return nil, errors.Join(fmt.Errorf("the edit would not have the intended effect on %s", a.Prefix), err)
	}
	return files, nil
}

// write edits a route in its own file. Any other edit goes to the last compose file, which for an environment is that
// environment's file.
func (a *RiskAnswer) write(folder *Restore, files Files) error {
	switch e := a.Edit.(type) {
	case desired.OpenRoute:
		return editRoute(files, a.Prefix, e.Route, (*document).openRoute)
	case desired.SetValue:
		if e.Field == desired.FileField {
			files[desired.EnvironmentPath(a.Environment, e.Name)] = files[e.Name]
			return nil
		}
	case desired.ProtectRoute:
		protection, err := protectionOf(files, a.Prefix, e)
		if err != nil {
			return err
		}
		return editRoute(files, a.Prefix, e.Route, func(d *document, routes *yaml.Node, at int) {
			d.protectRoute(routes, at, e.Path, protection)
		})
	}
	before, err := folder.compile(files)
	if err != nil {
		return err
	}
	file, err := folder.lastFile(files)
	if err != nil {
		return err
	}
	before = cmp.Or(before.WhenOpen, before)
	if files[file], err = edit(files[file], func(d *document) { d.answerRisk(before, a.Edit) }); err != nil {
		return fmt.Errorf("edit %s: %w", path.Join(a.Prefix, file), err)
	}
	return nil
}

func (d *document) answerRisk(before *desired.Deployment, answer desired.RiskEdit) {
	switch e := answer.(type) {
	case desired.MountReadOnly:
		d.makeReadOnly(before.Service(e.Service), e.Target)
	case desired.LeaveData:
		d.addLeaveData(before.Service(e.Service), e.Target)
	case desired.ShareVolume:
		d.set(d.mapping(d.mapping(d.root, "volumes"), e.Volume), "x-jaco-shared", scalar(strconv.FormatBool(e.Shared)))
	case desired.BindPort:
		d.bindPort(before.Service(e.Service), e)
	case desired.SetValue:
		d.setValue(before.Service(e.Service), e)
	}
}

// makeReadOnly edits a mount of repository files. A mount that the file lacks is added, and then overrides the mount of
// an earlier file.
func (d *document) makeReadOnly(s *desired.Service, target string) {
	at := slices.IndexFunc(s.Container.Mounts, func(m desired.Mount) bool { return m.Target == target })
	m := s.Container.Mounts[at]
	list, at := d.mounts(d.service(s), target)
	if at < 0 {
		list.Content = append(list.Content, scalar(strings.ReplaceAll("./"+m.Source+":"+target+":ro", "$", "$$")))
		return
	}
	item := list.Content[at]
	if item.Kind == yaml.MappingNode {
		d.set(item, "read_only", scalar("true"))
		return
	}
	options := []string{"ro"}
	if mount, last, _ := strings.CutLast(item.Value, ":"); !path.IsAbs(last) {
		item.Value = mount
		options = append(options, slices.DeleteFunc(strings.Split(last, ","), func(o string) bool { return o == "rw" })...)
	}
	item.Value += ":" + strings.Join(options, ",")
}
