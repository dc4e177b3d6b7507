package verifier

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// sampleRecord returns a Record with every field set.
func sampleRecord() *Record {
	noon := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	approval := signing.Approval{Signer: "alice", Key: "SHA256:abc", Commit: signing.Hash{3}}
	pin := &Pin{Revision: signing.Hash{4}, Tree: signing.Hash{5}, Folder: "shop", Signed: verified.SignatureTimes{Latest: noon, Settings: noon, Person: noon},
		Environment: "prod", Claim: 6, Index: 60, TrustVersion: 2, Signers: []signing.Approval{approval},
		Rules: signing.RulesChanges, RequestedAt: noon, PathDates: verified.PathDates{"/srv/shop": noon}, RestoreLimits: map[string]time.Time{"jaco_shop_copy.latest": noon},
		At: noon, Grounds: []signing.Ground{{
			Paths: []string{"deployments/shop/compose.yaml"}, Signers: []string{"alice"}, Approvals: []signing.Approval{approval}, At: noon,
		}},
		StaleRestores: []string{"jaco_shop_copy.latest"},
		KeptDigests:   "01=02",
		Promotion:     &signing.Promotion{Revision: signing.Hash{4}},
		Standing:      &Standing{Outdated: true, Suspect: true, Reason: "laptop lost"}, HostGateway: true, Displaced: true,
		Privileges: []string{"bind:/srv/**"}, HostRoots: map[string]string{"/srv/shop": "/srv"}}
	return &Record{
		ClusterID: "0123456789abcdef",
		Anchor:    signing.Hash{1},
		Branch:    "main",
		Position: signing.Position{Commit: signing.Hash{2}, Units: map[string]signing.Unit{
			"shop": {Revision: signing.Hash{4}, Tree: signing.Hash{5}, Signers: []signing.Approval{approval}},
		}},
		Environments: []string{"prod"},
		Digest:       Digest{12},
		Claim:        7,
		Judged:       Mark{Number: 7, Index: 70, Digest: Digest{13}},
		Accepted:     Mark{Number: 6, Index: 60, Digest: Digest{14}},
		Diverged:     true,
		Signers:      []string{"alice"},
		TrustVersion: 2,
		Rules:        signing.RulesSections,
		ClusterKeys:  signing.KeyGenerations{CA: 2, Secret: 3},
		KeyRequests:  cluster.KeyRequests{CA: 1, Secret: 2},
		Owners:       map[string]OwnerRecord{"bob": {TokenOwner: verified.TokenOwner{Removed: true}, Keys: []string{"SHA256:bob"}}},
		Time:         noon,
		Advanced:     noon,
		MaxAge:       72 * time.Hour,
		Floor:        &Floor{Claim: 5, Commit: signing.Hash{19}},
		UnitFloors: map[string]UnitFloor{"shop": {
			Active:  &Floor{Claim: 6, Commit: signing.Hash{19}},
			Waiting: []WaitingFloor{{Floor: Floor{Claim: 7, Commit: signing.Hash{19}}, Changes: []signing.FileVersion{{Path: "deployments/shop/.env"}}}},
		}},
		Reanchors: []Reanchored{{Commit: signing.Hash{20}, From: signing.Hash{21}, Claim: 3, At: noon, By: "uid:0"}},
		Units: map[string]UnitRecord{"shop": {
			Removed: true, Active: pin, Previous: pin, Earlier: []*Pin{pin}, Invalid: &InvalidPin{Revision: signing.Hash{8}, Tree: signing.Hash{9}, Reason: "compose.yaml:3"},
		}},
		Prune:          []verified.PrunedVolume{{Deployment: "old", Volume: "data", DockerName: "jaco_old_data", Revision: signing.Hash{18}}},
		GiveUps:        []verified.GiveUp{{Node: "n3", Volume: "jaco_shop_data", Commit: signing.Hash{22}, ClaimIndex: 60}},
		GiveUpProblems: []verified.GiveUpProblem{{Commit: signing.Hash{23}, Reason: "malformed", At: noon}},
		PastChoices: verified.PastChoices{Paths: []verified.PathChoice{{Path: "/srv/db", Node: "n2"}}, Originals: []string{"jaco_shop_data"},
			Floors: map[string]uint64{"shop": 1}},
		Skipped:  []verified.SkippedVolume{{Deployment: "between", Volume: "data", DockerName: "jaco_shop_data"}},
		Released: []desired.Released{{Kind: "domain", Name: "example.com", Owner: "old", Environment: "qa", At: noon}},
		Holders:  map[string]string{"jaco_old_data": "new"},
		LeftVolumes: []verified.LeftVolume{{
			Deployment: "new", Volume: "data", From: "old", DockerName: "jaco_old_data", Commit: signing.Hash{24}, Uncertain: true, BeganEmpty: true,
		}},
		Pending: []signing.Pending{{Unit: "blog", Revision: signing.Hash{10}, Need: 1, Eligible: []string{"bob"}}},
		Refusal: &signing.Refusal{Commit: signing.Hash{11}, Reason: signing.ReasonUnsigned, Detail: "no signature"},
		Heard:   &Heard{Index: 81, At: time.Date(2026, 11, 23, 12, 5, 0, 0, time.UTC)},
		Checkpoint: &Pinned{
			Audit: AuditMark{Number: 80, Hash: Digest{15}}, Trust: Digest{16}, Done: true, Problem: "none",
			Units: map[string]PinnedUnit{"shop": {Converged: signing.Hash{4}, Active: Digest{17}, Previous: Digest{18}, Earlier: []Digest{{19}}}},
		},
	}
}

