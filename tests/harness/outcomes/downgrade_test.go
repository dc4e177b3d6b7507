package outcomes

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// wiki returns the replacements that give web an uploads volume and a worker with the same image.
func wiki(image, database string) []string {
	return []string{
		`  web: {image: "web:1",`,
		`  worker: {image: "` + image + `"}` + "\n" + `  web: {image: "` + image + `", volumes: ["uploads:/uploads"],`,
		"db:1", database,
		"volumes: {data: {}}", "volumes: {data: {}, uploads: {}}",
	}
}

// newWiki returns a world in which a second release has replaced all images.
func newWiki(t *testing.T) *World {
	w := newWorld(t)
	w.push(wiki("wiki:1", "db:1")...)
	w.push(wiki("wiki:2", "db:2")...)
	return w
}

func downgradeOf(services ...string) signing.RollbackOptions {
	return signing.RollbackOptions{Downgrade: true, Services: services}
}

func (w *World) wantImages(want string) {
	w.t.Helper()
	var images []string
	for _, r := range w.state.Read().Replicas() {
		if spec, _ := w.view.Spec(Deployment, r.Service, r.SpecHash); r.Phase.Live() {
			images = append(images, r.Service+"="+spec.Container.Image)
		}
	}
	if slices.Sort(images); strings.Join(images, " ") != want {
		w.t.Fatalf("the replicas are %v, want %s\n%s", images, want, w.Status().Deployments[0].Reason)
	}
}

// alarm returns the fault that the leader reports if web's requests fail for the given reason from now on.
func (w *World) alarm(code cluster.ReasonCode) status.Fault {
	w.t.Helper()
	key := cluster.ServiceKey{Deployment: Deployment, Service: "web"}
	outage := traffic.OutageOf(cluster.ServingFault{ServiceKey: key, Code: code, Since: w.now, FailedPercent: 100})
	w.traffic = []traffic.Summary{{Deployment: Deployment, Service: "web", Outage: outage}}
	faults := w.Status().Deployments[0].Faults
	w.traffic = nil
	i := slices.IndexFunc(faults, func(f status.Fault) bool { return f.Kind == status.FaultOutage })
	if i < 0 {
		w.t.Fatalf("the faults are %+v", faults)
	}
	return faults[i]
}

func TestDowngradeReturnsTheWebServiceAndItsWorker(t *testing.T) {
	for name, before := range map[string]func(*World){
		"at once": func(*World) {},
		"after a plain tag": func(w *World) {
			w.rollBack(signing.RollbackOptions{})
			w.wantImages("db=db:2 web=wiki:2 worker=wiki:1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWiki(t)
			before(w)
			if command := w.alarm(traffic.CodeFailing).Step.Command; !strings.HasSuffix(command, " --downgrade --sign") {
				t.Errorf("the alarm has the command %q", command)
			}
			w.rollBack(downgradeOf("web"))
			w.wantImages("db=db:2 web=wiki:1 worker=wiki:1")
			if d := w.record().Downgrade; len(d.Services) > 0 || d.Failure != "" {
				t.Errorf("the downgrade has not ended: %+v", d)
			}
			w.push(wiki("wiki:crash", "db:2")...)
			w.wantImages("db=db:2 web=wiki:1 worker=wiki:1")
		})
	}
}

// withStore is like wiki, and also gives db its own route, as CouchDB or MinIO has.
func withStore(image, store string) []string {
	route := `{domain: store.example.com, service: db, port: 80, tls: "off"}, `
	return append(wiki(image, store), "routes: [", "routes: ["+route)
}

// followAlarm checks that the alarm's command downgrades web, and stores the tag that the command pushes.
func (w *World) followAlarm() {
	w.t.Helper()
	command := w.alarm(traffic.CodeFailing).Step.Command
	namesWeb := strings.HasPrefix(command, "jaco audit review shop/web --rollback")
	if !namesWeb || !strings.Contains(command, "--downgrade") {
		w.t.Fatalf("the alarm has the command %q", command)
	}
	w.rollBack(w.Status().Deployments[0].Rollback.WithDowngrade("web").Releases[0].Options(false))
}

