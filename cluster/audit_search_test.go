package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/signing"
)

// countedSegments counts the reads of a store.
type countedSegments struct {
	SegmentStore
	segments, catalogs, summaries int
}

func (c *countedSegments) Segment(s Segment) ([]byte, error) {
	if s.Catalog {
		c.catalogs++
	} else {
		c.segments++
	}
	return c.SegmentStore.Segment(s)
}

func (c *countedSegments) Summary(s Segment) []byte {
	c.summaries++
	return c.SegmentStore.Summary(s)
}

// searchedEntries is the number of entries in each segment of a searchedLog.
const searchedEntries = 4

// searchedCommand returns the command of entry n in a searchedLog. The deployment "quiet" has one
// rollout at the start and one later. All other entries are runs of a job, with new replicas.
func searchedCommand(n uint64) Command {
	id := fmt.Sprintf("%012x", n-n%2)
	switch {
	case n == 6 || n == 406:
		return &ApplyPlan{Create: []Replica{{ID: id, Deployment: "quiet", Service: "web", Revision: signing.Hash{byte(n)}}}}
	case n == 9 || n == 409:
		return &RecordEvents{Events: []Event{{Type: EventConverged, Deployment: "quiet", Revision: signing.Hash{byte(n - 3)}}}}
	case n%2 == 0:
		return &ApplyPlan{Create: []Replica{{ID: id, Deployment: "job", Service: "run", Revision: signing.Hash{0xff}}}}
	}
	return &ReportReplicas{Node: "node-1", Reports: []ReplicaReport{{ID: id, ContainerID: fmt.Sprintf("c%07d%056d", n, 0)}}}
}

func searchedTime(n uint64) time.Time { return start.Add(time.Duration(n) * 700 * time.Millisecond) }

