package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	nodeaddress "github.com/jaco-sh/jaco/cmd/jacod/node/address"
)

const (
	// admitTimeout bounds the admission request, including retries.
	admitTimeout = 30 * time.Second
	// replicationTimeout is how long the join command waits for the log to be replicated and verified.
	// After that, replication continues in the background.
	replicationTimeout = 60 * time.Second
	// clockWarningOffset is the clock offset at which a join prints a warning.
	clockWarningOffset = 5 * time.Second
)

// JoinCluster implements rpc.Joiner.
func (d *Node) JoinCluster(ctx context.Context, request *rpc.JoinClusterRequest) (*rpc.JoinClusterResult, error) {
	if request.Token.ID == "" {
		if err := d.control.Absent(); err != nil {
			return nil, err
		}
		return d.member.Load().addresses.Rejoin(ctx, request.Server, request.Address.Address)
	}
	if err := d.checkNoCluster(); err != nil {
		return nil, err
	}
	result := new(rpc.JoinClusterResult)
	if err := d.submit(ctx, func(ctx context.Context) (func() error, error) { return d.runJoin(ctx, request, result) }); err != nil {
		return nil, err
	}
	m := d.member.Load()
	if m == nil {
		return nil, errors.New("jacod stopped during the join")
	}
	result.Lines = append(m.awaitReplication(ctx), result.Lines...)
	return result, nil
}

// runJoin asks the cluster to admit this node, and opens the node's stores. On failure, all local
// changes are undone.
func (d *Node) runJoin(ctx context.Context, request *rpc.JoinClusterRequest, result *rpc.JoinClusterResult) (run func() error, err error) {
	dataDir := d.config.DataDir
	token := request.Token
	client := rpc.NewJoinClient(request.Server, d.clock)
	client.Dial, client.Port = d.machine.Dial, d.config.ControlPort()
	hello, address, notes, err := d.checkJoin(ctx, client, request)
	if err != nil {
		return nil, conflictFinder(d.machine.Routes).explainUnreachable(err)
	}
	port, warnings, undo, err := d.beginBootstrap(ctx, address, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = undo(err) }()
	notes = append(notes, warnings...)
	if off := hello.Way.Behind; off.Abs() >= clockWarningOffset {
		notes = append(notes, fmt.Sprintf("Warning (clock): this machine's clock is %s off from the clock of %s. To synchronize it: timedatectl set-ntp true",
			off.Abs().Round(time.Second), request.Server))
	}
	record, err := verifier.PinCheckpoint(filepath.Join(dataDir, datadir.TrustDirectory), hello.Checkpoint, token.Checkpoint)
	if err != nil {
		return nil, err
	}
	if record.ClusterID != hello.ClusterID {
		return nil, fmt.Errorf("%s claims to be in cluster %s, but the join token is for cluster %s", request.Server, hello.ClusterID, record.ClusterID)
	}
	if record.Branch != hello.Branch { // require_target is checked against the branch
		return nil, fmt.Errorf("%s claims that the cluster follows branch %q, but the join token is for branch %q", request.Server, hello.Branch, record.Branch)
	}
	// Check the routes before the token is used up.
	pool := poolOrDefault(hello.Pool)
	if err := d.checkRoutes(pool, "renumber those networks and join again; the token is still valid"); err != nil {
		return nil, err
	}
	candidate, err := identity.NewCandidate(rand.Reader)
	if err != nil {
		return nil, err
	}
	admission, err := d.requestAdmission(ctx, client, token, candidate)
	if err != nil {
		return nil, err
	}
	if _, err := datadir.Identity(dataDir, d.clock).Admit(candidate, d.config.Name, hello.Authority, admission.Certificate); err != nil {
		return nil, err
	}
	info := datadir.Membership{
		Cluster: record.ClusterID, Node: d.config.Name, Address: d.address, Branch: record.Branch,
		Joining: true, Peers: admission.Members,
	}
	if err := errors.Join(datadir.SaveMembership(dataDir, info), datadir.EndInit(dataDir)); err != nil {
		return nil, err
	}
	*result = rpc.JoinClusterResult{ClusterID: info.Cluster, ClusterName: hello.ClusterName, Node: info.Node, Lines: notes}
	m, err := d.openMember(info, port)
	if err != nil {
		return nil, err
	}
	d.attach(m)
	return func() error { return m.Run(ctx) }, nil
}

// checkJoin contacts the cluster, chooses this node's address, and tests the connections in both
// directions. It returns notes for the operator, and does not use up the token.
func (d *Node) checkJoin(ctx context.Context, client *rpc.JoinClient, request *rpc.JoinClusterRequest) (hello *rpc.HelloResult, address netip.Addr, notes []string, err error) {
	chooser, err := nodeaddress.NewChooser(d.config, d.machine.Addresses, request.Address)
	if err != nil {
		return nil, address, nil, err
	}
	port, err := rpc.OpenPort(ctx, d.config.Listen, d.machine.Listen)
	if err != nil {
		return nil, address, nil, err
	}
	defer releasePort(port) // the join opens it again
	greeting := rpc.Greet(port)
	if hello, err = client.Hello(ctx, request.Token); err != nil {
		return nil, address, nil, err
	}
	if address, err = chooser.Choose(hello.Way.Seen); err != nil {
		return nil, address, nil, err
	}
	warnings, err := pathCheck{
		server: request.Server, token: request.Token, dial: d.machine.Dial, clock: d.clock,
		name: d.config.Name, address: nodeaddress.ControlPort(d.config, address), greeting: greeting,
	}.run(ctx)
	if isInbound(err) {
		return nil, address, nil, fmt.Errorf("%w\n%s", err, chooser.RetryAdvice(address))
	} else if _, outbound := errors.AsType[*outboundError](err); outbound {
		return nil, address, nil, fmt.Errorf("%w\n%s", err, chooser.RepeatAdvice())
	}
	notes = chooser.Describe(address)
	for _, warning := range warnings {
		notes = append(notes, "Warning (server): "+warning)
	}
	return hello, address, notes, err
}

// requestAdmission sends the join request. It retries the identical request if the response may
// have been lost.
func (d *Node) requestAdmission(ctx context.Context, client *rpc.JoinClient, token rpc.Token, candidate *identity.Candidate) (*rpc.Admission, error) {
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	request, err := rpc.NewJoinRequest(token, candidate, d.config.Name, d.address, d.config.Version)
	if err != nil {
		return nil, err
	}
	backoff := wait.Backoff{Min: time.Second, Max: 4 * time.Second, Random: d.machine.Random}
	for {
		admission, err := client.Join(ctx, token, request)
		if !errors.Is(err, rpc.ErrUnreachable) && !errors.Is(err, rpc.ErrNotLeader) || !wait.Sleep(ctx, backoff.Next()) {
			return admission, err
		}
	}
}

// awaitReplication waits until this node has received and verified the log, and returns the outcome
// as lines for the operator.
func (m *member) awaitReplication(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, replicationTimeout)
	defer cancel()
	for {
		state, views := m.state.Changed(), m.verifier.Changed()
		if problem := m.verifier.Problem(); errors.Is(problem, verifier.ErrForeignHistory) {
			return []string{"This node will not run any containers: " + problem.Error()}
		}
		if view := m.verifier.View(); view != nil && m.catchUp.isCurrent() {
			return []string{fmt.Sprintf("This node has verified the history up to commit %s.", view.Commit.Short())}
		}
		select {
		case <-ctx.Done():
			return []string{"This node is still catching up with the cluster. Check its progress with `jaco status nodes`."}
		case <-state:
		case <-views:
		case <-m.catchUp.current:
		}
	}
}
