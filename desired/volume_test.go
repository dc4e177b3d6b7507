package desired

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// holding returns a deployment with the given volumes. "data<old/data" is a volume named data that
// takes over old/data.
func holding(name string, volumes ...string) *Deployment {
	d := &Deployment{Name: name}
	for i, text := range volumes {
		volume, from, taken := strings.Cut(text, "<")
		v := Volume{Name: volume, From: from}
		if deployment, old, _ := strings.Cut(from, "/"); taken && from != FromNothing {
			v.Engine = defaultVolumeName(deployment, old)
			d.Needs = append(d.Needs, Need{
				Privilege: privilegeVolume + v.Engine, File: "deployments/" + name + "/compose.yaml", Line: 5 + i, From: deployment,
			})
		}
		d.Volumes = append(d.Volumes, v)
	}
	return d
}

// TestVolumeConflicts checks that a volume belongs to only one deployment, and that the problem for
// a wrong x-jaco-from suggests the right value.
func TestVolumeConflicts(t *testing.T) {
	named := holding("b", "data")
	named.Volumes[0].Engine = "pg"
	for _, test := range []struct {
		name               string
		active, next, gone map[string]*Deployment
		want               map[string]string
	}{
		{"the same name in two deployments", setOf(holding("a", "data")), setOf(holding("b", "data")), nil, nil},
		{"a renamed folder", nil, setOf(holding("b", "data<a/data")), setOf(holding("a", "data")), nil},
		{"renamed long ago", nil, setOf(holding("b", "data<a/data")), nil, nil},
		{"a volume renamed in its deployment", setOf(holding("a", "data")), setOf(holding("a", "files<a/data")), nil, nil},
		{
			"the old folder is still there", setOf(holding("a", "data")), setOf(holding("b", "data<a/data")), nil,
			map[string]string{"b": `deployments/b/compose.yaml:5: volumes.data.x-jaco-from: refused: deployment a still has the volume "a/data"; ` +
				`remove that deployment, or the volume from its file, in the same commit`},
		},
		{"both new", nil, setOf(holding("a", "data"), holding("b", "data<a/data")), nil, map[string]string{"b": "deployment a still has"}},
		{"the old folder drops it in the same commit", setOf(holding("a", "data")), setOf(holding("a"), holding("b", "data<a/data")), nil, nil},
		{
			"another has taken it over", setOf(holding("c", "data<a/data")), setOf(holding("b", "data<a/data")), nil,
			map[string]string{"b": `refused: deployment c has already taken over the volume "a/data" (deployments/c/compose.yaml:5), and only one deployment can own a volume`},
		},
		{"two at once", nil, setOf(holding("c", "data<a/data"), holding("b", "data<a/data")), nil, map[string]string{"c": "deployment b has already taken over"}},
		{
			"the old folder comes back", setOf(holding("b", "data<a/data")), setOf(holding("a", "data")), nil,
			map[string]string{"a": `deployments/a: volumes.data: refused: deployment b has taken over this volume (deployments/b/compose.yaml:5); ` +
				`rename the volume here, or remove x-jaco-from from that deployment first`},
		},
		{"it has it already", setOf(holding("b", "data<a/data")), setOf(holding("b", "data<a/data", "more")), nil, nil},
		{"renamed twice, by the first name", nil, setOf(holding("c", "data<a/data")), setOf(holding("b", "data<a/data")), nil},
		{
			"renamed twice, by the second name", nil, setOf(holding("c", "data<b/data")), setOf(holding("b", "data<a/data")),
			map[string]string{"c": "deployments/c/compose.yaml:5: volumes.data.x-jaco-from: refused: deployment b keeps the data of its volume \"data\" in jaco_a_data; write `x-jaco-from: a/data`"},
		},
		{
			"of a volume with a name", nil, setOf(holding("c", "data<b/data")), setOf(named),
			map[string]string{"c": "write `name: pg`"},
		},
		{"a stranger under the old name", setOf(holding("c", "data<b/data"), holding("b", "data<a/data")), setOf(holding("c", "data<b/data", "more")), nil, nil},
		{"begins empty", setOf(holding("a", "data")), setOf(holding("b", "data<none")), nil, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := Conflicts(test.active, test.next, Terms{Gone: test.gone})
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

// TestVolumeConflictsProperty checks that two running deployments never share a volume, and that
// only new revisions are refused.
func TestVolumeConflictsProperty(t *testing.T) {
	names := []string{"p", "q", "r"}
	volumes := []string{"x", "y", "x<p/x", "x<q/x", "y<r/y", "y<p/x", "x<none"}
	rapid.Check(t, func(t *rapid.T) {
		draw := func(label string) map[string]*Deployment {
			set := map[string]*Deployment{}
			for _, name := range names {
				if !rapid.Bool().Draw(t, label+name) {
					continue
				}
				some := rapid.SliceOfNDistinct(rapid.SampledFrom(volumes), 0, 2, func(v string) string { return v[:1] }).Draw(t, label+name+" has")
				if d := holding(name, some...); len(engines(d)) == len(d.Volumes) { // Compile refuses duplicates
					set[name] = d
				}
			}
			return set
		}
		first, second := draw("active "), draw("next ")
		active := runningAfter(nil, first, Conflicts(nil, first, Terms{}))
		refused := Conflicts(active, second, Terms{})
		holders := map[string]string{}
		for name, d := range runningAfter(active, second, refused) {
			for engine := range engines(d) {
				if other := holders[engine]; other != "" {
					t.Fatalf("%s and %s both have %s", name, other, engine)
				}
				holders[engine] = name
			}
		}
		for name := range refused {
			if second[name] == nil {
				t.Fatalf("%s is refused and is not new", name)
			}
		}
	})
}

func engines(d *Deployment) map[string]bool {
	set := map[string]bool{}
	for _, v := range d.Volumes {
		set[d.EngineVolume(v.Name)] = true
	}
	return set
}

// TestVolumeFrom checks that VolumeFrom is the inverse of defaultVolumeName.
func TestVolumeFrom(t *testing.T) {
	for engine, want := range map[string]string{
		"jaco_shop_data": "shop/data", "jaco_shop_my_data": "shop/my_data", "jaco_a-b_c.d": "a-b/c.d",
		"shop_data": "", "jaco_shop": "", "jaco_Shop_data": "", "jaco_all_data": "", "jaco_shop_": "", "": "",
	} {
		if got := VolumeFrom(engine); got != want {
			t.Errorf("%s: %q, want %q", engine, got, want)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		from := rapid.StringMatching(`[a-z0-9][a-z0-9-]{0,8}/[a-zA-Z0-9][a-zA-Z0-9._-]{0,8}`).Draw(t, "from")
		deployment, volume, _ := strings.Cut(from, "/")
		if want := defaultVolumeName(deployment, volume); CheckName(deployment) == nil && VolumeFrom(want) != from {
			t.Fatalf("%s is written as %q", want, VolumeFrom(want))
		}
	})
}

// TestTakeOverGate checks that taking over another deployment's volume needs a privilege or the
// consent of Options.TakeOver, and that the need names the volume that is mounted.
func TestTakeOverGate(t *testing.T) {
	const text = "services: {db: {image: \"db:1\", volumes: [\"data:/data\"]}}\nvolumes: {data: {x-jaco-from: old/data}}\n"
	compile := func(o Options) (*Deployment, error) {
		return CompileWith(files("compose.yaml", text), "shop", "deployments/shop", o)
	}
	_, err := compile(Options{Privileges: []string{"volume:jaco_shop_data", "volume:jaco_old"}})
	wantProblem(t, err, "deployments/shop/compose.yaml:2: volumes.data.x-jaco-from: refused: this deployment takes over the volume \"old/data\"", `"volume:jaco_old_data"`)
	var asked []Need
	_, err = compile(Options{TakeOver: func(n Need) string { asked = append(asked, n); return "ask bob" }})
	wantProblem(t, err, ", but ask bob; or a root signer can grant it")
	want := []Need{{
		Privilege: "volume:jaco_old_data", File: "deployments/shop/compose.yaml", Line: 2, Field: "volumes.data.x-jaco-from",
		Why: `this deployment takes over the volume "old/data"`, From: "old", Written: WrittenTakeOver{Source: "old/data"},
	}}
	if diff := cmp.Diff(want, asked); diff != "" {
		t.Errorf("asked for (-want +got):\n%s", diff)
	}
	for name, o := range map[string]Options{
		"by the privilege": {Privileges: []string{"volume:jaco_old_data"}}, "by who judges it": {TakeOver: func(Need) string { return "" }}, "ungated": {Ungated: true},
	} {
		if d, err := compile(o); err != nil || d.EngineVolume("data") != "jaco_old_data" || d.Volumes[0].External || d.Volumes[0].From != "old/data" {
			t.Errorf("%s: %+v, %v", name, d, err)
		}
	}
}

// TestVolumeHash checks that the spec hash changes with the engine volume, but not with the
// volume's other extensions.
func TestVolumeHash(t *testing.T) {
	hash := func(options string) string {
		d, err := CompileWith(files("compose.yaml", fmt.Sprintf(
			"services: {db: {image: \"db:1\", volumes: [\"data:/data\"]}}\nvolumes: {data: {%s}}\n", options)), "shop", "deployments/shop", Options{Ungated: true})
		if err != nil {
			t.Fatal(err)
		}
		return d.Services[0].SpecHash
	}
	plain := hash("")
	for _, same := range []string{"x-jaco-from: none", "x-jaco-shared: true", "x-jaco-home: node-1"} {
		if hash(same) != plain {
			t.Errorf("%s replaces replicas", same)
		}
	}
	if old := hash("x-jaco-from: old/data"); old == plain || old == hash("x-jaco-from: older/data") {
		t.Error("a different engine volume does not change the spec hash")
	}
}
