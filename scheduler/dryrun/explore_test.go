package dryrun

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// TestEveryShortHistory pushes every series of a few commits to a cluster with two nodes. It uses the real compiler,
// scheduler and state machine. Each app writes a row after each commit, and the checks follow those rows:
//   - An app never runs without its rows, unless the user has written a line for it that has not been deployed before.
//   - No volume or host path has two writers.
//   - An app writes where its deployed files say.
//   - While a commit is held, each app that ran keeps running.
//   - A revision that was not held at its push is not held later.
//   - The first remedy of each verdict ends the wait, and leads each app to its rows. After a revert of an empty start,
//     those are the earlier rows.
//   - No remedy that promises to keep the data loses a row, or gives an app the rows of another.
//   - A commit does not wait if it selects the rows of each app, and leaves no rows behind. Among the edits of mounts and
//     images, such waits are limited instead; see countNeedlessHold.
//
// A recovery returns to the state from before the last commit, because each switch of data starts a state backup.
// TestDataSafety covers backups, the marks on disks, crashes and timing.
func TestEveryShortHistory(t *testing.T) {
	commits, pairs := 3, 2
	if testing.Short() {
		commits, pairs = 2, 1
	}
	bounds := []bound{
		{commits + 1, 1, "names", "a volume"},
		{pairs, 2, "names", "a volume"},
		{commits, 1, "names", oldVolume},
	}
	for _, storage := range []string{"a volume", "a host path", "driver_opts"} {
		for _, subject := range []string{"mounts", "destinations"} {
			bounds = append(bounds, bound{commits, 1, subject, storage}, bound{pairs, 2, subject, storage})
		}
	}
	for _, storage := range []string{"a volume", "a host path"} {
		bounds = append(bounds, bound{commits, 1, "images", storage}, bound{pairs, 2, "images", storage})
	}
	for _, b := range bounds {
		t.Run(fmt.Sprintf("%d commits of %d edits of %s on %s", b.commits, b.edits, b.subject, b.storage), func(t *testing.T) {
			t.Parallel()
			counts := b.explore(t)
			t.Log(counts)
			for _, kind := range []string{"held", "requested switches", "promises"} {
				if counts[kind] == 0 {
					t.Errorf("no history has %s", kind)
				}
			}
			if needless := counts["needless holds"] + counts["ambiguous"]; 100*needless > maxNeedlessPercent*counts["histories"] {
				t.Errorf("%d of %d histories wait without need", needless, counts["histories"])
			}
		})
	}
}

// maxNeedlessPercent limits the share of the histories that end in a needless hold.
const maxNeedlessPercent = 2

// oldVolume is a value of bound.storage: a volume that release 0.4 has created.
const oldVolume = "an old volume"

// bound selects a set of histories.
type bound struct {
	commits, edits int
	subject        string // of the edits
	storage        string // on which the database starts
}

// explore checks each history, and returns how often each result occurred.
func (b bound) explore(t *testing.T) map[string]int {
	edits := map[string][]edit{
		"names": layoutEdits, "mounts": mountEdits, "images": imageEdits, "destinations": destinationEdits,
	}[b.subject]
	e := &explorer{t: t, compiler: compiler{}, edits: combined(edits, b.edits), counts: map[string]int{}}
	e.editsMounts, e.hasOtherApp = b.subject != "names", b.subject == "images"
	db := app{folder: "shop", service: "db", volume: "data", path: "/data", target: "/data", driverOpts: b.storage == "driver_opts"}
	if b.storage != "a volume" && b.storage != oldVolume {
		db.hostPath = "/srv/a"
	}
	root := e.start(db)
	if b.storage == oldVolume {
		root = e.upgrade(root)
	}
	clear(e.counts)
	e.walk(root, b.commits)
	return e.counts
}

