package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	// recentEntries is the number of entries at the end of the raft log among which one is damaged.
	recentEntries = 10
	// damageMessage is in jacod's log message about a damaged entry.
	damageMessage = "entry of the raft log is damaged"
)

// flipBit cuts a node's power, damages its raft log and boots it. The node must notice the damage,
// because most flipped bits would otherwise have no visible effect. It repairs the log automatically.
func flipBit(c *cluster, m stage.Member, random *rand.Rand) func(context.Context) error {
	c.powerOff(m)
	countReports := func() int {
		return strings.Count(string(rig.Must[[]byte](c.t)(os.ReadFile(m.Proc().Log))), damageMessage)
	}
	before := countReports()
	index := rig.Must[uint64](c.t)(damageEntry(filepath.Join(m.DataDir, "raft", "raft.db"), random))
	c.logf("flipped a bit in entry %d on %s", index, m.Name())
	c.Check(powerOn(c.t.Context(), m))
	c.expect(m.Name()+" to report the damaged entry", func() error {
		if countReports() == before {
			return fmt.Errorf("its log has no new line with %q", damageMessage)
		}
		return nil
	})
	return func(context.Context) error { return nil }
}

// damageEntry flips one bit in the data of a recent command, and returns the command's index. It
// leaves the rest of the entry unchanged, including the checksum.
func damageEntry(path string, random *rand.Rand) (index uint64, err error) {
	log, err := raftboltdb.NewBoltStore(path)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	last, err := log.LastIndex()
	if err != nil {
		return 0, err
	}
	for index = last - random.Uint64N(recentEntries); ; index-- {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			return 0, fmt.Errorf("read entry %d of %s: %w", index, path, err)
		}
		if entry.Type == raft.LogCommand && len(entry.Data) > 0 {
			entry.Data[random.IntN(len(entry.Data))] ^= 1 << random.IntN(8)
			return index, log.StoreLog(&entry)
		}
	}
}
