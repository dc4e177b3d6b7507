package sim

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// rpcMethods returns the methods of the Peer and Join services by SERVICE/METHOD.
func rpcMethods() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	for _, service := range []protoreflect.Name{"Peer", "Join"} {
		methods := jacov1.File_jaco_v1_rpc_proto.Services().ByName(service).Methods()
		for i := range methods.Len() {
			all[fmt.Sprintf("%s/%s", service, methods.Get(i).Name())] = methods.Get(i)
		}
	}
	return all
}

func TestAccessTableIsComplete(t *testing.T) {
	rows := map[string]int{}
	for name := range rpcMethods() {
		rows[name] = 0
	}
	commands := new(jacov1.Entry).ProtoReflect().Descriptor().Oneofs().ByName("command").Fields()
	for i := range commands.Len() {
		rows[string(commands.Get(i).Name())] = 0
	}
	for _, row := range slices.Concat(commandAccess, rpcAccess) {
		if _, exists := rows[row.name]; !exists || row.gain == "" {
			t.Errorf("the row %s names no command or RPC, or has no gain", row.name)
		}
		rows[row.name]++
	}
	for name, count := range rows {
		if count == 0 {
			t.Errorf("%s has no row in access_table_test.go: state who may send it, and what a dishonest sender gains", name)
		}
	}
}

// memberTest is a healthy cluster of the voters n1 to n3 and the worker n4. n1 has the repository,
// n2 the volume shop/data, and n3 is the only ingress node.
type memberTest struct {
	*recovery
	worker *machine
}

func runMemberTest(t *testing.T, test func(*memberTest)) {
	f := newFleet(t, extras{volume: "x-jaco-node: n2", nodes: ", n3: {ingress: true}"})
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, f, 4)
		defer w.end()
		if err := w.form(); err != nil {
			t.Fatalf("%v\n%s", err, w.log.tail(40))
		}
		c := &memberTest{recovery: &recovery{player: &player{world: w, stored: map[string]int{}, at: 1, calm: time.Now().Add(24 * time.Hour)}}, worker: w.machines[3]}
		c.push(c.at)
		c.until("the cluster is healthy", c.wrong)
		if c.assign(); c.other != c.worker {
			t.Fatalf("the non-voter is %s, want n4", c.other.name)
		}
		test(c)
		if problem := w.failed(); problem != "" {
			t.Errorf("%s\n%s\n%s", problem, strings.Join(w.story, "\n"), w.log.tail(60))
		}
	})
}

func (c *memberTest) leader() *machine {
	c.t.Helper()
	name := c.machines[0].node.Load().Status().Cluster.Leader
	i := slices.IndexFunc(c.machines, func(m *machine) bool { return m.name == name })
	if i < 0 {
		c.t.Fatalf("the cluster has no leader\n%s", c.log.tail(40))
	}
	return c.machines[i]
}

func controlAddress(m *machine) string { return m.address.String() + ":7000" }

// dialer dials from a machine's address.
func (c *memberTest) dialer(from *machine) rpc.Dial {
	return func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.network.dial(ctx, from.address, address)
	}
}

// tlsConfig returns a client configuration with a machine's certificate, or with none for nil.
func (c *memberTest) tlsConfig(from, to *machine, protocol string) *tls.Config {
	id := rig.Must[*identity.Identity](c.t)(datadir.Identity(cmp.Or(from, c.worker).dir, time.Now).Load())
	config := id.ClientConfig(to.name, protocol, func([32]byte) (string, bool) { return to.name, true })
	if from == nil {
		config.GetClientCertificate = nil
	}
	return config
}

// call sends one request and reads the first answer.
func (c *memberTest) call(from, to *machine, name string, request, answer proto.Message) error {
	protocol := identity.ProtocolGRPC
	if strings.HasPrefix(name, "Join/") {
		protocol = identity.ProtocolJoin
	}
	config := c.tlsConfig(from, to, protocol)
	dial := rpc.Dialer(func(string) (*tls.Config, error) { return config, nil }, c.dialer(cmp.Or(from, c.worker)))
	conn := rig.Must[*grpc.ClientConn](c.t)(grpc.NewClient("passthrough:///"+controlAddress(to),
		grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials())))
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/jaco.v1."+name)
	if err != nil {
		return err
	}
	_ = stream.SendMsg(request) // RecvMsg returns the reason of a failure
	if err := stream.RecvMsg(answer); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// peers returns the client that a machine's jacod would use to call another machine.
func (c *memberTest) peers(from, to *machine) *rpc.Peers {
	config := c.tlsConfig(from, to, identity.ProtocolGRPC)
	peers := rpc.NewPeers(func(string) (string, *tls.Config, error) { return controlAddress(to), config, nil }, slog.New(slog.DiscardHandler))
	peers.Dial = c.dialer(cmp.Or(from, c.worker))
	c.t.Cleanup(func() { peers.Keep(nil) })
	return peers
}

// roles returns the roles of a machine. nil stands for a client outside the cluster.
func (c *memberTest) roles(m *machine) senders {
	if m == nil {
		return anyone
	}
	roles := anyone | members | map[string]senders{"n1": voters | repositoryNode, "n2": voters | volumeHolder | moveTarget, "n3": voters | ingressNodes}[m.name]
	if m == c.leader() {
		roles |= theLeader
	}
	if len(m.engine.running()) > 0 {
		roles |= deploymentNodes
	}
	return roles
}

