package dryrun_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// renameFleet is a fleet with environments and volume records. Every change of a deployment needs a
// tag by bob, so that a test controls the order of approvals.
type renameFleet struct {
	*fleet
	bob     *rig.Key
	head    signing.Hash
	version int
	allow   []string
}

func newRenameFleet(t *testing.T) *renameFleet {
	t.Helper()
	f := &renameFleet{fleet: newFleet(t), version: 1}
	f.bob = rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "bob", "ed25519"))
	for _, n := range f.state.Read().Nodes() {
		f.apply(&cluster.ReportVolumes{Node: n.Name, Complete: true})
	}
	f.write("keys/bob.pub", f.bob.Public)
	f.pushTrust()
	for _, name := range []string{"a", "b", "c"} { // so that no removal is a mass deletion
		f.write("deployments/"+name+"/compose.yaml", "services: {web: {image: web, deploy: {replicas: 0}}}\n")
	}
	f.submit("a", "b", "c")
	return f
}

func (f *renameFleet) pushTrust() {
	f.t.Helper()
	f.version++
	f.write("trust.yaml", fmt.Sprintf(`version: %d
root: {threshold: 1, signers: [alice]}
signers: {alice: {keys: [keys/alice.pub]}, bob: {keys: [keys/bob.pub]}}
environments: [prod, staging, qa]
clusters: {main: {id: %s, environments: [prod, staging, qa]}}
rules: [{paths: ["deployments/**"], signers: [bob], approvals: 1}]
allow: [%s]
`, f.version, fleetID, strings.Join(f.allow, ", ")))
	f.submit()
}

// submit pushes the working tree, and then approves the given deployments one by one.
func (f *renameFleet) submit(deployments ...string) {
	f.t.Helper()
	f.head = f.commit()
	if reason := f.claim(f.head); reason != "" {
		f.t.Fatalf("refused: %s", reason)
	}
	f.settle()
	f.approve(deployments...)
}

// submitTogether is like submit, but one claim has all the approvals.
func (f *renameFleet) submitTogether(deployments ...string) {
	f.t.Helper()
	f.head = f.commit()
	for _, name := range deployments {
		f.tag(name)
	}
	f.claim(f.head)
	f.settle()
}

func (f *renameFleet) approve(deployments ...string) {
	f.t.Helper()
	for _, name := range deployments {
		f.tag(name)
		f.claim(f.head)
		f.settle()
	}
}

func (f *renameFleet) tag(deployment string) {
	f.t.Helper()
	id := rig.Must[string](f.t)(f.repo.Tag(f.t.Context(), fmt.Sprintf("approve/%s/%d", deployment, len(f.tags)), f.head.String(), rig.CommitOptions{Message: "approve", Key: f.bob}))
	f.tags = append(f.tags, rig.Must[signing.Hash](f.t)(signing.ParseHash(id)))
}

// deploy writes a deployment with the volume "data".
func (f *renameFleet) deploy(folder, options string, environments ...string) {
	f.write("deployments/"+folder+"/compose.yaml", "services: {app: {image: \""+folder+":1\", volumes: [data:/data]}}\nvolumes: {data: {"+options+"}}\n")
	for _, name := range environments {
		f.write("deployments/"+folder+"/env/"+name+"/.gitkeep", "")
	}
}

func (f *renameFleet) move(from, to string) {
	f.t.Helper()
	if err := os.Rename(f.path("deployments/"+from), f.path("deployments/"+to)); err != nil {
		f.t.Fatal(err)
	}
}

// wantVolume checks the volume on which a deployment runs. An empty name means that it must not run.
func (f *renameFleet) wantVolume(deployment, engine string) {
	f.t.Helper()
	got := ""
	if r, runs := f.running()[deployment+"/app.1"]; runs {
		got = strings.Join(f.verifier.View().EngineVolumes(&r), " ")
	}
	if got != engine {
		f.t.Fatalf("%s runs on %q, want %q; status: %s; %+v", deployment, got, engine, f.reason(deployment), f.verifier.View().Deployments[deployment])
	}
}

func (f *renameFleet) reason(deployment string) (text string) {
	for _, s := range f.state.Read().Services() {
		if s.Deployment == deployment {
			text += s.Reason + s.Rollout.Reason
		}
	}
	return text
}

