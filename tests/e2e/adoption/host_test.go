package adoption

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program database ./tests/e2e/data/database

func TestMain(m *testing.M) { rig.Main(m, "adoption") }

// host is the first node of a cluster, with the shell of its administrator.
type host struct {
	*stage.Cluster
	t    *testing.T
	node stage.Member
	home string
}

func newHost(t *testing.T, config stage.ClusterConfig) *host {
	compose, sops := rig.Tool(t, "docker-compose"), rig.Tool(t, "sops")
	c := stage.NewCluster(t, config)
	h := &host{Cluster: c, t: t, node: c.Member(0), home: filepath.Join(c.Rig.Dir, "home")}
	h.write(map[string]string{
		".ssh/id_ed25519.pub": c.Alice.Public, ".ssh/id_ed25519": string(rig.Must[[]byte](t)(os.ReadFile(c.Alice.Private))),
		"bin/jaco":   fmt.Sprintf("#!/bin/sh\nexec %q --socket %q \"$@\"\n", rig.Must[string](t)(rig.Bin("jaco")), h.node.Socket),
		"bin/docker": fmt.Sprintf("#!/bin/sh\n[ \"$1\" = compose ] && shift && exec %q \"$@\"\nexec %q \"$@\"\n", compose, rig.Tool(t, "docker")),
	})
	c.Check(os.Symlink(sops, filepath.Join(h.home, "bin/sops")))
	return h
}

// write creates files in the home directory.
func (h *host) write(files map[string]string) {
	h.t.Helper()
	for name, text := range files {
		name = filepath.Join(h.home, name)
		h.Check(os.MkdirAll(filepath.Dir(name), 0o755))
		h.Check(os.WriteFile(name, []byte(text), 0o755))
	}
}

// sh runs a command in the clone, and returns its output.
func (h *host) sh(line string) string {
	h.t.Helper()
	out, err := h.Repo.Shell(h.t.Context(), fmt.Sprintf("export HOME=%q PATH=%[1]q/bin:$PATH DOCKER_HOST=%q; timeout %.0f sh -c %s 2>&1",
		h.home, h.node.Node.Engine.Host(), settleTime.Seconds(), status.ShellQuote(line)))
	if err != nil {
		h.t.Fatalf("%s: %v\n%s\n%s", line, err, out, h.node.Jaco("status"))
	}
	return out
}

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// commands returns the shell commands of a guide.
func commands(t *testing.T, guide string) (lines []string) {
	text := rig.Must[[]byte](t)(os.ReadFile(filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), "docs", guide)))
	for _, block := range shellBlock.FindAllStringSubmatch(string(text), -1) {
		for line := range strings.Lines(strings.TrimSpace(block[1])) {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

// get requests a URL from the node, as a client in the LAN. It returns the status and the body, or 0 and the error.
func (h *host) get(ctx context.Context, url string) (code int, body string) {
	client := h.Rig.LAN.NetNS.HTTPClient()
	client.Transport = &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // both proxies use their own CA
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(address)
			return h.Rig.LAN.NetNS.DialContext(ctx, network, net.JoinHostPort(h.node.Node.Address.String(), port))
		},
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, err.Error()
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	data, _ := io.ReadAll(response.Body) // an incomplete body fails the caller's check
	return response.StatusCode, string(data)
}
