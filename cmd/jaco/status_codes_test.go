package main

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/scheduler/preview"
)

// TestEveryReasonHasACode walks the JSON of jaco status and of jaco status plan.
func TestEveryReasonHasACode(t *testing.T) {
	fields := append(fieldsOfType(reflect.TypeFor[status.Status](), ""), fieldsOfType(reflect.TypeFor[preview.Plan](), "plan.")...)
	fields = append(fields, fieldsOfType(reflect.TypeFor[review.Outcome](), "plan.approvals[].")...)
	// These objects were released with a code under another name.
	codeNames := map[string]string{
		"backups[].warnings[].": "kind", "plan.refused[].": "reason", "plan.approvals[].": "state", "plan.approvals[].ignored_tags[].": "reason",
	}
	for _, field := range fields {
		object := field[:strings.LastIndex(field, ".")+1]
		var want string
		switch name := field[len(object):]; {
		case name == "warnings[]" && !slices.Contains(fields, field+".message"):
			want = "warning_details[].code"
		case name != "reason" && name != "message" && name != "problem":
			continue
		case codeNames[object] != "":
			want = codeNames[object]
		default:
			want = "code"
		}
		if !slices.Contains(fields, object+want) {
			t.Errorf("%s has no code: add %s", field, object+want)
		}
	}
}

func TestCutoverObstacleIgnoresWording(t *testing.T) {
	preparing := func(code status.Code, reason string) status.Service {
		return status.Service{Desired: 1, Replicas: []status.Replica{{Phase: "Preparing", Code: code, Reason: reason}}}
	}
	for name, c := range map[string]struct {
		service status.Service
		blocks  bool
	}{
		"cutover":               {preparing(status.CodeCutover, "reworded"), false},
		"shared network":        {preparing(status.CodeSharedNetwork, "reworded"), false},
		"misleading text":       {preparing(status.CodePullFailed, "waiting for the cutover"), true},
		"dependency":            {status.Service{Desired: 1, Code: status.CodeDependency, Reason: "reworded"}, false},
		"older node":            {status.Service{Desired: 1, Reason: "waiting for dependency db to start"}, false},
		"no node can take them": {status.Service{Desired: 1, Code: status.CodeNoNode, Reason: "waiting for service"}, true},
	} {
		if obstacle := cutoverObstacle(&status.Deployment{Services: []status.Service{c.service}}); (obstacle != "") != c.blocks {
			t.Errorf("%s: got the obstacle %q", name, obstacle)
		}
	}
}