// wantKept checks that neither the plan nor the cluster deletes a volume.
func (f *renameFleet) wantKept() {
	f.t.Helper()
	if pruned := f.verifier.View().Prune; len(pruned) > 0 {
		f.t.Fatalf("the cluster deletes %+v", pruned)
	}
	if p := f.plan(); slices.ContainsFunc(p.Volumes, func(v dryrun.Volume) bool { return v.Action == dryrun.VolumePrune }) {
		f.t.Fatalf("the plan deletes a volume: %+v", p.Volumes)
	}
}

var (
	advisedFile  = regexp.MustCompile(`under volumes\.data in (\S+\.yaml)`)
	advisedFiles = regexp.MustCompile("set `(files: [^`]+)` in ([^)]+)")
	advisedFrom  = regexp.MustCompile("`(x-jaco-from: [^`]+)`")
	advisedAllow = regexp.MustCompile(`- (\{deployment: .*\]\})`)
)

// follow applies the first remedy in a message, and approves the change.
func (f *renameFleet) follow(advice, reference string) {
	f.t.Helper()
	file, line := advisedFile.FindStringSubmatch(advice), advisedFrom.FindStringSubmatch(advice)
	if file == nil || line == nil {
		f.t.Fatalf("no remedy in %q", advice)
	}
	if entry := advisedAllow.FindStringSubmatch(advice); entry != nil {
		f.allow = append(f.allow, entry[1])
		f.pushTrust()
	}
	if folder, environment, found := strings.Cut(reference, "@"); !found {
		f.edit(file[1], "{data: {", "{data: {"+line[1]+", ")
	} else if !strings.HasPrefix(file[1], "deployments/"+folder+"/env/"+environment+"/") {
		f.t.Fatalf("the advice for %s names the file %s", reference, file[1])
	} else {
		f.write(file[1], "volumes: {data: {"+line[1]+"}}\n")
	}
	if files := advisedFiles.FindStringSubmatch(advice); files != nil {
		f.write(files[2], files[1]+"\n")
	}
	if p := f.plan(); p.WouldRefuse() {
		f.t.Fatalf("the advice %q is refused: %+v", advice, p.Refused)
	}
	f.submit(reference)
}

func TestRenameKeepsDataInAnyOrder(t *testing.T) {
	for _, c := range []struct {
		name, from, to, old, next string
		environments              []string
		deployment, engine        string
	}{
		{"environment", "notes/env/staging", "notes/env/qa", "notes@staging", "notes@qa", []string{"prod", "staging"}, "notes--qa", "jaco_notes--staging_data"},
		{"first environment", "notes/env/prod", "notes/env/qa", "notes@prod", "notes@qa", []string{"prod"}, "notes--qa", "jaco_notes_data"},
		{"folder", "notes", "memos", "notes", "memos", nil, "memos", "jaco_notes_data"},
		{"folder with an environment", "notes", "memos", "notes@staging", "memos@staging", []string{"staging"}, "memos--staging", "jaco_notes--staging_data"},
	} {
		for _, order := range [][]string{{c.old, c.next}, {c.next, c.old}} {
			t.Run(c.name+"/"+order[0], func(t *testing.T) {
				f := newRenameFleet(t)
				f.deploy("notes", "x-jaco-prune: true", c.environments...)
				f.submit(c.old)
				if len(c.environments) > 1 {
					f.approve("notes@prod")
				}
				f.move(c.from, c.to)
				f.wantKept()
				if warnings := fmt.Sprint(f.plan().Warnings); !strings.Contains(warnings, "would start empty") {
					t.Errorf("warnings: %s", warnings)
				}
				f.submit()
				for _, name := range order {
					f.write("README.md", name) // time passes between the approvals
					f.submit(name)
					f.wantKept()
					f.wantVolume(c.deployment, "")
				}
				f.follow(f.reason(c.deployment), c.next)
				f.wantVolume(c.deployment, c.engine)
				f.wantKept()
				if len(c.environments) > 1 {
					f.wantVolume("notes", "jaco_notes_data")
				}
			})
		}
	}
}

// newWikiFleet returns a fleet in which wiki runs in prod and staging.
func newWikiFleet(t *testing.T, options string) *renameFleet {
	t.Helper()
	f := newRenameFleet(t)
	f.deploy("wiki", options, "prod", "staging")
	f.submit("wiki@prod", "wiki@staging")
	return f
}

