package dryrun_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestReviewAndPlanPredictRandomEdits compares "jaco audit review" and "jaco status plan" with a simulated cluster.
func TestReviewAndPlanPredictRandomEdits(t *testing.T) {
	const editsPerSeed = 10
	// Seed 17 removes a deployment beside an unrelated change that is held, and both wait for a second approval.
	seeds := []int{0, 17, 1, 2, 3, 4}
	if testing.Short() {
		seeds = seeds[:2]
	}
	seen := map[string]int{}
	finished := 0
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			f := newReviewedFleet(t, 1+seed%2, seen)
			for range editsPerSeed {
				before := f.models
				if isRefused := f.change(before.withRandomEdits(random)); isRefused {
					f.change(before)
				}
			}
			finished++
		})
	}
	for _, result := range []string{"refused", "waits", effectStops, effectServes, effectInterrupts} {
		if finished == len(seeds) && seen[result] == 0 {
			t.Errorf("no edit has the result %q: %v", result, seen)
		}
	}
}

func TestReviewAndPlanPredictAMassDeletion(t *testing.T) {
	f := newReviewedFleet(t, 1, map[string]int{})
	f.change(fleetModel{1: f.models[1]})
}

func TestReviewAndPlanPredictAHoldForAnotherDeployment(t *testing.T) {
	f := newReviewedFleet(t, 1, map[string]int{})
	moved := f.models
	moved[0].route = moved[2].route
	moved[2].route = ""
	f.change(moved)
	if recorded, _ := f.state.Read().DeploymentStatus("shop"); recorded.Hold.Revision.IsZero() {
		t.Errorf("shop gives its route to a service without its data:\n%s", f.describe())
	}
}

// serviceModel holds the settings of a service that the random edits change.
type serviceModel struct {
	exists    bool
	image     int
	variable  int
	replicas  int
	hasVolume bool
	extra     string // one more line of YAML
}

// deploymentModel describes the files of a deployment. It has no files unless it has a service.
type deploymentModel struct {
	services [3]serviceModel // see modelServices
	route    string          // the domain and path of a route to the first service, or ""
}

// fleetModel holds the deployments of modelDeployments.
type fleetModel [3]deploymentModel

var (
	modelDeployments = []string{"blog", "docs", "shop"}
	modelServices    = []string{"db", "web", "worker"}
	modelRoutes      = []string{
		"", "domain: a.example.com", "domain: a.example.com, path: /help", "domain: b.example.com",
	}
	// The policy allows NET_ADMIN only for shop.
	modelExtras = []string{"", "cap_add: [NET_ADMIN]", "privileged: true", "colour: red", "stop_grace_period: 5s"}
)

func (m fleetModel) withRandomEdits(random *rand.Rand) fleetModel {
	for range 1 + random.IntN(3) {
		d := &m[random.IntN(len(m))]
		s := &d.services[random.IntN(len(d.services))]
		if !s.exists {
			*s = serviceModel{exists: true, replicas: 1}
			continue
		}
		switch random.IntN(12) {
		case 0, 1:
			s.image++
		case 2:
			s.variable++
		case 3, 4:
			s.replicas = random.IntN(4)
		case 5:
			s.hasVolume = !s.hasVolume
		case 6, 7:
			d.route = modelRoutes[random.IntN(len(modelRoutes))]
		case 8, 9:
			s.extra = modelExtras[random.IntN(len(modelExtras))]
		case 10:
			*s = serviceModel{}
		default:
			*d = deploymentModel{}
		}
	}
	return m
}

// files returns the files of a deployment by their names in its folder.
func (d deploymentModel) files() map[string]string {
	var services, volumes, routes string
	for i, s := range d.services {
		if !s.exists {
			continue
		}
		name := modelServices[i]
		services += fmt.Sprintf("  %s:\n    image: %[1]s:%d\n", name, s.image)
		services += fmt.Sprintf("    environment:\n      LEVEL: v%d\n", s.variable)
		services += fmt.Sprintf("    deploy: {replicas: %d}\n", s.replicas)
		if s.extra != "" {
			services += "    " + s.extra + "\n"
		}
		if s.hasVolume {
			services += "    volumes: [\"" + name + ":/data\"]\n"
			volumes += "  " + name + ": {}\n"
		}
		if d.route != "" && routes == "" {
			routes = "routes: [{" + d.route + ", service: " + name + ", port: 80, tls: \"off\"}]\n"
		}
	}
	files := map[string]string{}
	if services != "" {
		files["compose.yaml"] = "services:\n" + services
	}
	if volumes != "" {
		files["compose.yaml"] += "volumes:\n" + volumes
	}
	if routes != "" {
		files["jaco.yaml"] = routes
	}
	return files
}