// TestSampleRecordIsFull checks that sampleRecord sets every field, so that the store tests cover
// new fields.
func TestSampleRecordIsFull(t *testing.T) {
	for _, v := range []any{*sampleRecord(), *sampleRecord().Checkpoint, sampleRecord().Checkpoint.Units["shop"],
		sampleRecord().Units["shop"], *sampleRecord().Units["shop"].Active, sampleRecord().Judged} {
		for i, value := 0, reflect.ValueOf(v); i < value.NumField(); i++ {
			if value.Field(i).IsZero() {
				t.Errorf("%T.%s is not filled", v, value.Type().Field(i).Name)
			}
		}
	}
}

func newTestStore(t *testing.T) (*Store, string) {
	t.Helper()
	directory := filepath.Join(t.TempDir(), "trust")
	store, err := OpenStore(directory)
	if err != nil {
		t.Fatal(err)
	}
	return store, directory
}

func TestStoreRoundTrip(t *testing.T) {
	store, directory := newTestStore(t)
	if _, err := store.Load(); !errors.Is(err, ErrNoTrust) || !strings.Contains(err.Error(), "jaco bootstrap init") {
		t.Fatalf("load of nothing: %v, want %v with advice", err, ErrNoTrust)
	}
	want := sampleRecord()
	if err := store.Save(want); err != nil {
		t.Fatal(err)
	}
	want.Claim++
	if err := store.Save(want); err != nil {
		t.Fatal(err)
	}
	again, err := OpenStore(directory)
	if err != nil {
		t.Fatal(err)
	}
	got, err := again.Load()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the record changed on its way through the disk (-want +got):\n%s", diff)
	}
	entries, err := os.ReadDir(directory)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		if e.Name() != storeFile || info.Mode().Perm() != 0o600 {
			t.Errorf("found %s with mode %v", e.Name(), info.Mode())
		}
	}
	if info, err := os.Stat(directory); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the directory has mode %v, %v", info.Mode(), err)
	}
}

