package desired

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// mounts returns the volumes, bind mounts and tmpfs mounts of a service, sorted by target.
func (b *builder) mounts(svc types.ServiceConfig) []Mount {
	var out []Mount
	add := func(m Mount, err error, place ...string) {
		place = append([]string{"services", svc.Name}, place...)
		switch {
		case err != nil:
			b.failf(place, "%s", err)
		case !path.IsAbs(m.Target) || path.Clean(m.Target) == "/":
			b.failf(place, "%s is not an absolute path in the container", quoted(m.Target))
		default:
			m.Target = path.Clean(m.Target)
			if slices.ContainsFunc(out, func(other Mount) bool { return other.Target == m.Target }) {
				b.failf(place, "something is already mounted at %s", quoted(m.Target))
			}
			out = append(out, m)
		}
	}
	for i, v := range svc.Volumes {
		m, err := b.volumeMount(v, []string{"services", svc.Name, "volumes", strconv.Itoa(i)})
		add(m, err, "volumes", strconv.Itoa(i))
		if err == nil && m.Kind == BindMount && (!m.ReadOnly || !slices.Contains(harmlessPaths, m.Source)) {
			// A mount with a propagation mode cannot be confined to a directory. Confinement mounts
			// the path as a volume subpath, which has no propagation setting.
			b.needBind(m.Source, m.Propagation == "", "services", svc.Name, "volumes", strconv.Itoa(i))
		}
	}
	for i, text := range svc.Tmpfs {
		m, err := parseTmpfs(text)
		add(m, err, "tmpfs", strconv.Itoa(i))
	}
	slices.SortFunc(out, func(a, b Mount) int { return cmp.Compare(a.Target, b.Target) })
	return out
}

func (b *builder) volumeMount(v types.ServiceVolumeConfig, place []string) (Mount, error) {
	m := Mount{Target: v.Target, ReadOnly: v.ReadOnly}
	switch v.Type {
	case types.VolumeTypeVolume, "":
		m.Kind = VolumeMount
		m.Volume = v.Source
		if v.Volume != nil {
			m.NoCopy, m.Subpath = v.Volume.NoCopy, v.Volume.Subpath
			switch {
			case m.Subpath == "":
			case !isLocalPath(m.Subpath):
				return m, fmt.Errorf("subpath %s leads out of the volume", quoted(m.Subpath))
			case v.Source == "":
				return m, fmt.Errorf("a subpath needs a named volume")
			}
		}
		if _, ok := b.project.Volumes[v.Source]; v.Source != "" && !ok {
			return m, fmt.Errorf("volume %s is not declared under volumes", quoted(v.Source))
		}
		return m, nil
	case types.VolumeTypeTmpfs:
		m.Kind = TmpfsMount
		if v.Source != "" {
			return m, fmt.Errorf("a tmpfs cannot have a source")
		}
		if v.Tmpfs != nil {
			m.Size, m.FileMode = int64(v.Tmpfs.Size), v.Tmpfs.Mode
		}
		return m, nil
	case types.VolumeTypeBind:
		if !path.IsAbs(v.Source) {
			return b.folderMount(m, v, place)
		}
		return b.bindMount(m, v, place)
	case types.VolumeTypeImage:
		return m, fmt.Errorf("%s", refused(planned, "put the files into the image"))
	}
	return m, fmt.Errorf("%s", refused(notPlanned, quoted(v.Type)+" is not one of volume, tmpfs, bind"))
}

// harmlessPaths are the host paths that can be mounted read-only without a privilege. They hold the
// node's time zone.
var harmlessPaths = []string{"/etc/localtime", "/etc/timezone"}

// propagations are the valid propagation modes of a bind mount.
var propagations = []string{"", "private", "rprivate", "shared", "rshared", "slave", "rslave"}

// bindMount reads a bind mount of an absolute host path.
func (b *builder) bindMount(m Mount, v types.ServiceVolumeConfig, place []string) (Mount, error) {
	m.Kind, m.Source = BindMount, v.Source
	if !slices.Contains(strings.Split(m.Source, "/"), "..") {
		m.Source = path.Clean(m.Source) // the privilege names the cleaned path
	}
	if !cleanAbsolute(m.Source) {
		return m, fmt.Errorf("%s is not a clean path: remove `..`", quoted(v.Source))
	}
	if wish := b.createHostPath(place); wish != nil {
		m.MustExist = !*wish
	}
	if bind := v.Bind; bind != nil {
		if !slices.Contains(propagations, bind.Propagation) {
			return m, propagationError(bind.Propagation)
		}
		m.Propagation = bind.Propagation
	}
	return m, nil
}

func propagationError(wish string) error {
	return fmt.Errorf("propagation %s is not one of private, shared, slave and their recursive forms", quoted(wish))
}

