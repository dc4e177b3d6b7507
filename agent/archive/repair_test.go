package archive

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/maintenance"
)

// damageContent overwrites one stored byte of every content with the given prefix: "" for file
// data, "k" for directory listings, "x" for the chunk lists of large files, "m" for manifests.
func damageContent(t *testing.T, place Place, prefix content.IDPrefix) {
	t.Helper()
	damaged := 0
	direct(t, place, func(ctx context.Context, _ *worker, writer repo.DirectRepositoryWriter) error {
		return writer.ContentReader().IterateContents(ctx, content.IterateOptions{}, func(c content.Info) error {
			if c.ContentID.Prefix() != prefix {
				return nil
			}
			pack := string(c.PackBlobID)
			path := filepath.Join(place.Path, pack[:3], pack[3:6], pack[6:]+".f")
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			data[c.PackOffset+c.PackedLength/2] ^= 1
			damaged++
			return os.WriteFile(path, data, 0o600)
		})
	})
	if damaged == 0 {
		t.Fatalf("the repository has no content with prefix %q", prefix)
	}
}

// TestRepair damages a repository. The next backup must restore, and maintenance must work again.
func TestRepair(t *testing.T) {
	t.Parallel()
	flip := func(prefixes ...content.IDPrefix) func(*testing.T, Place) {
		return func(t *testing.T, place Place) {
			for _, prefix := range prefixes {
				damageContent(t, place, prefix)
			}
		}
	}
	for name, test := range map[string]struct {
		stream bool
		damage func(*testing.T, Place)
	}{
		"pack emptied":            {false, func(t *testing.T, place Place) { must(t, os.Truncate(packFiles(t, place)[0], 0)) }},
		"pack of a stream gone":   {true, func(t *testing.T, place Place) { must(t, os.Remove(packFiles(t, place)[0])) }},
		"file data changed":       {false, flip("")},
		"listings and data":       {false, flip("k", "")},
		"chunk list of a stream":  {true, flip("x")},
		"manifests and file data": {false, flip("", "m")},
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && name != "listings and data" && name != "pack of a stream gone" {
				t.Skip("on purpose: -short repairs one backup of files and one of a stream")
			}
			t.Parallel()
			client, place, data := newClient(t), newPlace(t), newSample(t)
			// The second backup cannot heal this file, so the first backup stays damaged.
			gone := filepath.Join(data.root, "gone")
			must(t, os.WriteFile(gone, []byte("only in the first backup"), 0o600))
			first, err := data.save(t, client, place, test.stream)
			must(t, err)
			must(t, os.Remove(gone))
			test.damage(t, place)
			if err := data.restore(t, newClient(t), place, first); !errors.Is(err, ErrDamaged) {
				t.Fatalf("restore of the damaged backup: error %v, want ErrDamaged", err)
			}

			in := Input{Directory: data.root, Repair: true}
			if test.stream {
				in.Stream = bytes.NewReader(data.dump)
			}
			second, err := client.Save(t.Context(), place, volume, in)
			must(t, err)
			must(t, data.restore(t, newClient(t), place, second))

			direct(t, place, func(ctx context.Context, w *worker, writer repo.DirectRepositoryWriter) error {
				return errors.Join(
					w.maintainWith(ctx, writer, true, maintenance.SafetyNone),
					w.collect(ctx, writer, maintenance.SafetyNone, time.Now().Add(time.Minute)),
				)
			})
			must(t, data.restore(t, newClient(t), place, second))
		})
	}
}

// TestSaveRepairsManifests damages the list of snapshots. No save could succeed then, so no failed
// verification would ever request the repair.
func TestSaveRepairsManifests(t *testing.T) {
	t.Parallel()
	place, data := newPlace(t), newSample(t)
	_, err := data.save(t, newClient(t), place, false)
	must(t, err)
	damageContent(t, place, "m")
	saved, err := data.save(t, newClient(t), place, false)
	must(t, err)
	must(t, data.restore(t, newClient(t), place, saved))
}
