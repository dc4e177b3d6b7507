package cluster

import (
	"bytes"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Consent lists the signers who have approved every change of a deployment since its running revision.
// Only they can consent to a new takeover, which is an x-jaco-from or x-jaco-restore that uses another
// deployment's data. A signer of a later change has not seen the lines of an earlier, invalid revision.
// The zero value has no signers.
type Consent struct {
	// Signers saw every line that the changes added.
	Signers []string `json:"signers,omitempty"`
	// Renamed is the deployment's previous name. Renamers includes the signers of that rename, who consent to
	// the lines that name its data. Authors includes those who signed the rename's commit, who consent
	// to the takeover of all its data.
	Renamed  string   `json:"renamed,omitempty"`
	Renamers []string `json:"renamers,omitempty"`
	Authors  []string `json:"authors,omitempty"`
}

// Then returns the consent after a further change.
func (c Consent) Then(change signing.ChangeReview) Consent {
	common := func(names []string) []string {
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !slices.Contains(change.Signers, name) })
	}
	return Consent{Signers: common(c.Signers), Renamed: c.Renamed, Renamers: common(c.Renamers), Authors: common(c.Authors)}
}

// AddsTakeOver reports whether the diff between two revisions of a deployment shows a takeover. That is so
// if the takeover's line names the source literally, and its file did not mention the source before. If
// the earlier revision restores from that source already, the same rule applies to the selected backup
// instead. The file systems hold the deployment's folder.
func AddsTakeOver(before, after fs.FS, need desired.Need, restoresSource bool) bool {
	parts := strings.SplitN(need.File, "/", 3) // deployments/FOLDER/NAME
	name := parts[len(parts)-1]
	now, err := fs.ReadFile(after, name)
	if err != nil || need.Written.Merged {
		return false
	}
	old, err := fs.ReadFile(before, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	lines := bytes.Split(now, []byte("\n"))
	shows := func(line int, value string) bool {
		return line >= 1 && line <= len(lines) && bytes.Contains(lines[line-1], []byte(value))
	}
	adds := func(line int, value string) bool { return shows(line, value) && !bytes.Contains(old, []byte(value)) }
	w := need.Written
	return adds(need.Line, w.Source) ||
		restoresSource && shows(need.Line, w.Source) && (adds(w.BackupLine, w.Backup) || adds(w.FromLine, w.From))
}

// FolderFiles returns the paths in the repository of the files in a deployment's folder, or nil if they cannot be read.
func FolderFiles(files fs.FS, folder string) (paths []string) {
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			paths = append(paths, "deployments/"+folder+"/"+name)
		}
		return err
	})
	if err != nil {
		return nil
	}
	return paths
}

// restoreLimitSlack allows for the difference between the clocks of the leader and of a backup's node.
const restoreLimitSlack = 5 * time.Second

// MayRestore reports whether the revision may restore a backup of the given time into a Docker volume; see
// Accepted.RestoreLimits. The receiver may be nil.
func (a *Accepted) MayRestore(engine string, backup time.Time) bool {
	return a == nil || a.RestoreLimits[engine].IsZero() || !backup.After(a.RestoreLimits[engine].Add(restoreLimitSlack))
}
