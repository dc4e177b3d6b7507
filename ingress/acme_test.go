package ingress

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig/pebble"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// acmeTimeout is how long a test waits for certificates.
const acmeTimeout = 2 * time.Minute

// longLife is a certificate lifetime that is too long for a test to see a renewal.
const longLife = 90 * 24 * time.Hour

// acmeEnv is a test CA and its staging directory, with ingress nodes behind a load balancer, all on
// loopback.
type acmeEnv struct {
	t           *testing.T
	ctx         context.Context
	dir         string
	config      pebble.Config
	dns         *pebble.DNS
	ca, staging *pebble.CA
	keyID, key  string         // external account at ca; "" if it requires none
	roots       *x509.CertPool // roots of ca
	balancer    netip.Addr
	http, https uint16
	records     map[string][]netip.Addr
	adjust      func(*nodeSpec) // changes the configuration of new nodes; may be nil
	mu          sync.Mutex      // guards the field below
	nodes       []*acmeNode
	domains     []string
}

// acmeNode is an ingress node in a separate process.
type acmeNode struct {
	host string
	log  string
	end  func()
	kill func()
}

func newACMEEnv(t *testing.T, lifetime time.Duration, domains ...string) *acmeEnv {
	t.Helper()
	programs, err := pebble.Programs(t.Context(), "..") // the first build can take longer than the test
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), acmeTimeout)
	t.Cleanup(cancel)
	a := &acmeEnv{t: t, ctx: ctx, dir: t.TempDir(), domains: domains, balancer: netip.MustParseAddr("127.0.1.9"), records: map[string][]netip.Addr{}}
	a.http, a.https = rig.LoopbackPort(t), rig.LoopbackPort(t)
	config := pebble.Config{
		Programs: programs, Start: a.start, Client: &http.Client{Timeout: 5 * time.Second}, Listen: new(net.ListenConfig).Listen, Dir: a.dir, Name: "dns",
		Address: netip.MustParseAddr("127.0.0.1"), Port: a.threePorts(), HTTPPort: int(a.http), TLSPort: int(a.https), Lifetime: lifetime,
	}
	if a.dns, err = pebble.NewDNS(ctx, config); err != nil {
		t.Fatal(err)
	}
	config.DNS = a.dns
	a.config, a.roots = config, x509.NewCertPool()
	a.staging, a.ca = a.authority("staging", nil), a.authority("ca", nil)
	a.trust(a.ca)
	for _, domain := range domains {
		a.records[domain] = []netip.Addr{a.balancer}
		a.point(domain, a.balancer)
	}
	a.balance(a.http)
	a.balance(a.https)
	return a
}

// authority starts a CA. If accounts is not empty, the CA requires one of those external accounts.
func (a *acmeEnv) authority(name string, accounts map[string]string) *pebble.CA {
	a.t.Helper()
	config := a.config
	config.Name, config.Port, config.Accounts = name, a.threePorts(), accounts
	ca, err := pebble.New(a.ctx, config)
	if err != nil {
		a.t.Fatal(err)
	}
	return ca
}

// trust makes the test's clients trust the certificates of ca.
func (a *acmeEnv) trust(ca *pebble.CA) {
	a.t.Helper()
	root, err := ca.Root(a.ctx)
	if err != nil {
		a.t.Fatal(err)
	}
	a.roots.AppendCertsFromPEM(root)
}

// threePorts returns the first of three consecutive free ports.
func (a *acmeEnv) threePorts() int {
	free := func(port int) bool {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err == nil {
			l.Close()
		}
		return err == nil
	}
	for {
		if port := int(rig.LoopbackPort(a.t)); free(port+1) && free(port+2) {
			return port
		}
	}
}

func (a *acmeEnv) point(name string, to ...netip.Addr) {
	a.t.Helper()
	if err := a.dns.Point(a.ctx, name, to...); err != nil {
		a.t.Fatal(err)
	}
}

// start implements pebble.Start.
func (a *acmeEnv) start(_ context.Context, name, path string, args, env []string) (string, error) {
	log, _, err := a.process(name, exec.Command(path, args...), env)
	return log, err
}

// process runs cmd until the test ends or kill is called.
func (a *acmeEnv) process(name string, cmd *exec.Cmd, env []string) (log string, kill func(), err error) {
	log = filepath.Join(a.dir, name+".log")
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return "", nil, err
	}
	cmd.Stdout, cmd.Stderr, cmd.Env = out, out, append(os.Environ(), env...)
	if err := cmd.Start(); err != nil {
		return "", nil, err
	}
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		out.Close()
	})
	a.t.Cleanup(kill)
	a.t.Cleanup(func() {
		if data, err := os.ReadFile(log); a.t.Failed() && err == nil {
			a.t.Logf("the end of %s:\n%s", name, data[max(0, len(data)-6000):])
		}
	})
	return log, kill, nil
}