// TestLongerHistories follows histories that are too long for the short form of TestEveryShortHistory.
func TestLongerHistories(t *testing.T) {
	edits := slices.Concat(combined(layoutEdits, 2), combined(mountEdits, 2), combined(imageEdits, 2),
		combined(destinationEdits, 2))
	for hostPath, histories := range map[string][]string{
		"": {
			"rename the other volume and restore; rename the folder and split or merge",
			"restore and break or fix; rename the folder and from shop/data",
			"rename the service and rename the volume; split or merge and another image",
			"remove or add the folder and split or merge; remove or add the folder and an image with another path",
			"rename the folder; split or merge; from shop/data; split or merge",
			"split or merge; rename the folder; rename the other volume; add a volume",
			"split or merge; an image with another path and another host path",
			// Once the other volume is fixed, the worker must not create the mistyped volume.
			"rename the folder; mistype name and add or remove a worker",
			// Staging has the database's old name.
			"host path or volume and add staging; split or merge and rename the service",
			"host path or volume and add staging; rename the folder and rename the service",
		},
		"/srv/a": {
			// A held revision lacks the database's mount, and its fix crashes.
			"split or merge and change only the target; break or fix and change only the target",
			"split or merge and remove or add the mount; break or fix and remove or add the mount",
			// The old folder keeps running for the hold of its other service.
			"rename the folder; split or merge and another image",
			"rename the folder; rename the service; copy the folder",
			// A new worker takes the mount that the renamed database drops.
			"rename the folder and rename the service; add or remove a worker and remove or add the mount",
			"rename the folder and rename the service; another image and another host path",
			// Only the held revision shows that the database is the same.
			"rename the folder and rename the service; an image with another path and another host path",
		},
	} {
		for _, history := range histories {
			e := &explorer{t: t, compiler: compiler{}, counts: map[string]int{}, editsMounts: true}
			b := e.start(app{folder: "shop", service: "db", volume: "data", path: "/data", target: "/data", hostPath: hostPath})
			for name := range strings.SplitSeq(history, "; ") {
				next := b.layout
				edits[slices.IndexFunc(edits, func(change edit) bool { return change.name == name })].apply(&next)
				b, _ = e.push(b, name, next) // reports lost rows
			}
			e.checkPromises(b, b.holds())
		}
	}
}

// TestHeldCopyDelaysNoRename renames a folder and copies it. Only the second writer waits.
func TestHeldCopyDelaysNoRename(t *testing.T) {
	e := &explorer{t: t, compiler: compiler{}, counts: map[string]int{}, editsMounts: true}
	b := e.start(app{folder: "shopdb", service: "db", volume: "data", path: "/data", target: "/data", hostPath: "/srv/a"})
	next := b.layout
	next[appDB].folder = "orders"
	next.copyTo("second")
	if b, _ = e.push(b, "rename and copy", next); b.deployed[appDB].folder != "orders" || b.runs[appCopy] {
		t.Errorf("the database runs in %s: %v", b.deployed[appDB].folder, b.holds())
	}
}

// combined returns the edits, and with n = 2 also their pairs.
func combined(edits []edit, n int) []edit {
	all := slices.Clone(edits)
	for i := 0; n > 1 && i < len(edits); i++ {
		for _, second := range edits[i+1:] {
			all = append(all, edit{edits[i].name + " and " + second.name, func(l *layout) { edits[i].apply(l); second.apply(l) }})
		}
	}
	return all
}

type explorer struct {
	t           *testing.T
	compiler    compiler
	edits       []edit
	counts      map[string]int
	editsMounts bool
	hasOtherApp bool
}

// rows is a set of rows, one bit for each.
type rows uint64

// branch is a cluster after a history. Copying it forks the cluster.
type branch struct {
	sim    simulation
	view   *verified.View
	layout layout
	// previous is the layout before the last commit, and unheld the last layout without a hold.
	previous, unheld layout
	trace            []string
	// forked is set if an app runs twice: on requested data, and in a deployment that keeps running for another hold. Both
	// replicas then have rows of their own, so the history ends.
	forked bool

	earlier  *cluster.Snapshot // the state before the last commit; nil if a recovery is not explored
	disks    map[string]rows   // by the results of diskOf
	devices  map[string]string // the host path with which each Docker volume was created, by cluster.VolumeKey
	moves    map[string]uint64 // the generation of the last move to each copy
	nextRow  rows
	expected [appCount]rows
	written  [appCount]rows   // by programOf
	deployed [appCount]app    // as each app has last converged
	lastUsed [appCount]string // the Docker name or host path
	runs     [appCount]bool
	asked    [appCount]bool // the app has a line that has not been deployed
	mayLeave [appCount]bool // the same for x-jaco-leave-data
	// crashedOn lists the requested volumes on which the database has only crashed. It may have written there.
	crashedOn []string
	leftRows  bool // some rows have gone out of use, other than by a switch within their deployment
}

