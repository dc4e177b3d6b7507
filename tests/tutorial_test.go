package tests

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/manual"
)

// TestTutorialParser checks that no code block can escape TestTutorial.
func TestTutorialParser(t *testing.T) {
	const valid = "## Step\nOn **your\ncomputer**:\n```sh\necho hi\n```\n\n```text\nhi\n```\n"
	want := manual.Block{Line: 4, Section: "Step", Where: "your computer", Script: "echo hi\n", Sample: "hi\n"}
	if got, err := manual.ParseTutorial(valid); err != nil || len(got) != 1 || got[0] != want {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	for name, addition := range map[string]string{
		"no machine":       "Run:\n```sh\nls\n```\n",
		"unknown machine":  "On **node-3**:\n```sh\nls\n```\n",
		"two machines":     "On **node-1** or **node-2**:\n```sh\nls\n```\n",
		"no language":      "On **node-1**:\n```\nls\n```\n",
		"another language": "On **node-1**:\n```bash\nls\n```\n",
		"commands as text": "On **node-1**:\n```text\nls\n```\n",
		"second sample":    "```text\nls\n```\n",
		"in a list":        "- On **node-1**:\n  ```sh\n  ls\n  ```\n",
		"indented":         "On **node-1**:\n\n    ls\n",
		"not closed":       "On **node-1**:\n```sh\nls\n",
	} {
		if _, err := manual.ParseTutorial(valid + addition); err == nil {
			t.Errorf("%s: the page was accepted", name)
		}
	}
}

// TestQuickStartLength checks the real page, and that no command can escape the count.
func TestQuickStartLength(t *testing.T) {
	if _, err := manual.ReadTutorial("../docs/start/tutorial.md"); err != nil {
		t.Error(err)
	}
	page := func(commands, installation string) []manual.Block {
		return []manual.Block{
			{Section: manual.InstallSection, Script: installation},
			{Section: manual.QuickStartSection, Script: commands},
			{Section: manual.QuickStartSection, Script: "curl https://" + manual.Domain + "\n", Sample: "Hello\n"},
		}
	}
	const install = "apt-get update\n"
	if err := manual.CheckQuickStart(page(strings.Repeat("ls \\\n  -l\n", manual.MaxQuickStartCommands-1), install)); err != nil {
		t.Error(err)
	}
	for name, blocks := range map[string][]manual.Block{
		"one command too many":       page(strings.Repeat("ls\n", manual.MaxQuickStartCommands), install),
		"a chain":                    page("ls && ls\n", install),
		"a pipe":                     page("ls | cat\n", install),
		"a substitution":             page("ls $(ls)\n", install),
		"a script":                   page("sh setup\n", install),
		"a script by its path":       page("./setup\n", install),
		"a remote command":           page("ssh root@node-1 ls\n", install),
		"a step in the installation": page("ls\n", install+"ssh-keygen\n"),
		"no response":                page("ls\n", install)[:2],
		"no installation":            page("ls\n", install)[1:],
	} {
		if manual.CheckQuickStart(blocks) == nil {
			t.Errorf("%s: the page was accepted", name)
		}
	}
}
