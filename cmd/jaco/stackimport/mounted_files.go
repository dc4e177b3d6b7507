package stackimport

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/moby/moby/api/types/container"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/secretguess"
)

// The limits for the files of one mount that are copied into the repository. Files that are not in git yet have
// lower limits, because the user must read them.
const (
	maxCopiedBytes  = desired.MaxFileBytes
	maxPrivateBytes = 256 << 10
	maxPrivateFiles = 20
)

// The reasons why a mounted file or folder stays on the node. Each follows "because" in a note.
var (
	errNotCopyable = errors.New("the deployment cannot hold a copy")
	errTooLarge    = errors.New("it is too large")
	errNotText     = errors.New("it is not text")
	errMayBeSecret = errors.New("it may hold a secret")
	errRestricted  = errors.New("not all users may read it")
	errKeptFromGit = errors.New("its repository ignores it or has other content")
	errMayChange   = errors.New("another program may write to it")
)

// copyMounted copies a file or a folder that no service of the stack writes to. It copies either all files or none,
// and returns the reason for none.
func (d *deployment) copyMounted(root string) error {
	if root == d.dir {
		return errNotCopyable
	}
	files := map[string]File{}
	var size, privateSize int64
	var privateFiles int
	var folderProblem error // does not matter if all files are committed
	err := filepath.WalkDir(root, func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return errNotCopyable
		}
		info, err := entry.Info()
		switch {
		case err != nil:
			return errNotCopyable
		case entry.IsDir():
			folderProblem = errors.Join(folderProblem, checkFolder(file, info))
			return nil
		}
		if size += info.Size(); size > maxCopiedBytes {
			return errTooLarge
		}
		name, copied, err := d.readMounted(file, info)
		if copied.Private {
			privateSize, privateFiles = privateSize+info.Size(), privateFiles+1
		}
		if privateSize > maxPrivateBytes || privateFiles > maxPrivateFiles {
			return errTooLarge
		}
		files[name] = copied
		return err
	})
	switch {
	case err != nil:
		return err
	case len(files) == 0 || privateFiles > 0 && (errors.Is(folderProblem, errMayChange) || d.isWrittenByOthers(root)):
		return errMayChange
	case privateFiles > 0 && folderProblem != nil:
		return errRestricted
	}
	maps.Copy(d.out, files)
	return nil
}

// checkFolder returns an error if a copy in git would differ from a folder.
func checkFolder(dir string, info fs.FileInfo) error {
	if entries, _ := os.ReadDir(dir); len(entries) == 0 {
		return errMayChange // git stores no empty folder, which is a mount point or waits for files
	}
	if info.Mode()&0o005 != 0o005 {
		return errRestricted
	}
	return nil
}

// readMounted returns a mounted file and its path in the deployment, or the reason why it must not be copied.
func (d *deployment) readMounted(file string, info fs.FileInfo) (name string, _ File, _ error) {
	name, inside := d.inside(file)
	_, rewritten := d.converted[file]
	isReserved := name == overrideFile || name == desired.OverlayFile || strings.HasPrefix(name, desired.EnvironmentPath("", "")+"/")
	switch {
	case rewritten || d.isSecretFile(file):
		return name, File{}, errMayBeSecret
	case !inside || !info.Mode().IsRegular():
		return name, File{}, errNotCopyable
	}
	data, err := os.ReadFile(file)
	copied := File{Data: data, Executable: info.Mode()&0o100 != 0, Private: !d.git.has(file)}
	switch {
	case err != nil || copied.Private && isReserved:
		return name, File{}, errNotCopyable
	case !copied.Private:
		return name, copied, nil
	case d.git.withholds(file):
		return name, File{}, errKeptFromGit
	case info.Mode()&0o004 == 0: // a copy belongs to root, and all users can read it
		return name, File{}, errRestricted
	}
	return name, copied, checkContent(name, data)
}

var (
	// secretFileName matches the paths of keys and password lists.
	secretFileName = regexp.MustCompile(`(?i)secret|passw|pgpass|credential|token|netrc|(^|[/._-])(keys?|keyfile|pw|pass)($|[/._-])|(^|/)\.env|\.env$`)
	// changingFileName matches the files that programs renew or append to, and the files with which git reserves a folder.
	changingFileName = regexp.MustCompile(`(?i)\.(pem|crt|cer|crl|log|pid|lock)$|acme\.json$|(^|/)\.(git[a-z]*|keep)($|/)`)
	// word matches a name or a value in a configuration file, a script or SQL.
	word = regexp.MustCompile("[^\\s\"'`=:,;<>(){}\\[\\]]+")
	// columnType matches the words that follow a column such as password in CREATE TABLE.
	columnType = regexp.MustCompile(`(?i)^(text|(var)?char|character|bytea|blob|(var)?binary|uuid|(big|small)?int(eger)?|bool(ean)?|timestamp(tz)?)$`)
	// otherPassword matches the ways to set a password without naming it.
	otherPassword = regexp.MustCompile(`(?i)\bidentified\s+(by|with)\b|\b(requirepass|masterauth|authorization|bearer|psk)\b|\$(2[abxy]|argon2\w*)\$`)
	// longWord matches the candidates for a generated key. It excludes identifiers such as utf8mb4_unicode_ci.
	longWord = regexp.MustCompile(`[A-Za-z0-9+]{20,}`)
)

// checkContent returns the reason why a file that is not in git must not be copied, or nil.
func checkContent(name string, data []byte) error {
	switch {
	case !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0:
		return errNotText
	case secretFileName.MatchString(name):
		return errMayBeSecret
	case len(data) == 0 || changingFileName.MatchString(name) || bytes.Contains(data, []byte("-----BEGIN CERTIFICATE")):
		return errMayChange
	case hasSecret(string(data)):
		return errMayBeSecret
	}
	return nil
}

// hasSecret reports whether a text in an unknown format seems to contain a password or a key. It rates each line, each
// long word, and each word as the value of the word before it.
func hasSecret(text string) bool {
	mayBeSecret := func(part string) bool {
		return secretguess.Rate("", strings.TrimSpace(part)) >= secretguess.Possible || secretguess.HasPasswordArgument(part)
	}
	words := word.FindAllString(text, -1)
	switch {
	case len(words) == 1: // most programs read a secret from a file with one value
		return true
	case otherPassword.MatchString(text), slices.ContainsFunc(slices.Concat(strings.Split(text, "\n"), longWord.FindAllString(text, -1)), mayBeSecret):
		return true
	}
	for i := 1; i < len(words); i++ {
		isValue := !strings.HasPrefix(words[i], "$") && !columnType.MatchString(words[i])
		if isValue && secretguess.Rate(words[i-1], words[i]) >= secretguess.Likely {
			return true
		}
	}
	return false
}

// isWrittenByOthers reports whether any container has a writable mount inside the stack's folder that overlaps a path.
// Mounts of a parent folder, such as those of backup and monitoring tools, do not count.
func (d *deployment) isWrittenByOthers(source string) bool {
	if d.options.Host == nil {
		return false
	}
	writes := func(m container.MountPoint) bool {
		isInStack := strings.HasPrefix(m.Source+"/", filepath.ToSlash(d.dir)+"/")
		return m.RW && isInStack && desired.PathsOverlap(m.Source, filepath.ToSlash(source))
	}
	return slices.ContainsFunc(d.options.Host.Containers, func(c Container) bool { return slices.ContainsFunc(c.Inspect.Mounts, writes) })
}
