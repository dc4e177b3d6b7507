package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
)

const (
	// surveyTimeout bounds the requests that ask other nodes where their logs end.
	surveyTimeout = 3 * time.Second
	// recoverTimeout is how long a recover or restore command waits for this node to become the
	// leader.
	recoverTimeout = 30 * time.Second
)

// Messages that a recovery and a restore share.
const (
	cutOffNotice = "Permanently cut off: %s. If one of these machines returns, it cannot change the cluster and must join again. " +
		"Make sure that none is still running on an unreachable network."
	notLeadingYet  = "but this node has not become the leader yet: check `jaco status` and `journalctl -u jacod`, and start jacod if it has exited"
	addNodesAdvice = "Add nodes until the cluster can survive the loss of a voter; `jaco status` warns until then. " +
		"To create a join token: jaco bootstrap token"
	restoreVolumesAdvice = "To restore the volumes of the lost nodes, run this in a clone of the fleet repository (docs/operate/disaster-recovery.md): " +
		"jaco bootstrap restore volumes"
)

// errReopen stops a member so that Node reopens its stores. The process keeps running.
var errReopen = errors.New("a recovery or restore changed the raft configuration")

// recoveryDeps holds the inputs of a recovery.
type recoveryDeps struct {
	node, address, dataDir string

	identity  *identity.Identity
	state     *cluster.State
	consensus *consensus.Consensus
	raftLog   *raftlog.Client
	verifier  *verifier.Verifier
	peers     *rpc.Peers

	saved        func() *datadir.Membership
	updateSaved  func(func(*datadir.Membership)) error
	knownMembers func() []rpc.MemberKey
	pollingNode  func() string
	reopen       chan struct{} // stops the member, so that Node opens a new one

	dial   rpc.Dial
	clock  func() time.Time
	logger *slog.Logger
}

// recovery continues a cluster without its lost voters, and handles the notice that another node has done so. It is safe
// for concurrent use.
type recovery struct {
	recoveryDeps

	continuity    continuity
	leaderBack    chan struct{} // signals that this node has a leader again after an outage
	lostNodeSeen  chan struct{} // signals that a node left behind by a recovery tried to connect
	refusedCutOff atomic.Pointer[refusedPeer]
}

func newRecovery(deps recoveryDeps) *recovery {
	r := &recovery{recoveryDeps: deps, leaderBack: make(chan struct{}, 1), lostNodeSeen: make(chan struct{}, 1)}
	r.continuity.begin(time.Now()) // for init and join; runMember resets it after a restart
	return r
}

// Recover implements rpc.Member. It saves a recovery order to disk and reopens the member, which
// applies the order before it starts raft.
func (a controlService) Recover(ctx context.Context, operator string, request *rpc.RecoverRequest) (*rpc.RecoverResult, error) {
	m := a.member
	if request.Resume {
		return m.recovery.resume(operator)
	}
	plan, err := m.recovery.plan(ctx)
	if err != nil {
		return nil, err
	}
	if !request.Confirmed {
		return &rpc.RecoverResult{Lost: plan.Lost, Lines: m.recovery.describe(plan)}, nil
	}
	if !slices.Equal(request.Lost, plan.Lost) {
		return nil, fmt.Errorf("%w: the unreachable voters have changed since you confirmed (now %s): run the command again",
			consensus.ErrNoRecovery, strings.Join(plan.Lost, ", "))
	}
	order := m.recovery.order(plan, operator)
	if err := m.roster.updateSaved(func(saved *datadir.Membership) { saved.Recovery = order }); err != nil {
		return nil, err
	}
	m.logger.Warn("recovering the cluster on this node", "epoch", order.Epoch, "lost", plan.Lost, "last entry", plan.Log.Index, "operator", operator)
	wait.Wake(m.reopen)
	if _, recorded := awaitRecorded(ctx, a.active, m); recorded == nil {
		return nil, errors.New("the recovery was saved to disk, " + notLeadingYet)
	}
	done := fmt.Sprintf("Node %s is now the leader (recovery epoch %d). Cut off: %s.", m.info.Node, plan.Epoch, strings.Join(plan.Lost, ", "))
	return &rpc.RecoverResult{Lost: plan.Lost, Lines: []string{done, addNodesAdvice, restoreVolumesAdvice}}, nil
}

// plan queries every server for its last log entry, and computes the recovery plan.
func (r *recovery) plan(ctx context.Context) (consensus.Recovery, error) {
	if err := r.consensus.Halted(); err != nil {
		return consensus.Recovery{}, fmt.Errorf("%w: cannot recover the cluster from this node: %w", consensus.ErrNoRecovery, err)
	}
	if err := r.verifier.Problem(); errors.Is(err, verifier.ErrForeignHistory) {
		return consensus.Recovery{}, fmt.Errorf("%w: cannot recover the cluster from this node's raft log: %w", consensus.ErrNoRecovery, err)
	}
	end, err := r.consensus.LogEnd()
	if err != nil {
		return consensus.Recovery{}, err
	}
	servers := r.consensus.Servers()
	survivors, err := r.survey(ctx, servers)
	if err != nil {
		return consensus.Recovery{}, err
	}
	in := consensus.RecoveryInput{Node: r.node, Term: r.consensus.Term(), Log: end, Servers: servers, Survivors: survivors}
	if r.consensus.Quorum() {
		in.Leader, _ = r.consensus.Leader()
	}
	return consensus.PlanRecovery(in)
}