func TestDowngradeAppliesOnlyToTheNamedService(t *testing.T) {
	for name, store := range map[string]string{"another image": "db", "the same image": "wiki"} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.push(withStore("wiki:1", store+":1")...)
			w.push(withStore("wiki:2", store+":2")...)
			w.followAlarm()
			w.wantImages("db=" + store + ":2 web=wiki:1 worker=wiki:1")
			w.rollBack(downgradeOf("db"))
			w.wantImages("db=" + store + ":1 web=wiki:1 worker=wiki:1")
		})
	}
}

func TestDowngradeIncludesAWorkerOnTheSameData(t *testing.T) {
	files := func(image string) []string {
		pairs := wiki(image, "db:1")
		pairs[1] = strings.Replace(pairs[1], "}", `, volumes: ["uploads:/uploads"]}`, 1)
		return pairs
	}
	w := newWorld(t)
	w.push(files("wiki:1")...)
	w.push(files("wiki:2")...)
	w.followAlarm()
	w.wantImages("db=db:1 web=wiki:1 worker=wiki:1")
}

func TestDowngradeWithoutNamesAppliesOnlyToOldRevisions(t *testing.T) {
	w := newWorld(t)
	w.push(withStore("wiki:1", "db:1")...)
	w.push(withStore("wiki:2", "db:2")...)
	rollbacks := verified.Rollbacks{View: w.view, Status: w.record(), Options: downgradeOf()}
	if _, err := rollbacks.To(w.record().Releases[0]); err == nil || !strings.Contains(err.Error(), "names no service") {
		t.Errorf("a tag without names has the error %v", err)
	}

	w.view.Deployments[Deployment].Rules = signing.RulesRelease8
	w.view.Rules = signing.RulesRelease8 // the leader may ignore the names
	if offered := w.Status().Deployments[0].Rollback; offered.HasDowngradeOf("web") || !offered.HasDowngradeOf("") {
		t.Errorf("during the upgrade, status offers %+v", offered)
	}
	w.rollBack(downgradeOf())
	w.wantImages("db=db:1 web=wiki:1 worker=wiki:1")
}

func TestFailedDowngradeReturnsToTheImageThatRan(t *testing.T) {
	w := newWiki(t)
	w.unreadable = "wiki:1"
	w.rollBack(downgradeOf("web"))
	w.wantImages("db=db:2 web=wiki:2 worker=wiki:2")
	if reason := w.Status().Deployments[0].Reason; !strings.Contains(reason, "the downgrade was undone") {
		t.Errorf("status says: %s", reason)
	}
	if command := w.alarm(traffic.CodeFailing).Step.Command; strings.Contains(command, "--downgrade") {
		t.Errorf("the alarm advises the downgrade again: %s", command)
	}
}

func TestNoDowngradeWithoutARouteOrWithOtherStorage(t *testing.T) {
	w := newWorld(t)
	w.push("db:1", "db:2")
	if rollback := w.Status().Deployments[0].Rollback; len(rollback.Downgrades) > 0 {
		t.Errorf("a database is offered: %+v", rollback)
	}
	w.push(wiki("wiki:2", "db:2")...)
	if rollback := w.Status().Deployments[0].Rollback; len(rollback.Downgrades) > 0 {
		t.Errorf("a release without the volume is offered: %+v", rollback)
	}
}

