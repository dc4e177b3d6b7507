package verifier

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

// riskyWiki has a writable folder from the repository, and replicas with separate copies of a volume.
func riskyWiki(name, image string) map[string]string {
	const compose = "services: {web: {image: %s, deploy: {replicas: 2}, volumes: [data:/data, ./config:/config]}}\n" +
		"volumes: {data: }\n"
	return map[string]string{
		"deployments/" + name + "/compose.yaml":    fmt.Sprintf(compose, image),
		"deployments/" + name + "/config/app.yaml": "title: Home\n",
	}
}

// TestRisksAreRefusedAfterTheUpgrade also checks that a deployment with risks from before the upgrade keeps its
// containers, and can still be updated.
func TestRisksAreRefusedAfterTheUpgrade(t *testing.T) {
	b := newBenchAt(t, cluster.FormatOldest)
	b.claim(b.commit(b.alice, riskyWiki("wiki", "wiki:1")), nil)
	spec := b.View().Deployments["wiki"].Desired.Services[0].SpecHash
	b.raiseFormat()

	b.claim(b.commit(b.alice, riskyWiki("notes", "wiki:1")), nil)
	notes := b.View().Deployments["notes"]
	if notes.Desired != nil || !notes.Invalid.AddsRisks || strings.Count(notes.Invalid.Reason, "refused: ") != 2 {
		t.Errorf("the new deployment is %+v, with %+v", notes.Desired, notes.Invalid)
	}
	if wiki := b.View().Deployments["wiki"]; wiki.Invalid != nil || wiki.Desired.Services[0].SpecHash != spec {
		t.Errorf("the running deployment has changed: %+v", wiki)
	}

	b.claim(b.commit(b.alice, riskyWiki("wiki", "wiki:2")), nil)
	if got := b.image("wiki"); got != "wiki:2" {
		t.Errorf("the update of the running deployment has the image %s", got)
	}
}
