package balancer

import (
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/load"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program peer ./tests/harness/rig/cmd/peer

func TestMain(m *testing.M) { rig.Main(m, "balancer") }

const (
	timeout = 2 * time.Minute
	// clients is a multiple of the number of nodes, so that each node gets connections.
	clients    = 6
	readyPath  = "/.jaco/ready"
	routesFile = "deployments/shop/jaco.yaml"
	routes     = "routes:\n  - {domain: shop.test, tls: off, service: web, port: 8080}\n"
)

// site is a cluster behind HAProxy. Its only replica runs on home, which was not the leader at the start.
type site struct {
	*stage.Cluster
	home, other stage.Member // other is neither home nor the first leader
	haproxy     *rig.Proc
	socket      string // HAProxy's socket for statistics
}

func newSite(t rig.TB) *site {
	s := &site{Cluster: stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP, Images: []rig.Image{stage.NewPeerImage(t)}})}
	followers := s.without(s.Leader())
	s.home = followers[0]
	s.other = followers[1]
	s.Deploy(s.files("1"))
	s.startHAProxy()
	return s
}

// files returns the deployment's files for a release.
func (s *site) files(release string) map[string]string {
	return map[string]string{
		routesFile: routes,
		stage.Path("shop"): fmt.Sprintf(`services:
  web:
    image: %s
    pull_policy: never
    environment: {RELEASE: %q}
    deploy: {placement: {constraints: ["node.hostname == %s"]}, update_config: {monitor: 1s}}
`, stage.PeerImage, release, s.home.Name()),
	}
}

// without returns all nodes but one.
func (s *site) without(m stage.Member) []stage.Member {
	return slices.DeleteFunc(s.Members(), func(other stage.Member) bool { return other.Name() == m.Name() })
}

// startHAProxy runs HAProxy on the LAN with the guide's text, in which only the nodes' addresses are replaced.
func (s *site) startHAProxy() {
	root := rig.Must[string](s.T)(rig.ModuleRoot())
	guide := rig.Must[[]byte](s.T)(os.ReadFile(filepath.Join(root, "docs/network/ingress.md")))
	_, config, found := strings.Cut(string(guide), "```haproxy\n")
	if !found {
		s.T.Fatal("the guide has no configuration for HAProxy")
	}
	config, _, _ = strings.Cut(config, "```")
	for i, m := range s.Members() {
		config = strings.ReplaceAll(config, fmt.Sprint("203.0.113.", i+1), m.Node.Address.String())
	}
	lan := s.Rig.LAN
	s.socket = filepath.Join(lan.Dir, "haproxy.sock")
	file := filepath.Join(lan.Dir, "haproxy.cfg")
	global := fmt.Sprintf("global\n  maxconn 200\n  stats socket %s\n", s.socket)
	s.Check(os.WriteFile(file, []byte(global+config), 0o600))
	command := rig.ProcConfig{Name: "haproxy", Path: "/usr/sbin/haproxy", Args: []string{"-db", "-f", file}}
	s.haproxy = rig.Must[*rig.Proc](s.T)(lan.Start(s.T.Context(), command))
	s.awaitInUse(s.Members()...)
}

// inUse returns the names of the nodes that have passed HAProxy's check of readyPath.
func (s *site) inUse(ctx context.Context) (names []string, err error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", s.socket)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "show stat ready 4 -1\n"); err != nil { // 4 selects the servers
		return nil, err
	}
	rows, err := csv.NewReader(conn).ReadAll()
	if err != nil {
		return nil, err
	}
	if len(rows) != 1+len(s.Members()) {
		return nil, fmt.Errorf("HAProxy returned the rows %q, want a header and one for each node", rows)
	}
	status := slices.Index(rows[0], "status")
	for i, m := range s.Members() {
		if strings.HasPrefix(rows[1+i][status], "UP") {
			names = append(names, m.Name())
		}
	}
	return names, nil
}

// awaitInUse waits until HAProxy uses exactly the given nodes.
func (s *site) awaitInUse(members ...stage.Member) {
	s.T.Helper()
	var want []string
	for _, m := range members {
		want = append(want, m.Name())
	}
	rig.Eventually(s.T, timeout, fmt.Sprint("HAProxy to use ", want), func(ctx context.Context) (bool, string) {
		got, err := s.inUse(ctx)
		return err == nil && slices.Equal(got, want), fmt.Sprint(got, err)
	}, s.haproxy)
}

// startClients starts clients that keep their connections to HAProxy open, and waits until they are served.
func (s *site) startClients() *load.Load {
	s.T.Helper()
	l := s.Load(load.Config{
		URL:   "http://shop.test/",
		HTTP1: clients,
		Nodes: []load.Node{{Name: "haproxy", Address: netip.AddrPortFrom(s.Rig.LAN.Address, 80)}},
	})
	s.awaitServed(l)
	return l
}

// awaitServed waits until the clients have received 200 responses in a row without a failure, and the last
// request of each client has succeeded.
func (s *site) awaitServed(l *load.Load) {
	s.T.Helper()
	start := l.Report().Kinds[load.HTTP1]
	rig.Eventually(s.T, timeout, "all clients to be served", func(context.Context) (bool, string) {
		now := l.Report().Kinds[load.HTTP1]
		if now.Failed > start.Failed {
			start = now
		}
		steady, state := l.Steady()
		return steady && now.Answered >= start.Answered+200, state
	}, s.haproxy)
}

// cutOff separates s.other from the other nodes, but not from HAProxy.
func (s *site) cutOff() {
	s.Check(s.Rig.Partition(s.T.Context(), []*rig.Node{s.other.Node}))
}

// get returns the status of a request on a new connection, or 0 if there is no response.
func (s *site) get(ctx context.Context, to netip.Addr, host, path string) int {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+to.String()+path, nil)
	s.Check(err)
	request.Host = host
	response, err := s.Rig.LAN.NetNS.HTTPClient().Do(request)
	if err != nil {
		return 0
	}
	response.Body.Close()
	return response.StatusCode
}
