package forge

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	user, password = "alice", "a-long-password"
	repository     = "/repos/alice/fleet"
	// serverSettings holds only the settings that any installation needs.
	serverSettings = `WORK_PATH = %[1]s
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_ADDR = %[2]s
ROOT_URL = http://%[2]s:3000/
DISABLE_SSH = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
SQLITE_TIMEOUT = 30000
[security]
INSTALL_LOCK = true
`
)

// gitea is a Gitea server on the LAN, with one user.
type gitea struct {
	t      *testing.T
	client *http.Client
	host   string // with the port
	token  string // may do anything
	proc   *rig.Proc
	admin  func(args ...string) string
}

var iniBlock = regexp.MustCompile("(?s)```ini\n(.*?)```")

// documentedSettings returns the lines of app.ini that the manual gives.
func documentedSettings(t *testing.T) (text string) {
	page := rig.Must[[]byte](t)(os.ReadFile(filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), "docs/approve/git-hosts.md")))
	for _, block := range iniBlock.FindAllSubmatch(page, -1) {
		text += string(block[1])
	}
	return text
}

func startGitea(t *testing.T, c *stage.Cluster, program string) *gitea {
	lan := &c.Rig.LAN.Space
	key := rig.Must[*rig.Key](t)(c.Git.NewOpenPGPKey(t.Context(), "gitea", "ed25519", never))
	dir := filepath.Join(lan.Dir, "gitea")
	config := filepath.Join(dir, "app.ini")
	c.Check(os.MkdirAll(dir, 0o700))
	c.Check(os.WriteFile(config, []byte(fmt.Sprintf(serverSettings, dir, lan.Address)+strings.ReplaceAll(documentedSettings(t), "FINGERPRINT", key.Fingerprint)), 0o600))
	env := []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "USER=root"}
	for _, variable := range c.Git.Env() {
		if strings.HasPrefix(variable, "GNUPGHOME=") {
			env = append(env, variable)
		}
	}
	g := &gitea{t: t, client: lan.NetNS.HTTPClient(), host: lan.Address.String() + ":3000"}
	g.client.Timeout = settleTime
	g.admin = func(args ...string) string {
		command := lan.NetNS.Command(t.Context(), program, append([]string{"--config", config}, args...)...)
		command.Env = env
		out, err := command.CombinedOutput()
		if err != nil {
			t.Fatalf("gitea %s: %v\n%s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	g.admin("migrate")
	g.admin("admin", "user", "create", "--username", user, "--password", password, "--email", "alice@example.com", "--must-change-password=false")
	g.token = g.newToken("all")
	g.proc = rig.Must[*rig.Proc](t)(lan.Start(t.Context(), rig.ProcConfig{Name: "gitea", Path: program, Args: []string{"--config", config, "web"}, Env: env}))
	g.call(http.MethodGet, "/version", nil)
	return g
}

// tokenLine matches a token. Gitea prints its log concurrently, so the token may be on any line.
var tokenLine = regexp.MustCompile(`(?m)^[0-9a-f]{40}$`)

func (g *gitea) newToken(scope string) string {
	out := g.admin("admin", "user", "generate-access-token", "--username", user, "--token-name", scope, "--scopes", scope, "--raw")
	token := tokenLine.FindString(out)
	if token == "" {
		g.t.Fatalf("gitea has printed no token:\n%s", out)
	}
	return token
}

// object is the body of a request.
type object = map[string]any

// call repeats an API request until it succeeds, because Gitea refuses a merge while it checks the branch. It
// returns the response's body.
func (g *gitea) call(method, path string, body object) (response []byte) {
	g.t.Helper()
	data := rig.Must[[]byte](g.t)(json.Marshal(body))
	rig.Eventually(g.t, settleTime, method+" "+path, func(ctx context.Context) (bool, string) {
		request := rig.Must[*http.Request](g.t)(http.NewRequestWithContext(ctx, method, "http://"+g.host+"/api/v1"+path, bytes.NewReader(data)))
		request.Header = http.Header{"Authorization": {"token " + g.token}, "Content-Type": {"application/json"}}
		got, err := g.client.Do(request)
		if err != nil {
			return false, err.Error()
		}
		defer got.Body.Close()
		response, err = io.ReadAll(got.Body)
		return err == nil && got.StatusCode/100 == 2, got.Status + ": " + string(response)
	}, g.proc)
	return response
}

func decode[T any](t *testing.T, data []byte) (value T) {
	t.Helper()
	if err := json.Unmarshal(data, &value); err != nil {
		t.Fatalf("%v: %s", err, data)
	}
	return value
}

// openPullRequest returns the API path of a new pull request.
func (g *gitea) openPullRequest(branch string) string {
	created := decode[struct{ Number int }](g.t, g.call(http.MethodPost, repository+"/pulls", object{"base": "main", "head": branch, "title": branch}))
	return fmt.Sprint(repository, "/pulls/", created.Number)
}

// awaitStatus waits until the newest status that JACO has set for shop on a commit has the given state.
func (g *gitea) awaitStatus(commit, state string) {
	g.t.Helper()
	rig.Eventually(g.t, settleTime, "the commit status "+state, func(context.Context) (bool, string) {
		data := g.call(http.MethodGet, repository+"/commits/"+commit+"/status", nil)
		combined := decode[struct {
			Statuses []struct{ Context, Status string }
		}](g.t, data)
		for _, s := range combined.Statuses {
			if s.Context == "jaco/stage/shop" {
				return s.Status == state, string(data)
			}
		}
		return false, string(data)
	})
}