// reviewedFleet is a fleet whose cluster answers the commands of jaco. alice edits, and bob gives second approvals.
type reviewedFleet struct {
	*fleet
	clone     *clitest.PullRequest
	bob       *rig.Key
	approvals int
	models    fleetModel
	seen      map[string]int // how often each kind of result has occurred
	mu        sync.Mutex     // held while the cluster changes or answers
}

func newReviewedFleet(t *testing.T, approvals int, seen map[string]int) *reviewedFleet {
	git := rig.StartGit(t)
	f := &reviewedFleet{fleet: newFleet(t), approvals: approvals, seen: seen}
	f.now = time.Now()
	f.bob = rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "bob", "ed25519"))
	f.clone = &clitest.PullRequest{Repo: f.repo, GitHome: git, Socket: filepath.Join(git.Dir, "jaco.sock")}
	f.write("keys/bob.pub", f.bob.Public)
	f.write("trust.yaml", fmt.Sprintf(fleetFile, 2))
	f.edit("trust.yaml", "rules:", "  bob: {keys: [keys/bob.pub]}\nrules:")
	f.edit("trust.yaml", "approvals: 1", fmt.Sprint("approvals: ", approvals))
	f.shell("git checkout -qB main")
	f.publish()
	f.shell("git branch -qu origin/main")

	single := serviceModel{exists: true, replicas: 1}
	database := serviceModel{exists: true, replicas: 1, hasVolume: true}
	several := serviceModel{exists: true, replicas: 3}
	f.writeModels(fleetModel{
		{services: [3]serviceModel{database, single}},
		{services: [3]serviceModel{1: single}},
		{services: [3]serviceModel{database, several, single}, route: modelRoutes[1]},
	})
	f.write("deployments/wiki/compose.yaml", "services: {web: {image: \"wiki:1\"}}\n")
	f.publish()
	f.approve([]string{"all"})
	// With two approvals, this change waits during all edits, and no review of them may include it.
	f.edit("deployments/wiki/compose.yaml", "wiki:1", "wiki:2")
	f.publish()
	f.rollOut()

	node := simulatedNode{VerifyingNode: &clitest.VerifyingNode{}, f: f}
	server := rpc.NewServer(node, node)
	server.Attach(node, node, node, node)
	listener := rig.Must[net.Listener](t)(new(net.ListenConfig).Listen(t.Context(), "unix", f.clone.Socket))
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(t.Context(), listener) }) // a failure shows in the client
	t.Cleanup(serving.Wait)
	f.signAs(f.alice)
	return f
}

func (f *reviewedFleet) shell(line string) string {
	f.t.Helper()
	return strings.TrimSpace(rig.Must[string](f.t)(f.repo.Shell(f.t.Context(), line)))
}

func (f *reviewedFleet) signAs(key *rig.Key) {
	f.t.Helper()
	if err := f.repo.SignWith(f.t.Context(), key); err != nil {
		f.t.Fatal(err)
	}
}

// writeModels writes the files of the deployments, and returns the names of the changed deployments.
func (f *reviewedFleet) writeModels(models fleetModel) (edited []string) {
	for i, name := range modelDeployments {
		if maps.Equal(models[i].files(), f.models[i].files()) {
			continue
		}
		edited = append(edited, name)
		f.remove("deployments/" + name)
		for file, text := range models[i].files() {
			f.write("deployments/"+name+"/"+file, text)
		}
	}
	f.models = models
	return edited
}

// publish commits the edits as alice, pushes them, and lets the cluster verify them.
func (f *reviewedFleet) publish() {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if reason := f.push(); reason != "" {
		f.t.Fatalf("the commit was refused: %s", reason)
	}
	f.shell("git push -q origin main")
}

