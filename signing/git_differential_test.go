package signing

import (
	"bytes"
	"compress/zlib"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing/gitobject"
)

// The input of both fuzz targets is a random seed, from which they generate a batch of objects.
// Batching amortizes the cost of setting up and starting git.
const (
	objectsPerRun    = 150
	signaturesPerRun = 12
)

// FuzzGitObjects compares our strict decoders with git fsck --strict over
// mutated objects. Every difference is in gitDifferences.
func FuzzGitObjects(f *testing.F) {
	oracle := newGitOracle(f)
	if oracle.skip != "" {
		f.Skip(oracle.skip)
	}
	seeds := differentialSeeds(f)
	f.Fuzz(func(t *testing.T, seed uint64) {
		m := mutator{rand.New(rand.NewPCG(seed, 1))}
		objects := make(map[Hash]Object)
		for range objectsPerRun {
			o := m.mutate(seeds[m.IntN(len(seeds))])
			objects[plainHash(t, o)] = o
		}
		complaints := oracle.fsck(t, objects)
		for id, o := range objects {
			about := complaints[id]
			if slices.Contains(about, unreadable) {
				// Git infers the type of a missing object from the first reference to it, so one
				// object can make another unreadable. Check this object in isolation.
				about = oracle.fsck(t, map[Hash]Object{id: o})[id]
			}
			compareWithFsck(t, o, about)
		}
	})
}

// FuzzGitSignatures compares Keyring.Verify with git verify-commit on mutated signed commits. Git
// must accept everything that this package accepts, and every other difference must be listed.
func FuzzGitSignatures(f *testing.F) {
	oracle := newGitOracle(f)
	if oracle.skip != "" {
		f.Skip(oracle.skip)
	}
	ring := fixtureKeyring(f)
	var seeds []Object
	for _, tt := range fixtureTable() {
		if tt.git == gitAccepts && tt.want == nil {
			seeds = append(seeds, Object{Type: CommitObject, Data: readFixture(f, "commits/"+tt.name)})
		}
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		m := mutator{rand.New(rand.NewPCG(seed, 2))}
		objects := make(map[Hash]Object)
		for range signaturesPerRun {
			o := seeds[m.IntN(len(seeds))]
			if m.IntN(8) > 0 { // leave some commits valid
				o = m.mutateSigned(o)
			}
			objects[plainHash(t, o)] = o
		}
		good := oracle.verifyAll(t, objects)
		for id, o := range objects {
			err := verifyRaw(ring, o.Data)
			switch {
			case err == nil && !good[id]:
				t.Errorf("we take and git verify-commit refuses\n%s", o.Data)
			case err != nil && good[id] && !explainedSignature(err):
				t.Errorf("git verify-commit takes, and we refuse (%v)\n%s", err, o.Data)
			}
		}
	})
}

// verifyRaw decodes a commit and verifies its signature.
func verifyRaw(ring *Keyring, data []byte) error {
	c, err := gitobject.DecodeCommit(data)
	if err != nil {
		return err
	}
	_, err = ring.Verify(c.Payload, c.Signature, fixtureNow)
	return err
}

// decodeStrictly runs the decoder for the object's type.
func decodeStrictly(o Object) error {
	var err error
	switch o.Type {
	case CommitObject:
		_, err = gitobject.DecodeCommit(o.Data)
	case TagObject:
		_, err = DecodeTag(o.Data)
	case TreeObject:
		_, err = DecodeTree(o.Data)
	default:
		err = fmt.Errorf("no decoder for a %s", o.Type)
	}
	return err
}

// compareWithFsck fails the test if the results differ in a way that gitDifferences does not list.
func compareWithFsck(t *testing.T, o Object, complaints []string) {
	t.Helper()
	err := decodeStrictly(o)
	switch {
	case err != nil && !errors.Is(err, ErrMalformed):
		t.Errorf("error %v does not wrap ErrMalformed", err)
	case err != nil && len(complaints) == 0 && !explained("", err):
		t.Errorf("git fsck takes, and we refuse (%v), the %s\n%q", err, o.Type, o.Data)
	case err == nil:
		for _, complaint := range complaints {
			if !explained(complaint, nil) {
				t.Errorf("we take, and git fsck says %s of, the %s\n%q", complaint, o.Type, o.Data)
			}
		}
	}
}

// explained reports whether gitDifferences lists the decoder's error or, if err is nil, git's
// complaint.
func explained(complaint string, err error) bool {
	return slices.ContainsFunc(gitDifferences, func(d gitDifference) bool {
		if err != nil {
			return d.ours != nil && d.ours.MatchString(err.Error())
		}
		return d.ours == nil && d.git == complaint
	})
}

