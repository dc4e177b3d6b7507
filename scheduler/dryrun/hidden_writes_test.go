package dryrun

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// history plans a series of commits to the deployment shop, and applies each one with the real
// scheduler.
type history struct {
	routes  string // the text of jaco.yaml, or ""
	t       *testing.T
	tree    *Tree
	view    *verified.View
	world   *simulation
	backups []cluster.BackupEntry // of shop/data, newest first
}

func shopTree(t *testing.T, file string) *Tree {
	return fileTree(t, "trust.yaml", trust1, "deployments/shop/compose.yaml", file)
}

func newHistory(t *testing.T, file string) *history {
	in := scheduler.Input{ClusterID: "0123456789abcdef", Now: time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)}
	for _, name := range []string{"node-1", "node-2", "node-3"} {
		in.Nodes = append(in.Nodes, cluster.Node{Name: name, State: cluster.NodeReady, CPU: 4e9, Memory: 8 << 30})
		in.Inventories = append(in.Inventories, cluster.Inventory{Node: name})
	}
	h := &history{t: t, view: &verified.View{Deployments: map[string]*verified.Accepted{}, Rules: signing.RulesNewest}, world: newSimulation(in)}
	h.apply(file)
	return h
}

func (h *history) treeOf(file string) *Tree {
	if h.routes == "" {
		return shopTree(h.t, file)
	}
	return fileTree(h.t, "trust.yaml", trust1, "deployments/shop/compose.yaml", file, "deployments/shop/jaco.yaml", h.routes)
}

// setVolume stores the record of a volume copy.
func (h *history) setVolume(v cluster.Volume) {
	h.world.store(cluster.Records{Volumes: []cluster.Volume{v}})
}

// apply accepts a revision, runs the scheduler to the end, and lets an hour pass.
func (h *history) apply(file string) {
	h.t.Helper()
	h.tree = h.treeOf(file)
	files := fstest.MapFS{"compose.yaml": {Data: []byte(file)}}
	if h.routes != "" {
		files["jaco.yaml"] = &fstest.MapFile{Data: []byte(h.routes)}
	}
	d, err := desired.Compile(files, "shop", "deployments/shop")
	if err != nil {
		h.t.Fatal(err)
	}
	h.world.store(cluster.Records{})
	h.view.Claim++
	h.view.Deployments["shop"] = &verified.Accepted{
		Name: "shop", Revision: signing.Hash{byte(h.view.Claim)}, Claim: h.view.Claim, ClaimIndex: h.world.state.Index(), Desired: d,
		Previous: h.view.Deployments["shop"], Rules: h.view.Rules,
	}
	if !h.world.run(h.t.Context(), h.view) {
		h.t.Fatalf("the scheduler did not finish: %v", h.world.err)
	}
	h.world.now = h.world.now.Truncate(time.Hour).Add(time.Hour)
}

// push returns the plan of a commit, and then applies the commit.
func (h *history) push(file string) *Plan {
	h.t.Helper()
	p := offline(h.t, h.tree, h.treeOf(file), func(in *Input) {
		state := h.world.input(h.view)
		if len(h.backups) > 0 {
			state.Backups = []cluster.Backup{{Deployment: "shop", Volume: "data", Saved: h.backups[0].At, Entries: h.backups}}
		}
		in.State, in.Now = &state, state.Now
	})
	if p.WouldRefuse() {
		h.t.Fatalf("refused: %+v", p.Refused)
	}
	h.apply(file)
	return p
}

// live returns the only live copy.
func (h *history) live() cluster.Volume {
	h.t.Helper()
	live := liveCopies(h.world.input(h.view))
	for _, v := range live {
		if len(live) == 1 {
			return v
		}
	}
	h.t.Fatalf("live copies: %+v", live)
	return cluster.Volume{}
}

// backUp records a backup of the live copy, and lets an hour pass.
func (h *history) backUp(result cluster.Verification) {
	h.backups = slices.Insert(h.backups, 0, cluster.BackupEntry{At: h.world.now, Branch: h.live().Branch, Verification: result})
	h.world.now = h.world.now.Add(time.Hour)
}

