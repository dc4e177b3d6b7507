package certificates

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "certificates") }

const (
	settleTime = 60 * time.Second
	// issueTime is the timeout for issuing a certificate. It allows for the ordering node dying
	// during the order.
	issueTime = 90 * time.Second
	// longLife is the lifetime of certificates that are not renewed during the test.
	longLife = 90 * 24 * time.Hour
	// shortLife is the lifetime of the certificates in the renewal test.
	shortLife = 75 * time.Second
)

// trial holds the cluster under test and the services around it.
type trial struct {
	*stage.Cluster
	*world
	t       *testing.T
	domains []string
}

// TestCertificates runs its steps in order on one cluster, and stops at the first failure.
func TestCertificates(t *testing.T) {
	trusted := trustedFile(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Daemon: func(_ *rig.Node, config *rig.DaemonConfig) {
		config.Settings["ingress"] = map[string]any{"acme_roots": trusted}
	}})
	f := &trial{Cluster: c, world: newWorld(t, c.Rig.LAN, trusted), t: t}
	f.balance(func() []*rig.Node {
		return slices.DeleteFunc(slices.Clone(c.Rig.Nodes), func(n *rig.Node) bool { return n.Off() })
	})
	for _, step := range []struct {
		name string
		run  func(*trial)
	}{
		{"one certificate for all nodes", shared},
		{"a name that leads astray", astray},
		{"the node that orders dies", orphaned},
		{"the edge that orders dies", interrupted},
		{"all nodes are restarted", restarted},
		{"a node loses its data", wiped},
		{"renewals", renewed},
	} {
		if !t.Run(step.name, func(t *testing.T) {
			f.In(t)
			in := *f
			in.t = t
			step.run(&in)
			f.domains = in.domains
		}) {
			return
		}
	}
}

// route adds a route for domain and sets the ACME directory that issues certificates.
func (f *trial) route(domain, directory string) {
	f.t.Helper()
	f.pushRoute(domain, directory)
	f.Converge()
}

// pushRoute is like route, but does not wait.
func (f *trial) pushRoute(domain, directory string) {
	f.t.Helper()
	f.domains = append(f.domains, domain)
	routes := "deployment: shop\nroutes:\n"
	for _, d := range f.domains {
		routes += fmt.Sprintf("  - {domain: %s, service: web, port: 8080}\n", d)
	}
	f.Commit(map[string]string{
		"cluster.yaml":               fmt.Sprintf("ingress:\n  acme: {email: ops@example.com, ca: %q, staging_first: %q}\n", directory, f.staging.Directory),
		stage.Path("shop"):           stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 2}),
		"deployments/shop/jaco.yaml": routes,
	})
	f.Push()
}

// same waits until all given nodes serve the same certificate for domain, and returns its serial
// number.
func (f *trial) same(domain string, nodes ...stage.Member) (serial string) {
	f.t.Helper()
	rig.Eventually(f.t, issueTime, "all nodes to serve the same certificate for "+domain, func(ctx context.Context) (bool, string) {
		var serials []string
		for _, m := range nodes {
			serials = append(serials, f.serial(ctx, m.Node, domain))
		}
		serial = serials[0]
		return serial != "" && len(slices.Compact(slices.Clone(serials))) == 1, fmt.Sprintf("%q; %s", serials, f.explain(domain))
	})
	return serial
}

// explain returns the certificate status of domain, for failure messages.
func (f *trial) explain(domain string) string {
	status, err := f.Any().TryStatus(f.t.Context())
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%+v", certificateOf(status, domain))
}

func certificateOf(st *status.Status, domain string) status.Certificate {
	for _, c := range st.Certificates {
		if c.Domain == domain {
			return c
		}
	}
	return status.Certificate{}
}

// want checks that a CA's counters grew by exactly more between before and after.
func (f *trial) want(what string, before, after orders, more orders) {
	f.t.Helper()
	if got := (orders{after.asked - before.asked, after.issued - before.issued}); got != more {
		f.t.Errorf("%s: got %d new orders and %d new certificates, want %d and %d", what, got.asked, got.issued, more.asked, more.issued)
	}
}