// explainedSignature reports whether err is a known reason for rejecting a signature that git
// accepts.
func explainedSignature(err error) bool {
	for _, d := range signatureDifferences {
		if d.ours.MatchString(err.Error()) {
			return true
		}
	}
	return explained("", err) || slices.ContainsFunc(fixtureTable(), func(f fixture) bool {
		return f.git != gitRefuses && f.want != nil && f.text != "" && strings.Contains(err.Error(), f.text)
	})
}

// TestGitDifferences runs the example of each known difference, so that outdated entries are
// detected.
func TestGitDifferences(t *testing.T) {
	oracle := newGitOracle(t)
	if oracle.skip != "" {
		t.Skip(oracle.skip)
	}
	for _, d := range gitDifferences {
		id := plainHash(t, d.example)
		err, complaints := decodeStrictly(d.example), oracle.fsck(t, map[Hash]Object{id: d.example})[id]
		switch {
		case d.why == "":
			t.Errorf("%q: no reason", d.example.Data)
		case d.ours != nil && (err == nil || !d.ours.MatchString(err.Error()) || len(complaints) > 0):
			t.Errorf("%q: we say %v and git %v, want ours to match %q and none of git's", d.example.Data, err, complaints, d.ours)
		case d.ours == nil && (err != nil || !slices.Equal(complaints, []string{d.git})):
			t.Errorf("%q: we say %v and git %v, want git's %s alone", d.example.Data, err, complaints, d.git)
		}
	}
}

// TestSignatureDifferences is like TestGitDifferences, for signatures.
func TestSignatureDifferences(t *testing.T) {
	oracle, ring := newGitOracle(t), fixtureKeyring(t)
	for _, d := range signatureDifferences {
		data := []byte(strings.Replace(string(readFixture(t, "commits/"+d.fixture)), d.old, d.new, 1))
		err := verifyRaw(ring, data)
		if err == nil || !d.ours.MatchString(err.Error()) || d.why == "" {
			t.Errorf("%s: we say %v, want %q", d.fixture, err, d.ours)
		}
		if verdict, out := oracle.verify(t, data); verdict != gitAccepts {
			t.Errorf("%s: git refuses it:\n%s", d.fixture, out)
		}
	}
}

// differentialSeeds are the commits, tags and trees of the fixtures.
func differentialSeeds(t testing.TB) []Object {
	t.Helper()
	var seeds []Object
	for _, name := range fixtureNames(t, "commits") {
		seeds = append(seeds, Object{Type: CommitObject, Data: readFixture(t, "commits/"+name)})
	}
	for _, name := range fixtureNames(t, "tags") {
		o := Object{Type: TagObject, Data: readFixture(t, "tags/"+name)}
		seeds = append(seeds, o, o, o, o) // give the few tags more weight
	}
	for _, name := range fixtureNames(t, "objects") {
		if strings.HasSuffix(name, ".tree") {
			seeds = append(seeds, Object{Type: TreeObject, Data: readFixture(t, "objects/"+name)})
		}
	}
	return seeds
}

// plainHash returns the id of an object, and fails the test on an error.
func plainHash(t testing.TB, o Object) Hash {
	t.Helper()
	id, err := HashObject(o)
	if err != nil {
		t.Fatal(err) // random mutations cannot produce a collision attack
	}
	return id
}

// writeLoose writes loose objects to a git object directory, without validating them.
func writeLoose(t testing.TB, dir string, objects map[Hash]Object) {
	t.Helper()
	for id, o := range objects {
		var packed bytes.Buffer
		w, err := zlib.NewWriterLevel(&packed, zlib.BestSpeed)
		if err == nil {
			_, err = fmt.Fprintf(w, "%s %d\x00%s", o.Type, len(o.Data), o.Data)
		}
		if err = errors.Join(err, w.Close()); err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, id.String()[:2], id.String()[2:])
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, packed.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// envWithObjects returns an environment in which git sees only these objects.
func (g *gitOracle) envWithObjects(t testing.TB, objects map[Hash]Object) []string {
	t.Helper()
	dir := t.TempDir()
	writeLoose(t, dir, objects)
	return append(slices.Clone(g.env), "GIT_OBJECT_DIRECTORY="+dir)
}

// gitOutput runs git on the objects and returns its output. It ignores the exit status.
func (g *gitOracle) gitOutput(t testing.TB, objects map[Hash]Object, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "git", args...)
	cmd.Env = g.envWithObjects(t, objects)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return string(out)
}

// unreadable is the complaint that is recorded for an object that git fsck cannot parse.
const unreadable = "unreadable"

var (
	fsckComplaint  = regexp.MustCompile(`^(?:error|warning) in \w+ ([0-9a-f]{40}): (\w+): `)
	fsckUnreadable = regexp.MustCompile(`^error: ([0-9a-f]{40}): object (?:could not be parsed|corrupt)`)
)

