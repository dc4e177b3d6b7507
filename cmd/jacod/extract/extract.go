// Package extract implements "jacod extract", which "jaco bootstrap restore files" runs. It lists backups and
// copies their content into a local directory. It needs no cluster, and never writes to the backup target.
package extract

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
)

// Request selects a backup, and what to do with it. Without List and Directory, Run lists the backups.
type Request struct {
	Folder      string // the deployment's folder, or cluster.StateBackup
	Environment string // "" if the user named none
	Volume      string // "" to list the backups of all volumes
	Cluster     string // "" if only one cluster has backups of the volume
	FirstIn     string // the ID of a cluster whose first environment is known to be Environment, or ""
	// Time selects the newest backup up to that minute, or with Exact the backup that started at that time.
	// Zero selects the newest good backup.
	Time  time.Time
	Exact bool

	Paths     []string // none for the whole backup
	List      bool     // list the files
	Directory string   // extract into this directory
}

// Run carries out a request on the target that targetFile defines.
func Run(ctx context.Context, out io.Writer, targetFile []byte, r *Request) error {
	cache, err := os.MkdirTemp("", "jaco-extract-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(cache)
	target, err := backupstore.NewOfflineTarget(targetFile, cache)
	if err != nil {
		return err
	}
	backups, err := findBackups(ctx, out, target, r)
	if err != nil {
		return err
	}
	if !r.List && r.Directory == "" {
		return printBackups(out, backups)
	}
	b, err := chooseBackup(out, backups, r)
	switch {
	case err != nil:
		return err
	case b.IsDump && len(r.Paths) > 0:
		return errors.New("this backup is a dump, which has no paths; omit them to extract the dump")
	case b.IsDump && r.List:
		_, err := fmt.Fprintln(out, "This backup is a dump. To extract it, replace --list with --to DIR.")
		return err
	case b.IsDump:
		return extractDump(ctx, out, target, b, r)
	case r.List:
		return printFiles(ctx, out, target, b, r.Paths)
	}
	if entries, _ := os.ReadDir(r.Directory); len(entries) > 0 { // the extraction reports a failure to read it
		return fmt.Errorf("directory %s is not empty, so nothing was extracted; name a new or empty directory", r.Directory)
	}
	if err := target.ExtractFiles(ctx, b, r.Paths, r.Directory); err != nil {
		if entries, _ := os.ReadDir(r.Directory); len(entries) > 0 {
			return fmt.Errorf("%w; the files in %s are incomplete", err, r.Directory)
		}
		return err
	}
	_, err = fmt.Fprintf(out, "Extracted the files into %s\n", r.Directory)
	return err
}

// extractDump writes a dump to a new file. It removes an incomplete file, which could pass for a dump.
func extractDump(ctx context.Context, out io.Writer, target *backupstore.OfflineTarget, b *backupstore.OfflineBackup, r *Request) error {
	if err := os.MkdirAll(r.Directory, 0o700); err != nil {
		return err
	}
	name := filepath.Join(r.Directory, filepath.Base(r.Volume)+".dump")
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("file %s exists, so nothing was extracted; name another directory", name)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(target.WriteDump(ctx, b, file), file.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	_, err = fmt.Fprintln(out, "Wrote", name)
	return err
}

func printBackups(out io.Writer, backups []backupstore.OfflineBackup) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "VOLUME\tTIME (UTC)\tSIZE\tKIND\tCLUSTER\tVERIFICATION")
	for i := range backups {
		b, kind := &backups[i], "files"
		if b.IsDump {
			kind = "dump"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\n",
			printable(b.Volume), b.At.Format(timeFormat), display.Size(b.Size), kind, printable(b.Cluster), printable(b.Verification.Describe()))
	}
	fmt.Fprintln(table, "\nAdd --list to list the files of a volume's backup, or --to DIR to extract it.")
	return table.Flush()
}

func printFiles(ctx context.Context, out io.Writer, target *backupstore.OfflineTarget, b *backupstore.OfflineBackup, paths []string) error {
	files, err := target.Files(ctx, b, paths)
	if err != nil {
		return err
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "MODIFIED (UTC)\tSIZE\tPATH")
	for _, f := range files {
		fmt.Fprintf(table, "%s\t%s\t%s\n", f.Modified.UTC().Format(time.DateTime), display.Size(f.Size), printable(f.Path))
	}
	return table.Flush()
}

// printable quotes a name from a backup if it has characters that could control the terminal.
func printable(name string) string {
	if quoted := strconv.Quote(name); strings.Contains(quoted, `\`) {
		return quoted
	}
	return name
}