// searchedLog returns a state with many small audit segments, followed by two entries in the state.
// Entry n has the raft index 2n.
func searchedLog(t *testing.T, segmentCount uint64) (*Snapshot, *countedSegments) {
	t.Helper()
	r := newRig(t)
	store := &countedSegments{SegmentStore: r.audit}
	r.state.history.store = store
	x := &applier{tables: r.state.current().begin(), segments: store}
	var entries []AuditEntry
	var head AuditHead
	err := metas().put(x.tables, Meta{Format: FormatNewest})
	for n := uint64(1); n <= segmentCount*searchedEntries+2 && err == nil; n++ {
		e := AuditEntry{Number: n, Index: 2 * n, Time: searchedTime(n), Previous: head.Hash}
		e.Received, err = Encode(Entry{Time: e.Time, Actor: Actor{Kind: ActorNode, Name: "node-1"}, Command: searchedCommand(n)})
		e.Hash = e.sum()
		entries, head = append(entries, e), AuditHead{Number: n, Hash: e.Hash}
		if len(entries) == searchedEntries && err == nil {
			err = x.addSegment(Segment{First: entries[0].Number, Last: n, Head: e.Hash}, encodeSegment(entries))
			entries = nil
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(auditEntries().put(x.tables, entries[0]), auditEntries().put(x.tables, entries[1]), positions().put(x.tables, position{Audit: head})); err != nil {
		t.Fatal(err)
	}
	r.state.commit(x.tables)
	return r.state.Read(), store
}

func collect[T any](t *testing.T, all iter.Seq2[T, error]) (out []T) {
	t.Helper()
	for v, err := range all {
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, v)
	}
	return out
}

// TestSearchAgreesWithAScan runs each filter three times: without summaries, with the summaries of
// segments, and with those of catalogs too.
func TestSearchAgreesWithAScan(t *testing.T) {
	s, _ := searchedLog(t, 260)
	all := collect(t, s.Audit(AuditFilter{}))
	filters := []AuditFilter{
		{Deployment: "quiet"}, {Deployment: "absent"}, {Revision: "06"}, {Revision: signing.Hash{150}.String()}, {Type: string(EventConverged)},
		{Actor: "node:node-1", After: 1030}, {Deployment: "quiet", Before: 409}, {Deployment: "job", After: 250, Before: 262},
		{Deployment: "quiet", Hide: []string{string(KindApplyPlan)}}, {After: 1041}, {Before: 2},
	}
	for _, n := range []uint64{1, 10, 256, 257, 258, 409, 410, 508, 509, 1040, 1041, 1042, 2000} {
		filters = append(filters, AuditFilter{Since: searchedTime(n)}, AuditFilter{Since: searchedTime(n), Deployment: "quiet"})
	}
	for _, f := range slices.Repeat(filters, 3) {
		want := slices.DeleteFunc(slices.Clone(all), func(r AuditRecord) bool {
			return !f.match(r) || r.Time.Before(f.Since) || r.Number <= f.After || f.Before > 0 && r.Number >= f.Before
		})
		same := func(a, b AuditRecord) bool { return a.Number == b.Number }
		last, backward := f, f
		last.Last, backward.NewestFirst = 3, true
		newestFirst := collect(t, s.Audit(backward))
		slices.Reverse(newestFirst)
		if !slices.EqualFunc(want, collect(t, s.Audit(f)), same) || !slices.EqualFunc(want, newestFirst, same) ||
			!slices.EqualFunc(want[max(0, len(want)-3):], collect(t, s.Audit(last)), same) {
			t.Errorf("filter %+v does not return the %d records of a scan", f, len(want))
		}
	}
}

func TestSearchReadsOnlyMatchingSegments(t *testing.T) {
	const count = 1000
	s, store := searchedLog(t, count)
	for range 2 { // builds the summaries of the segments, then those of the catalogs
		collect(t, s.SearchAudit(AuditSearch{Deployment: "absent"}))
	}
	for name, test := range map[string]struct {
		entries             iter.Seq2[AuditEntry, error]
		segments, summaries int
	}{
		"since":            {s.SearchAudit(AuditSearch{Since: searchedTime(count*searchedEntries - 1)}), 1, 2},
		"quiet deployment": {s.SearchAudit(AuditSearch{Deployment: "quiet", NewestFirst: true}), 4, count / 3},
		"revision":         {s.SearchAudit(AuditSearch{Revision: "06000"}), 2, count / 3},
		"container":        {s.SearchAudit(AuditSearch{Container: "c0000101"}), 1, 2 * count},
		"alternatives":     {s.SearchAudit(AuditSearch{Revision: "06", Or: []AuditSearch{{Replica: fmt.Sprintf("%012x", 102)}}}), 3, 2 * count},
		"a page":           {s.SearchAudit(AuditSearch{After: 500, Before: 505}), 1, 0},
		"rollouts":         {s.RolloutEntries("quiet", 0, 10), 4, count / 3},
		"newest rollout":   {s.RolloutEntries("quiet", 0, 0), 2, count / 3},
		"runs of a job":    {s.RolloutEntries("job", 0, 10), 1, 2 * count},
	} {
		store.segments, store.summaries = 0, 0
		if got := collect(t, test.entries); len(got) == 0 || store.segments != test.segments || store.summaries > test.summaries {
			t.Errorf("%s: %d entries from %d segments and %d summaries", name, len(got), store.segments, store.summaries)
		}
	}
}

func TestAuditEntryAt(t *testing.T) {
	s, _ := searchedLog(t, 200)
	for _, n := range []uint64{1, 4, 5, 256, 257, 800, 801, 802, 1, 257} {
		if e, err := s.AuditEntryAt(2 * n); err != nil || e.Number != n {
			t.Errorf("index %d: entry %d, %v", 2*n, e.Number, err)
		}
	}
	for _, index := range []uint64{0, 1, 501, 1603, 5000} {
		if _, err := s.AuditEntryAt(index); !errors.Is(err, ErrNotFound) {
			t.Errorf("index %d: %v", index, err)
		}
	}
}

func TestProofOfAnOldEntryIsBounded(t *testing.T) {
	const proofSegments = maxProofEntries / searchedEntries
	s, store := searchedLog(t, proofSegments+100)
	proof, err := ProveEntry(s, 1)
	if err != nil || proof.Problem != nil || proof.Checked != 1+maxProofEntries || store.segments > proofSegments+2 {
		t.Errorf("after %d segments: %+v, %v", store.segments, proof, err)
	}
	if proof, err := ProveEntry(s, maxProofEntries); err != nil || proof.Problem != nil || proof.Checked != proof.Head.Number {
		t.Errorf("a recent entry: %+v, %v", proof, err)
	}
}

func TestDamagedSummariesAreRebuilt(t *testing.T) {
	s, store := searchedLog(t, 5)
	want := collect(t, s.Audit(AuditFilter{Deployment: "quiet"}))
	segment := s.Segments()[1]
	intact := store.Summary(segment)
	for name, data := range map[string][]byte{
		"empty": {}, "truncated": intact[:len(intact)-termSize], "changed": append([]byte("x"), intact[1:]...), "foreign": store.Summary(s.Segments()[0]),
	} {
		if err := store.PutSummary(segment, data); err != nil {
			t.Fatal(err)
		}
		if got := collect(t, s.Audit(AuditFilter{Deployment: "quiet"})); !cmp.Equal(want, got) || !slices.Equal(intact, store.Summary(segment)) {
			t.Errorf("%s: %d of %d records, or the summary was not rebuilt", name, len(got), len(want))
		}
	}
}

func TestSearchStops(t *testing.T) {
	s, _ := searchedLog(t, 5)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for want, records := range map[error]iter.Seq2[AuditRecord, error]{
		context.Canceled: s.Fetching(ended).Audit(AuditFilter{Deployment: "quiet"}), ErrInvalid: s.Audit(AuditFilter{Last: MaxAuditLast + 1}),
	} {
		var last error
		for _, last = range records {
			continue
		}
		if !errors.Is(last, want) {
			t.Errorf("error %v, want %v", last, want)
		}
	}
}

func FuzzDecodeSummary(f *testing.F) {
	f.Add(summarize([]AuditEntry{{Number: 1}}).encode(Segment{}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if m := decodeSummary(Segment{}, data); m != nil && !slices.Equal(m.encode(Segment{}), data) {
			t.Errorf("%x does not survive decoding", data)
		}
	})
}