// The plan showed "keep", so the decision to start empty must not let the removal delete the data.
func TestEmptyStartBeforeTheRemovalKeepsData(t *testing.T) {
	f := newWikiFleet(t, "x-jaco-prune: true")
	f.move("wiki/env/staging", "wiki/env/qa")
	f.follow("under volumes.data in deployments/wiki/env/qa/a.yaml, `x-jaco-from: none`, set `files: [compose.yaml, a.yaml]` in deployments/wiki/env/qa/jaco.yaml", "wiki@qa")
	f.wantVolume("wiki--qa", "jaco_wiki--qa_data")
	f.approve("wiki@staging")
	f.wantVolume("wiki--staging", "")
	f.wantKept()
}

func TestPlainRemovalOfAnEnvironmentPrunes(t *testing.T) {
	f := newWikiFleet(t, "x-jaco-prune: true")
	f.remove("deployments/wiki/env/staging")
	planned := f.plan().Volumes
	f.submit("wiki@staging")
	if pruned := f.verifier.View().Prune; len(planned) != 1 || planned[0].Action != dryrun.VolumePrune || len(pruned) != 1 {
		t.Errorf("planned %+v, pruned %+v", planned, pruned)
	}
}

func TestRenameInTwoPushesWhileTheRemovalWaits(t *testing.T) {
	f := newWikiFleet(t, "x-jaco-prune: true")
	f.remove("deployments/wiki/env/staging")
	f.submit()
	f.write("deployments/wiki/env/qa/.gitkeep", "")
	f.wantKept()
	f.submit("wiki@staging", "wiki@qa")
	f.wantKept()
	f.wantVolume("wiki--qa", "")
}

func TestInheritedEmptyStartIsNoDecision(t *testing.T) {
	f := newWikiFleet(t, "x-jaco-from: none")
	f.move("wiki/env/staging", "wiki/env/qa")
	f.submit("wiki@staging", "wiki@qa")
	f.wantVolume("wiki--qa", "")
	lines := advisedFrom.FindAllString(f.reason("wiki--qa"), -1)
	if len(lines) != 3 {
		t.Fatalf("advice: %s", f.reason("wiki--qa"))
	}
	for _, line := range lines[1:] { // the remedy that starts empty
		f.follow(line+strings.Split(f.reason("wiki--qa"), "; the data of another")[0], "wiki@qa")
	}
	f.wantVolume("wiki--qa", "jaco_wiki--qa_data")
}

func TestProductionIsNotLedToOtherData(t *testing.T) {
	f := newRenameFleet(t)
	f.deploy("wiki", "", "staging")
	f.submit("wiki@staging")
	f.move("wiki/env/staging", "wiki/env/prod")
	f.submit("wiki@staging", "wiki@prod")
	f.wantVolume("wiki", "")
	f.follow(f.reason("wiki"), "wiki@prod")
	f.wantVolume("wiki", "jaco_wiki_data")

	f.edit("deployments/wiki/compose.yaml", "{data: {", "{data: {x-jaco-from: wiki--staging/data")
	f.remove("deployments/wiki/env/prod/jaco.yaml")
	if refused := fmt.Sprint(f.plan().Refused); !strings.Contains(refused, "override file") || strings.Contains(refused, "allow") {
		t.Errorf("a shared line for staging's data: %s", refused)
	}
}

func TestPlanOffersOnlyTheOwnData(t *testing.T) {
	f := newWikiFleet(t, "")
	f.deploy("notes", "", "staging")
	f.submit("notes@staging")
	f.move("wiki/env/staging", "wiki/env/qa")
	f.move("notes/env/staging", "notes/env/qa")
	f.deploy("shop", "")
	warnings := slices.DeleteFunc(f.plan().Warnings, func(w string) bool {
		return strings.Contains(w, "mass deletion") || strings.Contains(w, "will no longer be visible")
	})
	for _, w := range warnings {
		if line := advisedFrom.FindStringSubmatch(w); line == nil || !strings.HasPrefix(line[1], "x-jaco-from: "+w[:4]) {
			t.Errorf("warning: %s", w)
		}
	}
	if len(warnings) == 0 {
		t.Error("no warnings")
	}
}

