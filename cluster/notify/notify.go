package notify

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// evaluateInterval is the minimum interval between two evaluations of the cluster state.
const evaluateInterval = 500 * time.Millisecond

// State provides the replicated cluster state, from which the notifier reads events and nodes.
type State interface {
	Read() *cluster.Snapshot
	Changed() <-chan struct{}
}

// Views provides the desired state that this node has accepted.
type Views interface {
	View() *verified.View
	Changed() <-chan struct{}
}

// Statuses provides the current status.
type Statuses interface {
	Status() *status.Status
	// StatusOf returns the part of the status that concerns some deployments; see diagnosis.BuildPart.
	StatusOf(deployments []string) *status.Status
}

// Config holds the dependencies of a Notifier. All fields are required.
type Config struct {
	State    State
	Views    Views
	Statuses Statuses
	// Content returns an ID for a unit's content at the branch head, or "" if it is unknown.
	Content func(unit string) string
	// DeclaresPreview reports whether an invalid or waiting revision marks a deployment as a preview.
	DeclaresPreview func(ctx context.Context, deployment, revision string) (bool, error)
	// Record appends events to the raft log and returns the index of their entry.
	Record  func(ctx context.Context, events []cluster.Event) (index uint64, err error)
	Secrets Secrets
	// Transport sends the HTTP requests. Use NewTransport.
	Transport http.RoundTripper
	Now       func() time.Time
	Logger    *slog.Logger
	// Gap is the time without a leader that this term has ended. It is zero if there was none, or a short one.
	Gap Gap
}

// Notifier sends commit statuses and notifications during one raft term of the leader.
type Notifier struct {
	config Config
	client *client

	// Only Run's goroutine uses the fields below.
	receivers  map[string]*activeReceiver
	heartbeats map[string]*heartbeat // by channel name
	scoper     scoper
	previews   previewFilter
	// provisional lists the deployments that the next evaluation must cover, and recheck delays that evaluation.
	provisional []string
	recheck     wait.Backoff
}

// activeReceiver is a receiver together with the state that Notifier keeps for it.
type activeReceiver struct {
	*receiver
	definition any // the receiver's settings in cluster.yaml
	facts      func(in input) []fact
	stop       context.CancelFunc
	// scanned is the number of the last audit entry that was scanned for drift.
	scanned uint64
}

// New returns a Notifier. It does nothing until Run is called.
func New(config Config) *Notifier {
	return &Notifier{
		config:     config,
		client:     newClient(config.Transport, config.Secrets),
		receivers:  map[string]*activeReceiver{},
		heartbeats: map[string]*heartbeat{},
		previews: previewFilter{
			declaresPreview: config.DeclaresPreview, logger: config.Logger, declarations: map[string]declaration{},
		},
		recheck: wait.Backoff{Min: evaluateInterval, Max: fullInterval},
	}
}

// Run sends notifications until ctx is done. It always returns nil, because a failed notification
// must not affect the rest of the leader.
func (n *Notifier) Run(ctx context.Context) error {
	var working sync.WaitGroup
	defer working.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		state, views := n.config.State.Changed(), n.config.Views.Changed()
		n.syncReceivers(ctx, &working)
		next := n.evaluate(ctx)
		if !n.waitForChange(ctx, state, views, next) || !wait.Sleep(ctx, evaluateInterval) {
			return nil
		}
	}
}

// waitForChange blocks until the cluster state or the accepted desired state changes. If the
// deadline "next" is not zero, it also returns at that time. It returns false if ctx is done.
func (n *Notifier) waitForChange(ctx context.Context, state, views <-chan struct{}, next time.Time) bool {
	var due <-chan time.Time
	if !next.IsZero() {
		timer := time.NewTimer(max(0, next.Sub(n.config.Now())))
		defer timer.Stop()
		due = timer.C
	}
	select {
	case <-ctx.Done():
		return false
	case <-state:
	case <-views:
	case <-due:
	}
	return true
}

