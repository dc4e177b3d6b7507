package linemerge

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func merge(base, ours, theirs string) (string, error) {
	budget := Budget(1 << 25)
	merged, err := Merge([]byte(base), []byte(ours), []byte(theirs), &budget)
	return string(merged), err
}

func TestMerge(t *testing.T) {
	const conflict = "!"
	lines := strings.NewReplacer(" ", "\n").Replace
	for name, c := range map[string]struct{ base, ours, theirs, want string }{
		"one line apart":            {"a b c ", "A b c ", "a b C ", "A b C "},
		"insertion and deletion":    {"a b c d ", "x a b c d ", "a b d ", "x a b d "},
		"no final line break":       {"a b c", "A b c", "a b c d", "A b c d"},
		"empty base":                {"", "a ", "b ", conflict},
		"same line":                 {"a b c ", "a B c ", "a X c ", conflict},
		"adjacent lines":            {"a b c ", "A b c ", "a B c ", conflict},
		"same edit":                 {"a b c ", "a B c ", "A B c ", conflict},
		"insertions at one place":   {"a b ", "a x b ", "a y b ", conflict},
		"one of three equal lines":  {"a x x x b ", "A x x x b ", "a x x b ", conflict},
		"the context is duplicated": {"a b c ", "a b c a b c ", "a B c ", conflict},
		"binary":                    {"a \x00 c ", "A \x00 c ", "a \x00 C ", conflict},
	} {
		for _, sides := range [][2]string{{c.ours, c.theirs}, {c.theirs, c.ours}} {
			got, err := merge(lines(c.base), lines(sides[0]), lines(sides[1]))
			if errors.Is(err, ErrConflict) {
				got = conflict
			}
			if got != lines(c.want) {
				t.Errorf("%s: got %q, %v; want %q", name, got, err, lines(c.want))
			}
		}
	}
}

// The cost decides whether a large merge is approved, so it must be the same in every release.
func TestCostIsStable(t *testing.T) {
	budget := Budget(1000)
	if _, err := Merge([]byte("a\nb\nc\nd\n"), []byte("b\na\nc\nd\n"), []byte("a\nb\nc\nD\n"), &budget); err != nil || budget != 895 {
		t.Errorf("budget %d, error %v", budget, err)
	}
}

func TestLargeFiles(t *testing.T) {
	var lines []string
	for i := range 100_000 {
		lines = append(lines, strconv.Itoa(i)+"\n")
	}
	base := strings.Join(lines, "")
	if got, err := merge(base, "first\n"+base, base+"last\n"); err != nil || got != "first\n"+base+"last\n" {
		t.Errorf("two small edits: %v", err)
	}
	slices.Reverse(lines)
	if _, err := merge(base, strings.Join(lines, ""), base+"last\n"); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a reversed file: %v", err)
	}
}

// commonMatches finds the kept lines from their definition, by listing every shortest diff.
func commonMatches(a, b [][]byte) []match {
	var longest [][]match
	var extend func(prefix []match, from match)
	extend = func(prefix []match, from match) {
		if len(longest) == 0 || len(prefix) > len(longest[0]) {
			longest = [][]match{prefix}
		} else if len(prefix) == len(longest[0]) {
			longest = append(longest, prefix)
		}
		for i := from.base; i < len(a); i++ {
			for j := from.edited; j < len(b); j++ {
				if bytes.Equal(a[i], b[j]) {
					extend(append(slices.Clip(prefix), match{i, j}), match{i + 1, j + 1})
				}
			}
		}
	}
	extend(nil, match{})
	return slices.DeleteFunc(slices.Clone(longest[0]), func(m match) bool {
		return slices.ContainsFunc(longest, func(other []match) bool { return !slices.Contains(other, m) })
	})
}

func TestKeptLinesFollowTheDefinition(t *testing.T) {
	dice := rand.New(rand.NewPCG(1, 1))
	text := func() (lines [][]byte) {
		for range dice.IntN(14) {
			lines = append(lines, []byte{byte('a' + dice.IntN(6))})
		}
		return lines
	}
	for range 3000 {
		a, b, budget := text(), text(), Budget(1<<20)
		if got, err := keptLines(a, b, &budget); err != nil || !slices.Equal(got, commonMatches(a, b)) {
			t.Fatalf("%s and %s: got %v, %v; want %v", a, b, got, err, commonMatches(a, b))
		}
	}
}

// editor makes random files that repeat some lines, as YAML does, and edits them.
type editor struct {
	*rand.Rand
	repeats int // the percentage of lines that come from a small set
}

func (e editor) lines(n int) (lines []string) {
	for range n {
		if e.IntN(100) < e.repeats {
			lines = append(lines, []string{"\n", "    restart: always\n", "    ports:\n", "  }\n"}[e.IntN(4)])
		} else {
			lines = append(lines, fmt.Sprintf("%skey: %d\n", strings.Repeat("  ", e.IntN(3)), e.Uint32()))
		}
	}
	return lines
}

func (e editor) edit(lines []string) string {
	for range 1 + e.IntN(3) {
		start := e.IntN(len(lines) + 1)
		end := min(len(lines), start+e.IntN(6))
		added := e.lines(e.IntN(6))
		if from := e.IntN(len(lines) + 1); e.IntN(4) == 0 { // copy a block
			added = lines[from:min(len(lines), from+e.IntN(6))]
		}
		lines = slices.Concat(lines[:start], added, lines[end:])
	}
	return strings.Join(lines, "")
}

// TestAgreesWithGit checks that every successful merge equals the result of git merge-file. JACO_MERGES sets the
// number of merges, and then the seed is random.
func TestAgreesWithGit(t *testing.T) {
	count, seed := 1000, uint64(1)
	if n, err := strconv.Atoi(os.Getenv("JACO_MERGES")); err == nil {
		count, seed = n, rand.Uint64()
	}
	dice, dir, clean := rand.New(rand.NewPCG(seed, 0)), t.TempDir(), 0
	for range count {
		e := editor{dice, dice.IntN(100)}
		lines := e.lines(dice.IntN(80))
		files := map[string]string{"base": strings.Join(lines, "")}
		files["ours"], files["theirs"] = e.edit(lines), e.edit(lines)
		got, err := merge(files["base"], files["ours"], files["theirs"])
		if errors.Is(err, ErrConflict) {
			continue
		}
		clean++
		for name, text := range files {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		git := exec.CommandContext(t.Context(), "git", "merge-file", "--stdout", "ours", "base", "theirs")
		git.Dir = dir
		want, errGit := git.Output()
		if err := errors.Join(err, errGit); err != nil || got != string(want) {
			t.Fatalf("seed %d: %v\n%q\ngot:\n%s\ngit:\n%s", seed, err, files, got, want)
		}
	}
	if t.Logf("seed %d: %d of %d merges are clean", seed, clean, count); clean < count/4 {
		t.Error("too few merges are clean")
	}
}

func FuzzMerge(f *testing.F) {
	f.Add("a\nb\nc\n", "A\nb\nc\n", "a\nb\nC")
	f.Fuzz(func(t *testing.T, base, ours, theirs string) {
		got, err := merge(base, ours, theirs)
		if swapped, errSwapped := merge(base, theirs, ours); swapped != got || (err == nil) != (errSwapped == nil) {
			t.Errorf("got %q, %v; with the sides swapped %q, %v", got, err, swapped, errSwapped)
		}
		if got, err := merge(base, ours, base); err == nil && got != ours {
			t.Errorf("the merge of one edited version is %q", got)
		}
	})
}
