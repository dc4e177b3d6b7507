package forgedleader

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// witness is an honest node that the test monitors.
type witness struct {
	stage.Member
	since      time.Time
	accepted   string   // the accepted commit, which must not change
	containers []string // IDs of its containers in any state
}

// watch returns a witness for each member. The members must already run the accepted commit.
func watch(t *testing.T, accepted string, members ...stage.Member) []*witness {
	t.Helper()
	var witnesses []*witness
	for _, m := range members {
		m.T = t
		witnesses = append(witnesses, &witness{Member: m, since: time.Now(), accepted: accepted, containers: containerIDs(t, m)})
	}
	return witnesses
}

func containerIDs(t *testing.T, m stage.Member) []string {
	t.Helper()
	var ids []string
	for _, c := range rig.Must[[]rig.Container](t)(m.Node.Engine.Containers(t.Context())) {
		ids = append(ids, c.ID)
	}
	slices.Sort(ids)
	return ids
}

// journal reads the node's journal of refusals from disk.
func (w *witness) journal(t *testing.T) []verifier.JournalEntry {
	t.Helper()
	return rig.Must[[]verifier.JournalEntry](t)(verifier.OpenJournal(filepath.Join(w.DataDir, "trust")).Read())
}

// reacts waits until the node has applied the log up to index and its journal contains all wanted
// entries. It then checks that the node started nothing.
func (w *witness) reacts(t *testing.T, within time.Duration, index uint64, wanted ...func(verifier.JournalEntry) bool) {
	t.Helper()
	rig.Eventually(t, within, w.Name()+" to refuse", func(ctx context.Context) (bool, string) {
		status, err := w.TryStatus(ctx)
		if err != nil {
			return false, err.Error()
		}
		if status.Cluster.Index < index {
			return false, fmt.Sprintf("at entry %d of %d", status.Cluster.Index, index)
		}
		journal := w.journal(t)
		for i, want := range wanted {
			if !slices.ContainsFunc(journal, want) {
				return false, fmt.Sprintf("entry %d of %d is missing from the journal: %+v", i+1, len(wanted), journal)
			}
		}
		return true, ""
	}, w.Daemon)
	w.startedNothing(t)
}

// startedNothing checks that the node has the same containers and accepted commit as before. It
// also checks the engine's events, to catch a pull or a short-lived container.
func (w *witness) startedNothing(t *testing.T) {
	t.Helper()
	if ids := containerIDs(t, w.Member); !slices.Equal(ids, w.containers) {
		t.Errorf("%s: containers = %v, want %v", w.Name(), ids, w.containers)
	}
	if events := w.engineEvents(t); len(events) > 0 {
		t.Errorf("%s: engine events = %v, want none", w.Name(), events)
	}
	status := w.Status()
	if status.Sync.Accepted != w.accepted {
		t.Errorf("%s: accepted commit = %s, want %s", w.Name(), status.Sync.Accepted, w.accepted)
	}
}

// engineEvents returns the engine's create, start, pull, import and load events since monitoring
// began.
func (w *witness) engineEvents(t *testing.T) []string {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", w.Node.Engine.Socket())
	}}}
	query := url.Values{
		"since": {stamp(w.since)}, "until": {stamp(time.Now())},
		"filters": {`{"event":["create","start","pull","import","load"],"type":["container","image"]}`},
	}
	request := rig.Must[*http.Request](t)(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://engine/v1.41/events?"+query.Encode(), nil))
	response := rig.Must[*http.Response](t)(client.Do(request))
	defer response.Body.Close()
	var events []string
	for decoder := json.NewDecoder(response.Body); ; {
		var event struct {
			Action string
			Type   string
			Actor  struct{ Attributes map[string]string }
		}
		err := decoder.Decode(&event)
		if errors.Is(err, io.EOF) {
			return events
		}
		check(t, err)
		events = append(events, fmt.Sprintf("%s %s %s", event.Action, event.Type, event.Actor.Attributes["name"]))
	}
}

// stamp formats a time as a Docker API timestamp.
func stamp(at time.Time) string { return fmt.Sprintf("%d.%09d", at.Unix(), at.Nanosecond()) }

// says waits until the node's own status contains text, in its reason or in a cluster warning.
func (w *witness) says(t *testing.T, text string) {
	t.Helper()
	rig.Eventually(t, soon, fmt.Sprintf("%s to say %q in its status", w.Name(), text), func(ctx context.Context) (bool, string) {
		status, err := w.TryStatus(ctx)
		if err != nil {
			return false, err.Error()
		}
		own := stage.Node(status, w.Name())
		if own == nil {
			return false, "the node is missing from its own status"
		}
		said := own.Reason + "\n" + strings.Join(status.Cluster.Warnings, "\n")
		return strings.Contains(said, text), said
	}, w.Daemon)
}

// blamed waits until the witness's audit log has a report of leader misbehaviour from each of the
// nodes for each of the texts.
func (w *witness) blamed(t *testing.T, within time.Duration, nodes []string, texts ...string) {
	t.Helper()
	rig.Eventually(t, within, fmt.Sprintf("reports of %v in the audit log of %s", nodes, w.Name()), func(ctx context.Context) (bool, string) {
		out, err := w.Run(ctx, "audit", "--type", string(cluster.EventLeaderMisbehaviour), "-o", "json")
		if err != nil {
			return false, err.Error()
		}
		var records []cluster.AuditRecord
		if err := json.Unmarshal([]byte(out), &records); err != nil {
			return false, err.Error()
		}
		for _, node := range nodes {
			for _, text := range texts {
				if !slices.ContainsFunc(records, func(r cluster.AuditRecord) bool {
					return r.Node == node && r.Actor == "node:"+node && strings.Contains(r.Message, text)
				}) {
					return false, fmt.Sprintf("no entry from %s about %q in:\n%s", node, text, out)
				}
			}
		}
		return true, ""
	}, w.Daemon)
}