// survey asks the other raft servers concurrently where their logs end. It omits unreachable
// servers. It fails if a server responds with an error, because that server's log is then unknown.
func (r *recovery) survey(ctx context.Context, servers []consensus.Server) ([]consensus.Survivor, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var (
		asking sync.WaitGroup
		mu     sync.Mutex // guards alive and errs
		alive  []consensus.Survivor
		errs   []error
	)
	known := r.knownMembers()
	for _, server := range servers {
		if server.Name == r.node || !slices.ContainsFunc(known, func(k rpc.MemberKey) bool { return k.Name == server.Name }) {
			continue // its key is unknown, so it cannot be authenticated
		}
		asking.Go(func() {
			state, err := r.peers.LogEnd(ctx, server.Name)
			survivor := consensus.Survivor{Name: server.Name, Log: state.End, Epoch: state.Epoch, Voter: state.Voter}
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				alive = append(alive, survivor)
			case isUnreachable(err):
			default:
				errs = append(errs, err)
			}
		})
	}
	asking.Wait()
	if len(errs) > 0 {
		return nil, fmt.Errorf("%w: a node is running but did not report the length of its raft log; check `jaco status` on that node: %w",
			consensus.ErrNoRecovery, errors.Join(errs...))
	}
	return alive, nil
}

// isUnreachable reports whether err means that a node did not respond at all. A certificate error
// does not count, because it shows that the node is alive. It means that this node was removed, or
// that a clock is off by months.
func isUnreachable(err error) bool {
	return errors.Is(err, rpc.ErrUnreachable) && !errors.Is(err, identity.ErrNotMember) && !rpc.IsCertificateExpired(err)
}

// describe describes the consequences of a recovery for the operator.
func (r *recovery) describe(plan consensus.Recovery) []string {
	written := ""
	if !plan.Log.Time.IsZero() {
		written = ", written at " + plan.Log.Time.UTC().Format(time.DateTime)
	}
	lines := []string{
		fmt.Sprintf("Node %s will continue as the cluster's only voter. Its last raft log entry is %d%s. Later entries on the lost voters are discarded.",
			r.node, plan.Log.Index, written),
		fmt.Sprintf(cutOffNotice, strings.Join(plan.Lost, ", ")),
		"Containers keep running on all nodes. Replicas of the lost nodes start elsewhere, except those with volumes there, which wait for their data.",
	}
	if len(plan.Ahead) > 0 {
		lines = append(lines, fmt.Sprintf("Also discarded: the newest raft log entries on %s, which this node does not have.", strings.Join(plan.Ahead, " and ")))
	}
	if owner := r.pollingNode(); slices.Contains(plan.Lost, owner) {
		lines = append(lines, fmt.Sprintf("The repository is on node %s. New commits are not deployed until you move it with `jaco bootstrap repo --url URL`.",
			owner))
	}
	return lines
}

// order converts a recovery plan to the record that is saved on disk. The record holds all
// data that is needed to apply the plan after a restart.
func (r *recovery) order(plan consensus.Recovery, operator string) *datadir.Recovery {
	order := &datadir.Recovery{Epoch: plan.Epoch, Term: plan.Term, Log: plan.Log, Time: r.clock().UTC(), Operator: operator}
	keys := map[string]rpc.MemberKey{}
	for _, member := range r.knownMembers() {
		keys[member.Name] = member
	}
	for _, server := range plan.Servers {
		order.Servers = append(order.Servers,
			rpc.MemberKey{Name: server.Name, Address: server.Address, Key: keys[server.Name].Key, NextKey: keys[server.Name].NextKey})
	}
	for _, name := range plan.Lost {
		if lost, found := keys[name]; found {
			order.Lost = append(order.Lost, lost)
		}
	}
	if before := r.saved().Recovery; before != nil { // nodes lost in an earlier recovery still need a cut-off notice, unless they have rejoined
		for _, lost := range before.Lost {
			if _, joined := keys[lost.Name]; !joined {
				order.Lost = append(order.Lost, lost)
			}
		}
	}
	return order
}

// awaitRecorded waits until a member other than old is the leader and has recorded its recovery in
// the log. It returns that member and the recovery, or nil after recoverTimeout.
func awaitRecorded(ctx context.Context, active func() *member, old *member) (*member, *datadir.Recovery) {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	for {
		if m := active(); m != old {
			if order := m.roster.saved.Load().Recovery; order != nil && order.Recorded {
				return m, order
			}
		}
		if !wait.Sleep(ctx, raftlog.RetryDelay) {
			return nil, nil
		}
	}
}

