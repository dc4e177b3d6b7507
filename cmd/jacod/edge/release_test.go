package edge

import (
	"encoding/json"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// TestStateOfEveryRelease checks that the edge resumes from the state that each release has saved.
func TestStateOfEveryRelease(t *testing.T) {
	archives, _ := filepath.Glob("../node/testdata/data-*.tar.gz")
	if len(archives) == 0 {
		t.Fatal("found no data directories of releases")
	}
	for _, archive := range archives {
		t.Run(filepath.Base(archive), func(t *testing.T) {
			saved, err := exec.CommandContext(t.Context(), "tar", "-xzOf", archive, "./data/edge/state.json").Output()
			if err != nil {
				t.Fatal(err)
			}
			s := newStore(t.TempDir(), slog.New(slog.DiscardHandler))
			if err := os.WriteFile(filepath.Join(s.directory, datadir.EdgeStateFile), saved, 0o600); err != nil {
				t.Fatal(err)
			}
			state := s.state()
			if state == nil || len(state.Networks) == 0 {
				t.Fatalf("the state is %+v, want a state with networks", state)
			}
			read, err := json.Marshal(state)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(stateFields(t, saved), stateFields(t, read)); diff != "" {
				t.Errorf("the state differs (-saved +read):\n%s", diff)
			}
		})
	}
}

// stateFields decodes a state, without the version of its file.
func stateFields(t *testing.T, data []byte) (fields map[string]any) {
	t.Helper()
	if err := json.Unmarshal(data, &fields); err != nil {
		t.Fatal(err)
	}
	delete(fields, "version")
	return fields
}