// approve pushes a tag of bob for each scope, and lets the cluster verify them.
func (f *reviewedFleet) approve(scopes []string) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.signAs(f.bob)
	for _, scope := range scopes {
		name := fmt.Sprintf("approve/%s/%d", scope, len(f.tags))
		id := f.shell("git tag -s -m Approve " + name + " && git rev-parse " + name)
		f.tags = append(f.tags, rig.Must[signing.Hash](f.t)(signing.ParseHash(id)))
	}
	f.signAs(f.alice)
	f.shell("git push -q --tags origin")
	f.claim(f.verifier.View().Commit)
}

// change reviews, plans, pushes and approves some edits, and compares the predictions with the cluster. It reports
// whether the cluster refuses an edit.
func (f *reviewedFleet) change(models fleetModel) (isRefused bool) {
	t := f.t
	edited := f.writeModels(models)
	if len(edited) == 0 {
		return false
	}
	review := f.clone.Jaco(t, "", "audit review .")
	var plan dryrun.Plan
	encoded := f.clone.Jaco(t, "", "status plan -o json")
	if err := json.NewDecoder(strings.NewReader(encoded)).Decode(&plan); err != nil {
		t.Fatalf("%v in the plan:\n%s", err, encoded)
	}
	defer func() {
		if t.Failed() {
			t.Fatalf("the review:\n%s\nthe deployments:\n%s", review, f.describe())
		}
	}()
	plan.Replicas = slices.DeleteFunc(plan.Replicas, func(r dryrun.Replica) bool { return r.Deployment == "wiki" })

	before := f.running()
	f.publish()
	var waiting []string
	if f.approvals > 1 {
		waiting = f.waiting()
	}
	if len(waiting) > 0 {
		f.seen["waits"]++
		f.rollOut()
		f.compare("the replicas that change before the approval", nil, happened(before, f.running()))
		f.approve(waiting)
	}
	f.confirmRemovals(review, &plan)
	interrupted := f.rollOut()
	f.compare("the plan's replicas", happened(before, f.running()), planned(&plan))

	var invalid, refused, needBob []string
	for name, d := range f.verifier.View().Deployments {
		if d.Invalid != nil {
			invalid = append(invalid, name)
		}
	}
	for _, r := range plan.Refused {
		refused = append(refused, r.Unit)
		clitest.WantParts(t, oneLine(review), oneLine(r.String()))
	}
	for _, u := range plan.Units {
		if u.Unit != "wiki" && slices.ContainsFunc(u.Needs, func(n dryrun.Need) bool { return n.Need > 1 }) {
			needBob = append(needBob, u.Unit)
		}
	}
	f.compare("the plan's refusals", invalid, refused)
	if len(invalid) > 0 {
		f.seen["refused"]++
		clitest.WantParts(t, review, "error: nothing was pushed, because the cluster would refuse", "!With your")
		return true
	}
	clitest.WantParts(t, review, "With your signature", "!error: ")
	f.compare("the plan's waiting changes", slices.DeleteFunc(slices.Clone(waiting), func(name string) bool {
		return !slices.Contains(edited, name)
	}), needBob)
	f.compare("the review's waiting changes", waiting, namesInReview(waitSentence, review))
	for _, name := range namesInReview(startSentence, review) {
		recorded, _ := f.state.Read().DeploymentStatus(name)
		if recorded.Hold.Revision == f.verifier.View().Deployments[name].Revision {
			t.Errorf("%s starts in the review, but the cluster holds it", name)
		}
	}
	f.compare("the review's restarts", f.effects(before, interrupted), effectsInReview(review))
	return false
}

