package stackimport

import (
	"cmp"
	"path/filepath"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// checkHost runs the checks that need all converted deployments.
func (f *importedFleet) checkHost() {
	staying := f.staying()
	for _, d := range f.deployments {
		if d.compiled != nil {
			d.refuseSecondWriters(staying)
		}
	}
	f.reportLogins()
	f.reportContainerNames()
}

// refuseSecondWriters leaves the stack out if a container that keeps running can write to its data. A node would start
// a second writer on a host path, and would keep the service down while the other container uses its volume.
func (d *deployment) refuseSecondWriters(staying []Container) {
	for _, other := range staying {
		data := d.dataWrittenBy(&other)
		if data == "" {
			continue
		}
		remedy := "stop that container"
		if other.Project != "" {
			remedy = "import its project " + other.Project + " too, or stop it"
		}
		d.failf("container %s writes to %s too, and the cutover would not stop it; %s", other.Name, data, remedy)
	}
}

// dataWrittenBy names a volume or host path that both the deployment and another container can write to, or returns "".
func (d *deployment) dataWrittenBy(other *Container) string {
	for i := range d.compiled.Services {
		s := &d.compiled.Services[i]
		old := d.containerOf(s.Name)
		for _, m := range s.Container.Mounts {
			source := d.compiled.HostSource(&m)
			for _, theirs := range other.Inspect.Mounts {
				switch {
				case m.ReadOnly || !theirs.RW:
				case m.Volume != "" && theirs.Name == d.compiled.EngineVolume(m.Volume):
					return "volume " + theirs.Name
				case old.Running: // the two share the path today, as a media server and a file server do
				case source == "" || theirs.Source == "" || !mayHoldData(source) || !mayHoldData(theirs.Source):
				case realPath(source) == realPath(theirs.Source):
					return source
				case !other.usesDocker() && desired.PathsOverlap(realPath(source), realPath(theirs.Source)): // Portainer mounts the stacks' folders
					return source
				}
			}
		}
	}
	return ""
}

func mayHoldData(hostPath string) bool { return new(desired.Cluster).MayHoldData(hostPath) }

// realPath resolves the symbolic links in a path, if the path exists.
func realPath(name string) string {
	resolved, _ := filepath.EvalSymlinks(name) // "" on an error
	return filepath.ToSlash(filepath.Clean(cmp.Or(resolved, name)))
}

// writesData reports whether a container can write to a volume, or to a host path that may hold data.
func (c *Container) writesData() bool {
	for _, m := range c.Inspect.Mounts {
		if m.RW && (m.Name != "" || m.Source != "" && mayHoldData(m.Source)) {
			return true
		}
	}
	return false
}

// usesDocker reports whether a container has access to a Docker Engine.
func (c *Container) usesDocker() bool {
	for _, m := range c.Mounts {
		if strings.HasSuffix(m.HostPath, "/docker.sock") {
			return true
		}
	}
	return c.Environment["DOCKER_HOST"] != ""
}
