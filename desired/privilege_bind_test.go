package desired

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestHostRoots checks which bind mounts a pattern allows, and the directory that confines them.
func TestHostRoots(t *testing.T) {
	const (
		plain      = "services:\n  web:\n    image: web:1\n    volumes: [\"/srv/shop/media:/media\"]\n"
		propagated = "services:\n  web:\n    image: web:1\n    volumes: [{type: bind, source: /srv/shop/media, target: /m, bind: {propagation: rshared}}]\n"
		driver     = "services:\n  web:\n    image: web:1\n    volumes: [\"data:/m\"]\nvolumes: {data: {driver_opts: {type: none, o: bind, device: /srv/shop/media}}}\n"
	)
	for _, test := range []struct {
		text       string
		privileges []string
		taken      bool
		root       string
	}{
		{plain, []string{"bind:/srv/**"}, true, "/srv"},
		{plain, []string{"bind:/srv/**", "bind:/srv/shop/**", "bind:/**"}, true, "/srv/shop"},
		{plain, []string{"bind:/**"}, true, "/"},
		{plain, []string{"bind:/srv/shop/**", "bind:/srv/shop/media"}, true, ""},
		{plain, []string{"bind:/**", "bind:/srv/shop/media"}, true, ""},
		// A container can mount /srv/shop and replace media with a link.
		{plain, []string{"bind:/srv/**", "bind:/srv/shop/media"}, true, "/srv"},
		{plain, []string{"bind:/srv/shop/media/**"}, false, ""},
		{plain, []string{"bind:/srv/sho/**"}, false, ""},
		{plain, []string{"bind:/srv/*"}, false, ""},
		{plain, []string{"bind:/srv"}, false, ""},
		{propagated, []string{"bind:/srv/**"}, false, ""},
		{driver, []string{"bind:/srv/**"}, false, ""},
		{driver, []string{"bind:/srv/shop/media"}, true, ""},
	} {
		d, err := CompileWith(files("compose.yaml", test.text), "shop", "deployments/shop", Options{Privileges: test.privileges})
		if (err == nil) != test.taken {
			t.Errorf("%s with %q: %v", test.text, test.privileges, err)
		}
		if err != nil {
			continue
		}
		var want map[string]string
		if test.root != "" {
			want = map[string]string{"/srv/shop/media": test.root}
		}
		if diff := cmp.Diff(want, d.HostRoots(test.privileges)); diff != "" {
			t.Errorf("%s with %q: %s", test.text, test.privileges, diff)
		}
	}
}

func bindOf(source string) string {
	return service("    volumes: [{type: bind, source: \"" + source + "\", target: /m}]")
}

// TestNestedPatternIsConfined checks that a pattern is not the root if another pattern lets a
// container replace its directory with a link.
func TestNestedPatternIsConfined(t *testing.T) {
	privileges := []string{"bind:/srv/**", "bind:/srv/a/b/**", "bind:/srv/a/b/c/d/**"}
	d, err := CompileWith(files("compose.yaml", bindOf("/srv/a/b/c/d/e")), "shop", "deployments/shop", Options{Privileges: privileges})
	if err != nil {
		t.Fatal(err)
	}
	if root := d.HostRoots(privileges)["/srv/a/b/c/d/e"]; root != "/srv" {
		t.Errorf("root %q, want /srv", root)
	}
}

// TestPatternConfinesEverySpelling checks that a source that only a pattern allows always has a
// root, also in a revision whose roots an earlier release recorded under the display text.
func TestPatternConfinesEverySpelling(t *testing.T) {
	privileges := []string{"bind:/srv/**"}
	for name, test := range map[string]struct {
		source  string
		refused bool
	}{
		"plain":                  {source: `/srv/a/x`},
		"tab":                    {source: `/srv/a/x\ty`},
		"newline":                {source: `/srv/a/x\ny`},
		"C1 control":             {source: `/srv/a/x\u0085y`},
		"over 512 bytes":         {source: "/srv/a" + strings.Repeat("/"+strings.Repeat("d", 100), 6)},
		"redundant separators":   {source: `//srv/./a//x/`},
		"stars in the middle":    {source: `/srv/**/x`},
		"the pattern itself":     {source: `/srv/**`, refused: true},
		"pattern with separator": {source: `/srv/**/`, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			d, err := CompileWith(files("compose.yaml", bindOf(test.source)), "shop", "deployments/shop", Options{Ungated: true})
			if err != nil {
				t.Fatal(err)
			}
			if err := d.Gate(Options{Privileges: privileges}); (err != nil) != test.refused {
				t.Errorf("Gate = %v, want refusal: %v", err, test.refused)
			}
			source := d.Services[0].Container.Mounts[0].Source
			if root := d.HostRoots(privileges)[source]; root != "/srv" {
				t.Errorf("root %q, want /srv", root)
			}

			var recorded map[string]string
			if !test.refused {
				text, _ := json.Marshal(map[string]string{strings.TrimPrefix(sanitize("bind:"+source), "bind:"): "/srv"})
				if err := json.Unmarshal(text, &recorded); err != nil {
					t.Fatal(err)
				}
			}
			granted, roots := d.AssumedGrants(recorded)
			if roots[source] != "/srv" || !slices.Equal(granted, privileges) {
				t.Errorf("earlier release: privileges %q, roots %q", granted, roots)
			}
		})
	}
}

// TestPatternIsNotAnExactPrivilege covers the mounts that need an exact privilege.
func TestPatternIsNotAnExactPrivilege(t *testing.T) {
	for _, lines := range []string{
		`    volumes: [{type: bind, source: "/srv/**", target: /m, bind: {propagation: rslave}}]`,
		"    volumes: [data:/m]\nvolumes: {data: {driver_opts: {type: none, o: bind, device: \"/srv/**\"}}}",
	} {
		_, err := CompileWith(files("compose.yaml", service(lines)), "shop", "deployments/shop", Options{Privileges: []string{"bind:/srv/**"}})
		wantProblem(t, err, "ends in /**")
	}
}

// TestPrivilegesAreComparedExactly checks that the display text of a path does not grant the path.
func TestPrivilegesAreComparedExactly(t *testing.T) {
	_, err := CompileWith(files("compose.yaml", bindOf(`/srv/x\ty`)), "shop", "deployments/shop", Options{Privileges: []string{"bind:/srv/x\uFFFDy"}})
	if err == nil || strings.Contains(err.Error(), "\t") {
		t.Errorf("error %q, want a refusal without control characters", errText(err))
	}
}