// confirmRemovals checks that only an announced mass deletion still waits, and confirms it.
func (f *reviewedFleet) confirmRemovals(review string, plan *dryrun.Plan) {
	var predicted []string
	for _, removal := range plan.WaitingRemovals {
		predicted = append(predicted, removal.Deployment)
	}
	waiting := f.waiting()
	f.compare("the changes that wait after all approvals", waiting, predicted)
	if len(waiting) == 0 {
		return
	}
	if !plan.WouldRefuse() {
		clitest.WantParts(f.t, oneLine(review), "nothing stops until alice confirms it")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	pending := f.verifier.View().Pending
	f.shell(pending[slices.IndexFunc(pending, func(p signing.Pending) bool { return p.Unit == waiting[0] })].Command)
	f.claim(rig.Must[signing.Hash](f.t)(signing.ParseHash(f.shell("git rev-parse HEAD"))))
}

// describe returns the state of each deployment.
func (f *reviewedFleet) describe() (text string) {
	for _, d := range (simulatedNode{f: f}).Status().Deployments {
		text += fmt.Sprintf("%s: %s, %s: %s\n", d.Name, d.Sync, d.Health, d.Reason)
	}
	return text + fmt.Sprintln(slices.Sorted(maps.Keys(f.running())))
}

// compare checks that a prediction has the same items as the cluster's result.
func (f *reviewedFleet) compare(subject string, result, prediction []string) {
	f.t.Helper()
	asSet := func(items []string) []string { return slices.Compact(slices.Sorted(slices.Values(items))) }
	if diff := cmp.Diff(asSet(result), asSet(prediction)); diff != "" {
		f.t.Errorf("%s (-cluster +prediction):\n%s", subject, diff)
	}
}

// waiting returns the deployments of the model that lack an approval.
func (f *reviewedFleet) waiting() (names []string) {
	for _, p := range f.verifier.View().Pending {
		if p.Unit != "wiki" {
			names = append(names, p.Unit)
		}
	}
	return names
}

// rollOut is like settle, and returns the services that have had no serving replica at some time.
func (f *reviewedFleet) rollOut() (interrupted map[string]bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	interrupted = map[string]bool{}
	before := f.running()
	for range 10_000 {
		serving := map[string]bool{}
		for _, r := range f.state.Read().Replicas() {
			if r.Phase == cluster.Running && !r.Stop {
				serving[serviceName(r)] = true
			}
		}
		for _, r := range before {
			if !serving[serviceName(r)] {
				interrupted[serviceName(r)] = true
			}
		}
		result := scheduler.Compute(*f.input())
		if result.Plan != nil {
			f.apply(result.Plan)
		}
		switch {
		case f.report() || f.reportPorts() || result.Plan != nil:
			f.now = f.now.Add(200 * time.Millisecond)
		case result.Wake.IsZero():
			return interrupted
		default:
			f.now = result.Wake
		}
	}
	f.t.Fatal("the cluster did not become idle")
	return nil
}

// reportPorts reports the routed ports of one running replica as open. It returns false if none lacks that report.
func (f *reviewedFleet) reportPorts() bool {
	for _, r := range f.state.Read().Replicas() {
		d := f.verifier.View().Deployments[r.Deployment]
		if r.Phase != cluster.Running || r.Stop || d == nil {
			continue
		}
		ports := cluster.PortState{Reported: true, Open: cluster.NewPortSet(d.RoutedPorts(r.Service)...)}
		if r.Ports.Open != ports.Open {
			report := cluster.ReplicaReport{
				ID: r.ID, Phase: r.Phase, NoHealthcheck: true, StartedAt: r.StartedAt, Ports: ports,
			}
			f.apply(&cluster.ReportReplicas{Node: r.Node, Reports: []cluster.ReplicaReport{report}})
			return true
		}
	}
	return false
}

func serviceName(r cluster.Replica) string { return r.Deployment + "/" + r.Service }

// The effects of a change on a running service.
const (
	effectStops      = "stops"
	effectShrinks    = "stops some replicas"
	effectServes     = "restarts, and keeps serving"
	effectInterrupts = "restarts, and its clients wait"
)

// effects lists what has happened to each service that has lost a replica.
func (f *reviewedFleet) effects(before map[string]cluster.Replica, interrupted map[string]bool) (all []string) {
	after := f.running()
	remains := map[string]bool{}
	replaced := map[string]bool{}
	for slot, r := range after {
		remains[serviceName(r)] = true
		if old, existed := before[slot]; existed && old.ID != r.ID {
			replaced[serviceName(r)] = true
		}
	}
	for slot, r := range before {
		name := serviceName(r)
		effect := effectServes
		switch {
		case after[slot].ID == r.ID:
			continue
		case !remains[name]:
			effect = effectStops
		case !replaced[name]:
			effect = effectShrinks
		case interrupted[name]:
			effect = effectInterrupts
		}
		f.seen[effect]++
		all = append(all, name+" "+effect)
	}
	return all
}

var (
	waitSentence    = regexp.MustCompile(`((?:\w+, )*\w+(?: and \w+)?) waits?: bob must approve (?:it|them)`)
	startSentence   = regexp.MustCompile(`((?:\w+, )*\w+(?: and \w+)?) starts? with`)
	restartSentence = regexp.MustCompile(`In (\w+|(?:\w+, )*\w+ and \w+), ((?:\w+, )*\w+) ([^.]+)\.`)
	toSingular      = strings.NewReplacer(
		"restart,", "restarts,", "keep ", "keeps ", "their", "its", "stops", "stops", "stop", "stops",
	)
)

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// namesInReview returns the deployments that are the subjects of a sentence.
func namesInReview(sentence *regexp.Regexp, review string) (names []string) {
	for _, match := range sentence.FindAllStringSubmatch(oneLine(review), -1) {
		names = append(names, strings.Split(strings.Replace(match[1], " and ", ", ", 1), ", ")...)
	}
	return names
}

// effectsInReview returns the restarts of a review in the form of reviewedFleet.effects.
func effectsInReview(review string) (all []string) {
	for _, match := range restartSentence.FindAllStringSubmatch(oneLine(review), -1) {
		for deployment := range strings.SplitSeq(strings.Replace(match[1], " and ", ", ", 1), ", ") {
			for service := range strings.SplitSeq(match[2], ", ") {
				all = append(all, deployment+"/"+service+" "+toSingular.Replace(match[3]))
			}
		}
	}
	return all
}

// simulatedNode answers from the state of a fleet. The embedded node supplies the methods that need no state.
type simulatedNode struct {
	*clitest.VerifyingNode
	f *reviewedFleet
}

// Position implements rpc.Member.
func (n simulatedNode) Position() rpc.Position {
	verifier := n.f.verifier
	return rpc.Position{
		Position: verifier.Record().Position, Rules: verifier.Rules(), ClusterID: fleetID, Branch: "main",
		Version: "devel",
	}
}

// Status implements rpc.Member.
func (n simulatedNode) Status() *status.Status {
	f := n.f
	f.mu.Lock()
	defer f.mu.Unlock()
	soft := diagnosis.Soft{Node: "node-1", Leader: "node-1", Quorum: true, Version: "devel"}
	return scheduler.Status(diagnosis.Input{Snapshot: f.state.Read(), View: f.verifier.View(), Now: f.now, Soft: soft})
}

// StatusOf implements rpc.Member.
func (n simulatedNode) StatusOf([]string) *status.Status { return n.Status() }

// Refresh implements rpc.Member. The cluster has verified each push before a command runs.
func (n simulatedNode) Refresh(context.Context, string) (head string, isFound bool, err error) {
	return n.f.verifier.View().Commit.String(), false, nil
}

// Plan implements rpc.Member.
func (n simulatedNode) Plan(ctx context.Context, sent []rpc.PlanFile) ([]byte, error) {
	f := n.f
	f.mu.Lock()
	defer f.mu.Unlock()
	var files []dryrun.File
	for _, file := range sent {
		files = append(files, dryrun.File{Path: file.Path, Mode: dryrun.Mode(file.Mode), Data: file.Data})
	}
	at := f.verifier.Record().Position
	in := dryrun.Input{
		Policy: at.Policy, Accepted: f.objects, Against: at.Commit, Units: at.Units, Now: f.now, ClusterName: "test",
		Branch: "main", State: f.input(),
	}
	commit, err := signing.ReadCommit(f.objects, at.Commit)
	if err != nil {
		return nil, err
	}
	in.Base = commit.Tree
	if in.Trust, err = at.Trust(f.objects); err != nil {
		return nil, err
	}
	if in.Tree, err = dryrun.NewTree(files); err != nil {
		return nil, err
	}
	plan, err := dryrun.Compute(ctx, in)
	if err != nil {
		return nil, err
	}
	return json.Marshal(plan)
}
