package approve_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// gitWrapper counts the git commands that jaco runs in a clone. Before command N, it runs the script N if that exists.
// Once the file "interrupted" exists, every command fails, as if jaco had been killed.
const gitWrapper = `#!/bin/sh
steps=%s
if [ "$1 $2" = "-C %s" ] && [ -e $steps/count ]; then
	echo >> $steps/count
	step=$steps/$(wc -l < $steps/count)
	[ ! -e $step ] || (unset GIT_INDEX_FILE GIT_OBJECT_DIRECTORY; sh -e $step </dev/null >&2) || touch $steps/failed
	[ ! -e $steps/interrupted ] || exit 130
fi
exec %s "$@"
`

// interference makes others act between the git commands of jaco.
type interference struct {
	t   *testing.T
	dir string
}

func newInterference(m *clitest.Team) interference {
	i := interference{m.T, m.T.TempDir()}
	git := rig.Must[string](m.T)(exec.LookPath("git"))
	check(m.T, os.WriteFile(filepath.Join(i.dir, "git"), fmt.Appendf(nil, gitWrapper, i.dir, m.Dir, git), 0o755))
	m.T.Setenv("PATH", i.dir+":"+os.Getenv("PATH"))
	return i
}

// before adds a command to the script of a step.
func (i interference) before(step int, command string) {
	name := filepath.Join(i.dir, strconv.Itoa(step))
	earlier, _ := os.ReadFile(name)
	check(i.t, os.WriteFile(name, fmt.Appendf(earlier, "(%s)\n", command), 0o600))
}

// during applies the scripts while run is called, and returns the number of steps.
func (i interference) during(run func()) int {
	count := filepath.Join(i.dir, "count")
	check(i.t, os.WriteFile(count, nil, 0o600))
	run()
	steps := len(rig.Must[[]byte](i.t)(os.ReadFile(count)))
	check(i.t, os.Remove(count))
	if _, err := os.Stat(filepath.Join(i.dir, "failed")); err == nil {
		i.t.Fatal("a script has failed")
	}
	return steps
}

// TestEditsSurviveInterference adds a reader and edits a file, while a bot, a colleague and an editor act between any
// two git commands. The command may also be interrupted there.
func TestEditsSurviveInterference(t *testing.T) {
	seed, rounds := rand.Uint64(), 60
	if testing.Short() {
		seed, rounds = 1, 4
	}
	t.Log("seed", seed)
	dice := rand.New(rand.NewPCG(seed, 0))
	steps := 1 // the first round counts them
	for round := range rounds {
		t.Run(strconv.Itoa(round), func(t *testing.T) {
			steps = max(steps, editWithInterference(t, dice, steps, round > 0))
		})
	}
}

// editWithInterference lets each party act before one of the first steps, and returns the number of steps.
func editWithInterference(t *testing.T, dice *rand.Rand, steps int, isRandom bool) int {
	const secret = "deployments/shop/key.sops.txt"
	m := newEditingTeam(
		t,
		"rules: [{paths: ['deployments/**']}, {paths: ['deployments/*/images.env'], signers: [bot, alice]}]\n",
	)
	m.As("root").SetSecret("value", secret)
	m.PushAll("root")
	if policyWaits := isRandom && dice.IntN(3) == 0; policyWaits {
		m.As("root").Edit(
			"trust.yaml",
			"s/^version: 1/version: 2/; s/^root: .*/root: {signers: [root, bob], threshold: 2}/",
		).Push()
		m.As("bob").Run("y\n", "audit review trust --sign")
	}
	m.WantWaiting()
	wantParts(t, m.AddSigner("dave", ""), "dave can now read 1", "!error")
	m.Sh(editA)
	start, dave := m.Node.Tip.String(), clitest.SSHRecipient(m.Keys["dave"].Public)

	others := newInterference(m)
	others.before(
		1+dice.IntN(steps),
		pushScript(m, "bot", "echo TAG=2 > "+clitest.ShopImages)+" && touch "+others.dir+"/bot",
	)
	others.before(
		1+dice.IntN(steps),
		pushScript(m, "bob", "sed -i s/b0/b1/ "+clitest.ShopFile)+" && touch "+others.dir+"/bob",
	)
	others.before(
		1+dice.IntN(steps),
		"sed -i '1i # saved later' "+filepath.Join(m.Dir, clitest.ShopFile)+" && touch "+others.dir+"/editor",
	)
	if isRandom && dice.IntN(2) == 0 {
		others.before(1+dice.IntN(steps), "touch "+others.dir+"/interrupted")
	}
	var shown string
	steps = others.during(func() { shown = m.Type(signEdits) })
	wantOnlyShownLines(m, start, shown)
	isReader := strings.Contains(m.Sh("git -C "+m.Origin+" log -p --all -- "+secret), dave)
	inForce := m.Sh("git -C " + m.Origin + " show " + m.Node.Position().PolicyCommit().String() + ":trust.yaml")
	if isReader && !strings.Contains(inForce, "dave") {
		t.Fatalf("dave can read a secret, but the policy in force lacks him:\n%s", shown)
	}

	shown = m.Type(signEdits)
	for attempt := 0; !strings.Contains(shown, "Nothing to sign"); attempt++ {
		if attempt == 4 {
			t.Fatalf("the clone cannot continue:\n%s", shown)
		}
		if strings.Contains(shown, "run: git pull") {
			m.Sh("git pull -q --rebase --autostash -S")
		}
		if len(m.Node.Pending) > 0 {
			m.As("bob").Run("y\n", "audit review trust --sign")
		}
		shown = m.As("root").Type(signEdits)
	}
	m.WantWaiting()
	m.WantClean()
	final := onOrigin(m, clitest.ShopFile) + onOrigin(m, clitest.ShopImages) + onOrigin(m, secret)
	wantParts(t, final, "A: a1", dave)
	for party, change := range map[string]string{"bot": "TAG=2", "bob": "B: b1", "editor": "# saved later"} {
		if _, err := os.Stat(filepath.Join(others.dir, party)); err == nil {
			wantParts(t, final, change)
		}
	}
	return steps
}

// wantOnlyShownLines checks that a review has shown each line that the commits of "Change …" add to a plain file, or
// remove from it.
func wantOnlyShownLines(m *clitest.Team, start, shown string) {
	m.T.Helper()
	diffs := m.Sh("git -C " + m.Origin + " log -p --format= --all --grep '^Change ' ^" + start + " -- . ':!*.sops.*'")
	for line := range strings.Lines(diffs) {
		isHeader := strings.HasPrefix(line, "+++ ") || strings.HasPrefix(line, "--- ")
		if isChange := line[0] == '+' || line[0] == '-'; isChange && !isHeader && !strings.Contains(shown, "\n"+line) {
			m.T.Fatalf("%q was signed, but not shown:\n%s", line, shown)
		}
	}
}