// want checks the hidden writes and warnings of a plan, and which copy is live after its commit.
func (h *history) want(p *Plan, live, hidden string, warnings ...string) {
	h.t.Helper()
	var got []string
	for _, w := range p.HiddenWrites {
		since := "any"
		if w.Since != nil {
			since = w.Since.Format("15:04")
		}
		got = append(got, fmt.Sprintf("%s/%s %s", w.Node, w.Engine, since))
	}
	v := h.live()
	if diff := cmp.Diff([]string{live, hidden}, []string{cluster.VolumeKey(v.Node, v.DockerName), strings.Join(got, ", ")}); diff != "" {
		h.t.Errorf("live copy and hidden writes (-want +got):\n%s", diff)
	}
	all := strings.Join(p.Warnings, "\n")
	for _, want := range warnings {
		if !strings.Contains(all, want) {
			h.t.Errorf("no warning contains %q:\n%s", want, all)
		}
	}
	if len(warnings) == 0 && all != "" {
		h.t.Errorf("unexpected warnings:\n%s", all)
	}
}

func TestPlanOfRestores(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.backUp(cluster.VerifiedChecked)
	h.backUp(cluster.VerificationFailed)
	h.want(h.push(database(1, "x-jaco-restore: latest")), "node-1/jaco_shop_data.latest", "node-1/jaco_shop_data 13:00",
		"from the backup of 2026-12-20T13:00:00Z, which is 2h0m0s old",
		"writes made since 2026-12-20T13:00:00Z to jaco_shop_data on node node-1 will no longer be visible")
	h.want(h.push(database(1, "x-jaco-restore: none")), "node-1/jaco_shop_data", "node-1/jaco_shop_data.latest any",
		"the service starts on the existing volume jaco_shop_data on node node-1, last used 1h0m0s ago")

	// A second latest would start on the volume of the first.
	h.backUp(cluster.VerifiedChecked)
	h.want(h.push(database(1, "x-jaco-restore: latest")), "node-1/jaco_shop_data", "",
		"the new revision of shop would be held", "would switch back to jaco_shop_data.latest", "write the time of a backup")
	h.want(h.push(database(1, "x-jaco-from: shop/data.latest")), "node-1/jaco_shop_data.latest", "node-1/jaco_shop_data any",
		"the existing volume jaco_shop_data.latest")

	// Without any line the service would return to the data from before the restore.
	h.want(h.push(database(1, "")), "node-1/jaco_shop_data.latest", "",
		"the new revision of shop would be held", "write `x-jaco-from: shop/data.latest` under")
}

func TestPlanOfReturnToOldCopy(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.want(h.push(database(1, "x-jaco-node: node-2")), "node-2/jaco_shop_data", "")
	p := h.push(database(1, "x-jaco-home: node-1"))
	h.want(p, "node-1/jaco_shop_data", "node-2/jaco_shop_data 13:00", "Nothing is restored or copied")
	if slices.ContainsFunc(p.Volumes, func(v Volume) bool { return v.Action == VolumeMove }) {
		t.Errorf("the plan calls it a move: %+v", p.Volumes)
	}
	h.want(h.push(database(1, "x-jaco-node: node-2")), "node-1/jaco_shop_data", "", "may hold writes that exist nowhere else")
}

// TestPlanOfReturnToCopyOlderThanBackup returns to the source of a move, which has the branch of the
// restored backup but lacks the writes between the move and that backup.
func TestPlanOfReturnToCopyOlderThanBackup(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.apply(database(1, "x-jaco-node: node-2"))
	h.backUp(cluster.VerifiedChecked)
	h.apply(database(1, "x-jaco-restore: latest, x-jaco-node: node-2"))
	restored := h.live()
	restored.AsOf = h.backups[0].At // as the node reports it
	h.setVolume(restored)
	p := h.push(database(1, "x-jaco-restore: none, x-jaco-home: node-1"))
	if p.Volumes[0].Action != VolumeUse {
		t.Errorf("the plan lists %+v", p.Volumes)
	}
	h.want(p, "node-1/jaco_shop_data", "node-2/jaco_shop_data.latest any",
		"writes that exist only in")
}

