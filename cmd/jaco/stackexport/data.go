package stackexport

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// dataset is a live volume or host path.
type dataset struct {
	name   string   // the Docker volume name, or the absolute host path
	nodes  []string // each of these nodes has its own data
	marker string   // the name of the marker volume
	target string   // the mount point of an unnamed volume
	// hasDriver is set for a volume with a driver or options, whose files are outside Docker's directory.
	hasDriver bool
}

// canPack reports whether leave.sh can carry the data to another machine.
func (d *dataset) canPack() bool { return len(d.nodes) == 1 && !d.hasDriver }

var volumeName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]*$`)

// checkNoTransfer returns an error while a volume of the exported services is being created, restored or moved.
// Other volumes do not matter: the volume of a failed restore stays planned until a commit removes it.
func (p *project) checkNoTransfer(st *status.Status) error {
	for i := range st.Volumes {
		v := &st.Volumes[i]
		isPlanned := v.State == cluster.VolumePlanned && !v.Orphan
		if v.Deployment != p.name || !isPlanned && v.CopiedFrom == "" {
			continue
		}
		if slices.ContainsFunc(p.services, func(s *service) bool { return s.mounts(p.name, v) }) {
			return fmt.Errorf("volume %s is being created, restored or moved on %s; wait with `jaco status --wait`", v.Engine, v.Node)
		}
		p.addNote("volume " + v.Engine + " is not exported, because it is unfinished and the running revision does not use it")
	}
	return nil
}

// mounts reports whether the service uses a volume of its deployment.
func (s *service) mounts(deployment string, v *status.Volume) bool {
	if v.Path != "" {
		return v.Service == s.Name && (v.CopiedFrom != "" || len(v.UsedBy) > 0)
	}
	return slices.ContainsFunc(s.Container.Mounts, func(m desired.Mount) bool {
		return m.Kind == desired.VolumeMount && m.Volume != "" && s.revision.Volume(m.Volume).EngineName(deployment) == v.Engine
	})
}

// listUnusedData lists the volume copies and host paths that no project uses, and that may hold unique writes.
// It omits the volumes of the deployments in leftOut, because their live copies are not known.
func listUnusedData(st *status.Status, projects []*project, leftOut []string) (unused []string) {
	add := func(name, node string) {
		isExported := slices.ContainsFunc(projects, func(p *project) bool {
			data := p.findDataset(name)
			return data != nil && slices.Contains(data.nodes, node)
		})
		if !isExported {
			unused = append(unused, name+" on "+node)
		}
	}
	for i := range st.Volumes {
		v := &st.Volumes[i]
		exists := v.State != cluster.VolumePlanned && v.State != cluster.VolumeMissing
		if _, preview := desired.PreviewOfVolume(v.Engine); exists && preview == "" && !v.Removable && !slices.Contains(leftOut, v.Deployment) {
			add(v.Engine, v.Node)
		}
	}
	for _, h := range st.HostPaths {
		if h.State == status.HostPathUnused {
			add(h.Path, h.Node)
		}
	}
	return sortedSet(unused)
}

// locateData finds the live copy of each volume and host path that the service mounts.
func (p *project) locateData(in *Input, d *status.Deployment, s *service) error {
	for i := range s.Container.Mounts {
		m := &s.Container.Mounts[i]
		if m.Kind == desired.VolumeMount && m.Volume != "" {
			if err := p.locateVolume(in, s, s.revision.Volume(m.Volume)); err != nil {
				return err
			}
		}
		if source := s.revision.HostSource(m); source != "" {
			if err := p.locateHostPath(in, s, source); err != nil {
				return err
			}
		}
	}
	if err := p.locateUnnamed(in, s); err != nil {
		return err
	}
	isBetweenReplicas := d.Health == status.HealthProgressing && !s.Job && s.status.Running < s.status.Desired
	if isBetweenReplicas && len(s.dataNodes()) > 0 {
		return fmt.Errorf("a rollout is in progress; wait with `jaco status %s --wait`", p.name)
	}
	return nil
}

func (p *project) locateVolume(in *Input, s *service, v *desired.Volume) error {
	name := v.EngineName(p.name)
	var nodes []string
	isRecorded := false
	for _, found := range in.Status.Volumes {
		if found.Engine != name {
			continue
		}
		if found.State == cluster.VolumeMissing && found.GivenUp == "" {
			return unknownCopyError(name)
		}
		if isRecorded = true; found.Live && !found.NodeLeft {
			nodes = append(nodes, found.Node)
		}
	}
	startsEmpty := !v.External && v.Engine == "" && v.FromPath() == ""
	switch {
	case len(nodes) > 0:
		data := p.addDataset(in, name, nodes)
		data.hasDriver = v.Driver != "" || len(v.Options) > 0
		s.data = append(s.data, data)
	case !isRecorded && len(s.status.Replicas) == 0 && startsEmpty:
		p.addNote("volume " + name + " was never used, so Compose creates it")
	default:
		return unknownCopyError(name)
	}
	return nil
}

func unknownCopyError(name string) error {
	return fmt.Errorf("the live copy of %s is unknown or missing; follow `jaco status volumes`", name)
}

func (p *project) locateHostPath(in *Input, s *service, source string) error {
	isOwn := func(slot string) bool {
		service, _ := strings.CutSuffix(strings.TrimRight(slot, "0123456789"), ".")
		return service == p.name+"/"+s.Name
	}
	var nodes []string
	for _, h := range in.Status.HostPaths {
		isUsed := slices.ContainsFunc(h.Writers, isOwn) || slices.ContainsFunc(h.UsedBy, isOwn)
		switch {
		case !isUsed || !desired.PathsOverlap(h.Path, source):
		case h.State == status.HostPathMissing:
			return unknownCopyError(h.Path)
		case h.State == status.HostPathLive:
			nodes = append(nodes, h.Node)
		}
	}
	if len(nodes) > 0 {
		s.data = append(s.data, p.addDataset(in, source, nodes))
		return nil
	}
	for _, r := range s.status.Replicas {
		nodes = append(nodes, r.Node)
	}
	note := s.Name + " needs the host path " + source + ", which " + scriptFile + " does not copy"
	if len(nodes) > 0 {
		note += "; it is on " + strings.Join(sortedSet(nodes), ", ")
	}
	p.addNote(note)
	return nil
}

// locateUnnamed finds the unnamed volumes, including the volumes that only the image declares.
func (p *project) locateUnnamed(in *Input, s *service) error {
	s.unnamed = map[int][]*dataset{}
	for _, v := range in.Status.Volumes {
		isOwn := v.Deployment == p.name && v.Service == s.Name && v.Path != ""
		if !isOwn || v.GivenUp != "" || (&cluster.Volume{Target: v.Path}).CoveredBy(s.Service) {
			continue
		}
		if v.State == cluster.VolumeMissing || v.Live && (v.NodeLeft || !volumeName.MatchString(v.Engine)) {
			return unknownCopyError(v.Engine)
		}
		if !v.Live {
			continue
		}
		data := p.addDataset(in, v.Engine, []string{v.Node})
		if data.target = v.Path; !slices.Contains(s.unnamed[v.Slot], data) {
			s.unnamed[v.Slot] = append(s.unnamed[v.Slot], data)
		}
	}
	return nil
}

// addDataset returns the project's dataset with the given name, after adding the nodes to it.
func (p *project) addDataset(in *Input, name string, nodes []string) *dataset {
	data := p.findDataset(name)
	if data == nil {
		// Compose prints this name if the volume is missing.
		sum := sha256.Sum256([]byte(name))
		data = &dataset{name: name, marker: fmt.Sprintf("created-by-%s-%s-%x", scriptFile, in.ID, sum[:6])}
		p.data = append(p.data, data)
	}
	data.nodes = sortedSet(append(data.nodes, nodes...))
	return data
}

func (p *project) findDataset(name string) *dataset {
	if i := slices.IndexFunc(p.data, func(d *dataset) bool { return d.name == name }); i >= 0 {
		return p.data[i]
	}
	return nil
}

// dataNodes returns the nodes that have data of the service.
func (s *service) dataNodes() (nodes []string) {
	for _, d := range slices.Concat(append(slices.Collect(maps.Values(s.unnamed)), s.data)...) {
		nodes = append(nodes, d.nodes...)
	}
	return sortedSet(nodes)
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
