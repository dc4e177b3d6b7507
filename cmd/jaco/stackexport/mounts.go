package stackexport

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// markerFolder is the folder in a container below which the marker volumes are mounted.
const markerFolder = "/.jaco-export"

// fileOwner holds the owner and mode that leave.sh gives to a mounted file or folder.
type fileOwner struct {
	path           string
	uid, gid, mode uint32
}

// setMounts writes the mounts of a slot. The parameter secrets holds the content of each secret.
func (f *composeFile) setMounts(out mapping, s *service, slot int, secrets []string) {
	var mounts []mapping
	var tmpfs []string
	unnamed := s.unnamed[slot]
	for i, m := range s.Container.Mounts {
		switch m.Kind {
		case desired.TmpfsMount:
			tmpfs = append(tmpfs, formatTmpfs(m))
		case desired.BindMount:
			mounts = append(mounts, formatBind(m, s.Relabel[m.Target]))
		case desired.FilesMount:
			m.Source = f.addFiles(fmt.Sprintf("files/%s/%d/%s", s.Name, i, path.Base(m.Target)), m.Files, !m.ReadOnly)
			mounts = append(mounts, formatBind(m, ""))
		case desired.VolumeMount:
			if m.Volume != "" {
				mounts = append(mounts, f.formatVolume(m, s.revision.EngineVolume(m.Volume), s.revision.Volume(m.Volume)))
			} else if !slices.ContainsFunc(unnamed, func(d *dataset) bool { return d.target == m.Target }) {
				mounts = append(mounts, f.formatVolume(m, "", nil))
			}
		}
	}
	for _, data := range unnamed {
		m := desired.Mount{Target: data.target}
		if i := slices.IndexFunc(s.Container.Mounts, func(m desired.Mount) bool { return m.Target == data.target }); i >= 0 {
			m = s.Container.Mounts[i]
		}
		mounts = append(mounts, f.formatVolume(m, data.name, nil))
	}
	for i, secret := range s.Container.Secrets {
		file := desired.File{Data: secrets[i], Mode: secret.Mode, UID: secret.UID, GID: secret.GID}
		source := f.addFiles(fmt.Sprintf("secrets/%s/%d/%s", s.Name, i, path.Base(secret.Target)), []desired.File{file}, false)
		mounts = append(mounts, formatBind(desired.Mount{Source: source, Target: secret.Target, ReadOnly: true}, ""))
	}
	var markers []string
	for _, data := range slices.Concat(s.data, unnamed) {
		markers = append(markers, data.marker)
	}
	for i, marker := range sortedSet(markers) {
		mounts = append(mounts, f.formatVolume(desired.Mount{Target: fmt.Sprintf("%s/%d", markerFolder, i), ReadOnly: true}, marker, nil))
	}
	out.setMappings("volumes", mounts)
	out.setTexts("tmpfs", tmpfs)
}

// addFiles adds the files of one mount to the project, and returns the mount's source. Every user of a
// container can read the files until leave.sh sets their owners. The project's folder keeps them private.
func (f *composeFile) addFiles(source string, files []desired.File, writable bool) string {
	for _, file := range files {
		name, readable := path.Join(f.name, source, file.Path), file.Mode&0o777|0o444
		if slices.ContainsFunc(f.files, func(known File) bool { return known.Path == name }) { // from another slot
			break
		}
		f.files = append(f.files, File{name, file.Data, fs.FileMode(readable)})
		if writable || file.UID != 0 || file.GID != 0 || file.Mode != readable {
			f.owners = append(f.owners, fileOwner{name, file.UID, file.GID, file.Mode & 0o777})
		}
		for below := file.Path; writable && below != "" && below != "."; { // as on a node, the folders have the files' owner
			below = path.Dir(below)
			f.owners = append(f.owners, fileOwner{path.Join(f.name, source, below), file.UID, file.GID, 0o755})
		}
	}
	return "./" + source
}

func formatTmpfs(m desired.Mount) string {
	options := slices.Clone(m.Options)
	if m.Size > 0 {
		options = append(options, fmt.Sprintf("size=%d", m.Size))
	}
	if m.FileMode > 0 {
		options = append(options, fmt.Sprintf("mode=%o", m.FileMode))
	}
	if m.ReadOnly {
		options = append(options, "ro")
	}
	return strings.TrimSuffix(m.Target+":"+strings.Join(options, ","), ":")
}

// formatBind returns a mount that fails if its source is missing, instead of creating an empty directory.
func formatBind(m desired.Mount, relabel string) mapping {
	out, bind := newMapping(), newMapping()
	out.setText("type", "bind")
	out.setText("source", m.Source)
	out.setText("target", m.Target)
	out.setFlag("read_only", m.ReadOnly)
	bind.set("create_host_path", plain("false"))
	bind.setText("propagation", m.Propagation)
	bind.setText("selinux", relabel)
	out.setMapping("bind", bind)
	return out
}

// formatVolume returns a mount of the volume with the given Docker name, and declares that volume. The name
// is also its key, because services of different revisions may use one key for different volumes. The
// parameter declared is nil for unnamed volumes and markers.
func (f *composeFile) formatVolume(m desired.Mount, name string, declared *desired.Volume) mapping {
	out, options := newMapping(), newMapping()
	out.setText("type", "volume")
	out.setText("source", name)
	out.setText("target", m.Target)
	out.setFlag("read_only", m.ReadOnly)
	options.setFlag("nocopy", m.NoCopy)
	options.setText("subpath", m.Subpath)
	out.setMapping("volume", options)
	if name == "" || f.volumes.has(name) {
		return out
	}
	volume := newMapping()
	volume.setText("name", name)
	if isNew := declared != nil && f.findDataset(name) == nil; isNew {
		volume.setText("driver", declared.Driver)
		volume.setOptions("driver_opts", declared.Options)
		volume.setAssignments("labels", declared.Labels)
	} else {
		volume.setFlag("external", true)
	}
	f.volumes.setMapping(name, volume)
	return out
}
