package archive

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kopia/kopia/fs"
	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/manifest"
	"github.com/kopia/kopia/snapshot"
)

const day = 24

// aged are snapshots a, b, c and so on, that were begun so many hours before now.
func aged(now time.Time, hours ...int) []*snapshot.Manifest {
	var all []*snapshot.Manifest
	for i, h := range hours {
		at := fs.UTCTimestampFromTime(now.Add(-time.Duration(h)*time.Hour - time.Duration(i)*time.Second))
		all = append(all, &snapshot.Manifest{ID: manifest.ID(rune('a' + i)), Source: origin(volume), StartTime: at})
	}
	return all
}

func TestKeep(t *testing.T) {
	now := time.Date(2026, 12, 20, 23, 50, 0, 0, time.UTC)
	steady := aged(now, 0, 0, 1, 2, 3, day, day+1, 2*day, 7*day, 14*day, 31*day, 62*day, 365*day, 730*day)
	paused := aged(now, 0, 300*day, 301*day, 302*day)
	early := aged(now, -400*day, 0, day, 2*day, 3*day)
	for _, test := range []struct {
		name string
		all  []*snapshot.Manifest
		keep Keep
		want string
	}{
		{"no rule", steady, Keep{}, "abcdefghijklmn"},
		{"last", steady, Keep{Last: 3}, "abc"},
		{"more than there are", steady, Keep{Last: 100}, "abcdefghijklmn"},
		{"hours", steady, Keep{Hourly: 4}, "acde"},
		{"days", steady, Keep{Daily: 3}, "afh"},
		{"weeks", steady, Keep{Weekly: 3}, "aij"},
		{"months", steady, Keep{Monthly: 3}, "akl"},
		{"years", steady, Keep{Yearly: 2}, "am"},
		{"several rules", steady, Keep{Last: 1, Daily: 2, Monthly: 2}, "afk"},
		{"a negative number", steady, Keep{Last: -1, Daily: 1}, "a"},
		{"only a negative number", paused, Keep{Last: -1}, "abcd"},
		{"days without one do not count", paused, Keep{Daily: 3}, "abc"},
		{"one from the future is not the last", early, Keep{Last: 1}, "ab"},
		{"one from the future takes no day", early, Keep{Daily: 3}, "abcd"},
		{"this clock is behind all others", aged(now, -2*day, -day, 0, 1), Keep{Last: 1}, "abc"},
	} {
		var kept strings.Builder
		expired := test.keep.expired(test.all, now)
		for _, m := range test.all {
			if !slices.Contains(expired, m.ID) {
				kept.WriteString(string(m.ID))
			}
		}
		if kept.String() != test.want {
			t.Errorf("%s: %+v keeps %s, want %s", test.name, test.keep, kept.String(), test.want)
		}
	}
	// One source's snapshots do not make another's expire.
	other := *steady[5]
	other.ID, other.Source.Path = "other", "other"
	if expired := (Keep{Last: 1}).expired(append(steady, &other), now); slices.Contains(expired, other.ID) || len(expired) != len(steady)-1 {
		t.Errorf("expired %v", expired)
	}
}

// A node's clock was a year ahead for one backup. Those after it must stay.
func TestForgetAfterWrongClock(t *testing.T) {
	client, place, root := newClient(t), newPlace(t), t.TempDir()
	write(t, rand.New(rand.NewPCG(1, 2)), filepath.Join(root, "data"), 100)
	_, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)
	direct(t, place, func(ctx context.Context, w *worker, writer repo.DirectRepositoryWriter) error {
		found, err := w.manifests(ctx, writer)
		must(t, err)
		found[0].StartTime = found[0].StartTime.Add(365 * day * time.Hour)
		return snapshot.UpdateSnapshot(ctx, writer, found[0])
	})
	saved, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)

	_, err = client.Forget(t.Context(), place, volume, Keep{Daily: 7, Weekly: 4, Monthly: 6})
	must(t, err)

	left, err := client.Snapshots(t.Context(), place, volume)
	must(t, err)
	if len(left) != 2 || left[0].ID != saved.ID {
		t.Errorf("left are %+v, want %s and the one from the future", left, saved.ID)
	}
}
