package sim

import (
	"bytes"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// damageUnchecked flips a bit in the newest entry of a stopped machine's log that names a deployment. It removes
// the entry's checksum, as if an older version had stored it.
func (p *player) damageUnchecked(m *machine) {
	log, err := raftboltdb.NewBoltStore(filepath.Join(m.dir, datadir.RaftDirectory, "raft.db"))
	if err != nil {
		p.t.Fatal(err)
	}
	defer log.Close()
	var entry raft.Log
	for index, err := log.LastIndex(); err == nil && log.GetLog(index, &entry) == nil; index-- {
		if bytes.Contains(entry.Data, []byte("shop")) {
			entry.Data, entry.Extensions = bytes.Replace(entry.Data, []byte("shop"), []byte("shoq"), 1), nil
			if err := log.StoreLog(&entry); err != nil {
				p.t.Fatal(err)
			}
			return
		}
	}
	p.t.Fatal("no entry names the deployment")
}

// TestDivergedNodeRepairsItself checks that a node whose state has forked gets the others' state, also if it leads.
func TestDivergedNodeRepairsItself(t *testing.T) {
	f := newFleet(t, extras{routed: true})
	for name, leads := range map[string]bool{"follower": false, "leader": true} {
		playStalls(t, f, name, func(p *player) {
			m := p.follower()
			m.crash()
			p.damageUnchecked(m)
			if leads { // the other two do not reach each other, so they end up electing the damaged node
				others := slices.DeleteFunc(slices.Clone(p.machines), func(other *machine) bool { return other == m })
				p.network.set(way{others[0].address, others[1].address}, false)
				p.network.set(way{others[1].address, others[0].address}, false)
			}
			p.calm = time.Now()
			m.start()
			p.until("the node did not repair itself", func() bool { return strings.Contains(p.log.tail(5000), "removing the raft log and the snapshots") })
			p.settle()
			for _, on := range p.machines {
				p.wantInStatus(on, "", "differs from")
			}
		})
	}
}