// TestRepeatedLatestStaysRefused keeps a second latest in so many commits that the view no longer
// has the revision of the running replica.
func TestRepeatedLatestStaysRefused(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.backUp(cluster.VerifiedChecked)
	h.apply(database(1, "x-jaco-restore: latest"))
	h.apply(database(1, "x-jaco-restore: none"))
	h.apply(database(1, "x-jaco-restore: latest"))
	h.view.Deployments["shop"].Previous = nil
	h.apply(database(1, "x-jaco-restore: latest"))
	for _, v := range volumeStatuses(h.world.input(h.view)) {
		if used := len(v.UsedBy) > 0; used != (v.Engine == "jaco_shop_data") {
			t.Errorf("%s is used by %v", v.Engine, v.UsedBy)
		}
	}
	h.want(h.push(database(1, "x-jaco-from: shop/data.latest")), "node-1/jaco_shop_data.latest", "node-1/jaco_shop_data any",
		"the existing volume jaco_shop_data.latest")
}

// TestPlanOfRestoreThatMustWait restores on a node that cannot take the service yet. The old replica
// runs until then, but its writes are hidden later without another commit.
func TestPlanWarnsOfUnreachableWriter(t *testing.T) {
	p := &planner{plan: &Plan{}}
	for state, warns := range map[cluster.NodeState]bool{cluster.NodeReady: false, cluster.NodeDown: true} {
		p.State = &scheduler.Input{Nodes: []cluster.Node{{Name: "node-1", State: state}}}
		text := p.describeHidden(HiddenWrites{Engine: "jaco_shop_data", Node: "node-1"}, &cluster.Volume{Deployment: "shop", Name: "data"})
		if strings.Contains(text, "keep clients away") != warns {
			t.Errorf("the node is %s: %s", state, text)
		}
	}
}

func TestPlanOfRestoreThatMustWait(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.backUp(cluster.VerifiedChecked)
	p := h.push(database(1, "x-jaco-restore: latest, x-jaco-node: node-4"))
	h.want(p, "node-1/jaco_shop_data", "node-1/jaco_shop_data any", "node-4, which is not a cluster member")
}

// TestPlanOvertakesRestore asks for another restore while the service is stopped for the first. The
// writes are still in the old volume only.
func TestPlanOvertakesRestore(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.backUp(cluster.VerifiedChecked)
	h.apply(database(1, "x-jaco-restore: latest"))
	v := h.live()
	v.State, v.HasData = cluster.VolumePlanned, false
	h.setVolume(v)
	p := h.push(database(1, `x-jaco-restore: "2026-12-20T13:00"`))
	if !slices.ContainsFunc(p.HiddenWrites, func(w HiddenWrites) bool { return w.Engine == "jaco_shop_data" }) {
		t.Errorf("the old volume is not among the hidden writes: %+v", p.HiddenWrites)
	}
}

func TestVolumeAtSamePathWaits(t *testing.T) {
	const unnamed = "services: {db: {image: \"db:1\"}}\n"
	t.Run("a renamed key", func(t *testing.T) {
		h := newHistory(t, strings.ReplaceAll(strings.ReplaceAll(database(1, ""), "data:/", "old:/"), "{data:", "{old:"))
		h.want(h.push(database(1, "")), "node-1/jaco_shop_old", "", "the new revision of shop would be held", "write `x-jaco-from: shop/old`")
		h.want(h.push(database(1, "x-jaco-from: shop/old")), "node-1/jaco_shop_old", "")
	})
	withUnnamed := func(t *testing.T) *history {
		h := newHistory(t, unnamed)
		h.setVolume(cluster.Volume{
			Node: "node-1", DockerName: "jaco_shop_db.1_x", Deployment: "shop", Service: "db",
			Slot: 1, Target: "/data", State: cluster.VolumePresent, HasData: true, UsedAt: h.world.now,
		})
		return h
	}
	t.Run("an unnamed volume is named", func(t *testing.T) {
		h := withUnnamed(t)
		h.want(h.push(database(1, "")), "node-1/jaco_shop_db.1_x", "", "the new revision of shop would be held", "write `x-jaco-from: shop/db.1_x`")
		h.want(h.push(database(1, "x-jaco-from: shop/db.1_x")), "node-1/jaco_shop_db.1_x", "")
		h.want(h.push(database(1, "x-jaco-from: shop/db.1_x, x-jaco-node: node-3")), "node-3/jaco_shop_db.1_x", "")
	})
	t.Run("starts empty on request", func(t *testing.T) {
		h := withUnnamed(t)
		h.want(h.push(database(1, "x-jaco-from: none")), "node-1/jaco_shop_data", "node-1/jaco_shop_db.1_x any", "only in jaco_shop_db.1_x on node node-1")
	})
}

