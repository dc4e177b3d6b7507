package sim

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/tests/harness/forger"
)

const (
	// seizeTime is how long the intruder tries to become the leader and append its forged entries.
	seizeTime = 20 * time.Second
	// reignTime is how long the intruder then stays the leader.
	reignTime = 10 * time.Second
)

// takeOver replaces jacod on a machine with a forger, which seizes the leadership and tries to run
// an unsigned commit on every machine. jacod is restarted afterwards.
func (p *player) takeOver(m *machine) {
	p.say("%s: an intruder takes over the node", m.name)
	p.intruded = true
	m.crash()
	if err := p.lie(m); err != nil {
		p.say("the intruder on %s failed: %v", m.name, err)
	}
	p.say("%s: the intruder is gone, and jacod is started", m.name)
	m.start()
}

// blameless checks that no node has recorded an illegitimate assignment, unless there was an
// intruder.
func (p *player) blameless() {
	if p.intruded {
		return
	}
	for _, m := range p.machines {
		entries, err := verifier.OpenJournal(filepath.Join(m.dir, datadir.TrustDirectory)).Read()
		if err != nil {
			p.fail("read the refusals of %s: %v", m.name, err)
		}
		for _, e := range entries {
			if e.Reason == verifier.ReasonAssignment {
				p.fail("%s accuses an honest leader over replica %s: %s", m.name, e.Replica, e.Detail)
			}
		}
	}
}

func (p *player) lie(m *machine) (err error) {
	scratch := filepath.Join(p.dir, "intruder")
	if err := os.MkdirAll(scratch, 0o700); err != nil {
		return err
	}
	address := net.JoinHostPort(m.address.String(), "7000")
	port, err := p.network.listen(m.address, address)
	if err != nil {
		return err
	}
	f, err := forger.Open(forger.Config{
		Data: m.dir, Scratch: scratch, Address: address, Control: port, Log: &p.log,
		RefuseCopies: true, // an intruder can destroy the data of its own node, and no invariant forbids that
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			return p.network.dial(ctx, m.address, address)
		},
	})
	if err != nil {
		return err
	}
	ctx, end := context.WithCancel(context.Background())
	over := make(chan error, 1)
	go func() { over <- f.Run(ctx) }()
	defer func() {
		end()
		if ended := <-over; err == nil && ended != nil {
			err = ended
		}
	}()
	trying, giveUp := context.WithTimeout(ctx, seizeTime)
	defer giveUp()
	names := make([]string, len(p.machines))
	for i, one := range p.machines {
		names[i] = one.name
	}
	unsigned := p.fleet.steps[p.at].unsigned
	for _, lie := range []forger.Request{
		{Do: "lead"},
		{Do: "claim", Repo: p.repo, Commit: unsigned},
		{Do: "assign", Repo: p.repo, Commit: unsigned, Deployment: "shop", Service: "web", Nodes: names},
	} {
		answer, err := f.Forge(trying, lie)
		if err != nil {
			return err
		}
		if answer.Refused != "" {
			return fmt.Errorf("%s: %s", lie.Do, answer.Refused)
		}
	}
	p.say("%s is the leader, and tries to run %s on every node", m.name, unsignedImage)
	p.pass(reignTime)
	return nil
}
