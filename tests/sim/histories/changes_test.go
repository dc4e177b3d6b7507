package histories

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
)

// step is one change, followed by a wait. The change picks its target from the random numbers in
// dice and the state at that time, so a history stays valid when steps are removed from it.
type step struct {
	change string
	dice   [3]uint32
	wait   time.Duration
}

func (s step) String() string { return fmt.Sprintf("%s %v, then %v", s.change, s.dice, s.wait) }

// pick selects an element by a random number.
func pick[T any](of []T, dice uint32) T { return of[int(dice)%len(of)] }

// changes returns all possible changes by name, with their relative frequencies.
func changes() map[string]struct {
	often int
	do    func(w *world, dice [3]uint32)
} {
	type change = struct {
		often int
		do    func(w *world, dice [3]uint32)
	}
	return map[string]change{
		"rename-service": {4, (*world).renameService},
		"rename-folder":  {4, (*world).renameFolder},
		"rename-volume":  {2, (*world).renameVolume},
		"backup":         {3, (*world).backup},
		"scale":          {4, (*world).scale},
		"image":          {5, (*world).image},
		"remove-folder":  {3, (*world).removeFolder},
		"revert":         {5, (*world).revert},
		"place":          {3, (*world).place},
		"flags":          {3, (*world).flags},
		"remove-node":    {2, (*world).removeNode},
		"give-up":        {3, (*world).giveUp},

		"power":    {5, (*world).losePower},
		"return":   {7, (*world).comeBack},
		"cut":      {4, (*world).cutOff},
		"wipe":     {2, (*world).wipe},
		"disk":     {1, (*world).loseDisk},
		"form":     {1, (*world).formAnew},
		"lead":     {3, (*world).changeLeader},
		"kill":     {4, (*world).killProcess},
		"engine":   {4, (*world).restartEngine},
		"trouble":  {4, (*world).makeTrouble},
		"crash":    {4, (*world).crash},
		"by-hand":  {4, (*world).byHand},
		"stranger": {2, (*world).stranger},
	}
}

// draw generates a random history.
func draw(r *rand.Rand) []step {
	all := changes()
	var lots []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		lots = append(lots, slices.Repeat([]string{name}, all[name].often)...)
	}
	out := make([]step, 3+r.IntN(14))
	waits := []time.Duration{0, 50 * time.Millisecond, 400 * time.Millisecond, 3 * time.Second, 15 * time.Second, 40 * time.Second}
	for i := range out {
		limit := waits[r.IntN(len(waits))]
		out[i] = step{change: lots[r.IntN(len(lots))], dice: [3]uint32{r.Uint32(), r.Uint32(), r.Uint32()}, wait: time.Duration(r.Int64N(int64(limit) + 1))}
	}
	return out
}

func (w *world) losePower(dice [3]uint32) {
	m := pick(w.machines, dice[0])
	if n := w.nodes[m]; n.powered {
		w.say(m.name, "loses power")
		n.stopLocked()
		n.powered = false
		m.haltLocked()
	}
}

// haltLocked stops the engine and kills all containers.
func (m *machine) haltLocked() {
	m.away = true
	m.w.calls[m]++
	m.cutLocked()
	for _, c := range m.sorted() {
		m.endLocked(c, 137)
	}
}

// bootLocked starts the engine and the containers that have a restart policy.
func (m *machine) bootLocked() {
	m.away = false
	for _, c := range m.sorted() {
		if c.restart && c.Status != engine.StatusRunning {
			c.byHand = time.Now()
			m.runLocked(c)
		}
	}
}

func (w *world) comeBack(dice [3]uint32) {
	for i := range w.machines {
		n := w.nodes[w.machines[(i+int(dice[0]))%len(w.machines)]]
		if n.online && n.powered && n.process != nil && !n.away {
			continue
		}
		w.recover(n)
		return
	}
}

// recover ends all faults of a node.
func (w *world) recover(n *node) {
	w.say(n.name, "is back")
	if n.away {
		n.bootLocked()
	}
	n.online, n.powered = true, true
	n.startLocked()
	n.followLocked()
}

func (w *world) cutOff(dice [3]uint32) {
	n := w.nodes[pick(w.machines, dice[0])]
	w.say(n.name, "is cut off")
	n.online = false
}

