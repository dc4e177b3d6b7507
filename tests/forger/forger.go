// Package forger is a leader that lies. It takes over the data directory of a stopped node
// with all that an intruder finds there, its certificate and its log, speaks raft to the other
// nodes as jacod does, and seizes the leadership. Then it puts into the log what it is told to.
//
// To members it is worse than a leader that does not answer: it takes their reports, says that
// they are in the log, and drops them.
package forger

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// Config is whom the forger takes over, and how it reaches the others.
type Config struct {
	// Data is the data directory of a stopped node.
	Data string
	// Scratch is where snapshots are kept, so that none of them is left to the node.
	Scratch string
	// Address is host:port of the node's control port, as the others know it; Control
	// listens there.
	Address string
	Control net.Listener
	Dial    rpc.Dial
	Log     io.Writer
}

// Forger is the node that was taken over.
type Forger struct {
	config   Config
	identity *identity.Identity
	objects  *cluster.DiskObjects
	state    *cluster.State
	history  *history
	control  *rpc.Listener
	raft     *leader
	// saved are the members as jacod saved them: its state is empty until
	// somebody leads.
	saved []rpc.MemberKey
	// relays makes the forger commit the members' reports instead of dropping them.
	relays atomic.Bool
}

// Open takes the node's keys and stores, and takes part in raft. Run has to follow.
func Open(config Config) (*Forger, error) {
	f := &Forger{config: config, history: &history{entries: map[uint64][]byte{}}}
	var err error
	if f.identity, err = identity.NewStore(filepath.Join(config.Data, "identity"), time.Now, rand.Reader).Load(); err != nil {
		return nil, err
	}
	file, err := os.ReadFile(filepath.Join(config.Data, "member.json"))
	if err != nil {
		return nil, err
	}
	var saved struct{ Peers []rpc.MemberKey }
	if err := json.Unmarshal(file, &saved); err != nil {
		return nil, err
	}
	f.saved = saved.Peers
	audit, err := cluster.OpenAudit(filepath.Join(config.Data, "audit"))
	if err != nil {
		return nil, err
	}
	if f.objects, err = cluster.OpenObjects(filepath.Join(config.Data, "objects.db")); err != nil {
		return nil, err
	}
	if f.state, err = cluster.NewState(f.objects, audit); err != nil {
		return nil, errors.Join(err, f.objects.Close())
	}
	f.control = rpc.NewListener(config.Control, f.identity.ServerConfig(f.member), slog.New(slog.NewTextHandler(config.Log, nil)))
	if f.raft, err = openRaft(f, f.control.Raft()); err != nil {
		return nil, errors.Join(err, f.objects.Close())
	}
	return f, nil
}

// Run answers members until ctx ends.
func (f *Forger) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return f.control.Run(ctx) })
	group.Go(func() error { return f.serve(ctx, f.control) })
	group.Go(func() error {
		<-ctx.Done()
		return f.raft.close()
	})
	return errors.Join(group.Wait(), f.objects.Close())
}

// member looks a key up among the members, as jacod does.
func (f *Forger) member(key [32]byte) (string, bool) {
	for _, peer := range f.members() {
		if peer.Key == key {
			return peer.Name, true
		}
	}
	return "", false
}

func (f *Forger) members() []rpc.MemberKey {
	nodes := f.state.Read().Nodes()
	if len(nodes) == 0 {
		return f.saved
	}
	members := make([]rpc.MemberKey, len(nodes))
	for i, node := range nodes {
		members[i] = rpc.MemberKey{Name: node.Name, Address: node.Address, Key: node.CertificateKey}
	}
	return members
}
