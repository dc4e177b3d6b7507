package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

var _ rpc.ReadTokens = clitest.ReadTokens(nil)

// cmdListen opens a control port with real TLS. Its certificates use the real time, because jaco
// verifies them against this machine's clock.
func cmdListen(ts *testscript.TestScript, _ bool, _ []string) {
	member := memberOf(ts)
	authority, err := identity.NewAuthority("0123456789abcdef", time.Now(), rand.Reader)
	ts.Check(err)
	id, err := identity.NewStore(filepath.Join(ts.Getenv("WORK"), "identity"), time.Now, rand.Reader).Create(authority, "node-1")
	ts.Check(err)
	nobody := func([32]byte) (string, bool) { return "", false }
	listener, err := rpc.Listen(context.Background(), "127.0.0.1:0", id.ServerConfig(nobody), slog.New(slog.DiscardHandler))
	ts.Check(err)
	tokens := clitest.ReadTokens{}
	network := rpc.Network{
		Identity: id, Members: nobody, Log: clitest.NoPeers{}, Liveness: clitest.NoPeers{}, Sync: clitest.NoSync{}, Data: clitest.NoPeers{}, Secrets: clitest.NoPeers{}, Recovery: clitest.NoPeers{}, Join: clitest.NoJoinServer{},
		Tokens: tokens, Control: member.server,
	}
	for name, token := range map[string]struct {
		kind      cluster.TokenKind
		authority [32]byte
		expires   time.Duration
	}{
		"read":    {cluster.TokenRead, id.AuthorityHash(), time.Hour},
		"expired": {cluster.TokenRead, id.AuthorityHash(), -time.Hour},
		"revoked": {cluster.TokenRead, id.AuthorityHash(), time.Hour},
		"foreign": {cluster.TokenRead, [32]byte{1}, time.Hour},
		"join":    {cluster.TokenJoin, id.AuthorityHash(), time.Hour},
	} {
		made, err := rpc.NewToken(rand.Reader, token.kind, token.authority, [32]byte{})
		ts.Check(err)
		tokens[made.ID] = &cluster.Token{ID: made.ID, Kind: made.Kind, Hash: made.Hash(), ExpiresAt: time.Now().Add(token.expires)}
		if name == "revoked" {
			tokens[made.ID].Name, tokens[made.ID].RevokeReason = "ci", "requested by uid:0@node-1"
		}
		ts.Check(os.WriteFile(ts.MkAbs(name+".token"), []byte(made.Text()+"\n"), 0o600))
	}
	ts.Setenv("SERVER", listener.Addr().String())
	ts.Setenv("CA_HASH", fmt.Sprintf("%x", id.AuthorityHash()))
	member.run(ts, listener.Run)
	member.run(ts, func(ctx context.Context) error { return rpc.ServeNetwork(ctx, listener, network) })
}
