package desired

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// File is a file from the deployment's folder that is mounted in a container.
type File struct {
	Path     string // relative to the mount's target; "" if the target is the file itself
	Data     string
	Mode     uint32
	UID, GID uint32 `json:",omitzero"`
}

// The two file modes that git records.
const (
	plainMode      = 0o644
	executableMode = 0o755
)

// maxPath bounds the length of a mount's source path in bytes. It is the file system's limit.
const maxPath = 4_095

// folderMount reads a bind mount with a relative source. If the repository has files at that path,
// they are copied to the node. Otherwise the path is assumed to hold data, and a volume of the
// deployment replaces it.
func (b *builder) folderMount(m Mount, v types.ServiceVolumeConfig, place []string) (Mount, error) {
	name, err := folderPath(v.Source)
	if err != nil {
		return m, err
	}
	name = b.resolvePathAt(name, place)
	if v.Bind != nil && !slices.Contains(propagations, v.Bind.Propagation) {
		return m, propagationError(v.Bind.Propagation)
	}
	if fs.ValidPath(name) { // never read outside the folder
		files, err := b.folderFiles(name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return m, err
		case !onlyPlaceholders(files):
			m.Kind, m.Source, m.Files = FilesMount, name, files
			if files[0].Path == "" && isEncrypted(name) {
				b.warnf(place, "%s is mounted as it is, still encrypted; to decrypt it, list it under `secrets` with this path as its target", quoted(v.Source))
			}
			if !m.ReadOnly {
				uid, gid := numericUser(b.project.Services[place[1]].User)
				for i := range files {
					files[i].UID, files[i].GID = uid, gid
				}
				b.repositoryMounts[serviceTarget{place[1], m.Target}] = slices.Clone(place)
			}
			return m, nil
		}
	}
	if wish := b.createHostPath(place); wish != nil && !*wish {
		return m, fmt.Errorf("%s is not in the deployment's folder; commit it, or remove create_host_path", quoted(v.Source))
	}
	if !b.budget.spend(len(b.folders), 2*visitCost+int64(len(name))) {
		return m, errOverBudget
	}
	m.Kind, m.Volume = VolumeMount, folderVolume(name)
	const replaced = "%s is not in the deployment's folder, so the volume %s is mounted instead"
	switch declared, isDeclared := b.project.Volumes[m.Volume]; {
	case isDeclared && b.inFurtherEnvironment(): // "jaco bootstrap environment add" writes such mounts
	case declared.Name != "" || bool(declared.External) || len(declared.DriverOpts) > 0:
		b.notef(place, replaced, quoted(v.Source), m.Volume)
	case !isDeclared && (m.ReadOnly || fileName.MatchString(name) || !fs.ValidPath(name)):
		b.warnf(place, replaced+" and starts empty; commit the files, mount an absolute path of the node, or declare %[2]s under volumes to confirm",
			quoted(v.Source), m.Volume)
	default:
		b.notef(place, replaced+" and starts empty", quoted(v.Source), m.Volume)
	}
	for _, volume := range slices.Sorted(maps.Keys(b.folders)) {
		if other := b.folders[volume]; strings.HasPrefix(other, name+"/") || strings.HasPrefix(name, other+"/") {
			b.notef(place, "%s and %s are separate volumes: files in one are not visible in the other", quoted(v.Source), quoted(other))
		}
	}
	b.folders[m.Volume] = name
	return m, nil
}

// fileName matches a path that probably names a file, such as tls.pem or .env, but not conf.d.
var fileName = regexp.MustCompile(`\.[A-Za-z][A-Za-z0-9]{1,6}$`)

// numericUser parses a user of the form UID[:GID]. It returns root for a named user, because
// programs that start as root usually chown the files that they need.
func numericUser(text string) (uid, gid uint32) {
	user, group, found := strings.Cut(text, ":")
	if !found {
		group = "0" // the engine's default
	}
	u, err := strconv.ParseUint(user, 10, 31)
	g, groupErr := strconv.ParseUint(group, 10, 31)
	if err != nil || groupErr != nil {
		return 0, 0
	}
	return uint32(u), uint32(g)
}

// folderPath validates and cleans a relative mount source.
func folderPath(source string) (string, error) {
	switch {
	case len(source) > maxPath:
		return "", fmt.Errorf("a path of %d bytes, more than the limit of %d", len(source), maxPath)
	case strings.ContainsAny(source, "\\\x00"):
		return "", fmt.Errorf("%s is not a valid path", quoted(source))
	}
	below := false
	for step := range strings.SplitSeq(source, "/") {
		if step == ".." && below {
			return "", fmt.Errorf("%s is not a clean path: `..` is allowed only at the start", quoted(source))
		}
		below = below || step != "" && step != "." && step != ".."
	}
	if strings.HasPrefix(source, "~") { // treat a home directory like any other path outside the folder
		source = "../" + source
	}
	return path.Clean(source), nil
}

