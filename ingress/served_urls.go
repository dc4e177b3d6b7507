package ingress

import (
	"hash/fnv"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster/traffic"
)

const (
	// servedURLSlots is the size of a servedURLs table, which then takes 16 KiB.
	servedURLSlots = 2048
	// A slot holds the time at which a URL was last served, in seconds, a bit for status 404 since then, and a part of
	// the URL's hash.
	secondMask = 1<<28 - 1
	missingBit = 1 << 28
	hashMask   = ^uint64(secondMask | missingBit)
)

// servedURLs remembers the URLs that a route has served. That distinguishes a page whose data is gone from a page that
// has never existed, which a scanner requests. A URL replaces any other URL with the same slot, so a large site keeps a
// sample of its URLs. The zero value is ready for use, and is safe for concurrent use.
type servedURLs [servedURLSlots]atomic.Uint64

func secondOf(now time.Time) uint64 { return uint64(now.Unix()) & secondMask }

// add records that a URL was served, and reports whether it was missing before.
func (s *servedURLs) add(url uint64, now time.Time) (wasMissing bool) {
	slot := &s[url%servedURLSlots]
	value := url&hashMask | secondOf(now)
	if slot.Load() == value {
		return false
	}
	return slot.Swap(value)&^secondMask == url&hashMask|missingBit
}

// lastServed returns when a URL was last served, if that was within traffic.ServedURLLifetime.
func (s *servedURLs) lastServed(url uint64, now time.Time) (_ time.Time, found bool) {
	value := s[url%servedURLSlots].Load()
	age := time.Duration((secondOf(now)-value)&secondMask) * time.Second
	if value&hashMask != url&hashMask || age >= traffic.ServedURLLifetime {
		return time.Time{}, false
	}
	return now.Truncate(time.Second).Add(-age), true
}

// markMissing records status 404 for a URL that lastServed has found.
func (s *servedURLs) markMissing(url uint64) { s[url%servedURLSlots].Or(missingBit) }

func (s *servedURLs) remove(url uint64, now time.Time) {
	if _, found := s.lastServed(url, now); found {
		s[url%servedURLSlots].Store(0)
	}
}

// hashURL returns the same number for a URL on every node, so that the leader can count distinct URLs.
func hashURL(host, rawPath, query string) uint64 {
	hash := fnv.New64a()
	for _, part := range [...]string{host, rawPath, "?", query} {
		_, _ = hash.Write([]byte(part)) // a hash returns no error
	}
	// The last bytes hardly affect the high bits of an FNV hash, but servedURLs compares only those bits.
	sum := hash.Sum64()
	return sum ^ sum<<32
}

// isBuildArtifact reports whether a path names a file that many frameworks rename in each release. Open pages still
// request the old names afterwards.
func isBuildArtifact(rawPath string) bool {
	switch path.Ext(rawPath) {
	case ".js", ".mjs", ".css", ".map":
		return true
	}
	folder, _, _ := strings.Cut(strings.TrimPrefix(rawPath, "/"), "/")
	switch folder {
	case "assets", "static", "build", "_next", "_nuxt", "_astro", "_app":
		return true
	}
	return false
}

// trackURL updates the served URLs of an exchange's route with a response. It counts the request as missing if a served
// URL has got status 404.
func (s *Server) trackURL(x *exchange, r *http.Request, status int, now time.Time) {
	isTracked := r.Method == http.MethodGet || r.Method == http.MethodDelete
	if !isTracked || isBuildArtifact(x.clientPath) {
		return
	}
	if x.route.served.Load() == nil {
		x.route.served.CompareAndSwap(nil, new(servedURLs))
	}
	served := x.route.served.Load()
	url := hashURL(r.Host, x.clientPath, r.URL.RawQuery)
	switch {
	case r.Method == http.MethodDelete:
		if status < http.StatusBadRequest {
			served.remove(url, now) // the client has deleted it on purpose
		}
	case status/100 == 2, status == http.StatusNotModified:
		if served.add(url, now) {
			s.failures.addReturned(x)
		}
	case status == http.StatusNotFound:
		if servedAt, found := served.lastServed(url, now); found {
			served.markMissing(url)
			s.failures.addMissing(x, url, servedAt)
		}
	}
}
