package desired

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// FromNothing is the x-jaco-from value that takes over no data. It confirms that a volume is new,
// even if the same commit removes other volumes.
const FromNothing = "none"

// volumes validates all declared volumes and returns those that services use.
func (b *builder) volumes(d *Deployment) []Volume {
	if n := len(b.project.Volumes) + len(b.folders); !b.budget.spend(n, int64(n)*volumePairCost) {
		return nil
	}
	used := map[string]bool{}
	for _, s := range d.Services {
		for _, m := range s.Container.Mounts {
			if m.Volume != "" {
				used[m.Volume] = true
			}
		}
	}
	var out []Volume
	for name := range b.folders { // these volumes are implicit, unless the file also declares them
		if _, declared := b.project.Volumes[name]; !declared {
			setting := b.mountBackups[name]
			out = append(out, Volume{Name: name, Folder: true, Backup: setting.plan, NoBackup: setting.isNone})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(b.project.Volumes)) {
		known := len(*b.rep.problems)
		v := b.volume(name, b.project.Volumes[name])
		b.nameConflictingFiles(name, (*b.rep.problems)[known:])
		b.checkFromPath(d, &v, used[name])
		if used[name] {
			b.checkHome(d, v)
			out = append(out, v)
		} else if hasSettings := v.Backup != nil || v.Restores() || v.FromPath() != ""; hasSettings && !b.inFurtherEnvironment() {
			b.warnf([]string{"volumes", name}, "no service mounts this volume, so its x-jaco settings have no effect; "+
				"check whether a later compose file replaces the mount")
		}
	}
	slices.SortFunc(out, func(a, b Volume) int { return strings.Compare(a.Name, b.Name) })
	b.checkDuplicateVolumes(out)
	d.Volumes = out
	for i := range out {
		b.checkNode(d, &out[i])
		b.checkFailover(d, &out[i])
		b.checkRestoreScope(d, &out[i])
		if v := &out[i]; v.Restores() && v.Backup == nil {
			v.InheritedLoader = b.earlierBackups.loader(d.Services, v, b.rep.sources)
		}
	}
	b.checkBackups(d)
	b.checkPathBackups(d)
	d.CopySettings.takeFrom(d)
	return out
}

// volume reads one volume definition.
func (b *builder) volume(name string, config types.VolumeConfig) Volume {
	place := []string{"volumes", name}
	b.checkObjectName("volumes", name)
	v := Volume{Name: name, Labels: b.labels(config.Labels, append(place, "labels"))}
	_, v.Folder = b.folders[name]
	b.volumeDriver(&v, config)
	v.Prune = b.volumeFlag(name, config, "x-jaco-prune")
	v.Shared = b.volumeFlag(name, config, sharedKey)
	v.Home = b.volumeNodeName(name, config, "x-jaco-home")
	v.Engine, v.External = b.explicitEngineName("volumes", name, config.Name, bool(config.External), privilegeVolume)
	if v.External && v.Prune {
		b.failf(append(place, "x-jaco-prune"), "an external volume is never removed; remove one of the two")
	}
	b.volumeNode(&v, config)
	b.volumeFrom(&v, config)
	b.volumeBackup(&v)
	b.volumeRestore(&v, config)
	b.volumeIgnoreBackups(&v)
	b.volumeFailover(&v)
	return v
}

// volumeDriver reads a volume's driver and options, and records the privilege that they need.
func (b *builder) volumeDriver(v *Volume, config types.VolumeConfig) {
	place, driver := []string{"volumes", v.Name}, config.Driver
	if driver == "local" {
		driver = ""
	}
	if driver == "" && len(config.DriverOpts) == 0 {
		return
	}
	v.Driver, v.Options = driver, config.DriverOpts
	if path := config.DriverOpts["device"]; driver == "" && cleanAbsolute(path) && slices.Contains(strings.Split(config.DriverOpts["o"], ","), "bind") {
		b.needBind(path, false, append(place, "driver_opts")...)
		return
	}
	field := "driver"
	if driver == "" {
		field, driver = "driver_opts", "local"
	}
	b.need(privilegeVolumeDriver+driver, whyReachesOutside, append(place, field)...)
}

// volumeFlag reads a boolean extension of a volume.
func (b *builder) volumeFlag(name string, config types.VolumeConfig, extension string) bool {
	wish, ok := config.Extensions[extension]
	flag, isBool := wish.(bool)
	if ok && !isBool {
		b.failf([]string{"volumes", name, extension}, "must be true or false")
	}
	return flag
}

// volumeNodeName reads a volume extension whose value is a node name.
func (b *builder) volumeNodeName(name string, config types.VolumeConfig, extension string) string {
	wish, ok := config.Extensions[extension]
	if !ok {
		return ""
	}
	node, _ := wish.(string)
	if len(node) > MaxName || !nodeName.MatchString(node) {
		b.failf([]string{"volumes", name, extension}, "must be a node name: a string of at most %d letters, digits, . and -", MaxName)
		return ""
	}
	return node
}

// checkHome refuses x-jaco-home on a volume that is mounted by a service with several replicas.
func (b *builder) checkHome(d *Deployment, v Volume) {
	if v.Home == "" {
		return
	}
	for _, s := range d.Services {
		mounts := slices.ContainsFunc(s.Container.Mounts, func(m Mount) bool { return m.Volume == v.Name })
		if !mounts || s.Mode != Global && s.Replicas <= 1 {
			continue
		}
		many := fmt.Sprintf("%d replicas", s.Replicas)
		if s.Mode == Global {
			many = "a replica on every node"
		}
		b.failf([]string{"volumes", v.Name, "x-jaco-home"},
			"names one node, and service %s has %s; run one replica, or remove the line", quoted(s.Name), many)
	}
}

// volumeFrom reads x-jaco-from. The volume takes over the engine name, and thus the data, of a
// volume that belonged to another deployment or had another name.
func (b *builder) volumeFrom(v *Volume, config types.VolumeConfig) {
	wish, ok := config.Extensions["x-jaco-from"]
	if !ok {
		return
	}
	place := []string{"volumes", v.Name, "x-jaco-from"}
	text, isText := wish.(string)
	if !isText && wish != nil {
		text = fmt.Sprint(wish)
	}
	if path.IsAbs(text) {
		b.volumeFromPath(v, text)
		return
	}
	written := WrittenTakeOver{Source: text}
	if isVolumeReference(text) {
		text = b.takeOverSource(text, b.extension(v.Name, "x-jaco-from"))
	}
	deployment, volume, _ := strings.Cut(text, "/")
	switch {
	case text != FromNothing && (!isText || !isVolumeReference(text)):
		b.failf(place, "%s is not of the form DEPLOYMENT/VOLUME: write the old deployment name and volume name, as in shop/data, "+
			"the absolute host path to copy, or %s for a volume that starts empty", quoted(text), FromNothing)
		return
	case config.Name != "" || bool(config.External):
		b.failf(place, "cannot be combined with name or external, which already identify the volume; remove one of the two")
		return
	case deployment == b.name && volume == v.Name:
		b.failf(place, "%s is this volume itself; remove the line", quoted(text))
		return
	}
	v.From = text
	if text == FromNothing {
		return
	}
	v.Engine = defaultVolumeName(deployment, volume)
	if deployment != b.name {
		b.need(privilegeVolume+v.Engine, "this deployment takes over the volume "+quoted(text), place...)
		need := &b.needs[len(b.needs)-1]
		need.From, need.Written = deployment, written
	}
}

// maxVolumeSuffix is the maximum length of the suffix that JACO appends to the name of a restored
// or unnamed volume.
const maxVolumeSuffix = 32

// isVolumeReference reports whether text has the form DEPLOYMENT/VOLUME.
func isVolumeReference(text string) bool {
	deployment, volume, _ := strings.Cut(text, "/")
	return CheckName(deployment) == nil && len(volume) <= MaxName+maxVolumeSuffix && objectName.MatchString(volume)
}

// EngineName returns the Docker name of a volume of the given deployment.
func (v *Volume) EngineName(deployment string) string {
	return cmp.Or(v.Engine, defaultVolumeName(deployment, v.Name))
}

// takesOver reports whether x-jaco-from names another volume.
func (v *Volume) takesOver() bool { return v.From != "" && v.From != FromNothing && v.FromPath() == "" }

// FromEngine returns the Docker name of the volume that x-jaco-from takes over, or "" if no volume
// is taken over. The result differs from v.Engine if v also has x-jaco-restore.
func (v *Volume) FromEngine() string {
	if !v.takesOver() {
		return ""
	}
	deployment, volume, _ := strings.Cut(v.From, "/")
	return defaultVolumeName(deployment, volume)
}

// HasOwnName reports whether the compose file selects the Docker volume with name or external.
func (v *Volume) HasOwnName() bool {
	return v.Engine != "" && v.FromEngine() == "" && !v.Restores()
}

// checkDuplicateVolumes refuses an x-jaco-from that makes two of the deployment's volumes refer to
// the same engine volume.
func (b *builder) checkDuplicateVolumes(volumes []Volume) {
	names := map[string]string{} // by engine name
	for _, v := range volumes {
		if !v.takesOver() {
			names[v.EngineName(b.name)] = v.Name
		}
	}
	for _, v := range volumes {
		if !v.takesOver() {
			continue
		}
		if other, twice := names[v.Engine]; twice {
			b.failf([]string{"volumes", v.Name, "x-jaco-from"}, "%s is also declared as the volume %s in this file; keep only one of the two",
				quoted(v.From), quoted(other))
		}
		names[v.Engine] = v.Name
	}
}

// defaultVolumeName returns the engine name that JACO generates for a volume.
func defaultVolumeName(deployment, volume string) string {
	return enginePrefix + deployment + "_" + volume
}

// VolumeFrom returns the x-jaco-from value that refers to the volume with the given Docker name. It
// returns "" if JACO did not generate that name. A compose file must then refer to the volume with
// the `name` field.
func VolumeFrom(engine string) string {
	rest, own := strings.CutPrefix(engine, enginePrefix)
	// Deployment names cannot contain an underscore.
	deployment, volume, found := strings.Cut(rest, "_")
	if !own || !found || CheckName(deployment) != nil || !objectName.MatchString(volume) {
		return ""
	}
	return deployment + "/" + volume
}

// VolumeSource describes the compose files that determine a volume's settings.
type VolumeSource struct {
	// Files lists the deployment's compose files as `files` in jaco.yaml would, without included files.
	Files []string
	// Declaration is the file with the highest precedence that declares the volume, as a path below the
	// deployment's folder. It is "" if no file declares the volume.
	Declaration string
}

// LocateVolume returns the source of a volume. See CompileWith for the other parameters.
func LocateVolume(fsys fs.FS, name, prefix, environment, volume string) (VolumeSource, error) {
	c := newCompilation(fsys, name, prefix).in(environment)
	over, _, tree, err := c.read()
	if err != nil {
		return VolumeSource{}, err
	}
	source := VolumeSource{Files: c.findCompose(over)}
	if at := locate(tree, []string{"volumes", volume}); at.found {
		source.Declaration = strings.TrimPrefix(c.sourceOf(at.line).file, prefix+"/")
	}
	return source, nil
}