// shared checks that three nodes share one certificate from one order, and that a node can answer a
// challenge for another node.
func shared(f *trial) {
	const domain = "shop.example.com"
	f.point(domain, true)
	f.route(domain, f.ca.Directory)
	serial := f.same(domain, f.Members()...)
	f.want("the staging directory", orders{}, f.orders(f.staging), orders{1, 1})
	f.want("the authority", orders{}, f.orders(f.ca), orders{1, 1})
	if !f.answeredForAnother() {
		f.t.Error("no challenge was answered by a node other than the one that placed the order")
	}
	for _, m := range f.Members() {
		m.Eventually(settleTime, "status to list certificate "+serial, func(st *status.Status) (bool, string) {
			c := certificateOf(st, domain)
			return c.State == status.CertificateValid && c.NotAfter != nil && strings.Contains(c.Issuer, "Pebble") && c.Reason == "", fmt.Sprintf("%+v", c)
		})
	}
	if out := f.Any().Jaco("status", "certs"); !strings.Contains(out, domain) || !strings.Contains(out, "valid") {
		f.t.Errorf("jaco status certs does not list the domain as valid:\n%s", out)
	}
}

// answeredForAnother reports whether any node logged that it answered a challenge for another
// node's order.
func (f *trial) answeredForAnother() bool {
	for _, m := range f.Members() {
		data, err := os.ReadFile(m.Proc().Log)
		f.Check(err)
		for line := range strings.Lines(string(data)) {
			if strings.Contains(line, "served key authentication") && strings.Contains(line, "distributed=true") {
				return true
			}
		}
	}
	return false
}

// astray routes a domain that resolves to an unused address. Only the staging CA may receive the
// failing orders, and status must report the failure. The certificate must be issued once DNS is
// fixed.
func astray(f *trial) {
	const domain = "lost.example.com"
	before, staged := f.orders(f.ca), f.orders(f.staging)
	f.point(domain, false)
	f.route(domain, f.ca.Directory)
	var failing status.Certificate
	f.Any().Eventually(issueTime, domain+" to fail", func(st *status.Status) (bool, string) {
		failing = certificateOf(st, domain)
		return failing.State == status.CertificateFailing && failing.Reason != "", fmt.Sprintf("%+v", failing)
	})
	f.want("the authority", before, f.orders(f.ca), orders{})
	f.point(domain, true)
	f.same(domain, f.Members()...)
	f.want("the authority", before, f.orders(f.ca), orders{1, 1})
	if after := f.orders(f.staging); after.issued != staged.issued+1 {
		f.t.Errorf("the staging CA issued %d certificates, want one more than %d", after.issued, staged.issued)
	}
	f.Any().Eventually(settleTime, "the certificate errors to clear", func(st *status.Status) (bool, string) {
		c := certificateOf(st, domain)
		return c.State == status.CertificateValid && c.Reason == "", fmt.Sprintf("%+v", c)
	})
}

// while routes domain and calls do with the ordering node while the CA's validation request is
// blocked in the load balancer.
func (f *trial) while(domain string, do func(stage.Member)) {
	f.t.Helper()
	f.point(domain, true)
	f.balancer.open.Lock()
	defer f.balancer.open.Unlock()
	came := f.balancer.came.Load()
	f.route(domain, f.ca.Directory)
	rig.Eventually(f.t, issueTime, "the CA to start validation", func(context.Context) (bool, string) {
		return f.balancer.came.Load() > came, f.explain(domain)
	})
	do(f.Named(f.orderedBy(domain)))
}

// interrupted kills the edge during its order. The certificate must still be issued, with one
// production order.
func interrupted(f *trial) {
	const domain = "interrupted.example.com"
	before := f.orders(f.ca)
	f.while(domain, func(m stage.Member) { f.Check(m.KillEdge(f.t.Context())) })
	f.same(domain, f.Members()...)
	f.want("the authority", before, f.orders(f.ca), orders{1, 1})
}

