package desired

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// environmentsFolder is the folder of a deployment that has one subfolder for each environment.
const environmentsFolder = "env"

// environmentSeparator separates the folder from the environment in the name of a deployment that
// runs in one of a cluster's further environments, as in shop--staging.
const environmentSeparator = "--"

// EnvironmentPath returns the path of an environment's file, relative to the deployment's folder.
func EnvironmentPath(environment, file string) string {
	return path.Join(environmentsFolder, environment, file)
}

// Path returns the path of the deployment's folder in the repository.
func (d *Deployment) Path() string { return "deployments/" + cmp.Or(d.Folder, d.Name) }

// Reference returns the name that users write for the deployment in tags and commands: shop, or
// shop@staging if it has environments.
func (d *Deployment) Reference() string { return deploymentReference(d.Name, d.Folder, d.Environment) }

func deploymentReference(name, folder, environment string) string {
	if environment == "" {
		return name
	}
	return folder + "@" + environment
}

// layeredFS is a deployment's folder with the files of one environment laid over the shared files.
// Directories are merged. Any other entry of the environment replaces the shared entry.
type layeredFS struct {
	folder fs.FS
	dir    string                 // the environment's folder, such as "env/prod"; "" without environments
	own    map[string]fs.DirEntry // the entries below dir, by their path relative to dir
}

// selectEnvironment lays an environment's files over the shared files.
func (l *layeredFS) selectEnvironment(environment string) error {
	dir := EnvironmentPath(environment, "")
	if info, err := fs.Stat(l.folder, dir); err != nil || !info.IsDir() || !deploymentName.MatchString(environment) {
		return errors.New("no such folder; create it to deploy to this environment")
	}
	l.dir, l.own = dir, map[string]fs.DirEntry{}
	return fs.WalkDir(l.folder, dir, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && name != dir && name != dir+"/.gitkeep" {
			l.own[relative(dir, name)] = entry
		}
		return err
	})
}

// resolve returns the path in the deployment's folder that supplies the given path.
func (l *layeredFS) resolve(name string) string {
	if _, found := l.own[name]; found {
		return l.dir + "/" + name
	}
	at := ""
	for segment := range strings.SplitSeq(path.Dir(name), "/") {
		at = path.Join(at, segment)
		entry, found := l.own[at]
		if !found {
			break
		}
		if !entry.IsDir() {
			return l.dir + "/" + name
		}
	}
	return name
}

// Open opens a file. Use ReadDir to list a directory, because Open does not merge directories.
func (l *layeredFS) Open(name string) (fs.File, error) { return l.folder.Open(l.resolve(name)) }

// Stat describes a file or a directory.
func (l *layeredFS) Stat(name string) (fs.FileInfo, error) { return fs.Stat(l.folder, l.resolve(name)) }

// ReadFile returns the content of a file.
func (l *layeredFS) ReadFile(name string) ([]byte, error) {
	return fs.ReadFile(l.folder, l.resolve(name))
}

// ReadDir returns the shared entries and the environment's entries of a directory, sorted by name.
func (l *layeredFS) ReadDir(name string) ([]fs.DirEntry, error) {
	if entry, found := l.own[name]; l.dir == "" || name != "." && (!found || !entry.IsDir()) {
		return fs.ReadDir(l.folder, l.resolve(name))
	}
	entries, err := fs.ReadDir(l.folder, path.Join(l.dir, name))
	if err != nil {
		return nil, err
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return l.own[path.Join(name, e.Name())] == nil })
	if info, err := fs.Stat(l.folder, name); err == nil && info.IsDir() {
		shared, err := fs.ReadDir(l.folder, name)
		if err != nil {
			return nil, err
		}
		entries = append(entries, slices.DeleteFunc(shared, func(e fs.DirEntry) bool { return l.own[path.Join(name, e.Name())] != nil })...)
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return entries, nil
}

// layers returns the paths of the shared file and of the environment's file with the given name, in
// that order. It omits a missing file, unless both are missing.
func (l *layeredFS) layers(name string) []string {
	own := l.resolve(name)
	if own != name {
		if info, err := fs.Stat(l.folder, name); err == nil && !info.IsDir() {
			return []string{name, own}
		}
	}
	return []string{own}
}

