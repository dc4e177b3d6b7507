package commands

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// next returns a number that this fleet has not used yet.
func (f *fleet) next() int {
	f.counter++
	return f.counter
}

// read returns a file of alice's clone.
func (f *fleet) read(name string) string { return f.readFile(filepath.Join(f.Repo.Dir, name)) }

func (f *fleet) readFile(path string) string {
	f.t.Helper()
	return string(rig.Must[[]byte](f.t)(os.ReadFile(path)))
}

// write writes a file in alice's clone.
func (f *fleet) write(name, text string) { f.Check(f.Repo.Write(map[string]string{name: text})) }

// edit replaces each match of a regular expression in a file of alice's clone.
func (f *fleet) edit(name, pattern, replacement string) {
	f.t.Helper()
	text, re := f.read(name), regexp.MustCompile(pattern)
	if !re.MatchString(text) {
		f.t.Fatalf("%s does not match %s:\n%s", name, pattern, text)
	}
	f.write(name, re.ReplaceAllString(text, replacement))
}

// setVariable gives a variable of the service web a new value in each folder, and returns the value.
func (f *fleet) setVariable(name string, folders ...string) string {
	value := fmt.Sprint("v", f.next())
	for _, folder := range folders {
		f.edit(stage.Path(folder), name+`: \S+`, name+": "+value)
	}
	return value
}

func (f *fleet) raiseVersion() {
	version := regexp.MustCompile(`(?m)^version: (\d+)`)
	old := rig.Must[int](f.t)(strconv.Atoi(version.FindStringSubmatch(f.read("trust.yaml"))[1]))
	f.edit("trust.yaml", version.String(), fmt.Sprint("version: ", old+1))
}

// commit commits alice's working tree with her key.
func (f *fleet) commit() string { return f.Commit(nil) }

// land commits alice's working tree, pushes it, and gets the approvals that the fleet's own deployments need.
func (f *fleet) land() {
	f.t.Helper()
	f.commit()
	f.Push()
	f.settle()
	f.approveWaiting()
}

// approveWaiting approves each of the fleet's own deployments that waits or is PolicyOutdated.
func (f *fleet) approveWaiting() {
	f.t.Helper()
	st := f.node.Status()
	var waiting []string
	for _, p := range st.Sync.Pending {
		waiting = append(waiting, p.Deployment)
	}
	for _, o := range st.Sync.Outdated {
		waiting = append(waiting, o.Deployment)
	}
	waiting = slices.DeleteFunc(waiting, func(unit string) bool { return unit != wiki && !slices.Contains(f.deployments, unit) })
	if len(waiting) == 0 {
		return
	}
	for _, unit := range waiting {
		for _, p := range f.approvers {
			f.pushTag(p, "approve/"+st.Cluster.DisplayName(unit), f.Head())
		}
	}
	f.settleTags()
}

// pushTag signs a tag with a person's key, and pushes it. A number completes the tag's name.
func (f *fleet) pushTag(p *person, prefix, commit string) string {
	name := fmt.Sprint(prefix, "/", f.next())
	rig.Must[string](f.t)(f.Repo.Tag(f.t.Context(), name, commit, rig.CommitOptions{Message: "Request", Key: p.key}))
	f.Check(f.Repo.Push(f.t.Context(), "refs/tags/"+name))
	return name
}

// pushPolicy commits and pushes only the trust policy.
func (f *fleet) pushPolicy() {
	f.t.Helper()
	f.alice.Run("git add keys && git commit -q -S -m 'Change the policy' trust.yaml keys && git push -q")
	f.settlePolicy()
}

// settlePolicy waits until a pushed policy is in force. An edit of the stranger's proposal must wait, so alice then
// removes the stranger's lines, and approves the rest.
func (f *fleet) settlePolicy() {
	f.t.Helper()
	f.settle()
	if strings.Contains(f.read("trust.yaml"), strangerMark) {
		if f.node.Status().Sync.PendingOf(signing.TrustUnit) == nil {
			f.t.Errorf("alice's edit has put the stranger's policy in force:\n%s", f.read("trust.yaml"))
		}
		f.rejectStrangersPolicy()
	}
	if p := f.node.Status().Sync.PendingOf(signing.TrustUnit); p != nil {
		f.t.Fatalf("the policy is not in force: %s", p.Reason)
	}
}

func (f *fleet) rejectStrangersPolicy() {
	f.edit("trust.yaml", `.*`+strangerMark+`\n`, "")
	f.raiseVersion()
	f.alice.Run("git commit -q -S -m 'Reject the proposal' trust.yaml && git push -q")
	f.pushTag(f.alice, "approve/trust", f.Head())
	f.settleTags()
}

// result is the output of a command line.
type result struct {
	line, stdout, stderr string
	code                 int
}

func (r result) String() string {
	return fmt.Sprintf("$ %s\n%s\n%s\nexit code %d", r.line, r.stdout, r.stderr, r.code)
}

// try runs a command line, and keeps its two output streams apart.
func (f *fleet) try(p *person, line string) result {
	stdout, code := p.Try("{ " + line + "; } 2>~/stderr")
	return result{line: line, stdout: stdout, stderr: f.readFile(filepath.Join(p.Home, "stderr")), code: code}
}

// run is like try, but ends the row if the command fails.
func (f *fleet) run(p *person, line string) result {
	f.t.Helper()
	r := f.try(p, line)
	if r.code != 0 {
		f.t.Fatal(r)
	}
	return r
}

func decode[T any](f *fleet, r result) (value T) {
	f.t.Helper()
	if err := json.Unmarshal([]byte(r.stdout), &value); err != nil {
		f.t.Fatalf("decode the output: %v\n%s", err, r)
	}
	return value
}

// name returns a deployment's name as users write it, such as shop@prod.
func (f *fleet) name(unit string) string {
	switch {
	case !f.hasEnvironments() || unit == blog:
		return unit
	case unit == staging:
		return "shop@staging"
	}
	return "shop@prod"
}

// unitOf returns the node's name for a deployment in a command's output. The environment may be "".
func unitOf(name, environment string) string {
	folder, qualifier := signing.SplitQualifiedName(name)
	if folder == shop && (qualifier == "staging" || environment == "staging") {
		return staging
	}
	return folder
}
