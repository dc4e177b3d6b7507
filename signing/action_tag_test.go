package signing

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestSignedAction checks that a command needs the two signers that a change to shop needs, and that
// a restart or retry needs one of them.
func TestSignedAction(t *testing.T) {
	r, trust, tip, folder := runTagRepo(t)
	const exec = "exec/shop/web/1"
	good := r.tagData("bob", exec, tip, "seed")
	for _, tt := range []struct {
		what string
		data []byte
		want string // the result, or part of the error
	}{
		{"a command", good, `exec shop web approves "": 1 of 2`},
		{"an approval", r.tagData("bob", exec+"+2", tip, "seed"), `exec shop web approves "exec/shop/web/1": 1 of 2`},
		{"a restart", r.tagData("bob", "restart/shop/web/a+b/c", tip, "why"), `restart shop web approves "": 1 of 1`},
		{"a retry", r.tagData("bob", "retry/shop/1", tip, "why"), `retry shop  approves "": 1 of 1`},
		{"no signature", r.tagData("", exec, tip, "seed"), "no signature found"},
		{"a stranger", r.tagData("mallory", exec, tip, "seed"), "is not listed in trust.yaml"},
		{"the image bot", r.tagData("ci", exec, tip, "seed"), "ci may not sign exec tags, because that requires permission to approve deployments/shop/compose.yaml"},
		{"a forge", r.tagData("hub", exec+"+2", tip, "seed"), "hub may not sign exec tags"},
		{"an altered command", bytes.Replace(good, []byte("seed"), []byte("drop"), 1), "bad-signature"},
		{"an altered service", bytes.Replace(good, []byte("/web/"), []byte("/sql/"), 1), "bad-signature"},
		{"no service", r.tagData("bob", "exec/shop/1", tip, "seed"), "expected the name exec/DEPLOYMENT/SERVICE/NAME"},
		{"an approval without a request", r.tagData("bob", "exec/shop/web/+2", tip, "seed"), "expected the name"},
		{"a tree", bytes.Replace(good, []byte("type commit"), []byte("type tree"), 1), "not to a commit"},
	} {
		a, err := readRequest(tt.data)
		var need Requirement
		if err == nil {
			need, err = trust.SignedRequest(a, r, "shop", folder, testNow)
		}
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s %s %s approves %q: %d of %d", a.Action, a.Deployment, a.Service, a.Approves, len(need.Have), need.Need)
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.what, got, tt.want)
		}
	}
}

func TestParseCommand(t *testing.T) {
	for message, want := range map[string][]string{
		"bin/rails  db:seed\n":               {"bin/rails", "db:seed"},
		`sh -c 'echo "$A" | wc' ''`:          {"sh", "-c", `echo "$A" | wc`, ""},
		`echo a\ b "c \"d\" \$e \n;" x'y'z`:  {"echo", "a b", `c "d" $e \n;`, "xyz"},
		`["sh", "-c", "a; b"]`:               {"sh", "-c", "a; b"},
		"true\n\nReason: a test: of reasons": {"true"},
	} {
		if c, err := parseCommand(message); err != nil || !slices.Equal(c.Args, want) || c.Timeout != DefaultCommandTimeout {
			t.Errorf("%q: got %+v, %v; want %q", message, c, err, want)
		}
	}
	if c, err := parseCommand("true\n\nTimeout: 3h\n"); err != nil || c.Timeout != 3*time.Hour {
		t.Errorf("got %+v, %v", c, err)
	}
	for message, want := range map[string]string{
		"":                               "must be the command",
		"[]":                             "must be the command",
		"[ -f x ]":                       "not a JSON array",
		"a && b":                         "no shell runs it",
		`echo "$HOME"`:                   "no shell runs it",
		"echo 'a":                        "unclosed '",
		"cd /data\nrm old":               "unexpected line 2 in",
		"true\nTimeout: 25h":             "from 1s to 24h",
		"true\nTimeout: 1h\nTimeout: 2h": "unexpected line",
		"rm x\rls":                       "unprintable",
		"ls \u202e":                      "unprintable",
		strings.Repeat("x", 5000):        "the limit is 4096",
	} {
		if _, err := parseCommand(message); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: error %v, want %q", message, err, want)
		}
	}
}

func FuzzParseCommand(f *testing.F) {
	f.Add("sh -c 'a \"b\"' \\$c\n\nTimeout: 1m\n")
	f.Add(`["a", "b"]`)
	f.Fuzz(func(t *testing.T, message string) {
		c, err := parseCommand(message)
		if err != nil {
			return
		}
		// Status prints Line and Timeout for an approver to sign.
		again, err := parseCommand(c.Line + "\n\nTimeout: " + c.Timeout.String())
		if err != nil || len(c.Args) == 0 || !slices.Equal(again.Args, c.Args) || again.Timeout != c.Timeout {
			t.Errorf("%q is %+v, but its approval is %+v: %v", message, c, again, err)
		}
	})
}

// TestSignedActionWithListedFiles checks that the rules of the files that jaco.yaml lists apply to a
// command. Carol may approve only a compose.yaml that production does not use.
func TestSignedActionWithListedFiles(t *testing.T) {
	for what, files := range map[string]edits{
		"a shared list":         {"shop/jaco.yaml": "files: [live.yaml]", "shop/live.yaml": "a"},
		"a subfolder":           {"shop/jaco.yaml": "files: [./live/all.yaml]", "shop/live/all.yaml": "a"},
		"an environment's list": {"shop/jaco.yaml": "files: [compose.yaml]", "shop/env/prod/jaco.yaml": "files: [live.yaml]", "shop/env/prod/live.yaml": "a"},
		"an override file":      {"shop/jaco.yaml": "files: [compose.yaml, live.yaml]", "shop/env/prod/jaco.yaml": "routes: []", "shop/env/prod/live.yaml": "a"},
	} {
		f := newEnvironmentFleet(t, `  - {paths: ["deployments/**"], signers: [alice, bob], approvals: 2}`, `  - {paths: ["deployments/shop/compose.yaml"]}`)
		files["shop/compose.yaml"], files["shop/env/prod/.env"] = "b", "c"
		f.push("alice", "Add shop", files)
		trust, err := LoadTrust(f, f.tip)
		if err != nil {
			t.Fatal(err)
		}
		tree, err := ContentAt(f, f.tip, "shop", "")
		if err != nil {
			t.Fatal(err)
		}
		signed := func(by string) (Requirement, error) {
			a, err := readRequest(f.tagData(by, "exec/shop@prod/web/1", f.tip, "seed"))
			if err != nil {
				t.Fatal(err)
			}
			return trust.In("prod").SignedRequest(a, f, "shop", tree, testNow)
		}
		if _, err := signed("carol"); err == nil || !strings.Contains(err.Error(), "carol may not sign exec tags") {
			t.Errorf("%s: carol's command: error %v", what, err)
		}
		if need, err := signed("bob"); err != nil || need.Need != 2 {
			t.Errorf("%s: bob's command needs %d signers, want 2: %v", what, need.Need, err)
		}
	}
}
