package logfiles

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/engine"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// newDirectory returns a Directory whose clock reads *now and whose disk is never full.
func newDirectory(path string, now *time.Time, change func(*Config)) *Directory {
	cfg := DefaultConfig()
	cfg.Clock, cfg.Full = func() time.Time { return *now }, func(string) (bool, error) { return false, nil }
	if change != nil {
		change(&cfg)
	}
	return New(path, cfg)
}

func give(lines ...engine.LogLine) func(func(engine.LogLine) error) error {
	return func(line func(engine.LogLine) error) error {
		for _, l := range lines {
			if err := line(l); err != nil {
				return err
			}
		}
		return nil
	}
}

func (d *Directory) lines(t testing.TB, container string) ([]engine.LogLine, error) {
	t.Helper()
	var got []engine.LogLine
	err := d.Read(t.Context(), container, time.Time{}, func(l engine.LogLine) error {
		got = append(got, l)
		return nil
	})
	return got, err
}

func log(container string) agent.SavedLog {
	return agent.SavedLog{Container: container, Deployment: "shop", Service: "web", Slot: 2, Replica: "r" + container}
}

// TestRoundTrip checks that a new Directory reads back exactly what was written.
func TestRoundTrip(t *testing.T) {
	root := t.TempDir()
	number := 0
	rapid.Check(t, func(rt *rapid.T) {
		number++
		path := filepath.Join(root, fmt.Sprint(number))
		now := noon
		var want []engine.LogLine
		for i, text := range rapid.SliceOf(rapid.SliceOf(rapid.Byte())).Draw(rt, "lines") {
			line := strings.ReplaceAll(string(text), "\n", "")
			want = append(want, engine.LogLine{Time: noon.Add(time.Duration(i)), Stderr: i%3 == 0, Text: line})
		}
		if err := newDirectory(path, &now, nil).Save(log("a"), give(want...)); err != nil {
			rt.Fatal(err)
		}
		d := newDirectory(path, &now, nil)
		saved, err := d.Saved("shop")
		if err != nil || len(saved) != min(len(want), 1) {
			rt.Fatalf("saved %+v, %v", saved, err)
		}
		if len(want) == 0 {
			return
		}
		about := log("a")
		about.First, about.Last = want[0].Time, want[len(want)-1].Time
		if diff := cmp.Diff(about, saved[0]); diff != "" {
			rt.Fatalf("about the log (-want +got):\n%s", diff)
		}
		got, err := d.lines(t, "a")
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			rt.Fatalf("%v (-want +got):\n%s", err, diff)
		}
	})
}

// TestBounds checks the three limits: a log keeps its newest lines, the directory keeps the newest
// logs, and old logs expire.
func TestBounds(t *testing.T) {
	now := noon
	path := t.TempDir()
	d := newDirectory(path, &now, func(c *Config) { c.Container, c.Total = 200<<10, 1<<20 })
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 12 {
		var lines []engine.LogLine
		for n := range 3000 {
			text := make([]byte, 200)
			for j := range text {
				text[j] = byte('0' + random.IntN(64))
			}
			lines = append(lines, engine.LogLine{Time: now.Add(time.Duration(n)), Text: fmt.Sprint(n, " ", string(text))})
		}
		if err := d.Save(log(fmt.Sprint("c", i)), give(lines...)); err != nil {
			t.Fatal(err)
		}
		got, err := d.lines(t, fmt.Sprint("c", i))
		if err != nil || len(got) < 300 || len(got) > 1500 || !strings.HasPrefix(got[len(got)-1].Text, "2999 ") {
			t.Fatalf("of one log %d lines are left, the last %.10q: %v", len(got), got[len(got)-1].Text, err)
		}
		now = now.Add(time.Minute)
	}
	var total int64
	files, _ := os.ReadDir(path)
	for _, file := range files {
		info, err := file.Info()
		if err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s has mode %v: %v", file.Name(), info.Mode(), err)
		}
		total += info.Size()
	}
	saved, err := d.Saved("shop")
	if err != nil || total > 1<<20 || len(saved) < 4 || len(saved) != len(files) || saved[len(saved)-1].Container != "c11" {
		t.Errorf("%d logs in %d files with %d bytes: %v", len(saved), len(files), total, err)
	}
	if other, err := d.Saved("other"); len(other) > 0 || err != nil {
		t.Errorf("of another deployment: %v, %v", other, err)
	}
	now = now.Add(24 * time.Hour)
	if err := d.Prune(); err != nil {
		t.Error(err)
	}
	if files, _ := os.ReadDir(path); len(files) > 0 {
		t.Errorf("after a day there are %v", files)
	}
}