// A file with any damaged byte is reported as an error. It is never loaded, and never treated as
// missing.
func TestStoreDamage(t *testing.T) {
	store, directory := newTestStore(t)
	if err := store.Save(sampleRecord()); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(directory, storeFile)
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(t *rapid.T) {
		data := append([]byte(nil), good...)
		at := rapid.IntRange(0, len(data)-1).Draw(t, "at")
		switch rapid.SampledFrom([]string{"change", "cut", "insert"}).Draw(t, "damage") {
		case "change":
			data[at] ^= byte(rapid.IntRange(1, 255).Draw(t, "by"))
		case "cut":
			data = data[:at]
		case "insert":
			data = append(data, data[at])
		}
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		record, err := store.Load()
		// The checksum does not cover the version, so a change to another readable version is
		// harmless.
		if v := versionOf(data); v > 0 && v <= storeNewest && bytes.Equal(data[len(storeFormat)+1:], good[len(storeFormat)+1:]) {
			if diff := cmp.Diff(sampleRecord(), record); err != nil || diff != "" {
				t.Fatalf("by version %d: %v (-want +got):\n%s", v, err, diff)
			}
			return
		}
		if !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrNewerStore) {
			t.Fatalf("loaded %v with error %v", record, err)
		}
		if !strings.Contains(err.Error(), path) {
			t.Errorf("%v does not name the file", err)
		}
	})
}

func TestStoreLoadRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(path string) error
		want  error
	}{
		"empty": {func(path string) error { return os.WriteFile(path, nil, 0o600) }, ErrCorrupt},
		"newer format": {func(path string) error {
			return os.WriteFile(path, fmt.Appendf(nil, "%s%d %064d\n{}", storeFormat, storeNewest+1, 0), 0o600)
		}, ErrNewerStore},
		"not JSON, with a good checksum": {func(path string) error {
			const sumOfX = "2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881"
			return os.WriteFile(path, []byte(storeHeader+sumOfX+"\nx"), 0o600)
		}, ErrCorrupt},
		"a directory": {func(path string) error { return os.Mkdir(path, 0o700) }, syscall.EISDIR},
	} {
		t.Run(name, func(t *testing.T) {
			store, directory := newTestStore(t)
			if err := c.spoil(filepath.Join(directory, storeFile)); err != nil {
				t.Fatal(err)
			}
			if _, err := store.Load(); !errors.Is(err, c.want) {
				t.Errorf("load: %v, want %v", err, c.want)
			}
		})
	}
}

// A crash during Save leaves the old record and a temporary file, which OpenStore removes.
func TestStoreAfterCrash(t *testing.T) {
	store, directory := newTestStore(t)
	want := sampleRecord()
	if err := store.Save(want); err != nil {
		t.Fatal(err)
	}
	stale := filepath.Join(directory, storeFile+".tmp")
	if err := os.WriteFile(stale, []byte(storeHeader+"half"), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := store.Load()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the record changed (-want +got):\n%s", diff)
	}
	if store, err = OpenStore(directory); err != nil {
		t.Fatal(err)
	}
	want.Claim++
	if err := store.Save(want); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(stale); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the stale file stays: %v", err)
	}
}

func TestStoreFullDisk(t *testing.T) {
	directory := t.TempDir()
	if err := syscall.Mount("tmpfs", directory, "tmpfs", 0, "size=64k"); err != nil {
		t.Skipf("no small file system to be had: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(directory, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	store, err := OpenStore(filepath.Join(directory, "trust"))
	if err != nil {
		t.Fatal(err)
	}
	want := sampleRecord()
	if err := store.Save(want); err != nil {
		t.Fatal(err)
	}
	ballast, err := os.Create(filepath.Join(directory, "ballast"))
	if err != nil {
		t.Fatal(err)
	}
	defer ballast.Close()
	for err == nil {
		_, err = ballast.Write(make([]byte, 4096))
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk did not fill up: %v", err)
	}
	changed := sampleRecord()
	changed.Claim++
	if err := store.Save(changed); !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "free space on the file system of "+store.directory) {
		t.Errorf("save on a full disk: %v", err)
	}
	got, err := store.Load()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the old record is gone (-want +got):\n%s", diff)
	}
	if err := OpenJournal(directory).Append(JournalEntry{}); !errors.Is(err, syscall.ENOSPC) ||
		!strings.Contains(err.Error(), "free space on the file system of "+directory) {
		t.Errorf("journal on a full disk: %v", err)
	}
}

