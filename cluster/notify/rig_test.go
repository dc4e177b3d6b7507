package notify

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

var (
	revisionA = signing.Hash{0xaa}.String()
	revisionB = signing.Hash{0xbb}.String()
	revisionC = signing.Hash{0xcc}.String()
)

// rig provides a Notifier's dependencies. It has a real cluster.State and records outgoing
// requests.
type rig struct {
	declaresPreview func(ctx context.Context, deployment, revision string) (bool, error)

	t       *testing.T
	state   *cluster.State
	logged  *bytes.Buffer
	secrets map[string]string
	gap     Gap

	mu     sync.Mutex // guards the fields below
	index  uint64
	view   *verified.View
	status *status.Status
	news   chan struct{} // closed when the view is replaced
	// calls holds the recorded requests. answer returns the response to a request, or nil to
	// simulate a refused connection.
	calls  []recorded
	answer func(recorded) *http.Response
	failed error // returned by Config.Record if not nil
	// content is the result of Config.Content for every unit.
	content string
	edits   int      // calls to set that changed more than deployments
	asked   []string // the deployments whose status was requested, and "all" for each whole status
}

// recorded is a captured HTTP request.
type recorded struct {
	method, url string
	header      http.Header
	body        string
}

// fields decodes the request's JSON body.
func (c recorded) fields(t *testing.T) map[string]any {
	t.Helper()
	var fields map[string]any
	if err := json.Unmarshal([]byte(c.body), &fields); err != nil {
		t.Fatalf("body %q: %v", c.body, err)
	}
	return fields
}

func newRig(t *testing.T, settings *desired.Notifications) *rig {
	t.Helper()
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	r := &rig{
		t: t, state: state, logged: &bytes.Buffer{}, news: make(chan struct{}),
		view:    &verified.View{Deployments: map[string]*verified.Accepted{}, Cluster: desired.Cluster{Notifications: settings}},
		status:  &status.Status{Cluster: status.Cluster{ID: "0123456789abcdef", Name: "prod"}},
		secrets: map[string]string{"token": "S3CRET-token", "ops-url": "https://hooks.example.com/S3CRET-path", "signing": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"},
		answer:  func(recorded) *http.Response { return respond(http.StatusOK, "ok") },
	}
	r.apply(&cluster.InitCluster{
		Meta: cluster.Meta{
			ID: "0123456789abcdef", Name: "prod", CA: []byte("certificate"),
			Repo: cluster.Repo{URL: "https://git.example.com/acme/fleet", Branch: "main"}, Anchor: signing.Hash{1},
		},
		Node: node("n1", cluster.NodeReady),
	})
	r.apply(&cluster.SetFormat{Format: cluster.FormatNewest})
	return r
}

func node(name string, state cluster.NodeState) cluster.Node {
	return cluster.Node{Name: name, Address: name + ":7000", CertificateKey: [32]byte{byte(len(name))}, State: state}
}

// respond returns an HTTP response with the given status and body.
func respond(code int, body string) *http.Response {
	return &http.Response{StatusCode: code, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}
}

// apply applies a command to the state and returns its index.
func (r *rig) apply(command cluster.Command) uint64 {
	r.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	data, err := cluster.Encode(cluster.Entry{Time: time.Now(), Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: command})
	if err != nil {
		r.t.Error(err)
		return 0
	}
	r.index++
	if result := r.state.Apply(r.index, data); result.Err != nil {
		r.t.Errorf("apply %s: %v", command.Kind(), result.Err)
	}
	return r.index
}

// set changes the status and the view, and wakes the Notifier.
func (r *rig) set(change func(st *status.Status, view *verified.View)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	st, view := *r.status, *r.view
	st.Deployments = slices.Clone(st.Deployments)
	view.Deployments = maps.Clone(view.Deployments)
	change(&st, &view)
	// A real status changes only with the state or the view, so change the view to match.
	rest := st
	if rest.Deployments = r.status.Deployments; !reflect.DeepEqual(&rest, r.status) || reflect.DeepEqual(st.Deployments, r.status.Deployments) {
		r.edits++
		view.Cluster.Nodes = map[string]desired.NodeSettings{strconv.Itoa(r.edits): {}}
	}
	for _, d := range slices.Concat(st.Deployments, r.status.Deployments) {
		same := func(other status.Deployment) bool { return reflect.DeepEqual(d, other) }
		if !slices.ContainsFunc(st.Deployments, same) || !slices.ContainsFunc(r.status.Deployments, same) {
			view.Deployments[d.Name] = new(*cmp.Or(view.Deployments[d.Name], &verified.Accepted{Name: d.Name}))
		}
	}
	r.status, r.view = &st, &view
	close(r.news)
	r.news = make(chan struct{})
}

// deployment adds d to the status, replacing any deployment with the same name.
func (r *rig) deployment(d status.Deployment) {
	r.set(func(st *status.Status, _ *verified.View) {
		if i := slices.IndexFunc(st.Deployments, func(old status.Deployment) bool { return old.Name == d.Name }); i >= 0 {
			st.Deployments[i] = d
		} else {
			st.Deployments = append(st.Deployments, d)
		}
	})
}

// shop returns the state of the deployment "shop" with the given current and target revisions.
func shop(runs, wants string, health status.HealthAxis, reason string) status.Deployment {
	return status.Deployment{Name: "shop", Revision: runs, Target: wants, Health: health, Reason: reason}
}

// Status implements Statuses.
func (r *rig) Status() *status.Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked = append(r.asked, "all")
	return withOutcomes(*r.status)
}