// createHostPath returns a mount's create_host_path setting, or nil if it is not set. It reads the
// YAML tree, because compose-go's model does not distinguish an explicit value from the default.
func (b *builder) createHostPath(place []string) *bool {
	v := b.tree
	for _, step := range place {
		next, _, _ := v.step(step)
		if next == nil {
			return nil
		}
		v = next
	}
	if wish := v.child("bind").child("create_host_path"); wish != nil {
		if flag, ok := wish.scalar.(bool); ok {
			return &flag
		}
	}
	return nil
}

// cleanAbsolute reports whether p is an absolute, clean path. Privileges name host paths only in
// that form.
func cleanAbsolute(p string) bool {
	return path.IsAbs(p) && path.Clean(p) == p && !strings.ContainsRune(p, 0)
}

// parseTmpfs parses the Compose syntax "target[:size=64m,mode=1770]".
func parseTmpfs(text string) (Mount, error) {
	target, options, _ := strings.Cut(text, ":")
	m := Mount{Kind: TmpfsMount, Target: target}
	if options == "" {
		return m, nil
	}
	for option := range strings.SplitSeq(options, ",") {
		name, v, _ := strings.Cut(option, "=")
		switch name {
		case "size":
			var size types.UnitBytes
			if err := checkBytes(v); err != nil {
				return m, fmt.Errorf("size %s is not a valid number of bytes", quoted(v))
			}
			if err := size.DecodeMapstructure(v); err != nil {
				return m, fmt.Errorf("size %s: %w", quoted(v), err)
			}
			m.Size = int64(size)
		case "mode":
			mode, err := strconv.ParseUint(v, 8, 12)
			if err != nil {
				return m, fmt.Errorf("mode %s is not an octal file mode", quoted(v))
			}
			m.FileMode = uint32(mode)
		case "ro":
			m.ReadOnly = true
		case "rw":
		default:
			if strings.Trim(option, "abcdefghijklmnopqrstuvwxyz0123456789_=:") != "" || option == "" {
				return m, fmt.Errorf("%s is not a valid mount option", quoted(option))
			}
			m.Options = append(m.Options, option)
		}
	}
	slices.Sort(m.Options)
	return m, nil
}

// explicitEngineName reads the `name` and `external` fields of a volume or network, and records the
// privilege that they need. It returns the Docker name that the fields select, or "" if JACO
// generates the name.
func (b *builder) explicitEngineName(section, key, name string, external bool, privilege string) (engine string, isExternal bool) {
	at := []string{section, key, "name"}
	if !b.has(at) {
		at = []string{section, key, "external"}
	}
	switch {
	case name != "":
		engine = name
	case external:
		engine = key
	default:
		return "", false
	}
	if len(engine) > maxEngineName || !objectName.MatchString(engine) {
		b.failf(at, "%s is not a valid Docker name: use at most %d letters, digits, . _ and -", quoted(engine), maxEngineName)
		return "", false
	}
	if !external && strings.HasPrefix(engine, enginePrefix) {
		b.failf(at, "names that begin with %s are reserved for JACO; choose another name", enginePrefix)
	}
	for _, field := range []string{"driver", "labels", "internal"} {
		switch {
		case !external || !b.has([]string{section, key, field}):
		case section == "networks" && field == "driver" && !b.legacy:
			b.notef([]string{section, key, field}, "ignored: an external network already exists")
		default:
			b.failf([]string{section, key, field}, "cannot be set together with external, because an external volume or network already exists")
		}
	}
	b.need(privilege+engine, whyReachesOutside, at...)
	return engine, external
}

// maxEngineName bounds the name field of a volume or network in bytes.
const maxEngineName = 200

// relabelOptions returns the value of Service.Relabel. It adds a note for each host path that the
// engine may not be asked to relabel.
func (b *builder) relabelOptions(svc types.ServiceConfig, mounts []Mount) map[string]string {
	var options map[string]string
	for i, v := range svc.Volumes {
		at := slices.IndexFunc(mounts, func(m Mount) bool { return m.Target == path.Clean(v.Target) })
		if v.Bind == nil || v.Bind.SELinux == "" || at < 0 {
			continue
		}
		m, place := &mounts[at], []string{"services", svc.Name, "volumes", strconv.Itoa(i)}
		switch {
		case m.Kind == FilesMount:
		case m.Kind != BindMount:
			continue // the engine labels volumes without being asked
		case m.MustExist || strings.Contains(m.Source+m.Target, ":") || slices.Contains(harmlessPaths, m.Source):
			b.notef(place, "ignored: z and Z have no effect on this mount; if SELinux is enabled, label the path on the node")
			continue
		default:
			b.notef(place, "%s relabels %s on nodes with SELinux, unless a pattern in trust.yaml such as bind:/srv/** covers the path", v.Bind.SELinux, quoted(m.Source))
		}
		if options == nil {
			options = map[string]string{}
		}
		options[m.Target] = v.Bind.SELinux
	}
	return options
}