// repositoryPath returns the path in the repository of the file that supplies the given path.
func (c *compilation) repositoryPath(name string) string {
	return path.Join(c.prefix, c.fsys.resolve(name))
}

// layerReport returns the report for a path that layeredFS.layers returned.
func (c *compilation) layerReport(layer string) *report {
	return c.rep.forFile(path.Join(c.prefix, layer))
}

// inFurtherEnvironment reports whether the deployment runs in an environment other than the
// cluster's first.
func (c *compilation) inFurtherEnvironment() bool { return c.name != c.folder }

// localReference converts a reference of the form DEPLOYMENT/VOLUME to the volume of the same
// environment.
func (c *compilation) localReference(reference string) string {
	deployment, volume, _ := strings.Cut(reference, "/")
	suffix := environmentSeparator + c.environmentName
	if !c.inFurtherEnvironment() || strings.HasSuffix(deployment, suffix) {
		return reference
	}
	return deployment + suffix + "/" + volume
}

// takeOverSource resolves the value of an x-jaco-from entry. An override file belongs to one environment,
// so it may name another environment: shop--staging/data, or shop--/data for the cluster's first.
func (c *compilation) takeOverSource(reference string, at *entry) string {
	deployment, volume, _ := strings.Cut(reference, "/")
	if at == nil || !c.sourceOf(at.value.line).override || !strings.Contains(deployment, environmentSeparator) {
		return c.localReference(reference)
	}
	return strings.TrimSuffix(deployment, environmentSeparator) + "/" + volume
}

// isMisplaced reports whether a shared file names the volume of one particular environment.
func (d *Deployment) isMisplaced(n Need) bool {
	written := strings.TrimSuffix(n.From, environmentSeparator+d.furtherEnvironment())
	return d.Environment != "" && strings.Contains(written, environmentSeparator) &&
		!strings.HasPrefix(n.File, path.Join(d.Path(), environmentsFolder)+"/")
}

// merge applies an environment's jaco.yaml to the shared jaco.yaml.
func (o *overlay) merge(own *overlay) {
	o.files, o.environment, o.profiles = cmp.Or(own.files, o.files), cmp.Or(own.environment, o.environment), cmp.Or(own.profiles, o.profiles)
	o.replaces, o.preview = cmp.Or(own.replaces, o.replaces), cmp.Or(o.preview, own.preview)
	o.reach = cmp.Or(o.reach, own.reach)
	o.schedules = cmp.Or(own.schedules, o.schedules)
	maps.Copy(o.origins, own.origins)
	for _, s := range own.services {
		if shared := o.service(s.name); shared.at != nil {
			shared.merge(s)
		} else {
			o.services = append(o.services, s)
		}
	}
	replaced := map[string]bool{}
	for _, r := range own.routes {
		replaced[r.Key()] = true
	}
	o.replacedRoutes = map[string]*Route{}
	for _, r := range o.routes {
		if replaced[r.Key()] {
			o.replacedRoutes[r.Key()] = &r.Route
		}
	}
	o.routes = append(slices.DeleteFunc(o.routes, func(r *overlayRoute) bool { return replaced[r.Key()] }), own.routes...)
}

// merge applies an environment's settings to the shared settings of a service.
func (s *overlayService) merge(own *overlayService) {
	if own.placement != nil {
		s.placement, s.hosts = own.placement, own.hosts
		if own.placement.text == string(Global) {
			s.replicas = nil
		}
	}
	s.at, s.replicas, s.networks = own.at, cmp.Or(own.replicas, s.replicas), cmp.Or(own.networks, s.networks)
	if own.rebalance != nil {
		s.rebalance, s.noRebalance = own.rebalance, own.noRebalance
	}
}

// refuseSharedRoute refuses a route of the shared jaco.yaml in a further environment. A route
// belongs to the first deployment that is approved with it, so staging would otherwise take the
// domain that production is about to use.
func (b *builder) refuseSharedRoute(r *overlayRoute) {
	if b.inFurtherEnvironment() && r.File == path.Join(b.prefix, OverlayFile) {
		b.rep.forFile(r.File).addf(r.Line, r.name,
			"refused: this cluster runs several environments, and only one of them can have the route %s; move the route to %s of that environment",
			quoted(r.Key()), EnvironmentPath("NAME", OverlayFile))
	}
}
