package stackimport

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

var (
	// transientFile matches temporary files, caches and logs.
	transientFile = regexp.MustCompile(`^/(tmp|run|dev|proc|sys|var/(tmp|run|lock|cache|log))/|(?i)/(\.?cache|__pycache__|node_modules|\.npm|logs?|te?mp)/|` +
		`\.(pid|log|lock|sock|pyc|tmp)$|/\.\w+_history$`)
	// systemFile matches the programs and configuration that an entrypoint installs at each start.
	systemFile = regexp.MustCompile(`^/(etc|s?bin|lib\w*|usr/(local/)?(s?bin|lib\w*|etc|include|share/(doc|man|fonts|zoneinfo|ca-certificates))|var/lib/(apt|dpkg))/`)
	// databaseFile matches data even in a system folder.
	databaseFile = regexp.MustCompile(`\.(db|sqlite3?|rdb)$`)
)

// maxNamedFiles limits the paths in the report about one container.
const maxNamedFiles = 3

// reportWrittenFiles reports the data that a container has written outside of its mounts.
func (d *deployment) reportWrittenFiles(c *Container, spec *desired.Service) {
	if c.changes == nil {
		return
	}
	changed, err := c.changes()
	if err != nil {
		d.todof("cannot list the files that container %s has written outside of its mounts, which the new container lacks; check them with docker diff %[1]s", c.Name)
		return
	}
	data := dataFiles(c, spec, changed)
	if len(data) == 0 {
		return
	}
	names := strings.Join(data[:min(len(data), maxNamedFiles)], ", ")
	if len(data) > maxNamedFiles {
		names += fmt.Sprintf(" and %d more", len(data)-maxNamedFiles)
	}
	d.lossf("container %s has written files outside of its mounts, which the new container lacks: %s; if they are data, move them into a volume", c.Name, names)
}

// dataFiles returns the changed paths that look like data, sorted.
func dataFiles(c *Container, spec *desired.Service, changed []string) []string {
	var mounted []string
	for _, m := range spec.Container.Mounts {
		mounted = append(mounted, m.Target)
	}
	for _, secret := range spec.Container.Secrets {
		mounted = append(mounted, secret.Target)
	}
	for target := range c.Mounts {
		mounted = append(mounted, target)
	}
	parents := map[string]bool{}
	for _, name := range changed {
		parents[path.Dir(name)] = true
	}
	return slices.DeleteFunc(slices.Sorted(slices.Values(changed)), func(name string) bool {
		isMount := slices.ContainsFunc(mounted, func(target string) bool { return desired.PathsOverlap(name, target) })
		isSystem := systemFile.MatchString(name+"/") && !databaseFile.MatchString(name)
		if parents[name] || isMount || isSystem || transientFile.MatchString(name) || transientFile.MatchString(name+"/") {
			return true
		}
		info, err := os.Lstat(fmt.Sprintf("/proc/%d/root%s", c.PID, name)) // only root can read it
		return err == nil && (!info.Mode().IsRegular() || info.Size() == 0)
	})
}
