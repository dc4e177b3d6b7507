package node

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestRestoreTakesNewestState offers a restore a later backup, whose metadata differs from that of its own backup.
func TestRestoreTakesNewestState(t *testing.T) {
	m, stop := openStores(t, filepath.Join(unpackData(t), "data"))
	defer stop()
	check(t, leaveOldFormat(t.Context(), m.raftLog))
	for name, test := range map[string]struct {
		change func(*savedState)
		taken  bool
		note   string
	}{
		"a later entry":            {change: func(*savedState) {}, taken: true},
		"a voter that was cut off": {change: func(s *savedState) { s.Log.Time = s.Log.Time.Add(-time.Hour) }},
		"from before a recovery":   {change: func(s *savedState) { s.Log.Term-- }},
		"after a key rotation":     {change: func(s *savedState) { s.Member.Peers[0].Key[0]++ }, note: "set name in jacod.yaml"},
		"damaged":                  {change: func(s *savedState) { s.Member.Cluster = "" }, note: "is damaged"},
	} {
		state := restoredState{dataDir: t.TempDir(), directory: t.TempDir(), clock: compatTime}
		rig.Must[int](t)(m.writeState(t.Context(), state.directory))
		state.about = rig.Must[savedState](t)(readState(state.directory, compatTime))
		own := state.about.Log.Time
		notes, err := state.takeNewest(t.Context(), []archive.Snapshot{{At: own.Add(time.Hour)}}, func(_ archive.Snapshot, directory string) error {
			rig.Must[int](t)(m.writeState(t.Context(), directory))
			about := rig.Must[savedState](t)(datadir.LoadNote[savedState](directory, aboutFile))
			about.Log.Time = own.Add(time.Minute)
			test.change(&about)
			return datadir.SaveNote(directory, aboutFile, about)
		})
		check(t, err)
		check(t, checkState(state.directory, state.about, compatTime))
		if taken := !state.about.Log.Time.Equal(own); taken != test.taken || (len(notes) > 0) != (test.note != "") || !strings.Contains(strings.Join(notes, ""), test.note) {
			t.Errorf("%s: taken = %t with the notes %q, want %t and %q", name, taken, notes, test.taken, test.note)
		}
	}
}