func TestEnvironmentThatReturns(t *testing.T) {
	f := newWikiFleet(t, "")
	f.remove("deployments/wiki/env/staging")
	f.submit("wiki@staging")
	in := f.input()
	orphan := diagnosis.Volumes(diagnosis.VolumeInput{View: in.View, Nodes: in.Nodes, Volumes: in.Volumes})[0]
	folder := regexp.MustCompile(`declare volume data in (\S+) again`).FindStringSubmatch(orphan.Reason)
	if folder == nil {
		t.Fatalf("%+v", orphan)
	}
	f.write(folder[1]+".gitkeep", "")
	f.submit("wiki@staging")
	f.wantVolume("wiki--staging", orphan.Engine)

	// The environment runs on a restored volume, and returns without its override file.
	f.write("deployments/wiki/env/staging/jaco.yaml", "files: [compose.yaml, override.yaml]\n")
	f.write("deployments/wiki/env/staging/override.yaml", "volumes: {data: {x-jaco-restore: latest}}\n")
	f.submit("wiki@staging")
	f.wantVolume("wiki--staging", "jaco_wiki--staging_data.latest")
	f.remove("deployments/wiki/env/staging")
	f.submit("wiki@staging")
	f.write(folder[1]+".gitkeep", "")
	f.submit("wiki@staging")
	f.wantVolume("wiki--staging", "")
	f.follow(f.reason("wiki--staging"), "wiki@staging")
	f.wantVolume("wiki--staging", "jaco_wiki--staging_data.latest")
	f.wantVolume("wiki", "jaco_wiki_data")
}

// TestRemovalHoldsNewDeployments removes a deployment, and adds another with a volume.
func TestRemovalHoldsNewDeployments(t *testing.T) {
	for _, c := range []struct {
		name    string
		between func(f *renameFleet)
		want    string
	}{
		{"in one push", func(f *renameFleet) { f.commit() }, ""},
		{"some hours later", func(f *renameFleet) { f.submit("evict"); f.now = f.now.Add(20 * time.Hour) }, ""},
		{"two days later", func(f *renameFleet) { f.submit("evict"); f.now = f.now.Add(48 * time.Hour) }, "jaco_late_data"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newRenameFleet(t)
			f.deploy("evict", "")
			f.submit("evict")
			f.remove("deployments/evict")
			c.between(f)
			f.deploy("late", "")
			f.submit("evict", "late")
			f.wantVolume("late", c.want)
			for i := 0; c.want == "" && i <= verified.RecentRevisions; i++ { // the wait does not expire
				f.now = f.now.Add(48 * time.Hour)
				f.write("deployments/late/notes", fmt.Sprint(i))
				f.submit("late")
				f.wantVolume("late", "")
			}
		})
	}
}

// splitFleet returns a fleet whose working tree moves the service app from shop into shopdb.
func splitFleet(t *testing.T) *renameFleet {
	t.Helper()
	const web = "web: {image: web}"
	f := newRenameFleet(t)
	f.write("deployments/shop/compose.yaml", "services: {"+web+", app: {image: db, volumes: [data:/data]}}\nvolumes: {data: {}}\n")
	f.submit("shop")
	f.deploy("scratch", "") // it looks the same, and is released shortly before
	f.submit("scratch")
	f.remove("deployments/scratch")
	f.submit("scratch")
	f.write("deployments/shop/compose.yaml", "services: {"+web+"}\n")
	f.deploy("shopdb", "")
	return f
}

func TestSplitOffersTheDataInUse(t *testing.T) {
	for _, order := range [][]string{{"shop", "shopdb"}, {"shopdb", "shop"}} {
		t.Run(order[0]+" is approved first", func(t *testing.T) {
			f := splitFleet(t)
			if waits := f.plan().DataWaits; len(waits) != 1 || waits[0].Remedies[0].Set[0].Value != "shop/data" {
				t.Errorf("the plan has the verdicts %+v", waits)
			}
			f.submit()
			for _, name := range order {
				f.approve(name)
				f.wantVolume("shopdb", "")
			}
			if order[0] == "shopdb" {
				f.wantVolume("shop", "jaco_shop_data")
			}
			f.follow(f.reason("shopdb"), "shopdb")
			f.wantVolume("shopdb", "jaco_shop_data")
			f.wantVolume("shop", "")
		})
	}
}

func TestSplitWaitsForTheApprovalOfItsSource(t *testing.T) {
	f := splitFleet(t)
	f.now = f.now.Add(48 * time.Hour) // so that no earlier removal holds it
	f.submit("shopdb")
	f.wantVolume("shopdb", "")
}

func TestEmptyStartEndsTheHoldOfTheSource(t *testing.T) {
	f := splitFleet(t)
	f.submit("shopdb", "shop")
	f.deploy("shopdb", "x-jaco-from: none")
	f.submit("shopdb")
	f.wantVolume("shopdb", "jaco_shopdb_data")
	f.wantVolume("shop", "")
}