func entryOf(claim uint64, detail string) JournalEntry {
	return JournalEntry{
		Time: time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC), Claim: claim, Commit: signing.Hash{byte(claim)},
		Reason: signing.ReasonUnsigned, Detail: detail,
	}
}

func TestJournal(t *testing.T) {
	directory := t.TempDir()
	journal := OpenJournal(directory)
	if got, err := journal.Read(); len(got) != 0 || err != nil {
		t.Errorf("read of nothing: %v, %v", got, err)
	}
	want := []JournalEntry{entryOf(1, "one"), entryOf(2, "two\nlines")}
	for _, e := range want {
		if err := journal.Append(e); err != nil {
			t.Fatal(err)
		}
	}
	got, err := OpenJournal(directory).Read()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("read (-want +got):\n%s", diff)
	}
	if info, err := os.Stat(filepath.Join(directory, journalFile)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
}

// If a crash truncates the last line at any point, earlier and later entries are still readable.
func TestJournalCutShort(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		directory, err := os.MkdirTemp(t.TempDir(), "")
		if err != nil {
			rt.Fatal(err)
		}
		journal := OpenJournal(directory)
		path := filepath.Join(directory, journalFile)
		if err := journal.Append(entryOf(1, "before")); err != nil {
			rt.Fatal(err)
		}
		whole, err := os.Stat(path)
		if err != nil {
			rt.Fatal(err)
		}
		if err := journal.Append(entryOf(2, "cut")); err != nil {
			rt.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			rt.Fatal(err)
		}
		// Keep anything from none of the last line to all but its final two bytes.
		keep := rapid.Int64Range(whole.Size(), info.Size()-2).Draw(rt, "keep")
		if err := os.Truncate(path, keep); err != nil {
			rt.Fatal(err)
		}
		if err := journal.Append(entryOf(3, "after")); err != nil {
			rt.Fatal(err)
		}
		got, err := journal.Read()
		if err != nil {
			rt.Fatal(err)
		}
		if diff := cmp.Diff([]JournalEntry{entryOf(1, "before"), entryOf(3, "after")}, got); diff != "" {
			rt.Errorf("read (-want +got):\n%s", diff)
		}
	})
}

func TestJournalRotates(t *testing.T) {
	directory := t.TempDir()
	journal := OpenJournal(directory)
	detail := strings.Repeat("x", 100<<10)
	const entries = 40 // about 4 MiB
	for i := range uint64(entries) {
		if err := journal.Append(entryOf(i+1, detail)); err != nil {
			t.Fatal(err)
		}
	}
	files, err := os.ReadDir(directory)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range files {
		info, err := f.Info()
		if err != nil {
			t.Fatal(err)
		}
		if limit := int64(journalLimit + len(detail) + 1024); info.Size() > limit {
			t.Errorf("%s has %d bytes, want at most %d", f.Name(), info.Size(), limit)
		}
		names = append(names, f.Name())
	}
	if got, want := fmt.Sprint(names), fmt.Sprintf("[%s %s]", journalFile, journalOldFile); got != want {
		t.Errorf("files %s, want %s", got, want)
	}
	got, err := journal.Read()
	if err != nil {
		t.Fatal(err)
	}
	if len(got) < 10 || got[len(got)-1].Claim != entries {
		t.Fatalf("%d entries are left", len(got))
	}
	for i := 1; i < len(got); i++ {
		if got[i].Claim != got[i-1].Claim+1 {
			t.Errorf("claim %d follows %d", got[i].Claim, got[i-1].Claim)
		}
	}
}

