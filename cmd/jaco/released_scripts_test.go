package main

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/testscript"
	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// scriptException replaces a line of a released script, because the release's result was wrong.
type scriptException struct {
	script      string // RELEASE/NAME.txtar
	line        string
	replacement string
	wrongResult string
}

const massDeletionWasRefused = "The script's fake cluster had the rules of 0.1.0, which refuse a mass deletion. " +
	"With a real cluster, 0.8.0 warns that the removals wait for a root signer."

var scriptExceptions = []scriptException{
	{
		script:      "368c717f/plan.txtar",
		line:        "exits 4 status plan allgone",
		replacement: "exits 0 status plan allgone",
		wrongResult: massDeletionWasRefused,
	},
	{
		script:      "368c717f/plan.txtar",
		line:        "exec git -C branch commit -q --no-gpg-sign -m other\nexits 4 status plan branch",
		replacement: "exec git -C branch commit -q --no-gpg-sign -m other\nexits 0 status plan branch",
		wrongResult: massDeletionWasRefused,
	},
}

// TestReleasedScripts replays the scripts of each release in testdata/released, without their checks of wording.
// To save time, it omits the scripts and status commands that are unchanged in testdata/script, which TestScripts runs.
func TestReleasedScripts(t *testing.T) {
	scripts := readReleasedScripts(t)
	for _, e := range scriptExceptions {
		line := "\n" + e.line + "\n"
		if strings.Count(scripts[e.script], line) != 1 || e.wrongResult == "" {
			t.Fatalf("the exception for %s must match one line, and name the wrong result: %s", e.script, e.line)
		}
		scripts[e.script] = strings.Replace(scripts[e.script], line, "\n"+e.replacement+"\n", 1)
	}
	dir := t.TempDir()
	replayed := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(scripts)) {
		current, _ := os.ReadFile(filepath.Join("testdata", "script", filepath.Base(name))) // the script may have been removed
		if text := scripts[name]; text != string(current) && !replayed[text] {
			replayed[text] = true
			text = withoutRepeats(withoutWording(text), string(current))
			check(t, os.WriteFile(filepath.Join(dir, strings.ReplaceAll(name, "/", "-")), []byte(text), 0o600))
		}
	}
	params := scriptParams(t, dir)
	params.Cmds["extends"] = cmdExtends
	testscript.Run(t, params)
}

// readReleasedScripts returns the text of each script by RELEASE/NAME.txtar.
func readReleasedScripts(t *testing.T) map[string]string {
	scripts := map[string]string{}
	for _, path := range rig.Must[[]string](t)(filepath.Glob("testdata/released/*.zip")) {
		release := strings.TrimSuffix(filepath.Base(path), ".zip")
		archive := rig.Must[*zip.ReadCloser](t)(zip.OpenReader(path))
		for _, file := range archive.File {
			scripts[release+"/"+file.Name] = string(rig.Must[[]byte](t)(fs.ReadFile(archive, file.Name)))
		}
		check(t, archive.Close())
	}
	return scripts
}

// These expressions match the lines of a script.
var (
	runsProgram = regexp.MustCompile(`^(! )?(exits|exec|wait)\b`)
	runsJaco    = regexp.MustCompile(`^(! )?(exits|exec jaco|wait)\b`)
	printsJSON  = regexp.MustCompile(` (-o|--output) (json|yaml)\b`)
	// printsValue matches the commands whose plain output is a key, a token, a commit or a receipt.
	printsValue  = regexp.MustCompile(` backup key\b| status recipient | bootstrap token( --(read|ttl \S+))*$| --print-revision\b| --receipt\b`)
	readsStatus  = regexp.MustCompile(`^exits \d status\b`)
	checksStdout = regexp.MustCompile(`^(! )?(cmp )?stdout\b`)
	checksStderr = regexp.MustCompile(`^(! )?(cmp )?stderr\b`)
)

// withoutWording turns a script's checks of text for people into empty lines, so that the line numbers stay the same.
// A comparison of a JSON or YAML document becomes the command "extends".
func withoutWording(script string) string {
	lines := strings.Split(script, "\n")
	var command string // the last line that ran a program
	for i, line := range lines {
		switch {
		case strings.HasPrefix(line, "-- "): // the script's files follow
			return strings.Join(lines, "\n")
		case runsProgram.MatchString(line):
			command = line
		case checksStderr.MatchString(line):
			lines[i] = ""
		case !checksStdout.MatchString(line), !runsJaco.MatchString(command):
		case printsJSON.MatchString(command):
			if file, found := strings.CutPrefix(line, "cmp stdout "); found {
				lines[i] = "extends " + file
			}
		case !printsValue.MatchString(command):
			lines[i] = ""
		}
	}
	return strings.Join(lines, "\n")
}

// statusCheck is a line that checks only the exit code of a status command.
type statusCheck struct {
	state string // the last line that did anything else, such as "change paused"
	line  string
}

