package bridge

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// fakeZones is an in-memory firewalld.
type fakeZones struct {
	zoned map[string]string
	err   error
}

func (f *fakeZones) list(context.Context) (map[string]string, error) {
	return maps.Clone(f.zoned), f.err
}

func (f *fakeZones) add(_ context.Context, zone, name string) error {
	f.zoned[name] = zone
	return f.err
}

func (f *fakeZones) remove(_ context.Context, zone, name string) error {
	if f.zoned[name] != zone {
		return errors.New("not in that zone")
	}
	delete(f.zoned, name)
	return f.err
}

func (*fakeZones) watch(context.Context, func()) error { return errNoZones }

// TestTrust checks that JACO's interfaces are added to the trusted zone unless they already have a
// zone. An interface that loses its zone is restored and reported, and removeRules undoes all
// additions.
func TestTrust(t *testing.T) {
	f := &fakeZones{zoned: map[string]string{"eth0": "public", "jb2": "docker"}}
	b := &Bridges{mesh: "jaco0", tables: &fakeTables{}, zones: f, programs: func() []string { return nil }, logger: slog.New(slog.DiscardHandler)}
	pass := func() []string {
		t.Helper()
		p := newPass(b)
		p.config.Networks = []Network{{Bridge: "jb1"}, {Bridge: "jb2"}}
		if err := p.openHostFirewall(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.last = p.next
		return p.result.Repaired
	}
	if repaired := pass(); len(repaired) > 0 {
		t.Errorf("the first pass reported repairs: %q", repaired)
	}
	want := map[string]string{"eth0": "public", "jb2": "docker", "jb1": "trusted", "jaco0": "trusted"}
	if diff := cmp.Diff(want, f.zoned); diff != "" {
		t.Errorf("zones (-want +got):\n%s", diff)
	}
	delete(f.zoned, "jaco0")
	if repaired := pass(); !slices.Equal(repaired, []string{"interface jaco0 was not in any firewalld zone"}) {
		t.Errorf("repaired %q", repaired)
	}
	if err := b.removeRules(t.Context(), "c0ffee"); err != nil {
		t.Error(err)
	}
	if diff := cmp.Diff(map[string]string{"eth0": "public", "jb2": "docker"}, f.zoned); diff != "" {
		t.Errorf("left behind (-want +got):\n%s", diff)
	}
	f.err = errors.New("no answer")
	if err := newPass(b).openHostFirewall(t.Context()); !errors.Is(err, f.err) {
		t.Errorf("got %v, want firewalld's error", err)
	}
}