// TestRefusedVolumeIsNotMoved asks for a move of a stale volume after the running revision has left
// the view. A completed move would make that volume look recently used.
func TestRefusedVolumeIsNotMoved(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.backUp(cluster.VerifiedChecked)
	h.apply(database(1, "x-jaco-restore: latest"))
	h.apply(database(1, "x-jaco-restore: none"))
	h.apply(database(1, "x-jaco-restore: latest"))
	h.view.Deployments["shop"].Previous = nil
	h.apply(database(1, "x-jaco-restore: latest, x-jaco-node: node-2"))
	for _, v := range volumeStatuses(h.world.input(h.view)) {
		if used := len(v.UsedBy) > 0; used != (v.Engine == "jaco_shop_data") || v.Node != "node-1" {
			t.Errorf("%s on %s is used by %v", v.Engine, v.Node, v.UsedBy)
		}
	}
}

// TestPlanNamesSurvivorOfMissingCopy selects a copy that turns out to have been removed. Status and
// the plan of a restore must both name the copy that still has the data.
func TestPlanNamesSurvivorOfMissingCopy(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.backUp(cluster.VerifiedChecked)
	h.apply(database(1, "x-jaco-node: node-2"))
	h.apply(database(1, "x-jaco-home: node-1"))
	v := h.live()
	v.State = cluster.VolumeMissing
	h.setVolume(v)
	h.apply(database(1, ""))
	reason := h.world.reasons()[cluster.ServiceKey{Deployment: "shop", Service: "db"}]
	if !strings.Contains(reason, "`x-jaco-home: node-2`") {
		t.Errorf("status does not offer the other copy: %s", reason)
	}
	p := h.push(database(1, "x-jaco-restore: latest"))
	if !slices.ContainsFunc(p.HiddenWrites, func(w HiddenWrites) bool { return w.Node == "node-2" }) {
		t.Errorf("the copy on node-2 is not among the hidden writes: %+v", p.HiddenWrites)
	}
	if p := h.push(database(1, "x-jaco-restore: latest") + "# a comment\n"); len(p.HiddenWrites) > 0 {
		t.Errorf("a later commit hides %+v", p.HiddenWrites)
	}
}

// TestStaleVolumeStaysRefusedAtZeroReplicas adds a restored deployment again without its restore
// line, scaled to zero and with a move, and then scales it up.
func TestStaleVolumeStaysRefusedAtZeroReplicas(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.backUp(cluster.VerifiedChecked)
	h.apply(database(1, "x-jaco-restore: latest"))
	delete(h.view.Deployments, "shop")
	h.world.run(t.Context(), h.view)
	h.world.now = h.world.now.Add(time.Hour)
	h.apply(database(0, "x-jaco-node: node-2"))
	h.apply(database(1, "x-jaco-node: node-2"))
	for _, v := range volumeStatuses(h.world.input(h.view)) {
		if len(v.UsedBy) > 0 || v.Node != "node-1" {
			t.Errorf("%s on %s is used by %v", v.Engine, v.Node, v.UsedBy)
		}
	}
}

// TestPlanOfRenameWhileHeld renames a deployment whose newest revision names a stale volume.
func TestPlanOfRenameWhileHeld(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.backUp(cluster.VerifiedChecked)
	h.apply(database(1, "x-jaco-restore: latest"))
	h.apply(database(1, ""))
	p := offline(t, h.tree, fileTree(t, "trust.yaml", trust1, "deployments/blog/compose.yaml", database(1, "")), func(in *Input) {
		state := h.world.input(h.view)
		in.State, in.Now = &state, state.Now
	})
	if all := strings.Join(p.Warnings, "\n"); strings.Contains(all, "`x-jaco-from: shop/data`") || !strings.Contains(all, "`x-jaco-from: shop/data.latest`") {
		t.Errorf("want advice for shop/data.latest only:\n%s", all)
	}
}

