package protection

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// loadedFiles describes a temporary container after a load.
type loadedFiles struct {
	engine.Inspector
	volume, unnamed engine.FileScan
	layer           []string
}

func (f *loadedFiles) ScanFiles(_ context.Context, directory string, _ time.Time) (engine.FileScan, error) {
	if directory == "/proc/7/root/unnamed" {
		return f.unnamed, nil
	}
	return f.volume, nil
}

func (f *loadedFiles) LayerWrites(context.Context, string) (int64, []string, error) {
	return 0, f.layer, nil
}

func TestLoadCheck(t *testing.T) {
	written := engine.FileScan{Written: 1}
	server := engine.FileScan{Written: 1, Database: "PostgreSQL"}
	for name, test := range map[string]struct {
		after    loadedFiles
		dumpSize int64
		want     string
	}{
		"in the volume": {after: loadedFiles{volume: server, unnamed: written, layer: []string{"/app/dump"}}},
		"a cache elsewhere": {after: loadedFiles{volume: written,
			unnamed: engine.FileScan{Written: 1, Database: "SQLite"}}},
		"an empty dump":         {after: loadedFiles{layer: []string{"/app/started", "/tmp/dump"}}, dumpSize: maxEmptyDump},
		"in another volume":     {after: loadedFiles{unnamed: written}, want: "loaded into /unnamed"},
		"only a log is written": {after: loadedFiles{volume: written, unnamed: server}, want: "loaded into /unnamed"},
		"in the container": {after: loadedFiles{layer: []string{"/app/started", "/app/rows"}},
			want: "loaded into /app/rows"},
		"nowhere": {dumpSize: maxEmptyDump + 1, want: "wrote no file"},
	} {
		files := &loadedFiles{layer: []string{"/app/started"}}
		mounts := []desired.Mount{{Kind: desired.TmpfsMount, Target: "/unnamed"}}
		check := newLoadCheck(t.Context(), files, engine.Container{PID: 7}, mounts)
		*files = test.after
		check.findReceiver(t.Context())
		err := check.result(t.Context(), "data", "/volume", test.dumpSize)
		if test.want == "" && err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if test.want != "" && (!isBadBackup(err) || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: got %v, want a bad backup with %q", name, err, test.want)
		}
	}
}
