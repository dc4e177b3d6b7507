package show

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

func TestOverviewOmitsCorrectedCommands(t *testing.T) {
	command := func(tag, service string, state status.TagState) status.Action {
		return status.Action{Tag: tag, Action: signing.ActionExec, Service: service, State: state}
	}
	deployments := []status.Deployment{{Actions: []status.Action{ // newest first
		command("newest", "web", status.TagFailed), command("correction", "web", status.TagDone),
		command("typo", "web", status.TagFailed), command("other", "db", status.TagFailed),
	}}}
	for withDone, want := range map[bool]int{false: 2, true: 4} {
		var out strings.Builder
		renderActions(&out, deployments, "", withDone)
		if strings.Count(out.String(), "Tag ") != want || strings.Contains(out.String(), "typo") != withDone {
			t.Errorf("want %d tags, got:%s", want, &out)
		}
	}
}
