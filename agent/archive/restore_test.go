package archive

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"
)

// TestRestoreRefusesMalformedSnapshots restores snapshots that Save never writes. Each restore must
// report damage and write nothing outside its destination.
func TestRestoreRefusesMalformedSnapshots(t *testing.T) {
	t.Parallel()
	client, place, parent := newClient(t), newPlace(t), t.TempDir()
	_, err := client.SaveFiles(t.Context(), place, volume, t.TempDir())
	must(t, err)
	ids := map[string]string{}
	direct(t, place, func(ctx context.Context, _ *worker, writer repo.DirectRepositoryWriter) error {
		entry := func(name string, kind snapshot.EntryType, data string) *snapshot.DirEntry {
			w := writer.NewObjectWriter(ctx, object.WriterOptions{})
			defer w.Close()
			_, err := io.WriteString(w, data)
			must(t, err)
			id, err := w.Result()
			must(t, err)
			return &snapshot.DirEntry{
				Name: name, Type: kind, Permissions: 0o700, FileSize: int64(len(data)), ObjectID: id, UserID: uint32(os.Getuid()), GroupID: uint32(os.Getgid()),
			}
		}
		encode := func(entries ...*snapshot.DirEntry) string {
			data, err := json.Marshal(snapshot.DirManifest{StreamType: "kopia:directory", Entries: entries})
			must(t, err)
			return string(data)
		}
		file := func(name string) *snapshot.DirEntry { return entry(name, snapshot.EntryTypeFile, "data") }
		sized := func(name string, size int64) *snapshot.DirEntry {
			e := file(name)
			e.FileSize = size
			return e
		}
		folder := func(name string) *snapshot.DirEntry {
			return entry(name, snapshot.EntryTypeDirectory, encode(file("inside")))
		}
		whole := encode(file("a"))
		for name, listing := range map[string]string{
			"valid":                 whole,
			"parent":                encode(file("../outside")),
			"dot dot":               encode(folder("..")),
			"dot":                   encode(folder(".")),
			"empty name":            encode(folder("")),
			"slash":                 encode(folder("a"), file("a/b")),
			"encoded slash":         encode(file(".." + string(rune(firstEscapeRune+'/')) + "outside")),
			"NUL":                   encode(file("a\x00b")),
			"file twice":            encode(file("a"), file("a")),
			"link, then directory":  encode(entry("a", snapshot.EntryTypeSymlink, parent), folder("a")),
			"link, then file":       encode(entry("a", snapshot.EntryTypeSymlink, filepath.Join(parent, "outside")), file("a")),
			"file too short":        encode(sized("a", 5)),
			"file too long":         encode(sized("a", 3)),
			"stream too short":      encode(sized(streamTag, 5)),
			"empty listing":         "",
			"listing without end":   whole[:len(whole)-len(`],"summary":null}`)],
			"listing of other data": `{"a":1}`,
		} {
			m := &snapshot.Manifest{Source: sourceInfo(volume), RootEntry: entry("/", snapshot.EntryTypeDirectory, listing)}
			if name == "stream too short" {
				m.Tags = map[string]string{streamTag: "yes"}
			}
			id, err := snapshot.SaveSnapshot(ctx, writer, m)
			must(t, err)
			ids[name] = string(id)
		}
		return nil
	})
	for name, id := range ids {
		to := filepath.Join(parent, "volume")
		must(t, os.Mkdir(to, 0o700))
		var err error
		want := ErrDamaged
		switch name {
		case "stream too short":
			err = client.RestoreStream(t.Context(), place, id, io.Discard)
		case "valid":
			want = nil
			fallthrough
		default:
			err = client.RestoreFiles(t.Context(), place, id, to)
		}
		if !errors.Is(err, want) {
			t.Errorf("%s: error %v, want %v", name, err, want)
		}
		must(t, os.RemoveAll(to))
		outside, err := os.ReadDir(parent)
		must(t, err)
		for _, entry := range outside {
			t.Errorf("%s: wrote %s outside the destination", name, entry.Name())
			must(t, os.RemoveAll(filepath.Join(parent, entry.Name())))
		}
	}
}
