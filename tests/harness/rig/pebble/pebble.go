package pebble

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Start is a function that starts a process, which runs until the test ends, and returns the path
// of its log.
type Start func(ctx context.Context, name, path string, args, env []string) (log string, err error)

// Programs builds pebble and its DNS server, unless they are cached, and returns their paths by
// name. root is the directory of go.mod.
func Programs(ctx context.Context, root string) (map[string]string, error) {
	out := map[string]string{}
	for _, name := range []string{"pebble", "pebble-challtestsrv"} {
		cmd := exec.CommandContext(ctx, "go", "tool", "-n", "-modfile=build/tools/pebble/go.mod", name)
		// Disable cgo, so that runs with the race detector reuse the cached binaries.
		cmd.Dir, cmd.Env = root, append(os.Environ(), "CGO_ENABLED=0")
		var failed bytes.Buffer
		cmd.Stderr = &failed
		path, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("build %s: %w: %s", name, err, failed.Bytes())
		}
		out[name] = strings.TrimSpace(string(path))
	}
	return out, nil
}

// Config holds the options of a CA or a DNS server.
type Config struct {
	Programs map[string]string
	Start    Start
	Client   *http.Client // must be able to reach Address
	// Listen opens a listener that Client can reach. It is needed only if Lifetime is under six
	// days.
	Listen  func(ctx context.Context, network, address string) (net.Listener, error)
	Dir     string // directory for configuration and key files
	Name    string // name of the process and prefix of its files
	Address netip.Addr
	// Port is the port of the ACME directory or the DNS server. Port+1 is the management port. If
	// Lifetime is under six days, pebble itself listens on Port+2, behind a proxy that changes its
	// renewal information.
	Port int
	// HTTPPort and TLSPort are the ports on which pebble validates HTTP-01 and TLS-ALPN-01
	// challenges.
	HTTPPort, TLSPort int
	Lifetime          time.Duration // of the issued certificates
	DNS               *DNS
	// Accounts maps the key IDs of external accounts to their base64url keys. If it is not empty,
	// external account binding is required.
	Accounts map[string]string
}

// CA is a running pebble.
type CA struct {
	Directory string // URL
	Roots     string // path of the certificate that clients must trust to reach Directory
	config    Config
	log       string
}

// New starts a CA and waits until it responds. If Lifetime is under six days, the CA is behind a
// proxy that stops when ctx is done.
func New(ctx context.Context, config Config) (*CA, error) {
	ca := &CA{config: config, Directory: fmt.Sprintf("https://%s/dir", net.JoinHostPort(config.Address.String(), strconv.Itoa(config.Port)))}
	certificate, key, err := selfSigned(config.Address)
	if err != nil {
		return nil, err
	}
	port := config.Port
	if config.Lifetime < shortLifetime {
		port += 2
		if err := startRenewalProxy(ctx, config, port, certificate, key); err != nil {
			return nil, err
		}
	}
	file := func(name string) string { return filepath.Join(config.Dir, config.Name+"-"+name) }
	ca.Roots = file("cert.pem")
	settings, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress":           net.JoinHostPort(config.Address.String(), strconv.Itoa(port)),
		"managementListenAddress": net.JoinHostPort(config.Address.String(), strconv.Itoa(config.Port+1)),
		"certificate":             ca.Roots, "privateKey": file("key.pem"),
		"httpPort": config.HTTPPort, "tlsPort": config.TLSPort,
		"externalAccountBindingRequired": len(config.Accounts) > 0, "externalAccountMACKeys": config.Accounts,
		"retryAfter": map[string]int{"authz": 1, "order": 1},
		"profiles":   map[string]any{"default": map[string]any{"description": "tests", "validityPeriod": int(config.Lifetime.Seconds())}},
	}})
	if err != nil {
		return nil, fmt.Errorf("configure pebble: %w", err)
	}
	for name, content := range map[string][]byte{"cert.pem": certificate, "key.pem": key, "config.json": settings} {
		if err := os.WriteFile(file(name), content, 0o600); err != nil {
			return nil, fmt.Errorf("configure pebble: %w", err)
		}
	}
	args := []string{"-strict", "-config", file("config.json"), "-dnsserver", config.DNS.Address}
	env := []string{"PEBBLE_WFE_NONCEREJECT=15", "PEBBLE_VA_NOSLEEP=1", "PEBBLE_AUTHZREUSE=0"}
	if ca.log, err = config.Start(ctx, config.Name, config.Programs["pebble"], args, env); err != nil {
		return nil, err
	}
	_, err = ca.Root(ctx)
	return ca, err
}