// TestAccess checks the senders of every row against a running leader.
func TestAccess(t *testing.T) {
	runMemberTest(t, func(c *memberTest) {
		c.machines[0].stop() // the leader must not be the repository node
		c.pass(5 * time.Second)
		c.machines[0].start()
		c.pass(5 * time.Second)
		c.until("the cluster is healthy again", c.wrong)
		if c.leader() == c.machines[0] {
			c.t.Fatal("n1 became the leader again")
		}
		token := rig.Must[*rpc.IssuedToken](c.t)(c.machines[0].node.Load().IssueToken(c.t.Context(), "uid:0", cluster.TokenJoin, time.Hour)).Token
		for _, row := range commandAccess {
			c.checkRow(row, c.sendCommand)
		}
		for _, row := range rpcAccess {
			row.request = strings.ReplaceAll(row.request, "$token", token.ID)
			c.checkRow(row, func(from *machine, row access) error { return c.sendRPC(from, row, token) })
		}
		for _, m := range c.machines {
			if err := c.propose(m, "other", access{name: "report_replicas", request: `node: "` + m.name + `"`}); !errors.Is(err, rpc.ErrForbidden) {
				c.t.Errorf("proposal from %s with another node as the actor = %v, want ErrForbidden", m.name, err)
			}
		}
	})
}

// checkRow sends a row's request from every machine and from a stranger. send returns an error
// that wraps rpc.ErrForbidden if the sender was refused, and nil if it was accepted.
func (c *memberTest) checkRow(row access, send func(from *machine, row access) error) {
	named := func(node string) access {
		return access{name: row.name, request: strings.ReplaceAll(row.request, "$node", node)}
	}
	for i, m := range append(slices.Clone(c.machines), nil) {
		name, allowed := "a stranger", c.roles(m)&row.senders != 0
		if m != nil {
			name = m.name
		}
		if err := send(m, named(name)); allowed && err != nil || !allowed && !errors.Is(err, rpc.ErrForbidden) {
			c.t.Errorf("%s {%s} from %s: %v; the table says allowed=%v", row.name, row.request, name, err, allowed)
		}
		if other := c.machines[(i+1)%len(c.machines)].name; strings.Contains(row.request, "$node") {
			if err := send(m, named(other)); !errors.Is(err, rpc.ErrForbidden) {
				c.t.Errorf("%s {%s} from %s on behalf of %s = %v, want ErrForbidden", row.name, row.request, name, other, err)
			}
		}
	}
}

func (c *memberTest) sendCommand(from *machine, row access) error {
	return c.propose(from, cmp.Or(from, c.worker).name, row)
}

func (c *memberTest) propose(from *machine, actor string, row access) error {
	entry := new(jacov1.Entry)
	text := fmt.Sprintf(`time {seconds: 1} actor {kind: "node" name: %q} %s {%s}`, actor, row.name, row.request)
	if err := prototext.Unmarshal([]byte(text), entry); err != nil {
		return err
	}
	data, answer := rig.Must[[]byte](c.t)(proto.Marshal(entry)), new(jacov1.ProposeResponse)
	err := c.call(from, c.leader(), "Peer/Propose", &jacov1.ProposeRequest{Entry: data}, answer)
	switch {
	case isRefusal(from, err), err != nil && strings.HasSuffix(row.name, "_digests"): // digests do not decode
		return fmt.Errorf("%w: %w", rpc.ErrForbidden, err)
	case err == nil && answer.GetIndex() == 0:
		return fmt.Errorf("not appended to the log: %s", answer.GetMessage())
	}
	return err
}

// isRefusal reports whether a call was refused because of its sender. A stranger does not get
// past the TLS handshake of the Peer service.
func isRefusal(from *machine, err error) bool {
	code := status.Code(err)
	return code == codes.PermissionDenied || code == codes.Unauthenticated || from == nil && code == codes.Unavailable
}

func (c *memberTest) sendRPC(from *machine, row access, token rpc.Token) error {
	if strings.HasSuffix(row.name, "/Join") {
		return c.joinWithoutSecret(from, row.name, token)
	}
	method := rpcMethods()[row.name]
	request := dynamicpb.NewMessage(method.Input())
	if err := prototext.Unmarshal([]byte(row.request), request); err != nil {
		return err
	}
	switch err := c.call(from, c.leader(), row.name, request, dynamicpb.NewMessage(method.Output())); {
	case isRefusal(from, err):
		return fmt.Errorf("%w: %w", rpc.ErrForbidden, err)
	case slices.Contains([]codes.Code{codes.Unavailable, codes.Unimplemented, codes.DeadlineExceeded}, status.Code(err)):
		return err
	}
	return nil // any other error is about the request's content
}

// joinWithoutSecret sends a well-formed join request with a token's id and a wrong secret.
func (c *memberTest) joinWithoutSecret(from *machine, name string, token rpc.Token) (err error) {
	token.Secret = rig.Must[rpc.Token](c.t)(rpc.NewToken(rand.Reader, token.Kind, token.Authority, token.Checkpoint)).Secret
	candidate := rig.Must[*identity.Candidate](c.t)(identity.NewCandidate(rand.Reader))
	request := rig.Must[*rpc.JoinRequest](c.t)(rpc.NewJoinRequest(token, candidate, "n9", "10.0.0.9:7000", "devel"))
	if leader := c.leader(); name == "Peer/Join" {
		_, err = c.peers(from, leader).Join(c.t.Context(), leader.name, request)
	} else {
		client := rpc.NewJoinClient(controlAddress(leader), time.Now)
		client.Dial = c.dialer(cmp.Or(from, c.worker))
		_, err = client.Join(c.t.Context(), token, request)
	}
	if errors.Is(err, cluster.ErrToken) || from == nil && name == "Peer/Join" && errors.Is(err, rpc.ErrUnreachable) {
		return fmt.Errorf("%w: %w", rpc.ErrForbidden, err)
	}
	return err
}