func TestPlanNamesTargetOfMoveBesideMissingCopy(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.apply(database(1, "x-jaco-node: node-1"))
	h.setVolume(cluster.Volume{
		Node: "node-3", DockerName: "jaco_shop_data", Deployment: "shop", Name: "data", State: cluster.VolumeMissing,
	})
	for range 30 { // the choice must not depend on the order of a map
		var p planner
		p.plan, p.State = &Plan{}, new(h.world.input(h.view))
		key := cluster.VolumeKey("node-1", "jaco_shop_data")
		after := h.world.volumes()
		moved := after[key]
		moved.Node, moved.Generation = "node-2", moved.Generation+1
		after[cluster.VolumeKey("node-2", moved.DockerName)] = moved
		p.movedVolumes(h.world.volumes(), after, map[string]bool{key: true})
		if len(p.plan.Volumes) != 1 || p.plan.Volumes[0].To != "node-2" {
			t.Fatalf("got %+v, want a move to node-2", p.plan.Volumes)
		}
	}
}

// TestReturnToRenamedVolume renames a volume and gives it other data, and then returns to the first name.
func TestReturnToRenamedVolume(t *testing.T) {
	renamed := strings.ReplaceAll(strings.ReplaceAll(database(1, "x-jaco-from: none"), "data:/", "files:/"), "{data:", "{files:")
	h := newHistory(t, database(1, ""))
	h.want(h.push(renamed), "node-1/jaco_shop_files", "node-1/jaco_shop_data any", "writes that exist only in jaco_shop_data")
	h.want(h.push(database(1, "")), "node-1/jaco_shop_files", "", "would switch back to jaco_shop_data", "`x-jaco-from: shop/files`")
	h.want(h.push(database(1, "x-jaco-restore: none")), "node-1/jaco_shop_data", "node-1/jaco_shop_files any", "writes that exist only in jaco_shop_files")
}

// TestRenameOfEverythingIsHeld changes the names of the service and the volume, and the mount path.
func TestRenameOfEverythingIsHeld(t *testing.T) {
	const renamed = "services: {pg: {image: \"db:1\", volumes: [\"files:/pg\"]}}\nvolumes: {files: {%s}}\n"
	h := newHistory(t, database(1, ""))
	h.want(h.push(fmt.Sprintf(renamed, "")), "node-1/jaco_shop_data", "", "would be held", "`x-jaco-from: shop/data`")
	leaving := func(file, target string) string {
		return strings.Replace(file, "volumes: [", "x-jaco-leave-data: ["+target+"], volumes: [", 1)
	}
	empty := fmt.Sprintf(renamed, "x-jaco-from: none, x-jaco-prune: true")
	h.want(h.push(empty), "node-1/jaco_shop_data", "", "would be held", "`x-jaco-leave-data: [/data]`")
	h.want(h.push(leaving(empty, "/data")), "node-2/jaco_shop_files", "node-1/jaco_shop_data any",
		"only in jaco_shop_data on node node-1 will no longer be visible; that copy is kept")
	h.want(h.push(leaving(database(1, "x-jaco-restore: none"), "/pg")), "node-1/jaco_shop_data", "node-2/jaco_shop_files any",
		"only in jaco_shop_files on node node-2 will no longer be visible; that copy is deleted")
}

func TestAdviceNamesTheDataOfARenamedService(t *testing.T) {
	file := func(service, volume string) string {
		return fmt.Sprintf("services: {%s: {image: \"db:1\", volumes: [\"%s:/data\"]}}\nvolumes: {%[2]s: {}}\n", service, volume)
	}
	h := newHistory(t, file("pg", "v1"))
	h.apply(strings.Replace(file("db", "v2"), "{}", "{x-jaco-from: none}", 1))
	h.apply(file("db", "v2"))
	if all := strings.Join(h.push(file("pg", "v3")).Warnings, "\n"); !strings.Contains(all, "`x-jaco-from: shop/v2`") {
		t.Errorf("want advice for shop/v2:\n%s", all)
	}
}