// folderFiles reads the file or directory tree at a path in the folder. It returns fs.ErrNotExist
// if the path does not exist.
func (b *builder) folderFiles(name string) ([]File, error) {
	var files []File
	err := fs.WalkDir(b.fsys, name, func(at string, entry fs.DirEntry, err error) error {
		if name == "." && at == b.fsys.dir {
			return fs.SkipDir // these files already appear at their shared paths
		}
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		data, known := b.folderData[at]
		if !known {
			read, err := readRegularFile(b.fsys, at)
			if err != nil {
				return fmt.Errorf("%s: %s", quoted(at), readError(err))
			}
			if isLFSPointer(read) {
				b.refuseLFSPointer(at)
			}
			b.noteUnmergedMount(at)
			data = string(read)
			b.folderData[at] = data
		}
		if b.mounted += len(data); b.mounted > MaxMountedBytes {
			return fmt.Errorf("more than the limit of %d bytes of mounted files, counting a file each time it is mounted", MaxMountedBytes)
		}
		below := ""
		if at != name {
			below = relative(name, at)
		}
		mode := uint32(plainMode)
		if info.Mode()&0o100 != 0 {
			mode = executableMode
		}
		files = append(files, File{Path: below, Data: data, Mode: mode})
		return nil
	})
	return files, err
}

// onlyPlaceholders reports whether files contains only placeholders such as .gitkeep, which exist
// because git cannot store empty directories.
func onlyPlaceholders(files []File) bool {
	return !slices.ContainsFunc(files, func(f File) bool {
		return f.Path != ".gitkeep" && f.Path != ".keep" && f.Path != ".gitignore"
	})
}

var plainFolder = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,40}$`)

// folderVolume returns the name of the volume that replaces a relative bind mount whose source is
// not in the repository. Existing data is found by this name, so the naming must never change.
func folderVolume(name string) string {
	if plainFolder.MatchString(name) {
		return "folder-" + name
	}
	words := strings.Map(func(r rune) rune {
		if plainFolder.MatchString(string(r)) {
			return r
		}
		return '-'
	}, strings.TrimLeft(name, "./"))
	sum := sha256.Sum256([]byte(name))
	return "folder-" + strings.TrimRight(words[:min(len(words), 40)], "-") + "-" + hex.EncodeToString(sum[:4])
}

// digest identifies the file's content, mode and owner, but not its path.
func (f *File) digest() string {
	return fmt.Sprintf("%x %o %d:%d", sha256.Sum256([]byte(f.Data)), f.Mode, f.UID, f.GID)
}

// fileFields returns the canonical encoding of a mount's files, for the spec hash.
func fileFields(m *Mount) (f encodedFields) {
	f.text("target", m.Target)
	for i := range m.Files {
		f.add("file", appendBytes(nil, []byte(m.Files[i].Path)))
		f.add("content", []byte(m.Files[i].digest()))
	}
	return f
}

// fileMounts returns the mounts that contain files from the repository.
func (c *Container) fileMounts() []Mount {
	return slices.DeleteFunc(slices.Clone(c.Mounts), func(m Mount) bool { return len(m.Files) == 0 })
}

// filesByPath returns the digest of each repository file that the container mounts, by path.
func filesByPath(c *Container) map[string]string {
	out := map[string]string{}
	for _, m := range c.fileMounts() {
		for _, f := range m.Files {
			out[path.Join(m.Source, f.Path)] = f.digest()
		}
	}
	return out
}

// mountedFolders returns the repository directories that each service mounts.
func (d *Deployment) mountedFolders() map[string][]string {
	found := map[string][]string{}
	if d == nil {
		return found
	}
	for _, s := range d.Services {
		for _, m := range s.Container.fileMounts() {
			if m.Files[0].Path != "" {
				found[s.Name] = append(found[s.Name], m.Source)
			}
		}
	}
	return found
}

// hiddenDataProblems refuses a revision whose repository files would hide a volume's data. A
// relative bind mount becomes a volume while the repository has no files at its source. If a
// revision adds a directory there, its files would be mounted in place of that volume.
//
// Only volumes that were writable are protected, and adding a single file is allowed. In the other
// cases, the files were most likely just missing from earlier commits.
func hiddenDataProblems(was, is *Deployment) Problems {
	if was == nil {
		return nil
	}
	var problems Problems
	for service, paths := range is.mountedFolders() {
		for _, name := range paths {
			volume := folderVolume(name)
			if was.writes(volume) {
				problems = append(problems, Problem{
					File: is.Path(), Field: sanitize("services." + service + ".volumes"),
					Message: sanitize(fmt.Sprintf("refused: %s holds data in the volume %s, and the files that the repository now has at that path would hide it; "+
						"remove them from the repository, or mount them from another path", quoted(name), volume)),
				})
			}
		}
	}
	slices.SortFunc(problems, func(a, b Problem) int {
		return cmp.Or(strings.Compare(a.Field, b.Field), strings.Compare(a.Message, b.Message))
	})
	return problems
}

// writes reports whether any service mounts the volume writable.
func (d *Deployment) writes(volume string) bool {
	return slices.ContainsFunc(d.Services, func(s Service) bool {
		return slices.ContainsFunc(s.Container.Mounts, func(m Mount) bool { return m.Volume == volume && !m.ReadOnly })
	})
}
