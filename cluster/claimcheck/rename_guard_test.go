package claimcheck

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// fleetOf builds units and deployments from descriptions of the form "name:content volume…".
// A volume may be followed by "=" and its Docker name, or by "<" and its x-jaco-from.
func fleetOf(texts ...string) (map[string]signing.Unit, map[string]*desired.Deployment) {
	units, ds := map[string]signing.Unit{"cluster": {Tree: signing.Hash{99}}}, map[string]*desired.Deployment{}
	for _, text := range texts {
		words := strings.Fields(text)
		name, content, _ := strings.Cut(words[0], ":")
		u := signing.Unit{Tree: signing.Hash{content[0]}}
		switch content[1:] {
		case "?": // waiting for approval, and never accepted
			u = signing.Unit{Since: signing.Hash{1}, Waits: signing.Hash{content[0]}}
		case "-": // its removal is waiting for approval
			u.Since = signing.Hash{1}
		}
		units[name] = u
		if content[1:] == "?" {
			continue
		}
		ds[name] = &desired.Deployment{Name: name}
		for _, v := range words[1:] {
			v, engine, _ := strings.Cut(v, "=")
			v, from, takesOver := strings.Cut(v, "<")
			if takesOver {
				engine = "jaco_" + strings.ReplaceAll(from, "/", "_")
			}
			ds[name].Volumes = append(ds[name].Volumes, desired.Volume{Name: v, Engine: engine, From: from})
		}
	}
	return units, ds
}

// TestRenaming checks which changes count as a renamed deployment folder.
func TestRenaming(t *testing.T) {
	for _, c := range []struct {
		name          string
		before, after []string
		want          string
	}{
		{"nothing", []string{"a:1 data"}, []string{"a:1 data"}, ""},
		{"renamed", []string{"a:1 data more"}, []string{"b:2 data"}, "b data a"},
		{"another name", []string{"a:1 data"}, []string{"b:2 more"}, "b more a"},
		{"merged", []string{"a:1 data", "b:2 data"}, []string{"b:3 data more"}, "b more a"},
		{"a copy", []string{"a:1 data"}, []string{"a:1 data", "b:1 data"}, ""},
		{"gone", []string{"a:1 data", "b:2 data"}, []string{"b:3 data"}, ""},
		{"the same content decides", []string{"a:1 data", "c:3 data"}, []string{"b:1 data", "d:3 data"}, "b data a; d data c"},
		{"and leaves the rest", []string{"a:1 data", "c:3 data"}, []string{"b:1 data", "d:4 data"}, "b data a; d data c"},
		{"one of two", []string{"a:1 data", "c:3 data"}, []string{"b:5 data"}, "b data a; b data c"},
		{"the old one's removal waits", []string{"a:1 data"}, []string{"a:1- data", "b:1 data"}, "b data a"},
		{"the new one waits", []string{"a:1 data more"}, []string{"b:1?"}, "b data a; b more a"},
		{"a reverted rename", []string{"b:1 data=jaco_a_data", "c:3 data"}, []string{"a:2 data"}, ""},
		{"another one takes it over", []string{"a:1 data"}, []string{"b:2 data<a/data", "c:3 data"}, ""},
		{"it names a volume itself", []string{"a:1 data"}, []string{"b:2 data=pg"}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var r Renaming
			var olds, news map[string]*desired.Deployment
			r.Before, olds = fleetOf(c.before...)
			r.After, news = fleetOf(c.after...)
			r.Old, r.New = func(name string) *desired.Deployment { return olds[name] }, func(name string) *desired.Deployment { return news[name] }
			left := r.Left(nil)
			var got []string
			for _, l := range left {
				got = append(got, l.Deployment+" "+l.Volume+" "+l.From)
				if !r.Keeps(nil, l.From, strings.TrimPrefix(l.DockerName, "jaco_"+l.From+"_")) {
					t.Errorf("%+v is not kept", l)
				}
			}
			if strings.Join(got, "; ") != c.want {
				t.Errorf("left %q, want %q", got, c.want)
			}
			still := r // a further claim that changes nothing must keep the list
			still.Before, still.Old = r.After, r.New
			if diff := cmp.Diff(left, still.Left(left)); diff != "" {
				t.Errorf("a claim later (-was +is):\n%s", diff)
			}
		})
	}
}

// TestManyLeftVolumes checks that the list stays within maxLeftVolumes when many folders are
// renamed at once.
func TestManyLeftVolumes(t *testing.T) {
	var before, after []string
	for i := range 60 {
		before, after = append(before, fmt.Sprintf("a%d:1 data", i)), append(after, fmt.Sprintf("b%d:2 data", i))
	}
	var r Renaming
	var olds, news map[string]*desired.Deployment
	r.Before, olds = fleetOf(before...)
	r.After, news = fleetOf(after...)
	r.Old, r.New = func(name string) *desired.Deployment { return olds[name] }, func(name string) *desired.Deployment { return news[name] }
	if n := len(r.Left(nil)); n != maxLeftVolumes {
		t.Errorf("%d", n)
	}
}

func TestRenamingWithEnvironments(t *testing.T) {
	for _, c := range []struct {
		before, after []string
		want          []string
	}{
		{[]string{"old:1 data", "old--staging:2 data"}, []string{"new:3 data", "new--staging:4 data"}, []string{"new old", "new--staging old--staging"}},
		{[]string{"old--staging:1 data"}, []string{"new:1 data"}, nil},
		{[]string{"a--staging:1 data", "b--staging:1 data"}, []string{"a--qa:2 data", "b--qa:2 data"}, []string{"a--qa a--staging", "b--qa b--staging"}},
		{[]string{"old:1 data", "old--staging:2 data"}, []string{"new:3 data", "new--qa:4 data"}, []string{"new old", "new--qa old--staging"}},
	} {
		r := Renaming{Environments: []string{"prod", "staging", "qa"}}
		var old, next map[string]*desired.Deployment
		r.Before, old = fleetOf(c.before...)
		r.After, next = fleetOf(c.after...)
		r.Old, r.New = func(name string) *desired.Deployment { return old[name] }, func(name string) *desired.Deployment { return next[name] }
		var got []string
		for _, l := range r.Left(nil) {
			got = append(got, l.Deployment+" "+l.From)
		}
		if strings.Join(got, "; ") != strings.Join(c.want, "; ") {
			t.Errorf("%q to %q: got %q, want %q", c.before, c.after, got, c.want)
		}
	}
}

func TestHeldRenameKeepsPrunedVolume(t *testing.T) {
	mounting := func(v desired.Volume, path string) func(string) *desired.Deployment {
		db := desired.Service{Name: "db"}
		db.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: v.Name, Target: path}}
		return func(name string) *desired.Deployment {
			return &desired.Deployment{Name: name, Services: []desired.Service{db}, Volumes: []desired.Volume{v}}
		}
	}
	for name, test := range map[string]struct {
		from, path string
		keeps      bool
	}{
		"renamed":         {"", "/data", true},
		"starts empty":    {desired.FromNothing, "/data", false},
		"at another path": {"", "/cache", false},
	} {
		r := Renaming{
			Old: mounting(desired.Volume{Name: "data", Prune: true}, "/data"),
			New: mounting(desired.Volume{Name: "files", From: test.from}, test.path),
		}
		if got := r.Keeps(nil, "shop", "data"); got != test.keeps {
			t.Errorf("%s: Keeps returns %t", name, got)
		}
	}
}