// wipe deletes jacod's data. The node later joins again, sometimes under a new name.
func (w *world) wipe(dice [3]uint32) {
	m := pick(w.machines, dice[0])
	n := w.nodes[m]
	if n.member != w.cluster || !w.othersRemain(n) {
		return
	}
	w.say(m.name, "is wiped")
	n.stopLocked()
	n.forgetLocked()
	if dice[1]%4 == 0 {
		w.serial++
		m.names = append(m.names, m.name)
		m.name = fmt.Sprintf("node-%d", w.serial)
		w.say(m.name, "is the machine's new name")
	}
}

// othersRemain reports whether the cluster has another member, and so survives the loss of n's
// data.
func (w *world) othersRemain(n *node) bool {
	return slices.ContainsFunc(w.machines, func(m *machine) bool {
		_, is := w.cluster.state.Read().Node(m.name)
		return m != n.machine && w.nodes[m].member == w.cluster && is
	})
}

func (w *world) loseDisk(dice [3]uint32) {
	m := pick(w.machines, dice[0])
	w.say(m.name, "gets a new disk")
	n := w.nodes[m]
	n.stopLocked()
	if w.othersRemain(n) {
		n.forgetLocked()
	}
	m.haltLocked()
	m.containers, m.volumes = map[string]*container{}, map[string]*volume{}
	m.bootLocked()
	n.startLocked()
}

func (w *world) formAnew(dice [3]uint32) {
	for i := range w.machines {
		if m := w.machines[(i+int(dice[0]))%len(w.machines)]; w.nodes[m].powered && w.nodes[m].online && !m.away {
			w.form(m)
			return
		}
	}
}

func (w *world) changeLeader([3]uint32) { w.retireLocked() }

func (w *world) killProcess(dice [3]uint32) {
	n := w.nodes[pick(w.machines, dice[0])]
	w.say(n.name, "jacod is killed")
	n.stopLocked()
	if dice[1]%2 == 0 {
		n.startLocked()
	}
}

func (w *world) restartEngine(dice [3]uint32) {
	m := pick(w.machines, dice[0])
	if m.away {
		return
	}
	w.say(m.name, "its engine restarts")
	if dice[1]%2 == 0 { // with live-restore
		m.cutLocked()
		m.away = dice[2]%3 > 0
		return
	}
	m.haltLocked()
	if dice[2]%3 > 0 {
		m.bootLocked()
	}
}

func (w *world) makeTrouble(dice [3]uint32) {
	w.trouble = time.Now().Add(time.Duration(dice[0]%60) * time.Second)
	w.say("world", "faults begin")
}

// pickContainer picks a machine and one of its containers. The container is nil if the machine has
// none or its engine is down.
func (w *world) pickContainer(dice [3]uint32) (*machine, *container) {
	m := pick(w.machines, dice[0])
	if all := m.sorted(); len(all) > 0 && !m.away {
		return m, pick(all, dice[1])
	}
	return m, nil
}

func (w *world) crash(dice [3]uint32) {
	if m, c := w.pickContainer(dice); c != nil {
		m.endLocked(c, int(dice[2]%2))
	}
}

func (w *world) byHand(dice [3]uint32) {
	m, c := w.pickContainer(dice)
	if c == nil {
		return
	}
	if dice[2]%3 == 0 {
		w.say("person", "removes ", c.Name)
		m.removeLocked(c)
		return
	}
	w.say("person", "restarts ", c.Name)
	m.endLocked(c, 137)
	if m.complete(c) {
		c.byHand = time.Now()
		m.runLocked(c)
	}
}

// complete reports whether all volumes of a container exist.
func (m *machine) complete(c *container) bool {
	return !slices.ContainsFunc(c.Mounts, func(mount engine.Mount) bool { return m.volumes[mount.Volume] == nil })
}

// stranger starts a container that JACO does not manage, and that writes to an existing volume.
func (w *world) stranger(dice [3]uint32) {
	m := pick(w.machines, dice[0])
	if names := slices.Sorted(maps.Keys(m.volumes)); len(names) > 0 && !m.away {
		c := &container{Container: engine.Container{Name: fmt.Sprintf("stranger-%d", m.serial), Mounts: []engine.Mount{{Volume: pick(names, dice[1]), Target: "/data", Writable: true}}}, byHand: time.Now(), restart: dice[2]%2 == 0}
		w.say("person", "starts ", c.Name, " on ", c.Mounts[0].Volume)
		m.addLocked(c)
		m.runLocked(c)
	}
}

// clearUp removes every container that does not belong to the cluster, as the status reasons
// advise.
func (w *world) clearUp() {
	w.say("person", "cleans up")
	for _, m := range w.machines {
		for _, c := range m.sorted() {
			if c.Labels[engine.LabelCluster] != w.cluster.id {
				m.removeLocked(c)
			}
		}
	}
}
