package desired

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// routed returns a deployment with routes such as "a.example.com/api" or "5432/tcp". A "!" prefix
// turns a route's TLS off.
func routed(name string, keys ...string) *Deployment {
	d := &Deployment{Name: name}
	for i, key := range keys {
		r := Route{File: "deployments/" + name + "/jaco.yaml", Line: 3 + i, Service: "web", Port: 80}
		key, plain := strings.CutPrefix(key, "!")
		if port, isPort := strings.CutSuffix(key, "/tcp"); isPort {
			_, _ = fmt.Sscan(port, &r.Listen)
		} else {
			domain, path, _ := strings.Cut(key, "/")
			r.Domain, r.Path, r.TLS.Mode = domain, "/"+path, TLSAuto
			if plain = !plain; !plain {
				r.TLS.Mode = TLSOff
			}
		}
		d.Routes = append(d.Routes, r)
	}
	return d
}

func setOf(ds ...*Deployment) map[string]*Deployment {
	m := map[string]*Deployment{}
	for _, d := range ds {
		m[d.Name] = d
	}
	return m
}

func TestRouteConflicts(t *testing.T) {
	const root = "shop.example.com"
	share := map[string][]string{"b": {"devices", "domain:shop.example.com"}}
	for _, test := range []struct {
		name         string
		active, next map[string]*Deployment
		rank         map[string]int
		allow        map[string][]string
		want         map[string]string // part of the problem, by refused deployment
	}{
		{"alone", setOf(), setOf(routed("a", root, "5432/tcp")), nil, nil, nil},
		{
			"the same domain and path", setOf(routed("b", root)), setOf(routed("a", root)), nil, nil,
			map[string]string{"a": `deployments/a/jaco.yaml:3: routes: refused: the route of "shop.example.com/" belongs to deployment b (deployments/b/jaco.yaml:3); ` +
				`choose another route, or remove it from that deployment first`},
		},
		{
			"the same port", setOf(routed("b", "1/tcp", "5432/tcp")), setOf(routed("a", "5432/tcp")), nil, nil,
			map[string]string{"a": `deployments/a/jaco.yaml:3: routes: refused: the route of "5432/tcp" belongs to deployment b (deployments/b/jaco.yaml:4); ` +
				`choose another route, or remove it from that deployment first`},
		},
		{"the owner keeps it", setOf(routed("a", root)), setOf(routed("a", root, root+"/api")), nil, nil, nil},
		{"of two new revisions the first by name wins", setOf(), setOf(routed("a", root), routed("b", root)), nil, nil, map[string]string{"b": "belongs to deployment a"}},
		{"of two new revisions the first by rank wins", setOf(), setOf(routed("a", root), routed("b", root)), map[string]int{"a": 1}, nil, map[string]string{"a": "belongs to deployment b"}},
		{"handed over in one commit", setOf(routed("b", root)), setOf(routed("a", root), routed("b", "other.example.com")), nil, nil, nil},
		{
			"a refused deployment keeps its resources", setOf(routed("b", root), routed("c", "x.example.com")), setOf(routed("a", root), routed("b", "x.example.com")), nil, nil,
			map[string]string{"a": "belongs to deployment b", "b": "belongs to deployment c"},
		},
		{"a wildcard and a name of it", setOf(routed("b", "*.example.com")), setOf(routed("a", root)), nil, nil, nil},
		{
			"the same wildcard", setOf(routed("b", "!*.example.com")), setOf(routed("a", "!*.example.com")), nil, nil,
			map[string]string{"a": `the route of "*.example.com/" belongs to deployment b`},
		},
		{
			"another path of a domain", setOf(routed("b", root)), setOf(routed("a", root+"/api")), nil, map[string][]string{"a": {"devices"}},
			map[string]string{"a": `deployments/a/jaco.yaml:3: routes: refused: the domain "shop.example.com" belongs to deployment b (deployments/b/jaco.yaml:3), ` +
				`and sharing it needs the privilege domain:shop.example.com; a root signer can grant it with this ` +
				"`allow` entry in trust.yaml, in place of any existing entry for the deployment: - {deployment: a, privileges: [\"domain:shop.example.com\", devices]}"},
		},
		{"the owner has the privilege", setOf(routed("b", root)), setOf(routed("a", root+"/api")), nil, share, nil},
		{"the newcomer has the privilege", setOf(routed("a", root)), setOf(routed("b", root+"/api")), nil, share, nil},
		{"shared, and the holder again", setOf(routed("a", root), routed("b", root+"/api")), setOf(routed("a", root, root+"/new")), nil, share, nil},
		{"shared, but the same path", setOf(routed("a", root)), setOf(routed("b", root)), nil, share, map[string]string{"b": "the route of"}},
		{"another domain's privilege", setOf(routed("a", root)), setOf(routed("b", root+"/api")), nil, map[string][]string{"b": {"domain:example.com"}}, map[string]string{"b": "the domain"}},
		{
			"shared with another certificate", setOf(routed("a", root)), setOf(routed("b", "!"+root+"/api")), nil, share,
			map[string]string{"b": `the domain "shop.example.com" has tls: auto in deployment a (deployments/a/jaco.yaml:3), and a domain has only one certificate; use the same tls setting`},
		},
		{"two new ones, one of them in two paths", setOf(), setOf(routed("a", root+"/a"), routed("b", root+"/b")), nil, nil, map[string]string{"b": "the domain"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := Conflicts(test.active, test.next, Terms{Rank: test.rank, Privileges: func(d string) []string { return test.allow[d] }})
			if len(got) != len(test.want) {
				t.Errorf("refused %v, want %v", got, test.want)
			}
			for name, want := range test.want {
				if len(got[name]) != 1 || !strings.Contains(got[name].Error(), want) {
					t.Errorf("%s: %v, want %q", name, got[name], want)
				}
			}
		})
	}
}