// statusChecks returns the status checks of a script that has no checks of wording, by the index of their line.
func statusChecks(script string) map[int]statusCheck {
	checks := map[int]statusCheck{}
	var state string
	for i, line := range strings.Split(script, "\n") {
		switch {
		case strings.HasPrefix(line, "-- "):
			return checks
		case line == "", line[0] == '#', checksStdout.MatchString(line), strings.HasPrefix(line, "extends "):
		case !readsStatus.MatchString(line):
			state = line
		case !printsJSON.MatchString(line) && !printsValue.MatchString(line) && !strings.Contains(line, " plan"): // a plan reads the script's files
			checks[i] = statusCheck{state: state, line: line}
		}
	}
	return checks
}

// withoutRepeats empties the status checks of a released script that the current script has too.
func withoutRepeats(released, current string) string {
	repeated := slices.Collect(maps.Values(statusChecks(withoutWording(current))))
	lines := strings.Split(released, "\n")
	for i, c := range statusChecks(released) {
		if slices.Contains(repeated, c) {
			lines[i] = ""
		}
	}
	return strings.Join(lines, "\n")
}

// cmdExtends checks that the standard output is compatible with the JSON or YAML in a file.
func cmdExtends(ts *testscript.TestScript, _ bool, args []string) {
	released, err := decodeDocuments(ts.ReadFile(args[0]))
	ts.Check(err)
	current, err := decodeDocuments(ts.ReadFile("stdout"))
	ts.Check(err)
	if breaks := incompatibilities("", released, current); len(breaks) > 0 {
		ts.Fatalf("the output is incompatible with %s:\n%s", args[0], strings.Join(breaks, "\n"))
	}
}

// decodeDocuments decodes one YAML or JSON document, or one JSON object on each line.
func decodeDocuments(text string) (value any, err error) {
	if strings.HasPrefix(text, `{"`) {
		text = "[" + strings.ReplaceAll(strings.TrimSpace(text), "\n", ",") + "]"
	}
	err = yaml.Unmarshal([]byte(text), &value)
	return value, err
}

// sentencePath matches the paths of the values whose wording may change.
var sentencePath = regexp.MustCompile(`\.(reason|message|note|advice|warnings\.\d+)$`)

// incompatibilities lists the released values that are missing or have changed. An object may gain keys.
func incompatibilities(path string, released, current any) (breaks []string) {
	switch released := released.(type) {
	case map[string]any:
		if object, ok := current.(map[string]any); ok {
			for _, key := range slices.Sorted(maps.Keys(released)) {
				if value, found := object[key]; found {
					breaks = append(breaks, incompatibilities(path+"."+key, released[key], value)...)
				} else {
					breaks = append(breaks, path+"."+key+" is missing")
				}
			}
			return breaks
		}
	case []any:
		if list, ok := current.([]any); ok && len(list) == len(released) {
			for i := range released {
				breaks = append(breaks, incompatibilities(fmt.Sprintf("%s.%d", path, i), released[i], list[i])...)
			}
			return breaks
		}
	case string:
		if text, ok := current.(string); ok && sentencePath.MatchString(path) && (text == "") == (released == "") {
			return nil
		}
	}
	if !cmp.Equal(released, current) {
		return []string{fmt.Sprintf("%s is %#v, want %#v", path, current, released)}
	}
	return nil
}

func TestReplayIgnoresOnlyWording(t *testing.T) {
	const script = "exits 0 status\nstdout Synced\n! stderr .\nexits 0 status -o json\nstdout name\ncmp stdout golden\n" +
		"exits 0 status recipient shop\ncmp stdout key\nexec git log\nstdout fix\ncmp a b\n-- golden --\nstderr\n"
	const want = "exits 0 status\n\n\nexits 0 status -o json\nstdout name\nextends golden\n" +
		"exits 0 status recipient shop\ncmp stdout key\nexec git log\nstdout fix\ncmp a b\n-- golden --\nstderr\n"
	if diff := cmp.Diff(want, withoutWording(script)); diff != "" {
		t.Errorf("script (-want +got):\n%s", diff)
	}
	released := rig.Must[any](t)(decodeDocuments(`{state: Down, reason: silent, lag: null, peers: [{mtu: 1}]}`))
	for text, breaks := range map[string]int{
		`{state: Down, reason: reworded, lag: null, peers: [{mtu: 1, added: 1}]}`: 0,
		`{state: Lost, reason: "", peers: [{mtu: "1"}]}`:                          4,
		`{state: Down, reason: silent, lag: 0, peers: []}`:                        2,
	} {
		if got := incompatibilities("", released, rig.Must[any](t)(decodeDocuments(text))); len(got) != breaks {
			t.Errorf("%s: got %q, want %d incompatibilities", text, got, breaks)
		}
	}
}

func TestReplayOmitsOnlyRepeats(t *testing.T) {
	const released = "serve a\nexits 0 status\nexits 0 status -o json\nexits 3 status --wait\nchange b\nexits 0 status\n"
	const current = "serve a\nexits 0 status\nexits 0 status -o json\nexits 1 status --wait\nchange c\nexits 0 status\n"
	if diff := cmp.Diff(strings.Replace(released, "exits 0 status", "", 1), withoutRepeats(released, current)); diff != "" {
		t.Errorf("script (-want +got):\n%s", diff)
	}
}
