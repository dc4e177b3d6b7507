package cluster

import (
	"time"

	"pgregory.net/rapid"
)

// request draws from a small set of ids, so that some requests repeat.
func (c commands) request() RequestID {
	return RequestID{byte(rapid.IntRange(0, 20).Draw(c.t, "request"))}
}

func (c commands) certificateKey() string {
	return rapid.SampledFrom([]string{"a", "a/b", "a/b/c", "a/bc", "d/e", "d", "", "../d"}).Draw(c.t, "certificate key")
}

// fences draws some of the node's locks, occasionally with a stale token.
func (c commands) fences(s *Snapshot, node string) []CertificateFence {
	var out []CertificateFence
	for _, l := range s.CertificateLocks() {
		if l.Node == node && rapid.Bool().Draw(c.t, "fence") {
			out = append(out, CertificateFence{Lock: l.Name, Token: l.Token - uint64(rapid.IntRange(0, 5).Draw(c.t, "stale")/5)})
		}
	}
	return out
}

func (c commands) write(s *Snapshot) Command {
	w := &WriteCertificates{Node: c.node(), Request: c.request(), Reseal: rapid.IntRange(0, 3).Draw(c.t, "reseal") == 0}
	w.Fences = c.fences(s, w.Node)
	for range rapid.IntRange(0, 2).Draw(c.t, "values") {
		v := CertificateValue{
			Key: c.certificateKey(), Recipients: []string{c.node()}, Size: int64(rapid.IntRange(0, 9).Draw(c.t, "size")),
			Ciphertext: rapid.SliceOfN(rapid.Byte(), 0, 3).Draw(c.t, "ciphertext"),
		}
		if old, ok := s.Certificate(v.Key); ok && w.Reseal {
			v.ModifyIndex = old.ModifyIndex
		}
		w.Put = append(w.Put, v)
	}
	if !w.Reseal && rapid.Bool().Draw(c.t, "delete") {
		w.Delete = []string{c.certificateKey()}
	}
	return w
}

func (c commands) lock(s *Snapshot) Command {
	l := &LockCertificates{
		Node: c.node(), Request: c.request(), Session: rapid.SampledFrom([]string{"s1", "s2"}).Draw(c.t, "session"),
		Lease: time.Duration(rapid.IntRange(0, 60).Draw(c.t, "lease")) * time.Second,
	}
	if rapid.Bool().Draw(c.t, "acquire") {
		l.Acquire = rapid.SampledFrom([]string{"one", "two"}).Draw(c.t, "lock")
	}
	l.Renew, l.Release = c.fences(s, l.Node), c.fences(s, l.Node)
	return l
}

// checkCertificates checks the invariants of the certificate storage: the totals match the values,
// only members hold locks, tokens increase, and a lock changes hands only if it was released or is
// no longer Held.
func checkCertificates(rt *rapid.T, before, after *Snapshot) {
	var sums certificateTotals
	for _, v := range after.Certificates("") {
		sums.Values++
		sums.Bytes += int64(len(v.Ciphertext))
		if CheckCertificateKey(v.Key) != nil || v.ModifyIndex > after.Index() || v.CreateIndex > v.ModifyIndex {
			rt.Fatalf("value %+v", v)
		}
	}
	if got := readCertificateTotals(after.tables); got != sums {
		rt.Fatalf("the sums are %+v, the values %+v", got, sums)
	}
	for _, l := range after.CertificateLocks() {
		if _, member := after.Node(l.Node); !member {
			rt.Fatalf("lock %+v of a node that is no member", l)
		}
		old, ok := before.CertificateLock(l.Name)
		if !ok || old.Token == l.Token {
			continue
		}
		if l.Token != after.Index() || l.Token <= old.Token {
			rt.Fatalf("lock was %+v, is %+v", old, l)
		}
		entry, err := after.AuditEntry(after.AuditHead().Number)
		if err != nil {
			rt.Fatal(err)
		}
		at := mustDecode(rt, entry.Received)
		holder, member := before.Node(old.Node)
		command, ok := at.Command.(*LockCertificates)
		released := false
		if ok {
			for _, f := range command.Release {
				released = released || f.Lock == old.Name && f.Token == old.Token && command.Node == old.Node
			}
		}
		same := old.Node == l.Node && old.Session == l.Session
		if member && !same && !released && old.Held(at.Time, &holder) {
			rt.Fatalf("lock %+v was taken by %+v at %v", old, l, at.Time)
		}
	}
}
