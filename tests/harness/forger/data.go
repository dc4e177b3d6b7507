package forger

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/jaco-sh/jaco/agent/transfer"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// writeVolumes returns the command that writes the request's volume records.
func writeVolumes(r Request) []cluster.Command {
	return []cluster.Command{&cluster.ApplyPlan{Volumes: r.Volumes}}
}

// forgetVolumes returns the commands that delete the request's volume records, in the name of their
// nodes.
func forgetVolumes(r Request) []cluster.Command {
	var commands []cluster.Command
	for _, v := range r.Volumes {
		commands = append(commands, &cluster.ReportVolumes{Node: v.Node, Removed: []string{v.DockerName}})
	}
	return commands
}

// stopReplicas returns the command that stops all replicas of the request's deployment.
func stopReplicas(state *cluster.State, r Request) []cluster.Command {
	plan := &cluster.ApplyPlan{}
	for _, replica := range state.Read().Replicas() {
		if replica.Deployment == r.Deployment && !replica.Phase.Final() {
			plan.Stop = append(plan.Stop, replica.ID)
		}
	}
	return []cluster.Command{plan}
}

// report returns the replicas and volumes in the forger's state.
func (f *Forger) report() Answer {
	snapshot := f.state.Read()
	a := Answer{Index: snapshot.Index(), Volumes: snapshot.Volumes(), States: map[string]ReplicaState{}}
	for _, r := range snapshot.Replicas() {
		a.States[r.ID] = ReplicaState{Phase: r.Phase, Reason: r.Reason}
	}
	return a
}

// callNode sends a pull or cut-off request to one node. If the node refuses it, the reason is
// returned in Answer.Refused.
func (f *Forger) callNode(ctx context.Context, r Request) (Answer, error) {
	if len(r.Nodes) != 1 {
		return Answer{}, fmt.Errorf("%s needs exactly one node", r.Do)
	}
	peers := rpc.NewPeers(f.peerConfig, slog.New(slog.NewTextHandler(f.config.Log, nil)))
	peers.Dial = f.config.Dial
	defer peers.Keep(nil)
	ctx, cancel := context.WithTimeout(ctx, 2*applyTimeout)
	defer cancel()
	var err error
	if r.Do == "cut-off" {
		err = peers.CutOff(ctx, r.Nodes[0], 1, time.Now())
	} else {
		err = listVolume(ctx, peers, r.Nodes[0], r.Volumes[0])
	}
	if errors.Is(err, rpc.ErrForbidden) || errors.Is(err, cluster.ErrConflict) {
		return Answer{Refused: err.Error()}, nil
	}
	return Answer{}, err
}

// listVolume begins to copy a volume from a node, and returns nil if the node lists its files.
func listVolume(ctx context.Context, peers *rpc.Peers, node string, v cluster.Volume) error {
	stream, err := peers.Copy(ctx, node)
	if err != nil {
		return err
	}
	if err := stream.Send(&jacov1.CopyRequest{Begin: &jacov1.CopyBegin{Volume: v.DockerName, Generation: v.Generation}}); err != nil {
		return err
	}
	_, err = stream.Recv()
	return err
}

func (f *Forger) peerConfig(name string) (address string, config *tls.Config, err error) {
	for _, node := range f.members() {
		if node.Name == name {
			return node.Address, f.identity.ClientConfig(name, identity.ProtocolGRPC, f.member), nil
		}
	}
	return "", nil, fmt.Errorf("node %s: %w", name, identity.ErrNotMember)
}

// Copy implements rpc.PeerData. It serves an empty directory as any volume, so a node that copies
// from the forger loses all its files.
func (l liar) Copy(ctx context.Context, _ string, of rpc.CopyOf, stream rpc.CopyAnswers) error {
	if l.config.RefuseCopies {
		return rpc.ErrForbidden
	}
	empty := filepath.Join(l.config.Scratch, "volume")
	if err := os.MkdirAll(empty, 0o700); err != nil {
		return err
	}
	return transfer.Serve(ctx, empty, of.Last, stream)
}