// node starts the nth node.
func (a *acmeEnv) node(n int) *acmeNode {
	a.t.Helper()
	spec := nodeSpec{
		Host: fmt.Sprintf("127.0.1.%d", n), HTTPPort: a.http, HTTPSPort: a.https, Storage: filepath.Join(a.dir, "storage"), Roots: filepath.Join(a.dir, "roots.pem"),
		ACME: ACME{CA: a.ca.Directory, Staging: a.staging.Directory, KeyID: a.keyID, MACKey: a.key}, Domains: a.domains, Leads: a.records,
	}
	if a.adjust != nil {
		a.adjust(&spec)
	}
	var roots []byte
	for _, ca := range []*pebble.CA{a.ca, a.staging} {
		root, err := os.ReadFile(ca.Roots)
		if err != nil {
			a.t.Fatal(err)
		}
		roots = append(roots, root...)
	}
	if err := os.WriteFile(spec.Roots, roots, 0o600); err != nil {
		a.t.Fatal(err)
	}
	text, err := json.Marshal(spec)
	if err != nil {
		a.t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	stdin, err := cmd.StdinPipe()
	if err != nil {
		a.t.Fatal(err)
	}
	node := &acmeNode{host: spec.Host, end: func() { stdin.Close() }}
	if node.log, node.kill, err = a.process(fmt.Sprint("node-", n), cmd, []string{nodeEnv + "=" + string(text)}); err != nil {
		a.t.Fatal(err)
	}
	a.mu.Lock()
	a.nodes = append(a.nodes, node)
	a.mu.Unlock()
	return node
}

// stop kills a node and removes its locks, which would otherwise block the next node for a while.
func (a *acmeEnv) stop(node *acmeNode) {
	a.t.Helper()
	node.kill()
	if err := os.RemoveAll(filepath.Join(a.dir, "storage", "locks")); err != nil {
		a.t.Fatal(err)
	}
}

// balance forwards connections to the nodes round-robin, like a TCP load balancer.
func (a *acmeEnv) balance(port uint16) {
	a.t.Helper()
	l, err := net.Listen("tcp", netip.AddrPortFrom(a.balancer, port).String())
	if err != nil {
		a.t.Fatal(err)
	}
	a.t.Cleanup(func() { l.Close() })
	var next atomic.Int64
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer from.Close()
				a.mu.Lock()
				nodes := slices.Clone(a.nodes)
				a.mu.Unlock()
				first := int(next.Add(1))
				for i := range nodes {
					to, err := net.Dial("tcp", net.JoinHostPort(nodes[(first+i)%len(nodes)].host, strconv.Itoa(int(port))))
					if err != nil {
						continue // try the next node
					}
					defer to.Close()
					go func() {
						_, _ = io.Copy(to, from)
						_ = to.(*net.TCPConn).CloseWrite()
					}()
					_, _ = io.Copy(from, to)
					return
				}
			}()
		}
	}()
}

// serial returns the serial number of the certificate that host serves for name, or "" if there is
// no trusted certificate.
func (a *acmeEnv) serial(host, name string) string {
	dialer := tls.Dialer{Config: &tls.Config{ServerName: name, RootCAs: a.roots}}
	conn, err := dialer.DialContext(a.ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(int(a.https))))
	if err != nil {
		return ""
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String()
}