// TestNotSaved checks that no file is left after a read error, on a full disk, or with a limit of
// 0.
func TestNotSaved(t *testing.T) {
	now, broken := noon, errors.New("broken")
	line := engine.LogLine{Time: noon, Text: "x"}
	for name, test := range map[string]struct {
		change func(*Config)
		read   func(func(engine.LogLine) error) error
		want   error
	}{
		"breaks off": {read: func(line func(engine.LogLine) error) error {
			return errors.Join(line(engine.LogLine{Text: "half"}), broken)
		}, want: broken},
		"full disk": {change: func(c *Config) { c.Full = func(string) (bool, error) { return true, nil } }, read: give(line)},
		"no time":   {change: func(c *Config) { c.Age = 0 }, read: give(line)},
		"no room":   {change: func(c *Config) { c.Total = 0 }, read: give(line)},
		"no lines":  {read: give()},
	} {
		d := newDirectory(t.TempDir(), &now, test.change)
		if err := d.Save(log("a"), test.read); !errors.Is(err, test.want) {
			t.Errorf("%s: %v", name, err)
		}
		if files, _ := os.ReadDir(d.path); len(files) > 0 {
			t.Errorf("%s: there is %v", name, files)
		}
		if _, err := d.lines(t, "a"); !errors.Is(err, engine.ErrNotFound) {
			t.Errorf("%s: reading says %v", name, err)
		}
	}
	if err := newDirectory(t.TempDir(), &now, nil).Save(log("../a"), give(line)); err == nil {
		t.Error("a log was saved elsewhere")
	}
}

// TestLeftovers checks that a partial file from a killed process is removed, that a file without a
// valid header is removed when it expires, and that other logs stay readable.
func TestLeftovers(t *testing.T) {
	now, path := time.Now(), t.TempDir()
	if err := newDirectory(path, &now, nil).Save(log("a"), give(engine.LogLine{Time: now, Text: "kept"})); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"b.log.gz.123", "c.log.gz"} {
		if err := os.WriteFile(filepath.Join(path, name), []byte("half"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	d := newDirectory(path, &now, nil)
	if err := d.Prune(); err != nil {
		t.Error(err)
	}
	if saved, err := d.Saved("shop"); err != nil || len(saved) != 1 {
		t.Errorf("%v, %v", saved, err)
	}
	if files, _ := os.ReadDir(path); len(files) != 2 {
		t.Errorf("there are %v", files)
	}
	now = now.Add(25 * time.Hour)
	if err := d.Prune(); err != nil {
		t.Error(err)
	}
	if files, _ := os.ReadDir(path); len(files) != 0 {
		t.Errorf("later there are %v", files)
	}
}

// FuzzRead checks that reading any file terminates, and returns only data from that file.
func FuzzRead(f *testing.F) {
	p := newPacker(1 << 20)
	for i := range 3 {
		_ = p.add(engine.LogLine{Time: noon.Add(time.Duration(i)), Text: "line"})
	}
	about := log("a")
	data, err := p.pack(&about)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	f.Add(data[:len(data)-5])
	f.Add([]byte("no gzip"))
	f.Add([]byte{})
	now := noon
	f.Fuzz(func(t *testing.T, data []byte) {
		d := newDirectory(t.TempDir(), &now, nil)
		if err := os.WriteFile(d.file("a"), data, 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := d.lines(t, "a")
		if err != nil && !errors.Is(err, ErrDamaged) {
			t.Errorf("%v", err)
		}
		for _, l := range got {
			if strings.Contains(l.Text, "\n") {
				t.Errorf("a line is %q", l.Text)
			}
		}
		if _, err := d.Saved("shop"); err != nil {
			t.Error(err)
		}
	})
}

func BenchmarkSave(b *testing.B) {
	now := noon
	d := newDirectory(b.TempDir(), &now, nil)
	line := engine.LogLine{Time: noon, Text: `10.0.0.7 - - "GET /items/123?x=1 HTTP/1.1" 200 5123 "Mozilla/5.0 (X11; Linux x86_64)" 0.012`}
	b.SetBytes(int64(len(line.Text)) * 100_000)
	for b.Loop() {
		err := d.Save(log("a"), func(each func(engine.LogLine) error) error {
			for i := range 100_000 {
				line.Time = noon.Add(time.Duration(i) * 1234567)
				if err := each(line); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			b.Fatal(err)
		}
	}
}

func TestLongLine(t *testing.T) {
	now := noon
	d := newDirectory(t.TempDir(), &now, nil)
	want := []engine.LogLine{{Time: noon, Text: strings.Repeat("long \xff", 1<<18) + "\r"}, {Time: noon, Text: "next"}}
	if err := d.Save(log("a"), give(want...)); err != nil {
		t.Fatal(err)
	}
	if got, err := d.lines(t, "a"); err != nil || !cmp.Equal(got, want) {
		t.Errorf("the %d lines that were read differ from the saved lines; error %v", len(got), err)
	}
}
