package node

import (
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// thrashingProc is a /proc file system whose pressure files a test controls.
type thrashingProc struct {
	fs.FS
	thrashes atomic.Bool
}

func (p *thrashingProc) Open(name string) (fs.File, error) {
	if !strings.HasPrefix(name, "pressure/") {
		return p.FS.Open(name)
	}
	text := "some avg10=0\n"
	if p.thrashes.Load() {
		text = "some avg10=100\n"
	}
	return fstest.MapFS{name: {Data: []byte(text)}}.Open(name)
}

func TestMemoryPressureIsOnlyAWarning(t *testing.T) {
	n, proc := newTestNode(t), &thrashingProc{FS: ThisMachine().Proc}
	n.adjust = func(m *Machine) { m.Proc = proc }
	n.start(t)
	alice := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	_, err := n.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}})
	check(t, err)
	proc.thrashes.Store(true)
	n.eventually(t, "the warning", func() bool {
		return slices.ContainsFunc(n.waitLeader(t).Cluster.WarningDetails, func(w status.Warning) bool { return w.Code == status.CodeMemoryPressure })
	})
	if reason := n.node(t).Reason; strings.Contains(reason, "memory") {
		t.Errorf("the node's record mentions the pressure: %s", reason)
	}
	n.stop(t)
}
