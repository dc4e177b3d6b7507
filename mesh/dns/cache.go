package dns

import (
	"container/list"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	// cacheEntries and cacheEntrySize limit the cache to 2 MiB of answers.
	cacheEntries   = 512
	cacheEntrySize = 4096 // bytes on the wire
	// maxPositiveTTL and maxNegativeTTL cap how long an answer is cached. A newly created name
	// therefore resolves within maxNegativeTTL.
	maxPositiveTTL = 5 * time.Minute
	maxNegativeTTL = 30 * time.Second
)

// cache is an LRU cache of upstream answers. It never holds mesh names. It is safe for concurrent
// use.
type cache struct {
	clock func() time.Time

	mu      sync.Mutex // guards the fields below
	entries map[question]*list.Element
	recent  *list.List // of *cached, most recently used first
}

// cached is a cache entry.
type cached struct {
	question question
	answer   *dns.Msg
	since    time.Time
	until    time.Time
}

func newCache(clock func() time.Time) *cache {
	return &cache{clock: clock, entries: map[question]*list.Element{}, recent: list.New()}
}

// get returns a copy of the cached answer with its TTLs reduced by its age. It returns nil if the
// entry is missing or expired.
func (c *cache) get(q question) *dns.Msg {
	now := c.clock()
	c.mu.Lock()
	element := c.entries[q]
	if element == nil {
		c.mu.Unlock()
		return nil
	}
	entry := element.Value.(*cached)
	if !now.Before(entry.until) {
		c.remove(element)
		c.mu.Unlock()
		return nil
	}
	c.recent.MoveToFront(element)
	c.mu.Unlock()
	answer := entry.answer.Copy()
	age := uint32(max(0, now.Sub(entry.since)) / time.Second)
	for _, section := range [][]dns.RR{answer.Answer, answer.Ns, answer.Extra} {
		for _, rr := range section {
			rr.Header().Ttl -= min(age, rr.Header().Ttl)
		}
	}
	return answer
}

func (c *cache) put(q question, answer *dns.Msg) {
	life := lifetime(answer)
	if life <= 0 || answer.Len() > cacheEntrySize {
		return
	}
	now := c.clock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if element := c.entries[q]; element != nil {
		c.remove(element)
	}
	for c.recent.Len() >= cacheEntries {
		c.remove(c.recent.Back())
	}
	c.entries[q] = c.recent.PushFront(&cached{q, answer, now, now.Add(life)})
}

// remove deletes an entry. The caller must hold c.mu.
func (c *cache) remove(element *list.Element) {
	delete(c.entries, element.Value.(*cached).question)
	c.recent.Remove(element)
}

// lifetime returns how long an answer may be cached, or 0 if it may not. Negative answers are
// cached only if they have an SOA record, which limits their lifetime (RFC 2308, section 5).
func lifetime(answer *dns.Msg) time.Duration {
	if answer.Truncated || !isAnswer(answer) {
		return 0
	}
	if answer.Rcode == dns.RcodeSuccess && len(answer.Answer) > 0 {
		return min(minTTL(answer), maxPositiveTTL)
	}
	for _, rr := range answer.Ns {
		if soa, ok := rr.(*dns.SOA); ok {
			return min(minTTL(answer), time.Duration(soa.Minttl)*time.Second, maxNegativeTTL)
		}
	}
	return 0
}

// minTTL returns the smallest TTL in an answer, capped at maxPositiveTTL.
func minTTL(answer *dns.Msg) time.Duration {
	least := uint32(maxPositiveTTL / time.Second)
	for _, section := range [][]dns.RR{answer.Answer, answer.Ns, answer.Extra} {
		for _, rr := range section {
			least = min(least, rr.Header().Ttl)
		}
	}
	return time.Duration(least) * time.Second
}
