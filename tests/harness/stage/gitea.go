package stage

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// GiteaFleet is the API path of the fleet repository, which belongs to alice.
const GiteaFleet = "/repos/alice/fleet"

const (
	giteaAdmin    = "alice"
	giteaPassword = "a-long-password" // of every user
	// giteaTimeout limits an API call with its retries, on a busy machine.
	giteaTimeout = 2 * time.Minute
	// giteaSettings holds only the settings that any installation needs.
	giteaSettings = `WORK_PATH = %[1]s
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

// Gitea is a Gitea server on the LAN, configured as docs/approve/git-hosts.md says.
type Gitea struct {
	Host  string // with the port
	Token string // alice's token, which may do anything

	cluster *Cluster
	client  *http.Client
	proc    *rig.Proc
}

// Object is a JSON object in a request.
type Object = map[string]any

var iniBlock = regexp.MustCompile("(?s)```ini\n(.*?)```")

// StartGitea starts a server with the user alice, and her empty private repository "fleet".
func (c *Cluster) StartGitea(program string) *Gitea {
	t, lan := c.T, &c.Rig.LAN.Space
	t.Helper()
	config, env := c.configureGitea(filepath.Join(lan.Dir, "gitea"))
	for _, args := range [][]string{
		{"migrate"},
		{"admin", "user", "create", "--admin", "--username", giteaAdmin, "--password", giteaPassword, "--email", "alice@example.com"},
	} {
		command := lan.NetNS.Command(t.Context(), program, append([]string{"--config", config}, args...)...)
		command.Env = env
		if out, err := command.CombinedOutput(); err != nil {
			t.Fatal(fmt.Sprintf("gitea %s: %v\n%s", args, err, out))
		}
	}
	g := &Gitea{Host: lan.Address.String() + ":3000", cluster: c, client: lan.NetNS.HTTPClient()}
	g.client.Timeout = giteaTimeout
	g.proc = rig.Must[*rig.Proc](t)(lan.Start(t.Context(), rig.ProcConfig{Name: "gitea", Path: program, Args: []string{"--config", config, "web"}, Env: env}))
	g.Token = g.NewToken(giteaAdmin, "all")
	g.Call(http.MethodPost, "/user/repos", Object{"name": "fleet", "private": true, "default_branch": "main"})
	return g
}

// configureGitea creates the server's signing key and app.ini. It returns that file's path, and the server's environment.
func (c *Cluster) configureGitea(dir string) (config string, env []string) {
	c.T.Helper()
	key := rig.Must[*rig.Key](c.T)(c.Git.NewOpenPGPKey(c.T.Context(), "gitea", "ed25519", time.Time{}))
	settings := fmt.Sprintf(giteaSettings, dir, c.Rig.LAN.Address)
	for _, block := range iniBlock.FindAllStringSubmatch(readPage(c.T, "docs/approve/git-hosts.md"), -1) {
		settings += strings.ReplaceAll(block[1], "FINGERPRINT", key.Fingerprint)
	}
	config = filepath.Join(dir, "app.ini")
	c.Check(os.MkdirAll(dir, 0o700))
	c.Check(os.WriteFile(config, []byte(settings), 0o600))
	// Gitea starts itself as a git hook several times for each push. Without garbage collection, a start needs a quarter less CPU time.
	env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "USER=root", "GOGC=off", "GOMEMLIMIT=512MiB"}
	for _, variable := range c.Git.Env() {
		if strings.HasPrefix(variable, "GNUPGHOME=") {
			env = append(env, variable)
		}
	}
	return config, env
}

// FleetURL returns the URL of the fleet repository, without credentials.
func (g *Gitea) FleetURL() string { return "http://" + g.Host + "/alice/fleet.git" }

// PushURL is like FleetURL, but includes a user's token.
func (g *Gitea) PushURL(user, token string) string {
	return strings.Replace(g.FleetURL(), "://", "://"+url.UserPassword(user, token).String()+"@", 1)
}

// SigningKey returns the public key with which the server signs merges.
func (g *Gitea) SigningKey() string {
	g.cluster.T.Helper()
	return string(g.Call(http.MethodGet, "/signing-key.gpg", nil))
}

// NewToken creates a user's token with comma-separated scopes.
func (g *Gitea) NewToken(user, scopes string) string {
	g.cluster.T.Helper()
	response := g.CallAs(user, http.MethodPost, "/users/"+user+"/tokens", Object{"name": scopes, "scopes": strings.Split(scopes, ",")})
	return Decode[struct{ SHA1 string }](g.cluster.T, response).SHA1
}

// AddWriter creates a user with write access to the fleet repository, and returns the user's token.
func (g *Gitea) AddWriter(user string) string {
	g.cluster.T.Helper()
	g.Call(http.MethodPost, "/admin/users", Object{
		"username":             user,
		"email":                user + "@example.com",
		"password":             giteaPassword,
		"must_change_password": false,
	})
	g.Call(http.MethodPut, GiteaFleet+"/collaborators/"+user, Object{"permission": "write"})
	return g.NewToken(user, "write:repository")
}

// Call repeats an API request as alice until it succeeds, because Gitea refuses a merge while it checks the branch. It
// returns the response's body.
func (g *Gitea) Call(method, path string, body Object) []byte {
	g.cluster.T.Helper()
	return g.call(giteaAdmin, g.Token, method, path, body)
}

// CallAs is like Call, with a user's password.
func (g *Gitea) CallAs(user, method, path string, body Object) []byte {
	g.cluster.T.Helper()
	return g.call(user, giteaPassword, method, path, body)
}

func (g *Gitea) call(user, credential, method, path string, body Object) (response []byte) {
	t := g.cluster.T
	t.Helper()
	data := rig.Must[[]byte](t)(json.Marshal(body))
	rig.Eventually(t, giteaTimeout, method+" "+path, func(ctx context.Context) (bool, string) {
		request := rig.Must[*http.Request](t)(http.NewRequestWithContext(ctx, method, "http://"+g.Host+"/api/v1"+path, bytes.NewReader(data)))
		request.Header.Set("Content-Type", "application/json")
		request.SetBasicAuth(user, credential)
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

// OpenPullRequest opens a pull request for a branch of the fleet repository, and returns its API path.
func (g *Gitea) OpenPullRequest(branch string) string {
	g.cluster.T.Helper()
	response := g.Call(http.MethodPost, GiteaFleet+"/pulls", Object{"base": "main", "head": branch, "title": branch})
	return fmt.Sprint(GiteaFleet, "/pulls/", Decode[struct{ Number int }](g.cluster.T, response).Number)
}

// Merge presses one of a pull request's merge buttons, such as "squash", and deletes its branch.
func (g *Gitea) Merge(pullRequest, style string) {
	g.cluster.T.Helper()
	g.Call(http.MethodPost, pullRequest+"/merge", Object{"Do": style, "delete_branch_after_merge": true})
}

// Decode parses JSON, and fails the test if it is invalid.
func Decode[T any](t rig.TB, data []byte) (value T) {
	t.Helper()
	if err := json.Unmarshal(data, &value); err != nil {
		t.Fatal(fmt.Sprintf("%v: %s", err, data))
	}
	return value
}
