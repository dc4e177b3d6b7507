package adoption

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program database ./tests/e2e/data/database

func TestMain(m *testing.M) { rig.Main(m, "adoption") }

// host is the first node of a cluster, with the shell of its administrator.
type host struct {
	*stage.Cluster
	*stage.Shell
	t    *testing.T
	node stage.Member
}

func newHost(t *testing.T, config stage.ClusterConfig) *host {
	c := stage.NewCluster(t, config)
	return &host{Cluster: c, Shell: c.NewShell(t, c.Member(0), c.Alice, c.Repo), t: t, node: c.Member(0)}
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

// importCommands returns the commands of the import guide that follow the change into the clone.
func importCommands(t *testing.T) []string {
	lines := stage.SectionCommands(t, "docs/start/import.md", "Steps")
	return lines[slices.Index(lines, "cd fleet")+1:]
}