func (e *explorer) start(db app) branch {
	in := scheduler.Input{ClusterID: "0123456789abcdef", Index: 5, Now: time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)}
	for _, name := range []string{"node-1", "node-2"} {
		in.Nodes = append(in.Nodes, cluster.Node{Name: name, State: cluster.NodeReady, CPU: 4e9, Memory: 8 << 30})
		in.Inventories = append(in.Inventories, cluster.Inventory{Node: name})
	}
	settings, _ := desired.ParseCluster([]byte(backupTargets))
	b := branch{sim: *newSimulation(in), view: &verified.View{Cluster: *settings, Environments: []string{"prod", "staging"}}, nextRow: 1}
	b.view.Rules = signing.RulesNewest
	for i := range b.layout {
		b.layout[i].absent = true
	}
	first := b.layout
	first[appDB] = db
	first[appWeb] = app{folder: "shop", service: "web", volume: "uploads", path: "/uploads", target: "/uploads"}
	first[appOther] = app{folder: "notes", service: "wiki", volume: "pages", path: "/data", target: "/data", absent: !e.hasOtherApp}
	b, _ = e.push(b, "start", first)
	if !b.runs[appDB] || !b.runs[appWeb] {
		e.t.Fatalf("no start: %v", b.sim.reasons())
	}
	b.trace, b.earlier, b.previous = nil, nil, first
	return b
}

// walk explores all continuations with the given number of commits. A recovery counts as a commit.
func (e *explorer) walk(b branch, commits int) {
	if commits == 0 {
		return
	}
	if b.forked {
		e.counts["ended by a fork"]++
		return
	}
	seen := map[layout]bool{b.layout: true}
	revert := edit{"revert", func(l *layout) {
		if *l = b.previous; !e.editsMounts { // checkRemedies assumes that the added app is new
			l[appAdded] = b.layout[appAdded]
		}
	}}
	for _, change := range append(slices.Clip(e.edits), revert) {
		next := b.layout
		if change.apply(&next); seen[next] || e.compiler.compile(&next) == nil {
			continue
		}
		seen[next] = true
		e.counts["histories"]++
		// If one commit moves and copies the database, either can continue its data, and later edits are edits of the other.
		movesAndCopies := next[appDB].folder != b.layout[appDB].folder && next[appCopy].absent != b.layout[appCopy].absent
		if after, ok := e.push(b, change.name, next); ok && e.checkHolds(&b, &after) && !movesAndCopies {
			e.walk(after, commits-1)
		}
	}
	if b.earlier != nil && !e.editsMounts {
		e.counts["histories"]++
		e.counts["recoveries"]++
		if after, ok := e.recover(b); ok && e.checkRemedies(after) {
			e.walk(after, commits-1)
		}
	}
}

// failf reports the first few failures of each kind.
func (e *explorer) failf(b *branch, kind, format string, args ...any) bool {
	if e.counts["FAILED: "+kind]++; e.counts["FAILED: "+kind] <= 4 {
		e.t.Errorf("%s after [%s]: %s", kind, strings.Join(b.trace, "; "), fmt.Sprintf(format, args...))
	}
	return false
}

// push deploys a layout, and checks the rows of the apps that run.
func (e *explorer) push(b branch, name string, next layout) (branch, bool) {
	b.trace, b.earlier = append(slices.Clip(b.trace), name), b.sim.state
	for i, a := range next {
		was := b.layout[i]
		isNew := a.from != "" && a.from != was.from || a.restore != "" && a.restore != was.restore
		b.asked[i] = isNew || b.asked[i] && (a.from != "" || a.restore != "")
		if e.editsMounts {
			b.mayLeave[i] = a.leave != "" && (a.leave != was.leave || b.mayLeave[i])
		}
	}
	if next[appCopy].absent { // the next copy is a new application
		b.expected[appCopy] = 0
	}
	b.copyRows(&next)
	b.sim.now = b.sim.now.Add(time.Hour)
	b.sim.store(cluster.Records{})
	b.view = e.compiler.accept(&b.sim, b.view, &b.layout, &next)
	b.previous, b.layout = b.layout, next
	atPush := b.holds()
	if !e.settle(&b) {
		return b, false
	}
	holds := b.holds()
	if len(holds) == 0 {
		b.unheld = next
	}
	for name, hold := range holds {
		status, _ := b.sim.state.DeploymentStatus(name)
		// A release that crashes on a restored volume has spoiled that volume, even if it cannot be rolled back.
		hasFailed := b.view.Deployments[name].State(status) == verified.Failed || next[appDB].crashes && next[appDB].restore != ""
		if atPush[name] == nil && !hasFailed {
			return b, e.failf(&b, "late hold", "%v", hold)
		}
	}
	return b, true
}

