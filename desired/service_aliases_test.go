package desired

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// aliases returns the aliases of each service, keyed by "service@network".
func aliases(d *Deployment) map[string]string {
	out := map[string]string{}
	for i := range d.Services {
		for _, at := range d.Services[i].Container.Networks {
			if len(at.Aliases) > 0 {
				out[d.Services[i].Name+"@"+at.Network] = strings.Join(at.Aliases, " ")
			}
		}
	}
	return out
}

// noted reports whether any note of the deployment contains text.
func noted(d *Deployment, text string) bool {
	return slices.ContainsFunc(d.Ignored, func(n Note) bool { return strings.Contains(n.Field+": "+n.Message, text) })
}

// TestAliases checks that container_name and links add aliases, unless an alias would be invalid or
// ambiguous.
func TestAliases(t *testing.T) {
	for _, test := range []struct {
		name, text string
		want       map[string]string
		note       string // "" for none
	}{
		{"container_name", "services: {redis: {image: r, container_name: my-redis, networks: [a, b]}}\nnetworks: {a: {}, b: {}}\n",
			map[string]string{"redis@a": "my-redis", "redis@b": "my-redis"}, ""},
		{"its own name", "services: {redis: {image: r, container_name: Redis}}\n", map[string]string{}, ""},
		{"that of another service", "services: {redis: {image: r, container_name: db}, db: {image: d}}\n", map[string]string{},
			"services.redis.container_name: ignored: \"db\" is the name of another service"},
		{"no name at all", "services: {redis: {image: r, container_name: a..b}}\n", map[string]string{}, "ignored: \"a..b\" is not a valid DNS name"},
		{"what compose refuses", "services: {redis: {image: r, container_name: x, tty: [1], links: 5}}\n", map[string]string{}, "services.redis.container_name: ignored: not a valid value: \"x\""},
		{"a variable that must be set", "services: {redis: {image: r, container_name: '${X:?}'}}\n", map[string]string{}, "ignored: required variable X"},
		{"a link", "services: {app: {image: a, links: ['redis:cache', redis, 'redis:redis']}, redis: {image: r}}\n", map[string]string{"redis@default": "cache"}, ""},
		{"a link in shared networks", "services: {app: {image: a, links: ['redis:cache'], networks: [a]}, redis: {image: r, networks: [a, b]}}\nnetworks: {a: {}, b: {}}\n",
			map[string]string{"redis@a": "cache"}, ""},
		{"one alias for two", "services: {app: {image: a, links: ['redis:cache', 'db:cache']}, redis: {image: r}, db: {image: d}}\n",
			map[string]string{"redis@default": "cache"}, "services.app.links[1]: ignored: \"cache\" is already an alias of service \"redis\""},
		{"a link to a missing service", "services: {app: {image: a, links: ['gone:cache']}}\n", map[string]string{}, "ignored: there is no service \"gone\""},
		{"a link that hides a service", "services: {app: {image: a, links: ['redis:db']}, redis: {image: r}, db: {image: d}}\n", map[string]string{}, "is the name of another service"},
		{"on the node's network", "services: {app: {image: a, container_name: xy, network_mode: none}}\n", map[string]string{}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			d, err := compose(test.text)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(test.want, aliases(d)); diff != "" {
				t.Errorf("aliases (-want +got):\n%s", diff)
			}
			if test.note == "" && len(d.Ignored) > 0 || test.note != "" && !noted(d, test.note) {
				t.Errorf("notes %v, want %q", d.Ignored, test.note)
			}
		})
	}
}

// TestHostnames checks that a hostname is kept unless it is a name of another service.
func TestHostnames(t *testing.T) {
	const rest = "}, db: {image: d, container_name: store, networks: [a]}, far: {image: f, networks: [b]}}\nnetworks: {a: {}, b: {}}\n"
	for hostname, kept := range map[string]bool{
		"app": true, "me": true, "app.example.com": true, "far": true, // "far" is on another network
		"db": false, "DB": false, "db.example.com": false, "store": false, "db.shop": false,
	} {
		d, err := compose("services: {app: {image: a, networks: [a], hostname: " + hostname + rest)
		if err != nil {
			t.Fatal(err)
		}
		if got := d.Service("app").Container.Hostname; got == hostname != kept || noted(d, "services.app.hostname: ignored") == kept {
			t.Errorf("%s became %q, notes %v", hostname, got, d.Ignored)
		}
	}
}

// TestFormerlyIgnoredFieldsKeepHash checks that fields which earlier versions ignored do not change
// the spec hash, so that an upgrade replaces no replica.
func TestFormerlyIgnoredFieldsKeepHash(t *testing.T) {
	hash := func(lines string) (web, db string) {
		d, err := compose("services: {web: {image: w" + lines + "}, db: {image: d}}\n")
		if err != nil {
			t.Fatal(err)
		}
		return d.Service("web").SpecHash, d.Service("db").SpecHash
	}
	plain, other := hash("")
	for _, lines := range []string{", tty: true", ", stdin_open: true", ", container_name: xy", ", links: ['db:store']", ", hostname: ''", ", logging: {}"} {
		if web, db := hash(lines); web != plain || db != other {
			t.Errorf("%q: web changed: %t, db changed: %t", lines, web != plain, db != other)
		}
	}
}
