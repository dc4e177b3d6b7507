// Package forger simulates a compromised leader for tests. It takes over the data directory of a
// stopped node, including its certificate and raft log, connects to the other nodes as jacod would,
// and seizes the leadership. It then appends the entries that the test requests.
//
// For the other members this is worse than an unresponsive leader, because the forger acknowledges
// their reports as committed and then drops them.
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
	"github.com/jaco-sh/jaco/cluster/diskstore"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// Config identifies the node to take over and how to reach the other nodes.
type Config struct {
	// Data is the data directory of a stopped node.
	Data string
	// Scratch is a directory for raft snapshots, so that forged snapshots are not left in the
	// node's data directory.
	Scratch string
	// Address is the host:port of the node's control port, as known to the other nodes. Control
	// must listen on it.
	Address string
	Control net.Listener
	Dial    rpc.Dial
	Log     io.Writer
	// RefuseCopies makes the forger refuse to be the source of a volume move. Otherwise it serves empty volumes.
	RefuseCopies bool
}

// Forger impersonates a node.
type Forger struct {
	config   Config
	identity *identity.Identity
	objects  *diskstore.DiskObjects
	state    *cluster.State
	history  *history
	control  *rpc.Listener
	raft     *leader
	// saved is the member list from member.json. It is needed because the state stays empty until
	// there is a leader.
	saved []rpc.MemberKey
	// relays makes the forger commit the members' reports instead of dropping them.
	relays atomic.Bool
}

// Open loads the node's keys and stores, and starts raft. The caller must then call Run.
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
	audit, err := diskstore.OpenSegments(filepath.Join(config.Data, "audit"))
	if err != nil {
		return nil, err
	}
	if f.objects, err = diskstore.OpenObjects(filepath.Join(config.Data, "objects.db")); err != nil {
		return nil, err
	}
	f.state = cluster.NewState(f.objects, audit)
	f.control = rpc.NewListener(config.Control, f.identity.ServerConfig(f.member), slog.New(slog.NewTextHandler(config.Log, nil)))
	if f.raft, err = openRaft(f, f.control.Raft()); err != nil {
		return nil, errors.Join(err, f.objects.Close())
	}
	return f, nil
}

// Run serves the other members until ctx is done.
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

// member returns the name of the member that has the given key, as jacod does.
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