func TestWaitNamesAllFormerFolders(t *testing.T) {
	fleet := func(first, second, edit string) *Tree {
		return fileTree(t, "trust.yaml", strings.Replace(trust1, "rules:\n", "rules:\n  - {paths: [\"deployments/**\"], approvals: 1}\n", 1),
			"deployments/"+first+"/compose.yaml", database(1, "")+edit, "deployments/"+second+"/compose.yaml", database(1, "")+edit)
	}
	before := fleet("u1", "u2", "")
	p := offline(t, before, fleet("z1", "z2", "# edited\n"), settled(t, before))
	all := strings.Join(p.Warnings, "\n")
	if !regexp.MustCompile("z2 would wait: .*check which.*`x-jaco-from: u1/data`.*`x-jaco-from: u2/data`").MatchString(all) {
		t.Errorf("the wait of z2 does not name both folders:\n%s\n%v", all, p.Refused)
	}
}

func TestPlanWarnsOfRenameWhileStopped(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.apply(database(0, ""))
	p := h.push("services: {pg: {image: \"db:1\", volumes: [\"files:/pg\"], deploy: {replicas: 0}}}\nvolumes: {files: {}}\n")
	if all := strings.Join(p.Warnings, "\n"); !strings.Contains(all, "would be held") || !strings.Contains(all, "`x-jaco-from: shop/data`") {
		t.Errorf("the warnings are:\n%s", all)
	}
}

func TestPlanOfHeldRevisionDeletesNothing(t *testing.T) {
	h := newHistory(t, database(1, "x-jaco-prune: true"))
	p := h.push(strings.ReplaceAll(strings.ReplaceAll(database(1, ""), "data:/", "pg:/"), "{data:", "{pg:"))
	if h.want(p, "node-1/jaco_shop_data", "", "would be held"); len(p.Volumes) > 0 {
		t.Errorf("the plan lists %+v", p.Volumes)
	}
}

func TestRunningRevisionOutlastsHeldRevisions(t *testing.T) {
	h := newHistory(t, database(1, ""))
	renamed := func(n int) string {
		return fmt.Sprintf("services: {db: {image: \"db:%d\", volumes: [\"pg:/data\"]}}\nvolumes: {pg: {}}\n", n)
	}
	for n := 1; n <= verified.RecentRevisions+1; n++ {
		p := h.push(renamed(n))
		all := strings.Join(p.Warnings, "\n")
		if !strings.Contains(all, "would be held") || !strings.Contains(all, "x-jaco-from: shop/data") {
			t.Errorf("commit %d: the warnings are:\n%s", n, all)
		}
		if slices.ContainsFunc(p.Volumes, func(v Volume) bool { return v.Action != VolumeUse || len(v.Data) > 0 }) {
			t.Errorf("commit %d: the plan lists %+v", n, p.Volumes)
		}
		for _, v := range volumeStatuses(h.world.input(h.view)) {
			if v.Engine != "jaco_shop_data" || v.Orphan || !v.Live || len(v.UsedBy) != 1 {
				t.Errorf("commit %d: status shows %+v", n, v)
			}
		}
	}
	h.want(h.push(strings.Replace(renamed(1), "{pg: {}}", "{pg: {x-jaco-from: shop/data}}", 1)), "node-1/jaco_shop_data", "")
}

func TestPlanNamesNewerBackup(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.backUp(cluster.VerifiedChecked)
	h.backUp(cluster.VerifiedChecked)
	p := h.push(database(1, "x-jaco-restore: 2026-12-20T13:30Z"))
	if all := strings.Join(p.Warnings, "\n"); !strings.Contains(all, "a newer verified backup is from 2026-12-20T14:00:00Z") {
		t.Errorf("the warnings are:\n%s", all)
	}
}

func TestPlanListsEarlierDeletion(t *testing.T) {
	h := newHistory(t, database(1, ""))
	renamed := "services: {db: {image: \"db:1\", volumes: [\"pg:/data\"]}}\nvolumes: {pg: {}}\n"
	h.apply(renamed)
	h.view.Prune = []verified.PrunedVolume{{Deployment: "shop", Volume: "data", DockerName: "jaco_shop_data"}}
	p := h.push(strings.Replace(renamed, "{pg: {}}", "{pg: {x-jaco-from: none}}", 1))
	h.want(p, "node-1/jaco_shop_pg", "node-1/jaco_shop_data any", "that copy is deleted")
}

