package everyday

import (
	"bytes"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// objects holds the git objects of a repository, by hash.
type objects map[signing.Hash]signing.Object

// Object implements signing.Source.
func (o objects) Object(id signing.Hash) (signing.Object, error) {
	object, found := o[id]
	if !found {
		return object, fmt.Errorf("%s: %w", id, signing.ErrNotFound)
	}
	return object, nil
}

// read reads all objects of the repository.
func (w *team) read() objects {
	w.t.Helper()
	cmd := exec.CommandContext(w.t.Context(), "git", "-C", w.origin(), "cat-file", "--batch-all-objects", "--batch")
	cmd.Env = w.git.Env()
	out := bytes.NewBuffer(rig.Must[[]byte](w.t)(cmd.Output()))
	types := map[string]signing.ObjectType{
		"commit": signing.CommitObject, "tree": signing.TreeObject, "blob": signing.BlobObject, "tag": signing.TagObject,
	}
	all := objects{}
	for {
		header, err := out.ReadString('\n')
		if err == io.EOF {
			return all
		}
		var id, kind string
		var size int
		rig.Must[int](w.t)(fmt.Sscanf(header, "%s %s %d", &id, &kind, &size))
		data := slices.Clone(out.Next(size + 1)[:size]) // a newline follows the content
		all[w.hash(id)] = signing.Object{Type: types[kind], Data: data}
	}
}

func (w *team) hash(text string) signing.Hash {
	w.t.Helper()
	return rig.Must[signing.Hash](w.t)(signing.ParseHash(text))
}

// judge returns the final verdict of a node that starts at from and polls once at each of the tips.
func (w *team) judge(from signing.Position, tips ...string) *signing.Verdict {
	w.t.Helper()
	all := w.read()
	var tags []signing.Hash
	for id, object := range all {
		if object.Type == signing.TagObject {
			tags = append(tags, id)
		}
	}
	options := cluster.VerifyOptions(cluster.RulesOf(cluster.FormatNewest), time.Now(), "main", tags)
	var v *signing.Verdict
	for _, tip := range tips {
		v = rig.Must[*signing.Verdict](w.t)(signing.Verify(all, from, w.hash(tip), options))
		from = v.Position
	}
	return v
}

var said = regexp.MustCompile(`(?s)MESSAGE: "(.*?)".*color: (\w+)`)

// runs describes the deployments that are approved at a position, for example "blog one white, shop
// two red".
func (w *team) runs(at signing.Position) string {
	w.t.Helper()
	var all []string
	source := w.read()
	for name, unit := range at.Units {
		if unit.Tree.IsZero() {
			continue
		}
		for _, file := range rig.Must[[]signing.TreeEntry](w.t)(signing.ReadTree(source, unit.Tree)) {
			text := rig.Must[[]byte](w.t)(signing.ReadObject(source, file.ID, signing.BlobObject))
			if found := said.FindSubmatch(text); found != nil {
				all = append(all, fmt.Sprintf("%s %s %s", name, found[1], found[2]))
			} else {
				all = append(all, name+" "+file.Name)
			}
		}
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

// remedy is one way to resolve a refusal: an explanation and a command.
type remedy struct{ sentence, command string }

// remedies parses the advice of a refusal.
func remedies(advice string) []remedy {
	var all []remedy
	sentence := ""
	for line := range strings.Lines(advice) {
		if command, found := strings.CutPrefix(line, "  "); found {
			all = append(all, remedy{sentence, strings.TrimSpace(command)})
		} else {
			sentence = strings.TrimSpace(line)
		}
	}
	return all
}

// follow runs the command of a remedy exactly as printed.
func (w *team) follow(way remedy) {
	w.t.Helper()
	if out, err := w.try(filepath.Join(w.dir, way.by()), way.command); err != nil {
		w.t.Fatalf("%s\n%s\n%v\n%s", way.sentence, way.command, err, out)
	}
}

// by returns a person who is allowed to apply the remedy.
func (r remedy) by() string {
	if strings.Contains(r.sentence, "root signer (alice, bob)") {
		return "bob"
	}
	return "carol"
}