// syncReceivers starts and stops receivers to match the accepted cluster.yaml. A receiver whose settings
// changed is restarted, but recorded deliveries are not repeated.
func (n *Notifier) syncReceivers(ctx context.Context, working *sync.WaitGroup) {
	view := n.config.Views.View()
	if view == nil {
		return // the configuration is not known yet
	}
	settings := cmp.Or(view.Cluster.Notifications, &desired.Notifications{})
	n.syncHeartbeats(ctx, settings.Channels, working)
	wanted := n.configuredReceivers(settings)
	for name, r := range n.receivers {
		if w := wanted[name]; w == nil || !reflect.DeepEqual(w.definition, r.definition) {
			r.stop()
			delete(n.receivers, name)
		}
	}
	maps.DeleteFunc(wanted, func(name string, _ *activeReceiver) bool { return n.receivers[name] != nil })
	if len(wanted) == 0 {
		return
	}
	snapshot := n.config.State.Read()
	known, err := loadDeliveries(snapshot)
	if err != nil {
		n.config.Logger.Warn("cannot read the notification history; some notifications may be sent again", "error", err)
	}
	for name, w := range wanted {
		w.name, w.tracker = name, newTracker(known[name])
		n.start(ctx, snapshot, w, working)
	}
}

// syncHeartbeats starts and stops heartbeats to match the channels.
func (n *Notifier) syncHeartbeats(ctx context.Context, channels []desired.Channel, working *sync.WaitGroup) {
	for name, h := range n.heartbeats {
		if !slices.ContainsFunc(channels, func(c desired.Channel) bool { return reflect.DeepEqual(c, h.channel) }) {
			h.stop()
			delete(n.heartbeats, name)
		}
	}
	for _, c := range channels {
		if c.Type == desired.HeartbeatChannel && n.heartbeats[c.Name] == nil {
			running, stop := context.WithCancel(ctx)
			h := &heartbeat{channel: c, client: n.client, logger: n.config.Logger, stop: stop}
			n.heartbeats[c.Name] = h
			working.Go(func() { h.run(running) })
		}
	}
}

// configuredReceivers returns the receivers that the notification settings define, by name. The
// receivers are not started yet.
func (n *Notifier) configuredReceivers(settings *desired.Notifications) map[string]*activeReceiver {
	wanted := map[string]*activeReceiver{
		journalReceiver: {facts: journalFacts, receiver: &receiver{sender: journalSender{}}},
	}
	if s := settings.Statuses; s != nil {
		wanted[statusReceiver] = &activeReceiver{
			definition: *s, facts: forgeFacts,
			receiver: &receiver{sender: &forgeSender{config: *s, client: n.client}},
		}
	}
	for _, c := range settings.Channels {
		if c.Type == desired.HeartbeatChannel {
			continue
		}
		wanted[c.Name] = &activeReceiver{
			definition: c, facts: func(in input) []fact { return markUnsubscribed(channelFacts(in), c.Events) },
			receiver: &receiver{sender: &channelSender{channel: c, client: n.client, now: n.config.Now}},
		}
	}
	return wanted
}

// start finishes setting up a receiver and starts its goroutine.
func (n *Notifier) start(ctx context.Context, snapshot *cluster.Snapshot, r *activeReceiver, working *sync.WaitGroup) {
	if _, ever := r.tracker.sent[driftSubject]; !ever { // no drift delivery is on record, so report only future drift
		r.tracker.sent[driftSubject] = driftDelivery(snapshot.AuditHead().Number)
	}
	r.scanned, r.wake = r.tracker.sent.lastDriftEntry(), make(chan struct{}, 1)
	r.record, r.now, r.logger = n.config.Record, n.config.Now, n.config.Logger
	if meta := snapshot.Meta(); meta != nil {
		r.info = clusterInfo{id: meta.ID, name: meta.Name, branch: meta.Repo.Branch}
	}
	ctx, r.stop = context.WithCancel(ctx)
	working.Go(func() { r.run(ctx) })
	n.receivers[r.name] = r
	n.scoper = scoper{} // the new receiver needs all facts
}

// declarationTimeout limits how long an evaluation waits for Config.DeclaresPreview.
const declarationTimeout = 5 * time.Second