// fsck returns the ids of git fsck's messages for each object. It ignores references to missing
// objects.
func (g *gitOracle) fsck(t testing.TB, objects map[Hash]Object) map[Hash][]string {
	t.Helper()
	complaints := make(map[Hash][]string)
	for line := range strings.Lines(g.gitOutput(t, objects, "fsck", "--strict", "--no-dangling", "--no-progress")) {
		name, found := unreadable, fsckUnreadable.FindStringSubmatch(line)
		if found == nil {
			if found = fsckComplaint.FindStringSubmatch(line); found == nil {
				continue
			}
			name = found[2]
		}
		id, err := ParseHash(found[1])
		if err != nil {
			t.Fatal(err)
		}
		complaints[id] = append(complaints[id], name)
	}
	return complaints
}

// verifyAll runs git verify-commit separately for each commit, because a single run does not report
// which commit failed.
func (g *gitOracle) verifyAll(t testing.TB, objects map[Hash]Object) map[Hash]bool {
	t.Helper()
	good := make(map[Hash]bool)
	for id := range objects {
		good[id] = false
	}
	env := g.envWithObjects(t, objects)
	for id := range objects {
		cmd := exec.CommandContext(t.Context(), "git", "verify-commit", id.String())
		cmd.Env = env
		err := cmd.Run()
		var exit *exec.ExitError
		if err != nil && !errors.As(err, &exit) {
			t.Fatal(err)
		}
		good[id] = err == nil
	}
	return good
}

// mutator applies random changes to objects.
type mutator struct{ *rand.Rand }

// tokens are the strings that mutations insert.
var tokens = []string{
	"\n", " ", "\x00", "0", "<", ">", "-", "+0000", "\n\n", "\t", "é",
	"tree 4b825dc642cb6eb9a060e54bf8d69288fbee4904\n", "parent 1111111111111111111111111111111111111111\n",
	"parent 0000000000000000000000000000000000000000\n", "author A <a@b> 1 +0000\n", "committer A <a@b> 1 +0000\n",
	"encoding ISO-8859-1\n", "mergetag object\n", "gpgsig x\n", "gpgsig-sha256 x\n", "x-note y\n", "tag x\n", "type commit\n",
	"tagger A <a@b> 1 +0000\n", "-----BEGIN SSH SIGNATURE-----\n", "-----END SSH SIGNATURE-----\n", "-----BEGIN PGP SIGNATURE-----\n",
	"100644 a\x00aaaaaaaaaaaaaaaaaaaa", "40000 .git\x00aaaaaaaaaaaaaaaaaaaa", "120000 .gitmodules\x00aaaaaaaaaaaaaaaaaaaa",
	"100664 b\x00aaaaaaaaaaaaaaaaaaaa", "160000 c\x00aaaaaaaaaaaaaaaaaaaa", "040000 d\x00aaaaaaaaaaaaaaaaaaaa", "..", "/",
}

// mutate returns the object with one to three changes.
func (m mutator) mutate(o Object) Object {
	data := bytes.Clone(o.Data)
	for range 1 + m.IntN(3) {
		data = m.change(data)
	}
	return Object{Type: o.Type, Data: data}
}

// mutateSigned is like mutate, but usually changes the signature or the bytes next to it.
func (m mutator) mutateSigned(o Object) Object {
	start := bytes.Index(o.Data, []byte("gpgsig "))
	end := start + bytes.Index(o.Data[max(start, 0):], []byte("-----END")) + 30
	if start < 0 || m.IntN(4) == 0 {
		return m.mutate(o)
	}
	end = min(end, len(o.Data))
	inside := m.change(bytes.Clone(o.Data[start:end]))
	return Object{Type: o.Type, Data: slices.Concat(o.Data[:start], inside, o.Data[end:])}
}

// change applies one random change.
func (m mutator) change(data []byte) []byte {
	if len(data) == 0 {
		return []byte(tokens[m.IntN(len(tokens))])
	}
	at := m.IntN(len(data))
	switch m.IntN(8) {
	case 0: // flip a bit
		data[at] ^= byte(1 << m.IntN(8))
	case 1: // delete a byte
		return slices.Delete(data, at, at+1)
	case 2: // truncate
		return data[:at]
	case 3, 4: // insert a token, at the start of a line or anywhere
		if m.IntN(2) == 0 {
			at = bytes.LastIndexByte(data[:at], '\n') + 1
		}
		return slices.Insert(data, at, []byte(tokens[m.IntN(len(tokens))])...)
	case 5: // duplicate a byte
		return slices.Insert(data, at, data[at])
	default: // duplicate, delete or swap lines
		lines := bytes.SplitAfter(data, []byte("\n"))
		i, j := m.IntN(len(lines)), m.IntN(len(lines))
		switch m.IntN(3) {
		case 0:
			lines = slices.Insert(lines, j, lines[i])
		case 1:
			lines = slices.Delete(lines, i, i+1)
		default:
			lines[i], lines[j] = lines[j], lines[i]
		}
		return bytes.Join(lines, nil)
	}
	return data
}