// upgrade continues from the data of release 0.4, which has old rules and no bindings. That must not replace a replica.
func (e *explorer) upgrade(b branch) branch {
	before := b.sim.running()
	for _, a := range b.view.Deployments {
		a.Rules = signing.RulesChanges
	}
	volumes := slices.Clone(b.sim.state.Volumes())
	for i := range volumes {
		volumes[i].Binding = cluster.Binding{}
	}
	b.sim.store(cluster.Records{Volumes: volumes})
	if !e.settle(&b) {
		e.t.FailNow()
	}
	if replaced := changes(before, b.sim.running()); len(replaced) > 0 {
		e.t.Fatalf("the upgrade has replaced replicas: %+v", replaced)
	}
	return b
}

// recover restores the earlier state on machines that have kept their volumes.
func (e *explorer) recover(b branch) (branch, bool) {
	b.trace = append(slices.Clip(b.trace), "recovery")
	b.sim.now = b.sim.now.Add(time.Hour)
	var changed cluster.Records
	for _, r := range b.earlier.Replicas() {
		if !r.Phase.Final() {
			r.Phase, r.FinishedAt = cluster.Lost, b.sim.now
			changed.Replicas = append(changed.Replicas, r)
		}
	}
	known := volumesByKey(b.earlier.Volumes())
	for key, v := range b.sim.volumes() {
		if _, found := known[key]; !found && v.State == cluster.VolumePresent {
			changed.Volumes = append(changed.Volumes, cluster.Volume{
				Node: v.Node, DockerName: v.DockerName, Deployment: v.Deployment, Name: v.Name, Service: v.Service, Slot: v.Slot,
				State: cluster.VolumePresent, HasData: true, Lineage: cluster.Lineage{Origin: cluster.OriginFound}, CreatedAt: b.sim.now,
			})
		}
	}
	b.sim.advance(b.earlier.WithRecords(changed, b.sim.state.Index()+1, b.sim.now))
	b.sim.fixed.Era, b.earlier = cluster.Era{Recovered: true, Since: b.sim.now}, nil
	return b, e.settle(&b)
}

// settle runs the cluster for ten minutes, and then lets each app that runs write a row.
func (e *explorer) settle(b *branch) bool {
	w := &b.sim
	for end := w.now.Add(10 * time.Minute); w.now.Before(end) && w.err == nil; {
		result := scheduler.Compute(w.input(b.view))
		if result.Plan != nil {
			w.apply(result.Plan)
		}
		switch busy := crashReplicas(w, b.view) || b.reportDisks(); {
		case w.runAgents(b.view) || busy || result.Plan != nil:
			w.now = w.now.Add(time.Second)
		case result.Wake.IsZero() || result.Wake.After(w.now.Add(15*time.Second)):
			return e.write(b)
		default:
			w.now = result.Wake
		}
	}
	return e.failf(b, "no end", "%v, %v", w.err, w.reasons())
}

// crashReplicas starts and ends the replicas that crash. It reports whether there were any.
func crashReplicas(w *simulation, view *verified.View) bool {
	var changed cluster.Records
	for _, r := range w.state.Replicas() {
		if spec, _ := view.Spec(r.Deployment, r.Service, r.SpecHash); spec != nil && !r.Phase.Final() && !r.Stop {
			if _, crashes := appOf(spec); crashes {
				r.Phase, r.StartedAt, r.FinishedAt, r.ExitCode, r.ModifyIndex = cluster.Failed, w.now, w.now, 1, w.state.Index()+1
				changed.Replicas, changed.Volumes = append(changed.Replicas, r), append(changed.Volumes, w.createPlanned(view, r)...)
			}
		}
	}
	if len(changed.Replicas) > 0 {
		w.store(changed)
	}
	return len(changed.Replicas) > 0
}

