package docker

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/engine"
)

var _ engine.Inspector = (*Engine)(nil)

// DiskSpace implements engine.Inspector.
func (*Engine) DiskSpace(directory string) (free, total int64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(directory, &s); err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: directory, Err: err}
	}
	return int64(s.Bavail) * s.Bsize, int64(s.Blocks) * s.Bsize, nil
}

// Memory implements engine.Inspector.
func (*Engine) Memory() (available, total int64, err error) {
	text, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0, 0, err
	}
	var free int64
	_, err = fmt.Sscanf(string(text), "MemTotal: %d kB\nMemFree: %d kB\nMemAvailable: %d kB", &total, &free, &available)
	return available << 10, total << 10, err
}

// LayerWrites implements engine.Inspector.
func (e *Engine) LayerWrites(ctx context.Context, id string) (size int64, added []string, err error) {
	res, err := e.api().ContainerInspect(ctx, id, client.ContainerInspectOptions{Size: true})
	if err != nil || res.Container.SizeRw == nil || *res.Container.SizeRw == 0 {
		return 0, nil, translate(err)
	}
	diff, err := e.api().ContainerDiff(ctx, id, client.ContainerDiffOptions{})
	if err != nil {
		return 0, nil, translate(err)
	}
	for _, change := range diff.Changes {
		if change.Kind == container.ChangeAdd {
			added = append(added, change.Path)
		}
	}
	return *res.Container.SizeRw, added, nil
}

// maxHeaderReads bounds how many files a scan opens to look for a database header.
const maxHeaderReads = 2000

// ScanFiles implements engine.Inspector. It skips files that disappear during the scan.
func (*Engine) ScanFiles(ctx context.Context, directory string, since time.Time) (engine.FileScan, error) {
	var scan engine.FileScan
	root, err := os.OpenRoot(directory) // confines reads, because a container could plant a link to host files
	if err != nil {
		return scan, fmt.Errorf("scan files: %w", err)
	}
	defer func() { _ = root.Close() }() // opened only for reading
	headerReads := 0
	err = filepath.WalkDir(directory, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return ctx.Err()
		}
		name, _ := filepath.Rel(directory, path) // cannot fail: the walk stays inside the directory
		var s unix.Statx_t
		const fields = unix.STATX_SIZE | unix.STATX_CTIME
		if unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, fields, &s) != nil {
			return ctx.Err()
		}
		scan.Bytes += int64(s.Size)
		if !statxTime(s.Ctime).Before(since) {
			scan.Written += int64(s.Size)
		}
		if scan.Database != "" {
			return ctx.Err()
		}
		scan.Database = databaseByName(entry.Name())
		const sqlitePage = 512 // an SQLite file consists of whole pages
		if scan.Database == "" && s.Size > 0 && s.Size%sqlitePage == 0 && headerReads < maxHeaderReads {
			if headerReads++; hasHeader(root, name, "SQLite format 3\x00") {
				scan.Database = "SQLite"
			}
		}
		return ctx.Err()
	})
	return scan, err
}

func statxTime(t unix.StatxTimestamp) time.Time { return time.Unix(t.Sec, int64(t.Nsec)) }

// databaseByName returns the database product that a file name is characteristic of, or "".
func databaseByName(name string) string {
	switch name {
	case "PG_VERSION":
		return "PostgreSQL"
	case "ibdata1", "mysql.ibd", "aria_log_control":
		return "MySQL or MariaDB"
	case "WiredTiger", "WiredTiger.wt", "mongod.lock":
		return "MongoDB"
	case "dump.rdb":
		return "Redis"
	}
	if strings.HasPrefix(name, "appendonly.aof") {
		return "Redis"
	}
	return ""
}

// hasHeader reports whether a file starts with the given bytes.
func hasHeader(root *os.Root, name, header string) bool {
	file, err := root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0) // O_NONBLOCK, in case the file was replaced by a FIFO
	if err != nil {
		return false
	}
	defer file.Close()
	got := make([]byte, len(header))
	_, err = io.ReadFull(io.NewSectionReader(file, 0, int64(len(got))), got)
	return err == nil && string(got) == header
}
