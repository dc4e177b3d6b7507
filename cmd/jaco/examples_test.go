package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/imagetags"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

const pipelines = "../../examples/ci"

// jacoCommand matches the arguments of a jaco command in a script, up to a redirection or the end
// of a command substitution.
var jacoCommand = regexp.MustCompile(`(?m)(?:^\s*|\$\(|until )jaco ([^)>\n]*)`)

// scriptsOf returns the shell scripts in a GitHub workflow or a GitLab pipeline.
func scriptsOf(node *yaml.Node, inScript bool) (scripts []string) {
	if node.Kind == yaml.ScalarNode && inScript {
		return []string{node.Value}
	}
	for i, child := range node.Content {
		script := inScript
		if node.Kind == yaml.MappingNode && i%2 == 1 {
			script = node.Content[i-1].Value == "run" || node.Content[i-1].Value == "script"
		}
		scripts = append(scripts, scriptsOf(child, script)...)
	}
	return scripts
}

// TestExamplePipelines checks the syntax of each script, and runs each jaco command until it has
// validated its arguments.
func TestExamplePipelines(t *testing.T) {
	dir := t.TempDir()
	token, err := newFakeToken(cluster.TokenRead, [32]byte{1})
	check(t, err)
	reader := filepath.Join(dir, "reader")
	check(t, os.WriteFile(reader, []byte(token.Text()), 0o600))
	t.Setenv("JACO_SERVER", "https://127.0.0.1:1")
	t.Setenv("JACO_TOKEN", token.Text())
	t.Setenv(imagetags.EnvSigningKey, "a key")
	variables := []string{
		"FLEET=" + dir, "CI_KEY=" + reader, "PREVIEW_KEY=" + reader, "RELEASE_KEY=" + reader,
		"rev=" + commitA, "REVISION=" + commitA, "PR=7", "CI_MERGE_REQUEST_IID=7",
		"DEPLOYMENT=shop", "TAGS=WEB_TAG=1,API_TAG=2", "ORDER=2027-01-02T15:04:05Z", "now=1798902245", "preview=shop@pr1", "SOAK=30m",
		"BASE=" + commitA, "CI_MERGE_REQUEST_DIFF_BASE_SHA=" + commitA,
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel() // no command gets as far as a connection
	for file, want := range map[string]int{
		"github/plan.yaml": 2, "github/deploy.yaml": 5, "github/pipeline.yaml": 7, "gitlab/plan.yaml": 2, "gitlab/deploy.yaml": 5, "gitlab/pipeline.yaml": 7,
	} {
		data, err := os.ReadFile(filepath.Join(pipelines, file))
		check(t, err)
		var document yaml.Node
		check(t, yaml.Unmarshal(data, &document))
		script := strings.Join(scriptsOf(&document, false), "\n")
		if out, err := exec.CommandContext(t.Context(), "bash", "-n", "-c", script).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", file, err, out)
		}
		commands := jacoCommand.FindAllStringSubmatch(strings.ReplaceAll(script, "\\\n", ""), -1)
		if len(commands) != want {
			t.Errorf("%s has %d jaco commands, want %d", file, len(commands), want)
		}
		for _, command := range commands {
			expand := exec.CommandContext(t.Context(), "bash", "-u", "-c", `printf '%s\n' `+command[1])
			expand.Env = variables
			args, err := expand.Output()
			check(t, err)
			root := clitest.NewRoot()
			root.SetArgs(strings.Split(strings.TrimSpace(string(args)), "\n"))
			root.SetOut(io.Discard)
			if failure, found := errors.AsType[*cli.ExitCodeError](root.ExecuteContext(canceled)); found && failure.Code == cli.ExitUsage {
				t.Errorf("%s: jaco %s: %v", file, command[1], failure)
			}
		}
	}
}

// TestExampleTrust checks that the example policy is valid, and that Renovate merges unattended
// only where that policy has image_tags_by.
func TestExampleTrust(t *testing.T) {
	policy, err := os.ReadFile(filepath.Join(pipelines, "trust.yaml"))
	check(t, err)
	dir := t.TempDir()
	_, err = signing.ParseTrust([]byte(strings.ReplaceAll(string(policy), ".asc", ".pub")), func(path string) ([]byte, error) {
		key := filepath.Join(dir, filepath.Base(path))
		check(t, exec.CommandContext(t.Context(), "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).Run())
		return os.ReadFile(key + ".pub")
	})
	check(t, err)
	data, err := os.ReadFile(filepath.Join(pipelines, "renovate.json"))
	check(t, err)
	var config struct {
		Rules []struct {
			Files     []string `json:"matchFileNames"`
			Automerge bool     `json:"automerge"`
			Strategy  string   `json:"automergeStrategy"`
		} `json:"packageRules"`
	}
	check(t, json.Unmarshal(data, &config))
	merging := 0
	for _, rule := range config.Rules {
		if !rule.Automerge {
			continue
		}
		merging++
		if len(rule.Files) != 1 || rule.Strategy != "squash" || !regexp.MustCompile(regexp.QuoteMeta(rule.Files[0])+".*image_tags_by").Match(policy) {
			t.Errorf("Renovate's rule %+v does not match a rule with image_tags_by", rule)
		}
	}
	if merging == 0 {
		t.Error("renovate.json merges nothing")
	}
}
