package updates

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/load"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	domain = "shop.example.com"
	// The load consists of perNode clients for each HTTP version and node, and a total of
	// websockets WebSocket connections, or fewWebsockets with -short.
	perNode       = 2
	websockets    = 50
	fewWebsockets = 12
	// secretFile is the encrypted file, next to the compose file, that holds the certificate and
	// its key.
	secretFile = "tls.sops.json"
	// routeSecret declares that file in a compose file.
	routeSecret = "secrets:\n  own-tls: {file: " + secretFile + "}\n"
	// requestTime is the timeout for one request, with a margin for busy machines.
	requestTime = 5 * time.Second
)

// routes updates a service under external HTTP/1.1, HTTP/2 and WebSocket load. No request may fail,
// and a WebSocket may close only when its own replica stops.
func routes(t *testing.T, f *trial) {
	f.In(t)
	f.t, f.replicas, f.clients = t, 3, 0
	roots := x509.NewCertPool()
	f.commitRoute("shop", domain, roots)
	f.extra = routeSecret
	f.deploy()
	f.served(domain, roots)
	sockets := websockets
	if testing.Short() {
		sockets = fewWebsockets
	}
	l := f.Load(load.Config{URL: "https://" + domain + "/", Roots: roots, HTTP1: perNode, HTTP2: perNode, Websockets: sockets})
	steady := func() {
		t.Helper()
		rig.Eventually(t, settleTime, "all clients to get responses", func(context.Context) (bool, string) { return l.Steady() }, f.Cluster)
	}
	steady()
	rounds := updates(t, fewUpdates)
	for round := range rounds {
		f.round++
		f.deploy()
		steady()
		if l.Report().Failed() > 0 {
			t.Errorf("requests failed during update %d of %d", round+1, rounds)
			break
		}
	}
	for _, f.replicas = range []int{1, 3} {
		f.deploy()
	}
	rig.Eventually(t, settleTime, "every replica to answer", func(context.Context) (bool, string) {
		n := len(l.Report().Replicas)
		return n >= f.answering(rounds), fmt.Sprintf("%d did", n)
	}, f.Cluster)
	report := l.Stop()
	t.Logf("%v", report)
	if err := report.Err(); err != nil {
		t.Error(err)
		return
	}
	f.whole(report, rounds, sockets)
}

// commitRoute commits an HTTPS route to a deployment's service web, and adds its certificate to roots.
func (f *trial) commitRoute(deployment, domain string, roots *x509.CertPool) {
	certificate, key := identity(f.t, domain)
	roots.AppendCertsFromPEM(certificate)
	folder := "deployments/" + deployment + "/"
	f.Commit(map[string]string{
		folder + secretFile: stage.SecretFile(f.t, f.Any().Jaco("status", "recipient", deployment),
			map[string]string{"certificate": string(certificate), "key": string(key)}),
		folder + "jaco.yaml": "routes:\n  - {domain: " + domain + ", tls: own-tls, service: web, port: 8080}\n",
	})
}

// answering returns the total number of replicas that are created in a test with the given number
// of updates.
func (f *trial) answering(rounds int) int {
	const scaledUp = 2 // replicas added by the final scale-up
	return f.replicas*(rounds+1) + scaledUp
}

// whole checks that the load covered the whole test. Every replica must have served a request,
// enough WebSockets must have been closed by stopping replicas, and no connection may have broken
// between requests.
func (f *trial) whole(report load.Report, rounds, websockets int) {
	f.t.Helper()
	if want := f.answering(rounds); len(report.Replicas) != want {
		f.t.Errorf("%d replicas answered, want %d", len(report.Replicas), want)
	}
	if want := websockets * rounds / 2; len(report.Closed) < want {
		f.t.Errorf("%d websockets were closed by their replica's stop, want %d at least", len(report.Closed), want)
	}
	for _, kind := range []load.Kind{load.HTTP1, load.HTTP2} {
		if n := report.Kinds[kind].Broken; n > 0 {
			f.t.Errorf("%s: %d connections were broken by the ingress between two requests", kind, n)
		}
	}
}

// served waits until every node serves the route.
func (f *trial) served(domain string, roots *x509.CertPool) {
	f.t.Helper()
	for _, m := range f.Members() {
		client := &http.Client{Timeout: requestTime, Transport: &http.Transport{
			DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
			DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return f.Rig.LAN.NetNS.DialContext(ctx, network, net.JoinHostPort(m.Node.Address.String(), "443"))
			},
		}}
		rig.Eventually(f.t, settleTime, "the route on "+m.Name(), func(ctx context.Context) (bool, string) {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+domain+"/healthz", nil)
			if err != nil {
				return false, err.Error()
			}
			response, err := client.Do(request)
			if err != nil {
				return false, err.Error()
			}
			return response.StatusCode == http.StatusOK && response.Body.Close() == nil, response.Status
		}, f.Cluster)
	}
}

// identity returns a self-signed certificate for name and its key, both in PEM.
func identity(t *testing.T, name string) (certificate, key []byte) {
	t.Helper()
	private := rig.Must[*ecdsa.PrivateKey](t)(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true,
	}
	der := rig.Must[[]byte](t)(x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private))
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: rig.Must[[]byte](t)(x509.MarshalPKCS8PrivateKey(private))})
}