func TestStatusSaysThatNeitherImageRuns(t *testing.T) {
	w := newWorld(t)
	w.push(wiki("wiki:1", "db:1")...)
	saved := w.now.Add(time.Second)
	w.unreadable = "wiki:1"
	w.accept(wiki("wiki:crash", "db:1")...)
	w.runFor(5 * time.Minute)
	p := w.Status().Deployments[0].Problems[0]
	if !strings.HasPrefix(p.Summary, "neither image of web runs") || p.Steps[0].Command != "jaco status backups shop" {
		t.Errorf("without a backup, the problem is %+v", p)
	}

	cause := cluster.BackupCause{Revision: w.view.Commit}
	w.apply(&cluster.ReportBackupResult{DockerName: "jaco_shop_uploads", Result: cluster.BackupResult{
		DataName: cluster.DataName{Deployment: Deployment, Volume: "uploads"}, BackupCause: cause, Node: "n1",
		Saved: saved,
	}})
	restore := " && jaco bootstrap restore volume shop/uploads --backup " + saved.Format("2006-01-02T15:04:05") + " --sign"
	if command := w.alarm(traffic.CodeNoEndpoint).Step.Command; !strings.HasSuffix(command, restore) {
		t.Errorf("the alarm has the command %q", command)
	}
}

func TestStatusOffersTheRevertFirst(t *testing.T) {
	for name, reach := range map[string]func(*World){
		"failed":    func(w *World) { w.push("web:1", "web:crash") },
		"withdrawn": (*World).withdraw,
	} {
		w := newWorld(t)
		good := w.view.Commit
		reach(w)
		want := "git restore -SW --source " + good.Short() + " -- ':/deployments/shop' && "
		if first := w.Status().Deployments[0].Problems[0].Steps[0]; !strings.Contains(first.Command, want) {
			t.Errorf("%s: the first step is %s", name, first)
		}
	}
}

func TestShownSignersBelongToTheShownRevision(t *testing.T) {
	w := newWorld(t)
	w.view.Deployments[Deployment].Signers = []signing.Approval{{Signer: "alice"}}
	w.push("web:1", "web:crash")
	w.view.Deployments[Deployment].Signers = []signing.Approval{{Signer: "bot"}}
	d := w.Status().Deployments[0]
	if !slices.Equal(d.ShownSigners(), []string{"alice"}) || !slices.Equal(d.Signers, []string{"bot"}) {
		t.Errorf("the signers are %v of the revision, and %v of the target", d.ShownSigners(), d.Signers)
	}
}

func TestAlarmAdvisesNoRollbackWhileAReplicaStarts(t *testing.T) {
	w := newWiki(t)
	web := w.state.Read().Replicas()[slices.IndexFunc(w.state.Read().Replicas(), func(r cluster.Replica) bool {
		return r.Service == "web" && r.Phase.Live()
	})]
	w.now = w.now.Add(5 * time.Minute)
	w.apply(&cluster.ReportReplicas{Node: web.Node,
		Reports: []cluster.ReplicaReport{{ID: web.ID, Phase: cluster.Failed, ExitCode: 255}}})
	w.now = w.now.Add(time.Minute)
	w.apply(scheduler.Compute(scheduler.InputOf(w.state.Read(), w.view, w.now)).Plan)
	fault := w.alarm(traffic.CodeNoEndpoint)
	if !strings.HasSuffix(fault.Reason, "a new replica is still starting") ||
		strings.Contains(fault.Reason+fault.Step.Command, "after release") {
		t.Errorf("the alarm is %+v", fault)
	}
	if strings.Contains(fault.Step.Command, "--rollback") {
		t.Errorf("the alarm advises %s", fault.Step.Command)
	}
}

func TestSubjectAndDateBelongToTheShownRevision(t *testing.T) {
	w := newWorld(t)
	running := w.view.Deployments[Deployment]
	running.Subject = "Open the shop"
	running.RequestedAt = w.now
	w.push("web:1", "web:crash")
	w.view.Deployments[Deployment].Subject = "Break the shop"
	if d := w.Status().Deployments[0]; d.Subject != running.Subject || !d.RevisionAt.Equal(running.RequestedAt) {
		t.Errorf("after a rollback, the subject is %q and the date is %s", d.Subject, d.RevisionAt)
	}
}
