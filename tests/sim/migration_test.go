package sim

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

var printedPause = regexp.MustCompile(`(?m)^systemctl stop jacod && sleep (\d+) && systemctl start jacod$`)

// TestMigration boots a copy while the original runs, switches the original off, and applies the printed command.
func TestMigration(t *testing.T) {
	f := newFleet(t, extras{routed: true})
	for what, nodes := range map[string]int{"one node": 1, "three nodes": fewMachines} {
		t.Run(what, func(t *testing.T) {
			playOnce(t, f, nodes, func(p *player) {
				original := p.machines[0]
				if nodes > 1 {
					original = p.others(p.leader(), p.holder())[0]
				}
				p.calm = time.Now()
				p.clone(original, nodes > 1)
				c := p.copy
				p.pass(30 * time.Second)
				p.wantInStatus(c, "two machines run as node", "systemctl")
				unpowered(p, original, nil)
				p.pass(time.Minute)
				for _, m := range append(p.others(original), c) {
					p.wantInStatus(m, "no longer answers", "Switch")
					p.wantInStatus(m, "after its disks were copied is lost", "Switch")
				}
				printed := printedPause.FindStringSubmatch(strings.Join(c.node.Load().Status().Cluster.Warnings, "\n"))
				if printed == nil {
					p.fail("the copy's status prints no command")
					return
				}
				pause, _ := time.ParseDuration(printed[1] + "s")
				c.stop()
				<-time.After(pause)
				if nodes == 1 { // the simulated clients wrote to the original after it was copied
					clear(p.stored)
					clear(c.engine.written)
				}
				c.engine.watch, p.copy = original.engine.watch, nil
				p.machines[slices.Index(p.machines, original)] = c
				c.start()
				p.pass(time.Minute)
				p.wantState(c, cluster.NodeReady, "")
				p.wantInStatus(c, "", "no longer answers")
				p.settle()
			})
		})
	}
}
