package main

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/commands"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// newerNode runs a later release.
type newerNode struct {
	*clitest.VerifyingNode
	bundle []byte
}

func (n newerNode) Position() rpc.Position {
	position := n.VerifyingNode.Position()
	position.Version = "v0.9.0"
	return position
}

func (n newerNode) StatusOf([]string) *status.Status { return n.Status() }

func (n newerNode) Status() *status.Status {
	st := n.VerifyingNode.Status()
	st.Cluster.Version = "v0.9.0"
	return st
}

func (n newerNode) Export(_ context.Context, w io.Writer) error {
	_, err := w.Write(n.bundle)
	return err
}

// newerBundle returns the first record of an audit bundle in the next log format, which has a new field.
func newerBundle(t *testing.T) []byte {
	body, err := cluster.EncodeMeta(cluster.Meta{Format: cluster.FormatNewest + 1})
	check(t, err)
	body = append(body, 0xf8, 0x07, 1) // field 127
	record := append(binary.BigEndian.AppendUint32([]byte{1}, uint32(len(body))), body...)
	const magic = "JACO evidence bundle 1\n"
	start := sha256.Sum256([]byte("jaco bundle chain v1\x00" + magic))
	chain := sha256.Sum256(slices.Concat(start[:], record))
	return slices.Concat([]byte(magic), record, chain[:])
}

func TestOlderCLINamesBothVersions(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.Node.OnRefresh = nil // this version's verifier cannot read the later policy
	node := newerNode{m.Node, newerBundle(t)}
	server := rpc.NewServer(node, node)
	server.Attach(node, node, node, node)
	m.Listen(server)
	m.As("root").Sh(
		"echo 'field_of_a_later_release: true' >> trust.yaml && git commit -qam Later && git push -q origin HEAD:main",
	)
	m.Node.At.Commit = rig.Must[signing.Hash](t)(signing.ParseHash(strings.TrimSpace(m.Sh("git rev-parse HEAD"))))
	m.Run("", "version") // sets the environment and the directory

	for _, line := range []string{
		"status --exit-code",
		"audit review",
		"bootstrap secret deployments/shop/token.sops.txt",
		"audit verify",
		"audit verify --anchor " + m.Node.At.Commit.String(),
	} {
		var notes strings.Builder
		root := commands.New("v0.8.0")
		root.SetArgs(strings.Fields("--socket " + m.Socket + " " + line))
		root.SetIn(strings.NewReader("value\n"))
		root.SetOut(io.Discard)
		root.SetErr(&notes)
		err := root.ExecuteContext(t.Context())
		t.Logf("jaco %s\n%s%v", line, notes.String(), err)
		clitest.WantOnce(t, notes.String(), "jaco v0.8.0 is older than the cluster, which runs v0.9.0", "Install jaco v0.9.0")
		if !strings.HasPrefix(line, "audit verify") {
			continue
		}
		if _, hasCode := errors.AsType[*cli.ExitCodeError](err); err == nil || hasCode {
			t.Fatalf("jaco %s: want exit status 1, got %v", line, err)
		}
		wantParts(t, err.Error(), "was not verified", "needs a newer version of jaco")
	}
}