// Root returns the PEM root certificate of the certificates that the CA issues.
func (c *CA) Root(ctx context.Context) ([]byte, error) {
	address := net.JoinHostPort(c.config.Address.String(), strconv.Itoa(c.config.Port+1))
	trusted, err := os.ReadFile(c.Roots)
	if err != nil {
		return nil, fmt.Errorf("read pebble's certificate: %w", err)
	}
	return get(ctx, clientTrusting(c.config.Client, trusted), "https://"+address+"/roots/0")
}

// Orders returns the number of orders that the CA has received.
func (c *CA) Orders() (int, error) { return c.count("Added order ") }

// Issued returns the number of certificates that the CA has issued.
func (c *CA) Issued() (int, error) { return c.count("Issued certificate serial ") }

// Replacements returns the number of orders that named a certificate to replace (RFC 9773) and that
// the CA accepted.
func (c *CA) Replacements() (int, error) { return c.count(" is a replacement of ") }

// Replaceable returns how many of the given serial numbers, written in base, Pebble accepts in a
// renewal's replaces field. Pebble 2.10 does not find a certificate if the DER encoding of its serial
// number starts with a zero byte, which is the case for about one certificate in 256.
func Replaceable(base int, serials ...string) int {
	count := 0
	for _, serial := range serials {
		if n, ok := new(big.Int).SetString(serial, base); ok && n.BitLen()%8 != 0 {
			count++
		}
	}
	return count
}

// Log returns the path of pebble's log.
func (c *CA) Log() string { return c.log }

func (c *CA) count(what string) (int, error) {
	data, err := os.ReadFile(c.log)
	if err != nil {
		return 0, fmt.Errorf("read pebble's log: %w", err)
	}
	return bytes.Count(data, []byte(what)), nil
}

// DNS is the mock DNS server that a CA uses to resolve names.
type DNS struct {
	Address    string // host:port, UDP and TCP
	management string
	client     *http.Client
}

// NewDNS starts a DNS server without any records.
func NewDNS(ctx context.Context, config Config) (*DNS, error) {
	at := func(port int) string { return net.JoinHostPort(config.Address.String(), strconv.Itoa(port)) }
	d := &DNS{Address: at(config.Port), management: "http://" + at(config.Port+1), client: config.Client}
	args := []string{
		"-dnsserver", d.Address, "-management", at(config.Port + 1), "-defaultIPv4", "", "-defaultIPv6", "",
		"-http01", "", "-https01", "", "-tlsalpn01", "", "-doh", "",
	}
	if _, err := config.Start(ctx, config.Name, config.Programs["pebble-challtestsrv"], args, nil); err != nil {
		return nil, err
	}
	return d, d.post(ctx, "clear-a", map[string]any{"host": "nobody.test."})
}

// Point replaces the A records of a name. Without addresses it removes them.
func (d *DNS) Point(ctx context.Context, name string, to ...netip.Addr) error {
	if err := d.post(ctx, "clear-a", map[string]any{"host": name + "."}); err != nil || len(to) == 0 {
		return err
	}
	return d.post(ctx, "add-a", map[string]any{"host": name + ".", "addresses": to})
}

func (d *DNS) post(ctx context.Context, what string, body any) error {
	data, err := json.Marshal(body)
	if err != nil {
		return fmt.Errorf("send request to the DNS server: %w", err)
	}
	_, err = retryRequest(ctx, d.client, func() (*http.Request, error) {
		return http.NewRequestWithContext(ctx, http.MethodPost, d.management+"/"+what, bytes.NewReader(data))
	})
	return err
}

func get(ctx context.Context, client *http.Client, url string) ([]byte, error) {
	return retryRequest(ctx, client, func() (*http.Request, error) {
		return http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	})
}

// retryRequest retries a request until it gets a response or ctx is done. A status other than 200 is an
// error.
func retryRequest(ctx context.Context, client *http.Client, ask func() (*http.Request, error)) ([]byte, error) {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		request, err := ask()
		if err != nil {
			return nil, fmt.Errorf("ask: %w", err)
		}
		response, err := client.Do(request)
		if err == nil {
			body, err := io.ReadAll(response.Body)
			if err = errors.Join(err, response.Body.Close()); err == nil && response.StatusCode != http.StatusOK {
				err = fmt.Errorf("%s answers %s: %s", request.URL, response.Status, body)
			}
			return body, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("server did not respond: %w", err)
		}
	}
}

// selfSigned returns a self-signed certificate for an address and its key, both in PEM.
func selfSigned(address netip.Addr) (certificate, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate key: %w", err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "pebble"}, IPAddresses: []net.IP{address.AsSlice()},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return nil, nil, fmt.Errorf("create certificate: %w", err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, nil, fmt.Errorf("encode key: %w", err)
	}
	block := func(kind string, content []byte) []byte {
		return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content})
	}
	return block("CERTIFICATE", der), block("PRIVATE KEY", encoded), nil
}
