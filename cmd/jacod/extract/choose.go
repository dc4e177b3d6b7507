package extract

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// timeFormat is a format that the flag --backup accepts.
const timeFormat = "2006-01-02T15:04:05"

// findBackups returns the backups that match a request's names, newest first, and prints warnings. It returns
// an error if there is none.
func findBackups(ctx context.Context, out io.Writer, target *backupstore.OfflineTarget, r *Request) ([]backupstore.OfflineBackup, error) {
	// The name under which a deployment is stored depends on whether its environment is the cluster's first.
	names := []string{r.Folder}
	if r.Environment != "" {
		names = append(names, signing.UnitName([]string{"", r.Environment}, r.Folder, r.Environment))
	}
	var all []backupstore.OfflineBackup
	var failures []error
	isFirstIn := map[string]bool{r.FirstIn: true} // the clusters whose first environment is r.Environment
	for _, name := range names {
		found, warnings, err := target.Backups(ctx, name)
		if err != nil {
			failures = append(failures, err)
		}
		for _, text := range warnings {
			fmt.Fprintln(out, "Warning:", text)
		}
		for _, b := range found {
			if name != r.Folder { // an older backup has no label, but its name includes the environment
				b.Environment = r.Environment
			} else if b.Environment == r.Environment {
				isFirstIn[b.Cluster] = true
			}
			all = append(all, b)
		}
	}
	// A backup of shop from before the environments belongs to shop@prod, and not to shop@staging.
	for i := range all {
		if b := &all[i]; b.Environment == "" && isFirstIn[b.Cluster] {
			b.Environment = r.Environment
		}
	}
	var others []string // the names that the user may have meant
	all = slices.DeleteFunc(all, func(b backupstore.OfflineBackup) bool {
		others = append(others, printable(signing.QualifiedName(r.Folder, b.Environment)+"/"+b.Volume))
		return !matches(r.Environment, b.Environment) || !matches(r.Volume, b.Volume) || !matches(r.Cluster, b.Cluster)
	})
	switch {
	case len(all) > 0:
		for _, err := range failures {
			fmt.Fprintln(out, "Warning: some backups cannot be read:", err)
		}
		slices.SortStableFunc(all, func(a, b backupstore.OfflineBackup) int { return b.At.Compare(a.At) })
		return all, nil
	case len(failures) > 0:
		return nil, failures[0]
	case len(others) > 0:
		slices.Sort(others)
		return nil, fmt.Errorf("no backup matches the name and --cluster; the target has backups of %s\n%s", strings.Join(slices.Compact(others), ", "), renameAdvice)
	}
	advice := "check the name and the target file"
	if stored, err := target.Deployments(ctx); err == nil && len(stored) > 0 { // without the list, the general advice remains
		for i, name := range stored {
			stored[i] = printable(name)
		}
		advice = "it has folders for " + strings.Join(stored, ", ") + "\n" + renameAdvice
	}
	return nil, fmt.Errorf("the target has no backup of deployment %s; %s", signing.QualifiedName(r.Folder, r.Environment), advice)
}

const renameAdvice = "A backup from before a rename is stored under the old name."

// matches reports whether a value passes a filter. The filter "" accepts every value.
func matches(filter, value string) bool { return filter == "" || filter == value }

// chooseBackup selects among the backups of one volume as x-jaco-restore would, and prints the choice.
func chooseBackup(out io.Writer, backups []backupstore.OfflineBackup, r *Request) (*backupstore.OfflineBackup, error) {
	var entries []cluster.BackupEntry
	for i := range backups {
		if backups[i].Cluster != backups[0].Cluster {
			return nil, fmt.Errorf("several clusters have backups of volume %s: choose one with --cluster, such as %s or %s",
				r.Volume, printable(backups[0].Cluster), printable(backups[i].Cluster))
		}
		entries = append(entries, backups[i].BackupEntry)
	}
	wanted := &desired.VolumeRestore{At: r.Time.Truncate(time.Minute), Exact: r.Exact, Cluster: backups[0].Cluster}
	if r.Exact {
		wanted.Started = r.Time
	}
	i, err := cluster.ChooseRestore(entries, wanted, "", time.Now())
	if err != nil {
		return nil, fmt.Errorf("no good backup of volume %s matches; list the backups without --list and --to, and pass a TIME to --backup\n%s",
			r.Volume, renameAdvice)
	}
	b := &backups[i]
	fmt.Fprintf(out, "Backup of %s UTC (%s, verification: %s)\n", b.At.Format(time.DateTime), display.Size(b.Size), printable(b.Verification.Describe()))
	if newest := &backups[0]; r.Time.IsZero() && i > 0 {
		fmt.Fprintf(out, "Skipped the newer backup of %s (verification: %s)\n", newest.At.Format(timeFormat), printable(newest.Verification.Describe()))
	}
	return b, nil
}
