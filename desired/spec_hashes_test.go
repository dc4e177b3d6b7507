package desired

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"
)

// TestRecordedSpecHashes shows when a new version of a library reads a compose file differently. Every node compiles
// the files itself, so after an upgrade a changed hash replaces containers, and an invalid file stops their restarts.
func TestRecordedSpecHashes(t *testing.T) {
	const golden = "testdata/spec_hashes.golden"
	archive, err := txtar.ParseFile("testdata/spec_hashes.txtar")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, file := range archive.Files {
		d, err := compose(string(file.Data))
		if err != nil {
			t.Logf("%s: %v", file.Name, err)
			got = append(got, file.Name+" invalid")
			continue
		}
		for _, s := range d.Services {
			got = append(got, file.Name+"/"+s.Name+" "+s.SpecHash)
		}
	}
	if *update {
		if err := os.WriteFile(golden, []byte(strings.Join(got, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	recorded, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(strings.TrimSpace(string(recorded)), "\n"), got); diff != "" {
		t.Errorf("compose files are read differently (-recorded +now):\n%s\n"+
			"List each new reading in CHANGELOG.md, then record it with -update.", diff)
	}
}