// wait waits until holds returns true.
func (a *acmeEnv) wait(what string, holds func() bool) {
	a.t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-a.ctx.Done():
			a.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// waitSameCertificate waits until all nodes serve the same certificate for name, and returns its
// serial number.
func (a *acmeEnv) waitSameCertificate(name string, nodes ...*acmeNode) string {
	a.t.Helper()
	serial := ""
	a.wait("one certificate of "+name+" on all nodes", func() bool {
		serial = a.serial(nodes[0].host, name)
		return serial != "" && !slices.ContainsFunc(nodes, func(n *acmeNode) bool { return a.serial(n.host, name) != serial })
	})
	return serial
}

// checkCount checks one of a CA's request counters.
func (a *acmeEnv) checkCount(what string, got func() (int, error), want int) {
	a.t.Helper()
	if n, err := got(); err != nil || n != want {
		a.t.Errorf("%s: %d, want %d; %v", what, n, want, err)
	}
}

// answeredForOthers counts the challenges that nodes answered on behalf of another node.
func answeredForOthers(t *testing.T, nodes ...*acmeNode) int {
	t.Helper()
	total := 0
	for _, n := range nodes {
		data, err := os.ReadFile(n.log)
		if err != nil {
			t.Fatal(err)
		}
		for line := range bytes.Lines(data) {
			if strings.Contains(string(line), "served key authentication") && strings.Contains(string(line), "distributed=true") {
				total++
			}
		}
	}
	return total
}

// Three nodes behind a TCP load balancer share one certificate, with one order at each directory.
func TestNodesShareCertificates(t *testing.T) {
	const name = "shop.example.com"
	a := newACMEEnv(t, longLife, name)
	nodes := []*acmeNode{a.node(1), a.node(2), a.node(3)}
	serial := a.waitSameCertificate(name, nodes...)
	a.checkCount("orders", a.ca.Orders, 1)
	a.checkCount("certificates", a.ca.Issued, 1)
	a.checkCount("staging orders", a.staging.Orders, 1)
	a.checkCount("staging certificates", a.staging.Issued, 1)
	if answeredForOthers(t, nodes...) == 0 {
		t.Error("no challenge was answered by a node that did not ask for it")
	}
	for _, n := range nodes {
		n.kill()
	}
	a.mu.Lock()
	a.nodes = nil
	a.mu.Unlock()
	again := []*acmeNode{a.node(1), a.node(2), a.node(3)}
	if got := a.waitSameCertificate(name, again...); got != serial {
		t.Errorf("after all nodes were restarted it is %s, and was %s", got, serial)
	}
	a.checkCount("orders after the restart", a.ca.Orders, 1)
}

// While the CA resolves the name to the wrong address, only the staging directory gets orders. The
// backoff survives a restart of all nodes.
func TestFailedValidation(t *testing.T) {
	const name = "lost.example.com"
	a := newACMEEnv(t, longLife, name)
	a.point(name, netip.MustParseAddr("127.0.1.77"))
	nodes := []*acmeNode{a.node(1), a.node(2)}
	var order Order
	read := func() bool {
		data, err := os.ReadFile(filepath.Join(a.dir, "storage", filepath.FromSlash(OrderKey(name))))
		return err == nil && json.Unmarshal(data, &order) == nil && order.Failures > 0
	}
	a.wait("a failed order", read)
	if order.Reason == "" || !order.Next.After(time.Now()) {
		t.Errorf("the order is %+v", order)
	}
	for _, n := range nodes {
		n.kill()
	}
	orders, err := a.staging.Orders()
	if err != nil {
		t.Fatal(err)
	}
	a.point(name, a.balancer)
	a.mu.Lock()
	a.nodes = nil
	a.mu.Unlock()
	a.waitSameCertificate(name, a.node(1), a.node(2))
	if time.Now().Before(order.Next) {
		t.Errorf("ordered before %v", order.Next)
	}
	a.checkCount("staging orders", a.staging.Orders, orders+1)
	a.checkCount("orders", a.ca.Orders, 1)
	if read() {
		t.Errorf("there is a certificate, and still %+v", order)
	}
}

// Ordering works with a CA that requires external account binding.
func TestExternalAccount(t *testing.T) {
	const name = "known.example.com"
	a := newACMEEnv(t, longLife, name)
	a.keyID, a.key = "kid-1", base64.RawURLEncoding.EncodeToString(bytes.Repeat([]byte{7}, 32))
	a.ca = a.authority("known", map[string]string{a.keyID: a.key})
	a.trust(a.ca)
	a.waitSameCertificate(name, a.node(1), a.node(2))
	a.checkCount("certificates", a.ca.Issued, 1)
}

// Each renewal takes one order, from any node, and all nodes pick up the new certificate.
func TestRenewal(t *testing.T) {
	const name = "short.example.com"
	a := newACMEEnv(t, 30*time.Second, name)
	nodes := []*acmeNode{a.node(1), a.node(2), a.node(3)}
	seen, want := map[string]bool{}, 4
	if testing.Short() {
		want = 2
	}
	for len(seen) < want {
		seen[a.waitSameCertificate(name, nodes...)] = true
	}
	issued, err := a.ca.Issued()
	if err != nil || issued > len(seen)+1 { // the next certificate may already be issued
		t.Errorf("%d certificates were issued, %d served; %v", issued, len(seen), err)
	}
	if n, err := a.ca.Replacements(); err != nil || n < pebble.Replaceable(10, slices.Collect(maps.Keys(seen))...)-1 {
		t.Errorf("%d of %d renewals named the old certificate; %v", n, len(seen)-1, err)
	}
	a.checkCount("staging orders", a.staging.Orders, 1)
}
