package clitest

import (
	"cmp"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jaco/commands"
	"github.com/jaco-sh/jaco/cmd/version"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

// PullRequest is a clone whose branch main is on origin, with one further unsigned commit.
type PullRequest struct {
	*rig.Repo
	Alice   *rig.Key
	GitHome *rig.Git
	Anchor  signing.Hash
	// Stderr receives the messages of git and the progress of commands. The default is os.Stderr.
	Stderr io.Writer
	Socket string // nothing listens there unless a test starts a node
}

// NewPullRequest returns a clone whose last commit is unsigned, and writes the given files.
func NewPullRequest(t *testing.T, files map[string]string) *PullRequest {
	t.Helper()
	git := rig.StartGit(t)
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	bare := t.TempDir()
	check(t, git.InitBare(t.Context(), bare))
	p := &PullRequest{Repo: rig.Must[*rig.Repo](t)(git.Clone(t.Context(), bare, "")), GitHome: git,
		Socket: filepath.Join(git.Dir, "jaco.sock")}
	p.Alice = alice
	check(t, p.SignWith(t.Context(), alice))
	policy := strings.Replace(signedlog.TrustText, "\nsigners:\n", "\nenvironments: [prod, staging]\nunsigned_commits: wait\nsigners:\n", 1)
	p.Anchor = p.Commit(t, alice, map[string]string{"trust.yaml": policy, "keys/alice.pub": alice.Public})
	p.Commit(t, alice, map[string]string{
		"deployments/shop/compose.yaml":    "services:\n  api:\n    image: shop:1.4\n    environment: {SITE: '${SITE}', DB_PASSWORD: hunter2}\n",
		"deployments/shop/docs/extra.yaml": "services:\n  extra: {image: extra:1, command: [planted]}\n",
		"deployments/shop/env/prod/.env":   "SITE=live\n", "deployments/shop/env/staging/.env": "SITE=test\nPW=own\n",
	})
	check(t, p.Push(t.Context(), "HEAD:refs/heads/main"))
	p.Commit(t, nil, files)
	return p
}

// Commit writes files and commits them. Without a key, the commit is unsigned.
func (p *PullRequest) Commit(t *testing.T, key *rig.Key, files map[string]string) signing.Hash {
	t.Helper()
	return rig.Must[signing.Hash](t)(signing.ParseHash(rig.Must[string](t)(p.CommitFiles(t.Context(), files, rig.CommitOptions{Message: "change", Key: key}))))
}

// Jaco runs a command line in the clone, and returns its output followed by its error. If the command asks whether to
// sign, the input is typed at a terminal, and each further question gets no answer.
func (p *PullRequest) Jaco(t *testing.T, input, line string) string {
	t.Helper()
	args := strings.Fields(line)
	if !needsTerminal(args) {
		return p.JacoReading(t, strings.NewReader(input), args)
	}
	const endOfInput = "\x04"
	keyboard, terminal := OpenTerminal(t)
	_, err := io.WriteString(keyboard, input+strings.Repeat(endOfInput, maxQuestions))
	check(t, err)
	return p.JacoReading(t, terminal, args)
}

// maxQuestions exceeds the number of questions of any command in a test.
const maxQuestions = 50

func needsTerminal(args []string) bool {
	return slices.Contains(args, "--sign") && !slices.Contains(args, "--yes")
}

// JacoReading is like jaco, for any standard input and for arguments that contain spaces.
func (p *PullRequest) JacoReading(t *testing.T, input io.Reader, args []string) string {
	t.Helper()
	var out strings.Builder
	if err := p.Execute(t, input, &out, args); err != nil {
		out.WriteString("error: " + err.Error())
	}
	return out.String()
}

// Execute runs jaco in the clone.
func (p *PullRequest) Execute(t *testing.T, input io.Reader, out io.Writer, args []string) error {
	t.Helper()
	return p.ExecuteContext(t.Context(), t, input, out, args)
}

// ExecuteContext is like Execute, but the command ends with ctx.
func (p *PullRequest) ExecuteContext(ctx context.Context, t *testing.T, input io.Reader, out io.Writer, args []string) error {
	t.Helper()
	for _, variable := range p.GitHome.Env() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	t.Chdir(p.Dir)
	root := NewRoot()
	if !slices.Contains(args, "--server") { // never the machine's own daemon
		args = append([]string{"--socket", p.Socket}, args...)
	}
	root.SetArgs(args)
	root.SetIn(input)
	root.SetOut(out)
	root.SetErr(cmp.Or[io.Writer](p.Stderr, os.Stderr))
	return root.ExecuteContext(ctx)
}

// WantParts checks that the text has each part. A part that starts with "!" must be absent.
func WantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if absent, found := strings.CutPrefix(part, "!"); found == strings.Contains(text, absent) {
			t.Errorf("want %q in:\n%s", part, text)
		}
	}
}

// NewRelease holds the files of a change with several risks.
var NewRelease = map[string]string{
	"deployments/shop/compose.yaml": "services:\n  api:\n    image: shop:1.5\n    ports: ['5432:5432']\n" +
		"    command: [serve, --password, hunter4] # jaco:public\n" +
		"    environment: {SITE: '${SITE}', DB_PASSWORD: '${PW:-hunter3}'} # jaco:public\n",
	"deployments/shop/notes": "first\x1b[8mconcealed\rthird\n", ".gitattributes": "* -diff\n",
}

// NewRoot returns the command "jaco".
func NewRoot() *cobra.Command { return commands.New(version.Unknown) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