// TestManyRouteConflicts checks that the number of reported problems is bounded.
func TestManyRouteConflicts(t *testing.T) {
	var keys []string
	for i := range 2000 {
		keys = append(keys, fmt.Sprintf("d%d.example.com", i))
	}
	got := Conflicts(setOf(routed("a", keys...)), setOf(routed("b", keys...)), Terms{})
	if n := len(got["b"]); n != maxProblems+1 || !strings.Contains(got["b"].Error(), "and 1900 more problems") {
		t.Errorf("%d problems", n)
	}
}

// TestConflictsProperty checks that two running deployments never share a route, that only new
// revisions are refused, and that the result is deterministic.
func TestConflictsProperty(t *testing.T) {
	keys := []string{"a.example.com", "a.example.com/x", "b.example.com", "*.example.com", "1/tcp", "2/tcp"}
	names := []string{"p", "q", "r", "s"}
	rapid.Check(t, func(t *rapid.T) {
		draw := func(label string) map[string]*Deployment {
			set := map[string]*Deployment{}
			for _, name := range names {
				if rapid.Bool().Draw(t, label+name) {
					set[name] = routed(name, rapid.SliceOfNDistinct(rapid.SampledFrom(keys), 0, 4, rapid.ID[string]).Draw(t, label+name+" routes")...)
				}
			}
			return set
		}
		first, second := draw("active "), draw("next ")
		terms := Terms{Rank: map[string]int{}, Privileges: func(string) []string { return []string{"domain:a.example.com"} }}
		for _, name := range names {
			terms.Rank[name] = rapid.IntRange(0, 2).Draw(t, "rank "+name)
		}
		active := runningAfter(map[string]*Deployment{}, first, Conflicts(nil, first, terms))
		refused := Conflicts(active, second, terms)
		for name := range refused {
			if second[name] == nil {
				t.Fatalf("%s is refused and is not new", name)
			}
		}
		holders := map[string]string{}
		for name, d := range runningAfter(active, second, refused) {
			for i := range d.Routes {
				key := d.Routes[i].Key()
				if other := holders[key]; other != "" {
					t.Fatalf("%s and %s both have %s", name, other, key)
				}
				holders[key] = name
			}
		}
		again := Conflicts(active, second, terms)
		if fmt.Sprint(again) != fmt.Sprint(refused) {
			t.Fatalf("a second call returned a different result: %v, %v", again, refused)
		}
	})
}

// runningAfter returns the revisions that run once the accepted revisions in next have replaced
// those in active.
func runningAfter(active, next map[string]*Deployment, refused map[string]Problems) map[string]*Deployment {
	out := map[string]*Deployment{}
	maps.Copy(out, active)
	for name, d := range next {
		if refused[name] == nil {
			out[name] = d
		}
	}
	return out
}
