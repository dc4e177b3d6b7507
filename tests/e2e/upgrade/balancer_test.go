package upgrade

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	domain     = "shop.example.com"
	routesFile = "deployments/shop/jaco.yaml"
	routes     = "routes:\n  - {domain: " + domain + ", tls: off, service: web, port: 8080}\n"
	// clients is the number of concurrent clients, and clientPace is the interval between each
	// client's requests. shortPace replaces it under -short.
	clients    = 4
	clientPace = 20 * time.Millisecond
	shortPace  = 100 * time.Millisecond
	// requestTime is the timeout for one request, with a margin for busy machines.
	requestTime = 20 * time.Second
)

// balancer simulates clients behind a load balancer. It sends requests round-robin to the nodes
// that are in rotation. Each request uses a new connection and is not retried.
type balancer struct {
	lan     rig.NetNS
	target  string // the host and path to request
	stop    context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	nodes    []*rig.Node
	turn     int
	busy     map[*rig.Node]int // requests in flight
	asked    int
	failures []failure
}

// failure is a failed request of a balancer.
type failure struct {
	took time.Duration
	text string
}

// startBalancer starts sending requests for host to members. It stops when end is called or the test ends.
func startBalancer(t *testing.T, lan rig.NetNS, members []stage.Member, host string) *balancer {
	ctx, stop := context.WithCancel(t.Context())
	b := &balancer{lan: lan, target: host + "/", stop: stop, busy: map[*rig.Node]int{}}
	for _, m := range members {
		b.join(m)
	}
	pace := clientPace
	if testing.Short() {
		pace = shortPace
	}
	for range clients {
		b.running.Go(func() {
			tick := time.NewTicker(pace)
			defer tick.Stop()
			for ctx.Err() == nil {
				b.ask(context.WithoutCancel(ctx))
				select {
				case <-ctx.Done():
				case <-tick.C:
				}
			}
		})
	}
	t.Cleanup(b.end)
	return b
}

func (b *balancer) end() {
	b.stop()
	b.running.Wait()
}

// lostNothing stops the clients and checks that every request succeeded.
func (b *balancer) lostNothing(t *testing.T) {
	t.Helper()
	b.end()
	t.Logf("external client: %d requests, %d failed", b.asked, len(b.failures))
	if len(b.failures) > 0 || b.asked == 0 {
		t.Errorf("%d of %d external requests for %s failed", len(b.failures), b.asked, b.target)
	}
	for _, f := range b.failures[:min(len(b.failures), 20)] {
		t.Error(f.text)
	}
}

// ignoreTimeouts stops the clients, and forgets the failures that took at least the given time.
func (b *balancer) ignoreTimeouts(timeout time.Duration) {
	b.end()
	b.failures = slices.DeleteFunc(b.failures, func(f failure) bool { return f.took >= timeout })
}

func (b *balancer) join(m stage.Member) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Contains(b.nodes, m.Node) {
		b.nodes = append(b.nodes, m.Node)
	}
}

// leave takes m out of rotation and waits for its in-flight requests to finish.
func (b *balancer) leave(t *testing.T, m stage.Member) {
	t.Helper()
	b.mu.Lock()
	b.nodes = slices.DeleteFunc(b.nodes, func(n *rig.Node) bool { return n == m.Node })
	b.mu.Unlock()
	rig.Eventually(t, settleTime, "in-flight requests to finish on "+m.Name(), func(context.Context) (bool, string) {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.busy[m.Node] == 0, fmt.Sprintf("%d requests in flight", b.busy[m.Node])
	})
}

func (b *balancer) ask(ctx context.Context) {
	b.mu.Lock()
	b.turn++
	node := b.nodes[b.turn%len(b.nodes)]
	b.busy[node]++
	b.mu.Unlock()
	began := time.Now()
	err := b.request(ctx, node)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.busy[node]--
	if b.asked++; err != nil {
		took := time.Since(began).Round(time.Millisecond)
		text := fmt.Sprintf("%s, asked at %s for %s: %v", node.Name, began.Format(time.StampMilli), took, err)
		b.failures = append(b.failures, failure{took: took, text: text})
	}
}

func (b *balancer) request(ctx context.Context, node *rig.Node) error {
	code, text, err := get(ctx, b.lan, node, b.target)
	if err == nil && code != http.StatusOK {
		return fmt.Errorf("status %d: %.200q", code, text)
	}
	return err
}

// get requests a host and path from a node's ingress, and returns the response's status and body.
func get(ctx context.Context, lan rig.NetNS, node *rig.Node, target string) (code int, body []byte, err error) {
	client := &http.Client{Timeout: requestTime, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return lan.DialContext(ctx, network, net.JoinHostPort(node.Address.String(), "80"))
		},
	}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+target, nil)
	if err != nil {
		return 0, nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	return response.StatusCode, body, err
}