// orphaned powers off the ordering node. Another node must take over the order.
func orphaned(f *trial) {
	const domain = "orphan.example.com"
	before := f.orders(f.ca)
	var dead stage.Member
	f.while(domain, func(m stage.Member) {
		dead = m
		f.Check(m.Node.PowerOff(f.t.Context()))
	})
	rest := slices.DeleteFunc(f.Members(), func(m stage.Member) bool { return m.Name() == dead.Name() })
	serial := f.same(domain, rest...)
	f.want("the authority", before, f.orders(f.ca), orders{1, 1})
	f.Check(dead.Node.PowerOn(f.t.Context()))
	f.Check(dead.Start(f.t.Context()))
	f.Settle(settleTime)
	if got := f.same(domain, f.Members()...); got != serial {
		f.t.Errorf("the returning node changed the certificate from %s to %s", serial, got)
	}
	f.want("the authority, with the dead one back", before, f.orders(f.ca), orders{1, 1})
}

// orderedBy returns the node that stored the challenge response for domain, according to the audit
// log.
func (f *trial) orderedBy(domain string) string {
	f.t.Helper()
	var entries []struct{ Node, Message string }
	f.Check(json.Unmarshal([]byte(f.Any().Jaco("audit", "--type", string(cluster.KindWriteCertificates), "-o", "json")), &entries))
	for _, e := range entries {
		if strings.Contains(e.Message, "challenges/"+domain) {
			return e.Node
		}
	}
	f.t.Fatalf("no node stored the challenge response for %s: %+v", domain, entries)
	return ""
}

// serials returns the serial number that all nodes serve for each domain routed so far.
func (f *trial) serials() map[string]string {
	f.t.Helper()
	out := map[string]string{}
	for _, domain := range f.domains {
		out[domain] = f.same(domain, f.Members()...)
	}
	return out
}

// kept checks that the nodes serve the same certificates as before and placed no new orders.
func (f *trial) kept(serials map[string]string, before, staged orders) {
	f.t.Helper()
	for domain, serial := range f.serials() {
		if serial != serials[domain] {
			f.t.Errorf("the certificate for %s changed from %s to %s", domain, serials[domain], serial)
		}
	}
	f.want("the authority", before, f.orders(f.ca), orders{})
	f.want("the staging directory", staged, f.orders(f.staging), orders{})
}

// restarted kills jacod and the edge on all nodes. After the restart the nodes must serve the same
// certificates.
func restarted(f *trial) {
	serials, before, staged := f.serials(), f.orders(f.ca), f.orders(f.staging)
	for _, m := range f.Members() {
		f.Check(m.Kill(f.t.Context()))
		f.Check(m.KillEdge(f.t.Context()))
	}
	for _, m := range f.Members() {
		f.Check(m.Start(f.t.Context()))
	}
	f.Settle(settleTime)
	f.kept(serials, before, staged)
}

// wiped erases a node's data and joins the node again. It must get all certificates without new
// orders.
func wiped(f *trial) {
	serials, before, staged := f.serials(), f.orders(f.ca), f.orders(f.staging)
	leader := f.Leader().Name()
	m := f.Member(1) // not the first node, whose data directory also holds the repository
	if m.Name() == leader {
		m = f.Member(2)
	}
	f.Check(m.Kill(f.t.Context()))
	f.Check(m.Wipe(f.t.Context()))
	f.Check(m.Start(f.t.Context()))
	f.Leader().Eventually(settleTime, m.Name()+" to be down", func(st *status.Status) (bool, string) {
		n := stage.Node(st, m.Name())
		return n != nil && n.State == cluster.NodeDown, stage.Summary(st)
	})
	f.Join(m)
	f.Settle(settleTime)
	f.kept(serials, before, staged)
}

// renewed switches to the CA that issues short-lived certificates and waits for two renewals. Each
// renewal must take one order, and domains that already have a certificate must not be ordered
// again.
func renewed(f *trial) {
	const domain = "short.example.com"
	before := f.orders(f.ca)
	f.point(domain, true)
	f.route(domain, f.short.Directory)
	seen := map[string]bool{}
	rig.Eventually(f.t, 4*shortLife, "two renewals on all nodes", func(context.Context) (bool, string) {
		seen[f.same(domain, f.Members()...)] = true
		return len(seen) >= 3, fmt.Sprint(seen)
	})
	if got := f.orders(f.short); got.asked != got.issued || got.issued > len(seen)+1 { // the next certificate may already be issued
		f.t.Errorf("got %d orders and %d issued certificates for %d served; want one certificate per order, and at most one not yet served", got.asked, got.issued, len(seen))
	}
	f.want("the authority before", before, f.orders(f.ca), orders{})
}