// setOutcomes gives each deployment without an outcome the outcome that its other fields imply.
func setOutcomes(st *status.Status) {
	for i := range st.Deployments {
		d := &st.Deployments[i]
		if d.Outcome.State != "" {
			continue
		}
		neverValid := d.Sync == status.AxisInvalid && d.Revision == "" && len(d.Services) == 0
		facts := status.OutcomeFacts{IsValid: d.Target != "" && !neverValid}
		hasFailedReplica := d.FailedReplica != nil && d.PausedService() == nil
		switch {
		case d.RolledBackOnRequest:
			facts.State = verified.Withdrawn
		case d.Code == status.CodeDataHeld && d.Sync == status.AxisHeld:
			facts.State = verified.Held
			facts.IsRemoved = d.Revision == d.Target
		case d.Sync == status.AxisHeld, d.Code == status.CodeRolledBack, hasFailedReplica:
			facts.State = verified.Failed
		}
		d.SetOutcome(facts)
	}
}

// withOutcomes returns a copy of a handwritten status, with the outcomes and faults that its other fields imply.
func withOutcomes(st status.Status) *status.Status {
	st.Deployments = slices.Clone(st.Deployments)
	setOutcomes(&st)
	for i := range st.Deployments {
		d := &st.Deployments[i]
		id := status.FaultID{Kind: status.FaultReplicas}
		switch {
		case len(d.Faults) > 0, d.IsHealthy():
		case d.IsFailing():
			d.Faults = []status.Fault{{FaultID: id, Reason: d.Outcome.Reason}}
		default:
			d.Unsettled = []status.FaultID{id}
		}
	}
	return &st
}

// StatusOf implements Statuses.
func (r *rig) StatusOf(deployments []string) *status.Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked = append(r.asked, deployments...)
	part := *r.status
	part.Certificates, part.Backups = nil, nil
	part.Deployments = slices.DeleteFunc(slices.Clone(part.Deployments), func(d status.Deployment) bool { return !slices.Contains(deployments, d.Name) })
	return withOutcomes(part)
}

// View implements Views.
func (r *rig) View() *verified.View {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.view
}

// Changed implements Views.
func (r *rig) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.news
}

// Secret implements Secrets.
func (r *rig) Secret(_ context.Context, name string) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if secret, found := r.secrets[name]; found {
		return []byte(secret + "\n"), nil
	}
	return nil, fmt.Errorf("no secret %s", name)
}

// RoundTrip implements http.RoundTripper.
func (r *rig) RoundTrip(request *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return nil, err
	}
	call := recorded{request.Method, request.URL.String(), request.Header, string(body)}
	r.mu.Lock()
	r.calls = append(r.calls, call)
	answer := r.answer
	r.mu.Unlock()
	response := answer(call)
	if response == nil {
		return nil, fmt.Errorf("connection refused")
	}
	return response, nil
}

// took advances the fake clock by 10 s and returns the requests received since the last call.
func (r *rig) took() []recorded {
	r.t.Helper()
	after(10 * time.Second)
	r.mu.Lock()
	defer r.mu.Unlock()
	calls := r.calls
	r.calls = nil
	return calls
}

// after advances the synctest clock by d and waits until all other goroutines are blocked.
func after(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// lead runs a Notifier, simulating one leader's term, until stop is called.
func (r *rig) lead() (stop func()) {
	r.t.Helper()
	ctx, cancel := context.WithCancel(r.t.Context())
	n := New(Config{
		State: r.state, Views: r, Secrets: r, Transport: r, Now: time.Now,
		Logger:          slog.New(slog.NewTextHandler(r.logged, nil)),
		Statuses:        r,
		Gap:             r.gap,
		DeclaresPreview: r.declaresPreview,
		Content: func(string) string {
			r.mu.Lock()
			defer r.mu.Unlock()
			return r.content
		},
		Record: func(_ context.Context, events []cluster.Event) (uint64, error) {
			r.mu.Lock()
			failed := r.failed
			r.mu.Unlock()
			if failed != nil {
				return 0, failed
			}
			return r.apply(&cluster.RecordEvents{Events: events}), nil
		},
	})
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	synctest.Wait() // wait for the first pass
	return func() {
		cancel()
		if err := <-done; err != nil {
			r.t.Errorf("Run returned %v", err)
		}
	}
}

// slack returns a Slack channel that subscribes to kinds, or to all kinds if none are given.
func slack(name string, kinds ...desired.NoticeKind) desired.Channel {
	if len(kinds) == 0 {
		kinds = desired.NoticeKinds()
	}
	return desired.Channel{Name: name, Type: desired.SlackChannel, URL: "https://hooks.example.com/" + name, Events: kinds}
}

func channels(list ...desired.Channel) *desired.Notifications {
	return &desired.Notifications{Channels: list}
}

// texts returns the message text of each Slack request.
func (r *rig) texts(calls []recorded) []string {
	r.t.Helper()
	var texts []string
	for _, c := range calls {
		text, _ := c.fields(r.t)["text"].(string)
		texts = append(texts, text)
	}
	return texts
}

// want checks that the messages sent since the last call start with the given prefixes, in order.
func (r *rig) want(when string, beginnings ...string) {
	r.t.Helper()
	got := r.texts(r.took())
	ok := len(got) == len(beginnings)
	for i := range got {
		ok = ok && i < len(beginnings) && strings.HasPrefix(got[i], beginnings[i])
	}
	if !ok {
		r.t.Errorf("%s: told %q, want %q\n%s", when, got, beginnings, r.logged)
	}
}