// applyRecovery applies the saved recovery order to raft, unless the recovery is already recorded.
func applyRecovery(c *consensus.Consensus, info *datadir.Membership) error {
	order := info.Recovery
	if order == nil || order.Recorded {
		return nil
	}
	plan := consensus.Recovery{Epoch: order.Epoch, Term: order.Term, Log: order.Log}
	for _, server := range order.Servers {
		plan.Servers = append(plan.Servers, consensus.Server{Name: server.Name, Address: server.Address, Voter: server.Name == info.Node})
	}
	return c.Recover(plan)
}

// record records a recovery in the raft log. It also removes the lost nodes from the member
// table, so that all other nodes reject them too. It must run before the leader's other work, which
// would add the lost nodes back to raft.
func (r *recovery) record(ctx context.Context) error {
	order := r.saved().Recovery
	if order == nil || order.Recorded {
		return nil
	}
	if len(order.Passwords) > 0 {
		item := cluster.SealedItem{Name: cluster.SealedRestorePasswords, Recipients: []string{r.node}, Ciphertext: order.Passwords}
		if err := r.raftLog.ProposeAsLeader(ctx, &cluster.PutSealed{Items: []cluster.SealedItem{item}}); err != nil {
			return fmt.Errorf("store the passwords of the backup target: %w", err)
		}
	}
	if order.RevokesTokens {
		if err := r.revokeTokens(ctx, order); err != nil {
			return err
		}
	}
	lost := r.lostMembers(order)
	if err := r.recordRecovered(ctx, order, lost); err != nil {
		return err
	}
	if err := r.recordAddress(ctx); err != nil {
		return err
	}
	for _, name := range lost {
		reason := fmt.Sprintf("the cluster was recovered on %s without this node", r.node)
		if err := r.raftLog.ProposeAsLeader(ctx, &cluster.RemoveNode{Name: name, Reason: reason}); err != nil {
			return fmt.Errorf("remove node %s: %w", name, err)
		}
	}
	r.logger.Warn("the cluster was recovered on this node", "epoch", order.Epoch)
	return r.updateSaved(func(saved *datadir.Membership) {
		done := *saved.Recovery
		done.Recorded, done.Passwords = true, nil
		saved.Recovery = &done
	})
}

// revokeTokens revokes the tokens that were active at the time of a recovery.
func (r *recovery) revokeTokens(ctx context.Context, order *datadir.Recovery) error {
	for _, token := range r.state.Read().Tokens() {
		if token.State(order.Time) != cluster.TokenActive {
			continue
		}
		command := &cluster.RevokeToken{ID: token.ID, Name: token.DisplayName(), Reason: "an earlier backup was restored"}
		if err := r.raftLog.ProposeAsLeader(ctx, command); err != nil {
			return fmt.Errorf("revoke token %s: %w", token.DisplayName(), err)
		}
	}
	return nil
}

// recordAddress updates this node's address in the member table. After a restore, the node may be
// on a different machine.
func (r *recovery) recordAddress(ctx context.Context) error {
	node, found := r.state.Read().Node(r.node)
	if !found || node.Address == r.address {
		return nil
	}
	expect := node.ModifyIndex
	node.Address = r.address
	if err := r.raftLog.ProposeAsLeader(ctx, &cluster.UpdateNode{Node: node, Expect: expect}); err != nil {
		return fmt.Errorf("record the address of this node: %w", err)
	}
	return nil
}

// lostMembers returns the names of the lost nodes that are still in the member table. It skips the
// machine that had this node's identity before a restore, which shares this node's record.
func (r *recovery) lostMembers(order *datadir.Recovery) []string {
	var names []string
	for _, lost := range order.Lost {
		if lost.Name == r.node {
			continue
		}
		if node, found := r.state.Read().Node(lost.Name); found && node.CertificateKey == lost.Key {
			names = append(names, lost.Name)
		}
	}
	return names
}

// recordRecovered writes the recovery's audit entry, unless it was already written before a crash.
func (r *recovery) recordRecovered(ctx context.Context, order *datadir.Recovery, lost []string) error {
	for event, err := range r.state.Read().Events(0, true) {
		if err != nil || event.Index <= order.Log.Index {
			break // the remaining events predate the order
		}
		if event.Type == cluster.EventRecovered && event.Epoch == order.Epoch {
			return nil
		}
	}
	message := fmt.Sprintf("node %s continues as the only voter from raft log entry %d", r.node, order.Log.Index)
	if !order.Restored.IsZero() {
		message += fmt.Sprintf(", restored from its backup of %s", order.Restored.UTC().Format(time.DateTime))
	}
	if len(lost) > 0 {
		message += ", without " + strings.Join(lost, ", ")
	}
	event := cluster.Event{Type: cluster.EventRecovered, Node: r.node, Epoch: order.Epoch, Message: cluster.RecoveredMessage(order.Epoch, message)}
	actor := cluster.Actor{Kind: cluster.ActorOperator, Name: order.Operator + "@" + r.node}
	_, err := r.consensus.Propose(ctx, actor, &cluster.RecordEvents{Events: []cluster.Event{event}})
	return err
}