// write checks the rows that each running app sees, and adds a row.
func (e *explorer) write(b *branch) bool {
	b.disks, b.moves, b.runs = maps.Collect(maps.All(b.disks)), maps.Collect(maps.All(b.moves)), [appCount]bool{}
	for key, v := range b.sim.volumes() {
		if v.Origin == cluster.OriginMove && v.State == cluster.VolumePresent && b.moves[key] != v.Generation {
			b.disks[key], b.moves[key] = b.disks[v.Parent], v.Generation
			b.earlier = nil // only the marks on the disks show a move that the state lacks
		}
		if _, isCopied := b.moves[key]; v.Origin == cluster.OriginPath && v.State == cluster.VolumePresent && !isCopied {
			b.disks[key], b.moves[key] = b.disks[disk{node: v.Node, name: v.Parent}.key()], 0
		}
	}
	declared, writers := e.compiler.compile(&b.layout), map[string]int{}
	var serving [appCount]cluster.Replica // an old replica may also run, because another app of its folder is held
	for _, r := range b.sim.running() {
		spec, _ := b.view.Spec(r.Deployment, r.Service, r.SpecHash)
		if spec == nil {
			return e.failf(b, "unknown spec", "%s/%s", r.Deployment, r.Service)
		}
		i, _ := appOf(spec)
		if i < 0 {
			continue
		}
		if disk := b.diskOf(&r); disk.isWritable {
			if writers[disk.name]++; writers[disk.name] > 1 && (!path.IsAbs(disk.name) || writers[disk.key()] > 0) {
				return e.failf(b, "two writers", "%s", disk.name)
			}
			writers[disk.key()]++
		}
		b.forked = b.forked || serving[i].ID != ""
		if serving[i].ID == "" || r.Deployment == b.layout[i].folder {
			serving[i] = r
		}
	}
	for i, r := range serving {
		if r.ID == "" {
			if wanted := b.layout[i]; wanted.crashes && b.asked[i] && !wanted.absent {
				b.crashedOn = append(slices.Clip(b.crashedOn), declared[wanted.folder].EngineVolume(wanted.volume))
				b.leftRows = true
			}
			continue
		}
		disk, wanted := b.diskOf(&r), b.layout[i]
		status, _ := b.sim.state.DeploymentStatus(r.Deployment)
		isDeployed := !wanted.absent && wanted.selects(declared) == disk.name
		isConverged := r.Deployment == wanted.folder && !wanted.absent && status.Converged == b.view.Deployments[r.Deployment].Revision
		if isConverged && !isDeployed {
			return e.failf(b, "ignored declaration", "app %d writes to %s", i, disk.key())
		}
		if b.expected[i]&^b.disks[disk.key()] != 0 {
			if isRequested := b.asked[i] || b.mayLeave[i] || slices.Contains(b.crashedOn, disk.name); !isRequested || !isDeployed {
				return e.failf(b, "lost rows", "app %d went from %s to %s", i, b.lastUsed[i], disk.key())
			}
			e.counts["requested switches"]++
			b.leftRows = b.leftRows || !strings.HasPrefix(b.lastUsed[i], "jaco_"+wanted.folder+"_")
		}
		if isConverged {
			b.asked[i], b.mayLeave[i] = false, false
			b.deployed[i] = wanted
		}
		if disk.isWritable {
			b.disks[disk.key()] |= b.nextRow
			b.written[programOf(i)] |= b.nextRow
			b.nextRow <<= 1
		}
		b.expected[i], b.lastUsed[i], b.runs[i] = b.disks[disk.key()], disk.name, true
	}
	// Adding a copy and then removing the original is a way to move a database.
	if b.runs[appCopy] && !b.runs[appDB] && b.expected[appDB] != 0 && b.lastUsed[appCopy] == b.lastUsed[appDB] {
		b.expected[appDB] = 0
		e.counts["continued by the copy"]++
	}
	b.reportDisks()
	return true
}

