package traffic

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/display"
)

const (
	// maxKinds limits the entries in each map of Failures, because clients choose the paths.
	maxKinds = 16
	// maxPathBytes limits the length of a path.
	maxPathBytes = 120
	// MaxPaths is the greatest length of Summary.Paths.
	MaxPaths = 5
)

// Failures counts failed requests by status code and by path. Each map keeps only its most frequent keys, so the counts
// are lower bounds. The zero value is ready for use.
type Failures struct {
	Statuses map[int]int64    `json:"statuses,omitempty"` // omits the requests without a response
	Paths    map[string]int64 `json:"paths,omitempty"`
	// MissingURLs and MissingPaths describe the requests in Counts.Missing. The key of MissingURLs is a hash of the
	// whole URL, because URLs that differ only in their queries have the same path.
	MissingURLs  map[uint64]int64 `json:"missing_urls,omitempty"`
	MissingPaths map[string]int64 `json:"missing_paths,omitempty"`
	// MissingServedAt is the last time at which any of those URLs was served.
	MissingServedAt time.Time `json:"missing_served_at,omitzero"`
}

// FailingPath is the number of failed requests for a path.
type FailingPath struct {
	// Path has no query. A client has chosen it, and it may contain a secret.
	Path   string `json:"path"`
	Failed int64  `json:"failed"`
}

// Record counts a failed request. The status is 0 for a request without a response.
func (f *Failures) Record(status int, path string) {
	f.addStatus(status, 1)
	f.Paths = addPath(f.Paths, path, 1)
}

// RecordMissing counts a request for a missing URL, which the caller has hashed and has last served at servedAt.
func (f *Failures) RecordMissing(url uint64, path string, servedAt time.Time) {
	f.addServedAt(servedAt)
	f.MissingURLs = addBounded(f.MissingURLs, url, 1)
	f.MissingPaths = addPath(f.MissingPaths, path, 1)
}

// Add adds other to f. It skips the values that no ingress can have counted.
func (f *Failures) Add(other Failures) {
	for _, status := range byFrequency(other.Statuses) {
		f.addStatus(status, other.Statuses[status])
	}
	for _, path := range byFrequency(other.Paths) {
		f.Paths = addPath(f.Paths, path, other.Paths[path])
	}
	for _, url := range byFrequency(other.MissingURLs) {
		f.MissingURLs = addBounded(f.MissingURLs, url, other.MissingURLs[url])
	}
	for _, path := range byFrequency(other.MissingPaths) {
		f.MissingPaths = addPath(f.MissingPaths, path, other.MissingPaths[path])
	}
	f.addServedAt(other.MissingServedAt)
}

func (f *Failures) addServedAt(at time.Time) {
	if at.After(f.MissingServedAt) {
		f.MissingServedAt = at
	}
}

func (f *Failures) addStatus(status int, n int64) {
	if status >= 500 && status <= 999 {
		f.Statuses = addBounded(f.Statuses, status, n)
	}
}

func addPath(counts map[string]int64, path string, n int64) map[string]int64 {
	path = display.Shorten(strings.ToValidUTF8(path, "?"), maxPathBytes)
	return addBounded(counts, strings.Clone(path), n) // the path may be a part of a long request line
}

// addBounded adds n to the count of a key. In a full map, a new key replaces the rarest key, so that many rare keys
// cannot displace a frequent one.
func addBounded[K cmp.Ordered](counts map[K]int64, key K, n int64) map[K]int64 {
	if n <= 0 || n > maxCount {
		return counts
	}
	if counts == nil {
		counts = map[K]int64{}
	}
	if counts[key] == 0 && len(counts) == maxKinds {
		var rarest K
		for k, count := range counts {
			if counts[rarest] == 0 || count < counts[rarest] {
				rarest = k
			}
		}
		delete(counts, rarest)
	}
	counts[key] += n
	return counts
}

// byFrequency returns the keys of a map, with the most frequent first.
func byFrequency[K cmp.Ordered](counts map[K]int64) []K {
	return slices.SortedFunc(maps.Keys(counts), func(a, b K) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
}

// topPaths returns the most frequent paths.
func topPaths(counts map[string]int64) (top []FailingPath) {
	paths := byFrequency(counts)
	for _, path := range paths[:min(len(paths), MaxPaths)] {
		top = append(top, FailingPath{Path: path, Failed: counts[path]})
	}
	return top
}
