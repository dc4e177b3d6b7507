package dryrun_test

import (
	"slices"
	"strings"
	"testing"
)

// TestPlanOfARenamedFolder checks that a dry run correctly predicts what happens to the volumes of
// a renamed deployment.
func TestPlanOfARenamedFolder(t *testing.T) {
	f := newFleet(t)
	const text = "services: {db: {image: \"db:1\", volumes: [\"data:/d\"]}}\nvolumes: {data: {x-jaco-prune: true}}\n"
	f.write("deployments/keep/compose.yaml", text)
	f.write("deployments/a/compose.yaml", text)
	f.check("initial commit", "", f.plan())
	move := func(from, to, options string) {
		f.remove("deployments/" + from)
		f.write("deployments/"+to+"/compose.yaml", strings.Replace(text, "x-jaco-prune: true", options, 1))
	}
	for _, c := range []struct {
		name    string
		change  func()
		refused string
		volumes []string // engine name and action
		warning string
	}{
		{"renamed with its data", func() { move("a", "b", "x-jaco-prune: true, x-jaco-from: a/data") }, "", []string{"jaco_a_data use"}, ""},
		{"renamed again, with the wrong x-jaco-from", func() { move("b", "c", "x-jaco-from: b/data") }, "invalid", []string{"jaco_a_data keep"}, ""},
		{"with the right x-jaco-from", func() { move("c", "c", "x-jaco-prune: true, x-jaco-from: a/data") }, "", []string{"jaco_a_data use"}, ""},
		{"renamed without x-jaco-from", func() { move("c", "d", "") }, "", []string{"jaco_a_data keep"}, "d would wait"},
		{"x-jaco-from added", func() { move("d", "d", "x-jaco-prune: true, x-jaco-from: a/data") }, "", []string{"jaco_a_data use"}, ""},
		{"the volume's name claimed by the old folder", func() { f.write("deployments/a/compose.yaml", text) }, "invalid", nil, ""},
		{"that claim reverted", func() { f.remove("deployments/a") }, "", nil, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			f.t = t
			c.change()
			p := f.plan()
			var volumes []string
			for _, v := range p.Volumes {
				volumes = append(volumes, v.Engine+" "+string(v.Action))
			}
			slices.Sort(volumes)
			if !slices.Equal(volumes, c.volumes) {
				t.Errorf("volumes %q, want %q", volumes, c.volumes)
			}
			warned := slices.ContainsFunc(p.Warnings, func(w string) bool { return strings.Contains(w, "would start empty") })
			if warned != (c.warning != "") || c.warning != "" && !strings.HasPrefix(strings.Join(p.Warnings, "\n"), c.warning) {
				t.Errorf("warnings %q, want %q", p.Warnings, c.warning)
			}
			f.check(c.name, c.refused, p)
			old := f.verifier.View().Deployments["c"]
			if keepsRunning := old != nil && old.Removed; keepsRunning != warned {
				t.Errorf("the old folder keeps running: %t, warned: %t", keepsRunning, warned)
			}
		})
	}
}
