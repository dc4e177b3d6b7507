package dns

import (
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	// resolvConfInterval is the minimum time between two checks of the file for changes.
	resolvConfInterval = time.Second
	// maxNameservers is MAXNS in the C library, which also ignores further entries.
	maxNameservers = 3
)

// resolvConf caches the resolvers in the node's resolv.conf.
type resolvConf struct {
	path  string
	clock func() time.Time

	mu        sync.Mutex // guards the fields below
	checkedAt time.Time  // time of the last check; zero before the first
	info      os.FileInfo
	servers   []netip.AddrPort
}

// upstreams returns the resolvers in the file. The result is at most resolvConfInterval old. It is
// nil if the file cannot be read.
func (r *resolvConf) upstreams() []netip.AddrPort {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.clock()
	if !r.checkedAt.IsZero() && now.Sub(r.checkedAt) < resolvConfInterval {
		return r.servers
	}
	r.checkedAt = now
	info, err := os.Stat(r.path)
	if err != nil {
		r.info, r.servers = nil, nil
		return nil
	}
	if r.info != nil && os.SameFile(r.info, info) && r.info.ModTime().Equal(info.ModTime()) && r.info.Size() == info.Size() {
		return r.servers
	}
	data, err := os.ReadFile(r.path)
	if err != nil {
		r.info, r.servers = nil, nil
		return nil
	}
	r.info, r.servers = info, parseResolvConf(string(data))
	return r.servers
}

// parseResolvConf reads the nameservers of a resolv.conf(5).
func parseResolvConf(text string) []netip.AddrPort {
	var out []netip.AddrPort
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] != "nameserver" || len(out) == maxNameservers {
			continue
		}
		if address, err := netip.ParseAddr(fields[1]); err == nil {
			out = append(out, netip.AddrPortFrom(address.Unmap(), defaultPort))
		}
	}
	return out
}
