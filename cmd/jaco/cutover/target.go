package cutover

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
)

// The schemes of a Target.
const (
	HTTP  = "http"
	HTTPS = "https"
	TCP   = "tcp"
)

// Target is a page or a published port of the node.
type Target struct {
	Scheme string
	// Host is the domain of a page. For a port, it is the address to which the port is bound, or "" for all.
	Host string
	Port string // set only for TCP
	Path string
}

// IngressPorts returns the ports on which the ingress serves domains.
func IngressPorts() []Target { return []Target{{Scheme: TCP, Port: "80"}, {Scheme: TCP, Port: "443"}} }

// String returns a URL such as https://shop.example.com/admin or tcp://:5432.
func (t Target) String() string {
	u := url.URL{Scheme: t.Scheme, Host: t.Host, Path: t.Path}
	if t.Scheme == TCP {
		u.Host = net.JoinHostPort(t.Host, t.Port)
	}
	return u.String()
}

// MarshalText implements encoding.TextMarshaler.
func (t Target) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText parses the result of String.
func (t *Target) UnmarshalText(text []byte) error {
	u, err := url.Parse(string(text))
	if err != nil {
		return fmt.Errorf("invalid target: %w", err)
	}
	isPage := (u.Scheme == HTTP || u.Scheme == HTTPS) && u.Hostname() != "" && u.Port() == ""
	isPort := u.Scheme == TCP && u.Port() != "" && u.Path == ""
	if !isPage && !isPort {
		return fmt.Errorf("invalid target %q: must be like https://example.com/path or tcp://:5432", text)
	}
	*t = Target{Scheme: u.Scheme, Host: u.Hostname(), Port: u.Port(), Path: u.Path}
	return nil
}

// ReadTargets reads one target per line, and skips empty lines.
func ReadTargets(r io.Reader) ([]Target, error) {
	var targets []Target
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		line := strings.TrimSpace(lines.Text())
		if line == "" {
			continue
		}
		var t Target
		if err := t.UnmarshalText([]byte(line)); err != nil {
			return nil, err
		}
		targets = append(targets, t)
	}
	return targets, lines.Err()
}
