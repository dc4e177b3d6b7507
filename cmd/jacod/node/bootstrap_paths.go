package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// electionDelay is how long a pathCheck waits for a new leader, if it cannot reach the current one.
const electionDelay = 3 * time.Second

// pathCheck tests the TCP connections between a joining machine and the cluster's members, in both
// directions. It does not use up the token.
type pathCheck struct {
	server string
	token  rpc.Token
	dial   rpc.Dial
	clock  func() time.Time
	// name and address are the joining node's name and control port.
	name    string
	address netip.AddrPort
	// greeting is being sent on the control port.
	greeting rpc.Greeting
}

// inboundError means that a member cannot connect to the joining machine.
type inboundError struct {
	member  string
	address netip.AddrPort
	cause   string
}

func (e *inboundError) Error() string {
	return fmt.Sprintf("%s cannot connect to this node's control port at %s (%s).\n"+
		"A firewall may block that port, NAT may not forward it, or the address may be wrong.", e.member, e.address, e.cause)
}

// outboundError means that the joining machine cannot connect to a member's advertised address.
type outboundError struct {
	member rpc.MemberKey
	cause  error
}

func (e *outboundError) Error() string {
	return fmt.Sprintf("this machine cannot connect to node %s at its advertised address %s (%v).\n"+
		"A firewall may block that port. If this machine has no route to that address, "+
		"change the address of %[1]s (docs/operate/machines.md#new-addresses).", e.member.Name, e.member.Address, e.cause)
}

// run returns an error if a member cannot reach this machine, or if this machine cannot reach the
// leader. Any other unreachable member causes only a warning, because it may have just failed. The
// parameter way is the result of Hello, which is the only test that an older server supports.
func (p pathCheck) run(ctx context.Context, way rpc.Way) (warnings []string, err error) {
	first, err := p.ask(ctx, p.server, p.server)
	switch {
	case err != nil:
		return nil, err
	case !first.Unsupported:
	case way.Seen != p.address.Addr().String():
		return []string{fmt.Sprintf("the jacod at %s is too old to test the connection to %s", p.server, p.address)}, nil
	case way.Unreached != "":
		return nil, &inboundError{p.server, p.address, way.Unreached}
	}
	warnings, leaderErr, err := p.askMembers(ctx, first)
	if err != nil || leaderErr == nil || !wait.Sleep(ctx, electionDelay) {
		return warnings, cmp.Or(err, leaderErr)
	}
	second, err := p.ask(ctx, p.server, p.server)
	if err != nil || second.Leader == first.Leader {
		return nil, cmp.Or(err, leaderErr)
	}
	warnings, leaderErr, err = p.askMembers(ctx, second)
	return warnings, cmp.Or(err, leaderErr)
}

// askMembers runs the test with all members at once, at their advertised addresses.
func (p pathCheck) askMembers(ctx context.Context, cluster rpc.AddressCheck) (warnings []string, leaderErr, inboundErr error) {
	members := slices.DeleteFunc(cluster.Members, func(m rpc.MemberKey) bool { // this machine replaces them
		return m.Name == p.name || m.Address == p.address.String()
	})
	errs := make([]error, len(members))
	var group sync.WaitGroup
	for i, member := range members {
		group.Go(func() { _, errs[i] = p.ask(ctx, "node "+member.Name, member.Address) })
	}
	group.Wait()
	for i, err := range errs {
		switch {
		case err == nil:
		case isInbound(err):
			inboundErr = cmp.Or(inboundErr, err)
		case members[i].Name == cluster.Leader:
			leaderErr = &outboundError{members[i], err}
		default:
			warnings = append(warnings, (&outboundError{members[i], err}).Error())
		}
	}
	return warnings, leaderErr, inboundErr
}

// ask connects to one member, which connects back. The parameter label names the member in errors.
func (p pathCheck) ask(ctx context.Context, label, address string) (rpc.AddressCheck, error) {
	client := rpc.NewJoinClient(address, p.clock)
	client.Dial = p.dial
	check, err := client.CheckAddress(ctx, p.token, p.address, p.greeting)
	if err == nil && check.Unreached != "" {
		err = &inboundError{label, p.address, check.Unreached}
	}
	return check, err
}

func isInbound(err error) bool {
	_, inbound := errors.AsType[*inboundError](err)
	return inbound
}