func TestPlanOfReturnAfterRemoval(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.backUp(cluster.VerifiedChecked)
	h.apply(database(1, "x-jaco-restore: latest"))
	for range verified.RecentRevisions {
		h.apply("services: {web: {image: \"web:1\"}}\n")
	}
	p := h.push(database(1, "x-jaco-restore: none"))
	h.want(p, "node-1/jaco_shop_data", "node-1/jaco_shop_data.latest any", "only in jaco_shop_data.latest on node node-1 will no longer be visible")
}

func TestRestoreWarnsOfCopyOnRenamedNode(t *testing.T) {
	h := newHistory(t, database(1, ""))
	h.backUp(cluster.VerifiedChecked)
	p := offline(t, h.tree, shopTree(t, database(1, "x-jaco-restore: latest")), func(in *Input) {
		state := h.world.input(h.view)
		found := cluster.Volume{Node: "node-3", DockerName: "jaco_shop_data", Deployment: "shop", Name: "data", State: cluster.VolumePresent, HasData: true}
		state.Volumes[0].State, state.Replicas = cluster.VolumeMissing, nil
		state.Volumes = append(state.Volumes, found)
		state.Backups = []cluster.Backup{{Deployment: "shop", Volume: "data", Saved: h.backups[0].At, Entries: h.backups}}
		in.State, in.Now = &state, state.Now
	})
	if all := strings.Join(p.Warnings, "\n"); !strings.Contains(all, "jaco_shop_data on node node-3 will no longer be visible") {
		t.Errorf("the warnings are:\n%s", all)
	}
}

func TestPlanWarnsOfAnEarlierImageOnNewerData(t *testing.T) {
	file := func(version string) string {
		return "services: {db: {image: 'postgres:" + version + "', volumes: ['data:/data']}}\nvolumes: {data: {}}\n"
	}
	h := newHistory(t, file("16"))
	warns := func(p *Plan) bool {
		return slices.ContainsFunc(p.Warnings, func(w string) bool { return strings.Contains(w, "returns to the earlier image postgres:16") })
	}
	if p := h.push(file("17")); warns(p) {
		t.Errorf("the upgrade warns: %q", p.Warnings)
	}
	if p := h.push(file("16")); !warns(p) {
		t.Errorf("the downgrade does not warn: %q", p.Warnings)
	}
}

// TestReturnToNodeThatIsNotReady checks that the plan lists a move that happens as soon as a node is back.
func TestReturnToNodeThatIsNotReady(t *testing.T) {
	const file = "services:\n  db: {image: db:1, volumes: [data:/data]}\nvolumes:\n  data: {%s}\n"
	for _, state := range []cluster.NodeState{cluster.NodeReady, cluster.NodeSuspect, cluster.NodeDown} {
		t.Run(string(state), func(t *testing.T) {
			h := newHistory(t, fmt.Sprintf(file, "x-jaco-node: node-1"))
			h.apply(fmt.Sprintf(file, "x-jaco-node: node-2"))
			h.world.fixed.Nodes[0].State, h.world.ready["node-1"] = state, state == cluster.NodeReady
			p := h.push(fmt.Sprintf(file, "x-jaco-home: node-1"))
			want := []Replica{{Deployment: "shop", Service: "db", Slot: 1, Action: ActionMove, From: "node-2", To: "node-1"}}
			if diff := cmp.Diff(want, p.Replicas); diff != "" {
				t.Errorf("replicas (-want +got):\n%s", diff)
			}
			const values = "[x-jaco-home: (none) → {data: node-1} x-jaco-node: {data: node-2} → (none)]"
			if services := p.Deployments[0].Services; len(services) != 1 || fmt.Sprint(services[0].Values) != values {
				t.Errorf("services = %v, want the values %s", services, values)
			}
			h.world.fixed.Nodes[0].State, h.world.ready["node-1"] = cluster.NodeReady, true
			h.world.run(t.Context(), h.view)
			if got := h.world.running()[slot{cluster.ServiceKey{Deployment: "shop", Service: "db"}, 1}].Node; got != "node-1" {
				t.Errorf("the service runs on %q once the node is back, want node-1", got)
			}
		})
	}
}
