package dryrun

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

func TestPlanDuringRequestedRollback(t *testing.T) {
	web := func(mode string, tag int) string {
		return fmt.Sprintf("services: {web: {image: 'web:%d', environment: {MODE: %s}}}\n", tag, mode)
	}
	h := newHistory(t, web("good", 1))
	h.apply(web("wrong", 1))
	recorded, _ := h.world.state.DeploymentStatus("shop")
	back, err := (&verified.Rollbacks{View: h.view, Status: recorded}).To(recorded.Releases[0])
	if err != nil {
		t.Fatal(err)
	}
	h.world.store(cluster.Records{Deployments: []cluster.DeploymentStatus{back}})

	p := h.push(web("wrong", 2))
	if len(p.Replicas)+len(p.Deployments[0].Services) > 0 || !strings.Contains(strings.Join(p.Warnings, "\n"), "shop stays rolled back") {
		t.Errorf("the plan of a build is %+v", p)
	}
	p = h.push(web("fixed", 2))
	if len(p.Replicas) != 1 || !strings.Contains(strings.Join(p.Warnings, "\n"), "this ends the requested rollback") {
		t.Errorf("the plan of the fix is %+v", p)
	}
}

func TestPlanOfRevertDuringRollback(t *testing.T) {
	const good, bad = "services: {web: {image: 'web:1'}}\n", "services: {web: {image: 'web:2'}}\n"
	h := newHistory(t, good)
	h.apply(bad)
	recorded, _ := h.world.state.DeploymentStatus("shop")
	back, err := (&verified.Rollbacks{View: h.view, Status: recorded}).To(recorded.Releases[0])
	if err != nil {
		t.Fatal(err)
	}
	h.world.store(cluster.Records{Deployments: []cluster.DeploymentStatus{back}})
	if p := h.push(good); len(p.Replicas)+len(p.Warnings) > 0 {
		t.Errorf("the plan of the revert has the replicas %v, and the warnings %q", p.Replicas, p.Warnings)
	}
}

func TestPlanDuringRollbackWithHold(t *testing.T) {
	web := func(tag int) string { return fmt.Sprintf("services: {web: {image: 'web:%d'}}\n", tag) }
	h := newHistory(t, web(1))
	h.apply(web(2))
	recorded, _ := h.world.state.DeploymentStatus("shop")
	back, err := (&verified.Rollbacks{View: h.view, Status: recorded}).To(recorded.Releases[0])
	if err != nil {
		t.Fatal(err)
	}
	back.RollbackHold = true
	h.world.store(cluster.Records{Deployments: []cluster.DeploymentStatus{back}})
	p := h.push(web(3))
	if len(p.Replicas) != 1 || !strings.Contains(strings.Join(p.Warnings, "\n"), "If only bots sign it, it is not deployed") {
		t.Errorf("the plan of a new image is %+v", p)
	}

	byBot, err := desired.Compile(fstest.MapFS{"compose.yaml": {Data: []byte(web(3))}}, "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	h.tree = shopTree(t, web(3))
	h.view.Deployments["shop"] = &verified.Accepted{
		Name: "shop", Revision: signing.Hash{0xff}, Rules: signing.RulesNewest, Desired: byBot, Previous: h.view.Deployments["shop"],
	}
	p = h.push(web(3) + "# a comment\n")
	if len(p.Replicas) > 0 || !strings.Contains(strings.Join(p.Warnings, "\n"), "shop stays rolled back") {
		t.Errorf("the plan of a comment after the bot's image is %+v", p)
	}
}

// TestPlanAfterRevisionThatWaitsForBackup plans the commit that gives up on a failing backup.
func TestPlanAfterRevisionThatWaitsForBackup(t *testing.T) {
	h := newHistory(t, database(1, ""))
	data := h.live()
	data.HasData = true
	h.setVolume(data)
	update := func(options string) string { return strings.Replace(database(1, options), "db:1", "db:2", 1) }
	file := update(`x-jaco-backup: {schedule: "0 3 * * *", before_update: true}`)
	waiting, err := desired.Compile(fstest.MapFS{"compose.yaml": {Data: []byte(file)}}, "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	h.tree = shopTree(t, file)
	h.view.Deployments["shop"] = &verified.Accepted{
		Name: "shop", Revision: signing.Hash{0xff}, Rules: signing.RulesNewest, Desired: waiting, Previous: h.view.Deployments["shop"],
	}

	p := h.push(update(""))
	if len(p.Replicas) != 1 || p.Replicas[0].Action != ActionReplace || p.Deployments[0].Services[0].Kind != desired.Replaced {
		t.Errorf("the plan lists the replicas %+v and the changes %+v", p.Replicas, p.Deployments)
	}
}