// TestNoteMisbehaviour checks that a refusal by another component is stored in the journal along
// with refused claims, and is reported.
func TestNoteMisbehaviour(t *testing.T) {
	leader, node, commits := chain(t, "web:1")
	event := cluster.Event{
		Type: cluster.EventLeaderMisbehaviour, Deployment: "shop", Service: "web", Replica: "abc",
		Revision: commits[0], Message: "this node accepted no such spec",
	}
	if err := node.NoteMisbehaviour(event); err != nil {
		t.Fatal(err)
	}
	leader.claim(leader.deploy(leader.mallory, "shop", "evil:1"), nil)
	node.catchUp(leader)
	node.reopen()
	entries, err := node.Refused()
	if err != nil || len(entries) != 2 {
		t.Fatalf("journal %+v, %v", entries, err)
	}
	want := JournalEntry{Time: node.now.UTC(), Commit: commits[0], Reason: ReasonAssignment, Detail: event.Message,
		Deployment: "shop", Service: "web", Replica: "abc"}
	if diff := cmp.Diff(want, entries[0]); diff != "" {
		t.Errorf("entry (-want +got):\n%s", diff)
	}
	if len(node.events) != 2 || node.events[0] != event || node.events[1] != entries[1].Event() {
		t.Errorf("events %+v", node.events)
	}
	if last := node.LastRefused(); last == nil || *last != entries[1] {
		t.Errorf("after a restart the last entry is %+v", last)
	}
	if err := os.RemoveAll(node.dir); err != nil {
		t.Fatal(err)
	}
	if err := node.NoteMisbehaviour(event); err == nil || len(node.events) != 3 {
		t.Errorf("without a disk: error %v, %d events; it is to be reported all the same", err, len(node.events))
	}
	if err := node.reportEntry(JournalEntry{Claim: 9, Reason: ReasonClock}); err == nil || len(node.events) != 3 {
		t.Errorf("without a disk: error %v, %d events; nobody could take back what was said of a claim's time", err, len(node.events))
	}
}

// TestJournalReadsWhatEarlierBuildsWrote pins the journal's field names.
func TestJournalReadsWhatEarlierBuildsWrote(t *testing.T) {
	directory := t.TempDir()
	line := `{"time":"2026-11-23T12:00:00Z","claim":2,"commit":"0200000000000000000000000000000000000000","reason":"unsigned","detail":"two"}` + "\n"
	if err := os.WriteFile(filepath.Join(directory, journalFile), []byte(line), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := OpenJournal(directory).Read()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]JournalEntry{entryOf(2, "two")}, got); diff != "" {
		t.Errorf("read (-want +got):\n%s", diff)
	}
}

// TestRaise checks that Raise changes the store's version but not its content, and that the version
// never decreases.
func TestRaise(t *testing.T) {
	directory := t.TempDir()
	store, err := OpenStore(directory)
	if err != nil {
		t.Fatal(err)
	}
	header := func() string {
		data, err := os.ReadFile(filepath.Join(directory, storeFile))
		if err != nil {
			t.Fatal(err)
		}
		return string(data[:len(storeHeader)])
	}
	record := &Record{ClusterID: testCluster, Claim: 7}
	if err := errors.Join(store.Save(record), store.Raise(2)); err != nil || header() != storeFormat+"2 " {
		t.Errorf("raised: %v, %q", err, header())
	}
	again, err := OpenStore(directory)
	if err != nil {
		t.Fatal(err)
	}
	read, err := again.Load()
	if err != nil || read.Claim != 7 {
		t.Fatalf("read %+v, %v", read, err)
	}
	if err := errors.Join(again.Save(read), again.Raise(1)); err != nil || header() != storeFormat+"2 " {
		t.Errorf("saved again: %v, %q", err, header())
	}
}