// holds returns the holds of the gate, by deployment.
func (b *branch) holds() map[string]*verified.DataHold {
	in := b.sim.input(b.view)
	holds, gate := map[string]*verified.DataHold{}, in.DataGate()
	for name, a := range b.view.Deployments {
		if hold := gate.Check(name); hold != nil && !a.Removed {
			holds[name] = hold
		}
	}
	return holds
}

// checkHolds checks that a commit waits only if it has to, that the apps keep running, and that the remedies work.
func (e *explorer) checkHolds(before, b *branch) bool {
	holds := b.holds()
	if len(holds) == 0 {
		return true
	}
	e.counts["held"]++
	declared, keepsRows := e.compiler.compile(&b.layout), !b.leftRows
	for i, a := range b.layout {
		selected := ""
		if !a.absent {
			selected = a.selects(declared)
		}
		keepsRows = keepsRows && (b.expected[i] == 0 && a.from == "" || selected == b.lastUsed[i])
	}
	movesMount := b.layout[appDB].target != b.deployed[appDB].target && b.layout[appDB].leave != b.deployed[appDB].target
	if keepsRows && !e.editsMounts && !movesMount {
		return e.failf(b, "needless wait", "%v", holds)
	}
	isShared := !b.layout[appCopy].absent && b.layout[appCopy].hostPath != "" && b.layout[appCopy].hostPath == b.layout[appDB].hostPath
	if e.editsMounts && !isShared {
		e.countNeedlessHold(b)
	}
	for i, a := range b.layout {
		isHeld := !a.absent && holds[a.folder] != nil
		if isHeld && !isShared && before.runs[i] && !b.runs[i] {
			return e.failf(b, "stopped", "app %d does not run: %v", i, holds)
		}
	}
	e.checkPromises(*b, holds)
	if e.editsMounts {
		return e.checkMountRemedies(*b)
	}
	return e.checkRemedies(*b)
}

// checkRemedies applies the first remedy of each verdict in one commit.
func (e *explorer) checkRemedies(b branch) bool {
	holds, next, expected := b.holds(), b.layout, b.expected
	if len(holds) == 0 {
		return true
	}
	mayReturn := false // a first remedy leaves the present rows
	for name, hold := range holds {
		for _, v := range hold.Causes {
			mayReturn = mayReturn || v.Verdict.Code == verified.WouldUseOldData && v.Verdict.Remedies[0].HidesWrites
			isAdded := next[appAdded].folder == name && v.Verdict.Remedies[0].Volume == next[appAdded].volume && expected[appAdded] == 0
			switch {
			case strings.Contains(v.Verdict.Remedies[0].Purpose, "undo the changes of cache"):
				next[appAdded].absent = true
			case isAdded, !status.IsEdit(v.Verdict.Remedies[0]): // the user asks for an empty start, or confirms the new path
				next.follow(name, v.Verdict.Remedies[len(v.Verdict.Remedies)-1])
			default:
				next.follow(name, v.Verdict.Remedies[0])
			}
		}
	}
	next[appDB].crashes = false
	if e.compiler.compile(&next) == nil {
		return e.failf(&b, "refused remedy", "%v", holds)
	}
	after, ok := e.push(b, "remedies", next)
	if !ok {
		return false
	}
	if still := after.holds(); len(still) > 0 {
		for name := range still { // an earlier hold has no verdict while another deployment claims its data
			if recorded, _ := b.sim.state.DeploymentStatus(name); len(still) == 1 && holds[name] == nil && len(recorded.Hold.Awaits) > 0 {
				return e.checkRemedies(after)
			}
		}
		return e.failf(&after, "useless remedy", "first %v, then %v", holds, still)
	}
	for i, a := range next {
		lostRows := expected[i]&^after.expected[i] != 0 && !b.asked[i] && !slices.Contains(b.crashedOn, after.lastUsed[i])
		earlier := after.expected[i] & b.written[programOf(i)]
		if mayReturn && earlier != 0 && earlier&expected[i] == 0 { // the app has the rows from before its empty start
			lostRows = false
		}
		if !a.absent && (!after.runs[i] || lostRows) {
			return e.failf(&after, "wrong remedy", "app %d runs: %t, on %s; %v; %v", i, after.runs[i], after.lastUsed[i], holds, after.sim.reasons())
		}
	}
	return true
}
