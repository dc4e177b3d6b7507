package main

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
)

// TestEveryReasonHasACode walks the JSON of jaco status and of jaco status plan.
func TestEveryReasonHasACode(t *testing.T) {
	fields := append(fieldsOfType(reflect.TypeFor[status.Status](), ""), fieldsOfType(reflect.TypeFor[dryrun.Plan](), "plan.")...)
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
