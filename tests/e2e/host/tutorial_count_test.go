package host

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const (
	// These headings must match docs/start/tutorial.md.
	installSection    = "Install the packages"
	quickStartSection = "Quick start"

	// maxQuickStartCommands limits the commands from installed packages to the first HTTPS response,
	// including the request itself.
	maxQuickStartCommands = 8
)

var (
	// installCommand matches the commands that only build, copy, install or check the packages.
	installCommand = regexp.MustCompile(`^(git clone https://github.com/jaco-sh/jaco.git|make -C jaco packages \S+|scp -r jaco/dist \S+|` +
		`apt-get update|apt-get install [\w. -]+|sh dist/install.sh|jaco bootstrap check)$`)
	// hiddenSteps matches a line that can run several commands: a chain, a substitution, a script,
	// or a command on another machine.
	hiddenSteps = regexp.MustCompile("[;&|`(]|<<|^(sh|bash|make|source|eval|xargs|sudo|env|\\S*[./]\\S*)( |$)|^ssh .*@\\S+ ")
)

// readTutorial returns the tutorial's blocks in the order in which a reader runs them. It fails the
// test if the quick start has too many commands.
func readTutorial(t *testing.T) []block {
	t.Helper()
	blocks, err := parseTutorial(string(rig.Must[[]byte](t)(os.ReadFile("../../../docs/start/tutorial.md"))))
	check(t, err)
	check(t, checkQuickStart(blocks))
	isInstall := func(b block) bool { return b.section == installSection }
	install := slices.DeleteFunc(slices.Clone(blocks), func(b block) bool { return !isInstall(b) })
	return slices.Concat(install, slices.DeleteFunc(blocks, isInstall))
}

// commands returns the block's commands, with continuation lines joined.
func (b block) commands() []string {
	return strings.Split(strings.TrimSpace(strings.ReplaceAll(b.script, "\\\n", "")), "\n")
}

// checkQuickStart counts the commands up to the first HTTPS response, apart from the installation.
func checkQuickStart(blocks []block) error {
	if blocks[0].section != quickStartSection {
		return errors.New("the tutorial does not begin with the quick start")
	}
	count, responded := 0, false
	for _, b := range blocks {
		for _, command := range b.commands() {
			switch {
			case b.section == installSection && !installCommand.MatchString(command):
				return fmt.Errorf("line %d: %q is not part of the installation", b.line, command)
			case b.section == installSection || responded:
			case hiddenSteps.MatchString(command):
				return fmt.Errorf("line %d: %q can hide several commands", b.line, command)
			default:
				count++
				// TestTutorial compares the response with the sample.
				responded = strings.HasPrefix(command, "curl ") && strings.HasSuffix(command, " https://"+tutorialDomain) && b.sample != ""
			}
		}
	}
	if !responded {
		return errors.New("the tutorial shows no HTTPS response")
	}
	if count > maxQuickStartCommands {
		return fmt.Errorf("the first HTTPS response takes %d commands, want at most %d", count, maxQuickStartCommands)
	}
	return nil
}

// TestQuickStartLength checks the real page, and that no command can escape the count.
func TestQuickStartLength(t *testing.T) {
	readTutorial(t)
	page := func(commands, installation string) []block {
		return []block{
			{section: quickStartSection, script: commands},
			{section: quickStartSection, script: "curl https://" + tutorialDomain + "\n", sample: "Hello\n"},
			{section: installSection, script: installation},
		}
	}
	const install = "apt-get update\n"
	check(t, checkQuickStart(page(strings.Repeat("ls \\\n  -l\n", maxQuickStartCommands-1), install)))
	for name, blocks := range map[string][]block{
		"one command too many":       page(strings.Repeat("ls\n", maxQuickStartCommands), install),
		"a chain":                    page("ls && ls\n", install),
		"a pipe":                     page("ls | cat\n", install),
		"a substitution":             page("ls $(ls)\n", install),
		"a script":                   page("sh setup\n", install),
		"a script by its path":       page("./setup\n", install),
		"a remote command":           page("ssh root@node-1 ls\n", install),
		"a step in the installation": page("ls\n", install+"ssh-keygen\n"),
		"no response":                page("ls\n", install)[:1],
	} {
		if checkQuickStart(blocks) == nil {
			t.Errorf("%s: the page was accepted", name)
		}
	}
}