// evaluate computes the facts that may have changed, and queues for each receiver the facts that are
// new to it. It returns the time at which the next evaluation is due even without a change, or the zero
// time.
func (n *Notifier) evaluate(ctx context.Context) (next time.Time) {
	if len(n.receivers) == 0 {
		return next
	}
	snapshot, now := n.config.State.Read(), n.config.Now()
	in := input{view: n.config.Views.View(), nodes: snapshot.Nodes(), content: n.config.Content, gap: n.config.Gap}
	n.config.Gap = Gap{} // a channel that is added later does not get it
	drift, due := n.scanEvents(snapshot)
	for _, r := range n.receivers {
		due = append(due, r.dueDeployments(now)...)
	}
	in.scope = n.scoper.next(snapshot, in.view, append(due, n.provisional...), now)
	in.status = n.scoper.status(n.config.Statuses, in.scope, now)
	in.waiting = in.status.Cluster.GroupPending(in.status.Sync.Pending)
	reading, cancel := context.WithTimeout(ctx, declarationTimeout)
	defer cancel()
	drift = n.previews.apply(reading, &in, drift)
	next = n.scheduleRecheck(&in, now)
	for _, r := range n.receivers {
		first := slices.IndexFunc(drift, func(e cluster.RecordedEvent) bool { return e.Number > r.scanned })
		if in.drift = nil; first >= 0 {
			in.drift = drift[first:]
		}
		r.scanned = snapshot.AuditHead().Number
		if in.view != nil {
			r.info.environments = in.view.Environments
		}
		if due := r.enqueueNew(r.facts, in, now); !due.IsZero() && (next.IsZero() || due.Before(next)) {
			next = due
		}
	}
	return next
}

// scheduleRecheck remembers the deployments whose facts can change without an entry in the log. It returns when they or
// the whole cluster are due for an evaluation, or the zero time.
func (n *Notifier) scheduleRecheck(in *input, now time.Time) time.Time {
	names, full := in.status.ProvisionalDeployments(), n.scoper.fullAt
	for _, p := range in.undecided {
		names = append(names, p.Deployment)
	}
	if !slices.Equal(names, n.provisional) {
		n.recheck.Reset()
	}
	if n.provisional = names; len(names) == 0 {
		return full
	}
	if soon := now.Add(n.recheck.Next()); full.IsZero() || soon.Before(full) {
		return soon
	}
	return full
}

// scanEvents reads the events that are new to at least one receiver. It returns the drift corrections, oldest first, and the
// deployments whose requests have started or stopped failing. Their status changes without a change of their records.
func (n *Notifier) scanEvents(snapshot *cluster.Snapshot) (drift []cluster.RecordedEvent, changed []string) {
	after := snapshot.AuditHead().Number
	for _, r := range n.receivers {
		after = min(after, r.scanned)
	}
	for e, err := range snapshot.Events(after, false) {
		switch {
		case err != nil:
			n.config.Logger.Warn("cannot read events from the audit log", "error", err)
			return nil, nil
		case e.Type == cluster.EventDriftCorrected:
			drift = append(drift, e)
		case e.Type == cluster.EventRequestsFailing, e.Type == cluster.EventRequestsRecovered:
			changed = append(changed, e.Deployment)
		}
	}
	return drift, changed
}

// markUnsubscribed sets fact.unsubscribed on each fact whose notice kind is not among the given
// kinds. It modifies the slice in place.
func markUnsubscribed(facts []fact, kinds []desired.NoticeKind) []fact {
	wanted := map[desired.NoticeKind]bool{}
	for _, k := range kinds {
		wanted[k] = true
	}
	wanted[noticeRecovered] = wanted[desired.NoticeDegraded]
	for i := range facts {
		// A subscriber of NoticeConverged expects that kind when a deployment is healthy again.
		if facts[i].isConverged && wanted[desired.NoticeConverged] {
			facts[i].notice.Kind = desired.NoticeConverged
		}
		facts[i].unsubscribed = !wanted[facts[i].notice.Kind]
	}
	return facts
}
