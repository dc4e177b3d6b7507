package composeedit

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
)

// Unpin removes the placement that allows the users of a volume or host path to run only on nodes that are
// gone. It returns the edited files and the names of those services and jobs. It does not change its argument.
// For an unnamed volume, pass its service instead of a volume.
func (r *Restore) Unpin(files Files, volume, service string,
	isGone func(node string) bool) (_ Files, unpinned []string, err error) {
	d, err := r.compileWithBackups(files)
	if err != nil {
		return files, nil, err
	}
	files = maps.Clone(files)
	pins := pinRemover{r, files, isGone}
	for i := range d.Services {
		s := &d.Services[i]
		v := d.Volume(volume)
		mountsVolume := v != nil && (v.IsWrittenBy(s) || slices.ContainsFunc(s.Container.Mounts, v.IsMountedBy))
		isUser := mountsVolume || s.Name == service
		if !isUser || !pins.isPinned(s) {
			continue
		}
		if err := pins.unpin(s); err != nil {
			return nil, nil, fmt.Errorf("unpin service %s from its lost node: %w", s.Name, err)
		}
		unpinned = append(unpinned, s.Name)
	}
	return files, unpinned, nil
}

// pinRemover edits files in place.
type pinRemover struct {
	restore *Restore
	files   Files
	isGone  func(node string) bool
}

func (p *pinRemover) namesGoneNode(c desired.Constraint) bool {
	return c.Key == "node.hostname" && c.Equal && p.isGone(c.Value)
}

func (p *pinRemover) hasOnlyGoneHosts(s *desired.Service) bool {
	return len(s.Placement.Hosts) > 0 && !slices.ContainsFunc(s.Placement.Hosts, func(node string) bool { return !p.isGone(node) })
}

func (p *pinRemover) isPinned(s *desired.Service) bool {
	return p.hasOnlyGoneHosts(s) || slices.ContainsFunc(s.Placement.Constraints, p.namesGoneNode)
}

func (p *pinRemover) unpin(s *desired.Service) (err error) {
	r := p.restore
	if p.hasOnlyGoneHosts(s) {
		file := desired.OverlayFile
		if r.Environment != "" {
			file = desired.EnvironmentPath(r.Environment, file)
		}
		if p.files[file], err = edit(p.files[file], func(d *document) { d.spreadService(s.Name) }); err != nil {
			return fmt.Errorf("edit %s: %w", path.Join(r.Prefix, file), err)
		}
	}
	if slices.ContainsFunc(s.Placement.Constraints, p.namesGoneNode) {
		file, err := r.lastFile(p.files)
		if err != nil {
			return err
		}
		kept := slices.DeleteFunc(slices.Clone(s.Placement.Constraints), p.namesGoneNode)
		if p.files[file], err = edit(p.files[file], func(d *document) { d.overrideConstraints(s, kept) }); err != nil {
			return fmt.Errorf("edit %s: %w", path.Join(r.Prefix, file), err)
		}
	}
	after, err := r.compile(p.files)
	if err == nil && slices.ContainsFunc(after.Services, func(o desired.Service) bool { return o.Name == s.Name && p.isPinned(&o) }) {
		err = fmt.Errorf("the edit would have no effect; remove the placement in %s manually", r.Prefix)
	}
	return err
}

// spreadService replaces a service's list of hosts in a jaco.yaml. It writes the default placement, because that
// also overrides the hosts in a shared file.
func (d *document) spreadService(name string) {
	list := ownValue(d.root, "services")
	if list == nil || list.Kind != yaml.SequenceNode {
		list = &yaml.Node{Kind: yaml.SequenceNode}
		d.set(d.root, "services", list)
	}
	at := slices.IndexFunc(list.Content, func(item *yaml.Node) bool {
		own := ownValue(item, "name")
		return own != nil && own.Value == name
	})
	if at < 0 {
		at = len(list.Content)
		list.Content = append(list.Content, &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{scalar("name"), scalar(name)}})
	}
	d.set(list.Content[at], "placement", scalar(string(desired.Spread)))
	d.remove(list.Content[at], "hosts")
}

// overrideConstraints sets all placement constraints of a service, whichever earlier file has others.
func (d *document) overrideConstraints(s *desired.Service, constraints []desired.Constraint) {
	list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle, Tag: "!override"}
	for _, c := range constraints {
		operator := " != "
		if c.Equal {
			operator = " == "
		}
		list.Content = append(list.Content, scalar(c.Key+operator+strings.ReplaceAll(c.Value, "$", "$$")))
	}
	section := "services"
	if s.Triggered() {
		section = "jobs"
	}
	service := d.mapping(d.mapping(d.root, section), s.Name)
	d.set(d.mapping(d.mapping(service, "deploy"), "placement"), "constraints", list)
}
