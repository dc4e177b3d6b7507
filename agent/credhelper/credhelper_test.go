package credhelper

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
)

// install puts a shell script on the PATH as the helper of two registries.
func install(t *testing.T, script string) Helpers {
	t.Helper()
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "docker-credential-test"), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	return Helpers{
		Names: map[string]string{"registry.test:5000": "test", "docker.io": "test", "absent.test": "absent"},
		Home:  filepath.Join(t.TempDir(), "home"), Timeout: time.Minute,
	}
}

func TestAccount(t *testing.T) {
	const image = "registry.test:5000/team/web:1"
	const echo = `printf '{"Username": "%s", "Secret": "%s"}' "$1" "$(cat)"`
	tests := map[string]struct {
		script, image string
		want          engine.Account
		problem       string
	}{
		"password":       {script: echo, image: image, want: engine.Account{Username: "get", Password: "registry.test:5000"}},
		"Docker Hub":     {script: echo, image: "postgres:17", want: engine.Account{Username: "get", Password: dockerHubURL}},
		"identity token": {script: `echo '{"Username": "<token>", "Secret": "hunter2"}'`, image: image, want: engine.Account{Username: engine.TokenUsername, Password: "hunter2"}},
		"other port":     {script: echo, image: "registry.test/team/web:1"},
		"host in a path": {script: echo, image: "other.test/docker.io/web:1"},
		"no credentials": {script: "echo '" + notFound + "'; exit 1", image: image},
		"failure":        {script: "echo the role has expired; exit 1", image: image, problem: `docker-credential-test for registry.test:5000: exit status 1: "the role has expired"`},
		"late failure":   {script: `echo '{"Secret": "hunter2"}'; echo no cache >&2; exit 1`, image: image, problem: "no cache"},
		"invalid output": {script: "echo hunter2", image: image, problem: "is not a JSON object"},
		"long output":    {script: "yes hunter2 | head -c 1000000", image: image, problem: "is not a JSON object"},
		"not installed":  {script: echo, image: "absent.test/web:1", problem: "install it in /usr/local/bin"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			account, err := install(t, test.script).Account(t.Context(), test.image)
			if (err != nil) != (test.problem != "") || err != nil && (!strings.Contains(err.Error(), test.problem) || strings.Contains(err.Error(), "hunter2")) {
				t.Fatalf("error %v, want %q and no secret", err, test.problem)
			}
			if (account == nil) != (test.want == engine.Account{}) || account != nil && *account != test.want {
				t.Errorf("account %v, want %v", account, test.want)
			}
		})
	}
}

func TestHelperHasWritableHome(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "unused")
	t.Setenv("CLOUD_PROFILE", "pull")
	h := install(t, `touch ~/cache && printf '{"Username": "%s", "Secret": "%s"}' "$CLOUD_PROFILE$NOTIFY_SOCKET" "$HOME"`)
	account, err := h.Account(t.Context(), "web:1")
	if err != nil || *account != (engine.Account{Username: "pull", Password: h.Home}) {
		t.Errorf("account %v, error %v; want the environment without NOTIFY_SOCKET, and %s as the home directory", account, err, h.Home)
	}
}

func TestHelperThatHangs(t *testing.T) {
	h := install(t, "sleep 3600")
	h.Timeout = 100 * time.Millisecond
	if _, err := h.Account(t.Context(), "web:1"); err == nil || !strings.Contains(err.Error(), "did not finish within 100ms") {
		t.Errorf("error %v, want a timeout", err)
	}
}

func TestHint(t *testing.T) {
	h := install(t, "exit 1")
	if hint := h.Hint("registry.test:5000/web"); !strings.Contains(hint, "docker-credential-test returned no credentials") || !strings.HasSuffix(hint, h.Home) {
		t.Errorf("the hint is %q", hint)
	}
	if hint := h.Hint("other.test/web"); hint != "" {
		t.Errorf("a registry without a helper has the hint %q", hint)
	}
}