// TestRenamedFolderKeepsServing checks the replicas and the routes while a rename is held.
func TestRenamedFolderKeepsServing(t *testing.T) {
	f := newRenameFleet(t)
	f.deploy("notes", "")
	f.write("deployments/notes/jaco.yaml", "routes: [{domain: notes.example.com, service: app, port: 80}]\n")
	f.submit("notes")
	before := f.running()
	f.move("notes", "memos")
	if changes := planned(f.plan()); len(changes) > 0 {
		t.Errorf("the plan has %q", changes)
	}
	f.submitTogether("notes", "memos")
	f.write("README.md", "a later commit")
	f.submit()
	if changes := happened(before, f.running()); len(changes) > 0 {
		t.Errorf("replicas changed: %q", changes)
	}
	f.wantRoute("notes")
	f.follow(f.reason("memos"), "memos")
	f.wantVolume("memos", "jaco_notes_data")
	f.wantVolume("notes", "")
	f.wantRoute("memos")
	if f.verifier.View().Deployments["notes"] != nil {
		t.Error("the view still has the removed deployment")
	}
}

func TestRemovalOfAllNodes(t *testing.T) {
	f := newRenameFleet(t)
	f.deploy("crm", "")
	f.submit("crm")
	before := f.running()
	f.write("cluster.yaml", "nodes: {node-1: {availability: removed}, node-2: {availability: removed}, node-3: {availability: removed}}\n")
	if refused := fmt.Sprint(f.plan().Refused); !strings.Contains(refused, "last node") {
		t.Errorf("refused: %s", refused)
	}
	f.submit()
	view := f.verifier.View()
	if len(view.Cluster.Nodes) != 3 {
		t.Fatalf("cluster.yaml was not accepted: %+v", view.Pending)
	}
	if changes := happened(before, f.running()); len(changes) > 0 {
		t.Errorf("replicas changed: %q", changes)
	}
	if due := new(liveness.Departures).Due(f.state.Read(), view, nil, f.now); len(due) > 0 {
		t.Errorf("nodes leave: %v", due)
	}
}

// The advice must cancel the shared settings for staging, and leave production as it is.
func TestRestoreAdviceInAnEnvironment(t *testing.T) {
	f := newRenameFleet(t)
	f.write("cluster.yaml", "backup: {targets: {nas: {path: /backups}}}\n")
	f.submit()
	f.deploy("wiki", `x-jaco-home: node-1, x-jaco-restore: {backup: latest, volume: other/data}, x-jaco-backup: {schedule: "0 3 * * *"}`, "prod", "staging")
	f.submit("wiki@prod", "wiki@staging")
	volume := func(deployment string) *desired.Volume {
		return f.verifier.View().DeclaredVolume(cluster.DataName{Deployment: deployment, Volume: "data"})
	}
	production, at := volume("wiki"), f.now.Add(-time.Hour).Truncate(time.Second)
	witness := verified.NewWitness(f.state.Read(), f.verifier.View(), f.now)
	witness.Records = []cluster.Backup{{Deployment: "wiki--staging", Volume: "data", Target: "nas", Entries: []cluster.BackupEntry{{At: at}}}}
	witness.Records[0].Listing.At = f.now.Add(time.Second)
	advice := witness.RestoreAdvice("wiki--staging", "data").String()
	file, files := advisedFile.FindStringSubmatch(advice), advisedFiles.FindStringSubmatch(advice)
	if file == nil || files == nil {
		t.Fatalf("advice: %s", advice)
	}
	text := "volumes:\n  data:\n"
	for _, line := range regexp.MustCompile("`(x-jaco-[^`]+)`").FindAllStringSubmatch(advice, -1) {
		text += "    " + line[1] + "\n"
	}
	f.write(file[1], text)
	f.write(files[2], files[1]+"\n")
	f.submit("wiki@staging")
	if v := volume("wiki--staging"); v.Home != "" || v.Restore.Volume != "" || !v.Restore.Started.Equal(at) {
		t.Errorf("after %q, staging has %+v and %+v", advice, v, v.Restore)
	}
	if now := volume("wiki"); now.Engine != production.Engine || now.Home != production.Home || len(f.verifier.View().Pending) > 0 {
		t.Errorf("production has %+v", now)
	}
}
