package verified

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

func onlyStatus(s cluster.DeploymentStatus) func(string) (cluster.DeploymentStatus, bool) {
	return func(string) (cluster.DeploymentStatus, bool) { return s, true }
}

func noReplicas(string) []cluster.Replica { return nil }

// allowRoutes parses a list such as "a.x/, a.x/admin office login, tcp home db" into routes to a port of web or db.
func allowRoutes(text string, port uint16) (routes []desired.Route) {
	ranges := map[string]string{
		"office": "192.0.2.0/24", "desk": "192.0.2.0/28", "home": "198.51.100.0/24", "nobody": "0.0.0.0/32",
	}
	logins := map[string]*desired.RouteAuth{
		"login":   {Basic: "users"},
		"ops":     {OIDC: &desired.OIDCRule{Groups: []string{"ops"}}},
		"ops+dev": {OIDC: &desired.OIDCRule{Groups: []string{"dev", "ops"}}},
		"sso":     {Forward: &desired.ForwardAuth{Service: "sso"}},
		"staff":   {Forward: &desired.ForwardAuth{Deployment: "id", Service: "sso", Path: "/auth?group=staff"}},
		"admins":  {Forward: &desired.ForwardAuth{Deployment: "id", Service: "sso", Path: "/auth?group=admins"}},
		"v2":      {Forward: &desired.ForwardAuth{Deployment: "id", Service: "sso", Path: "/v2/auth"}},
		"both":    {Basic: "users", OIDC: &desired.OIDCRule{Groups: []string{"ops"}}},
		"cors":    {Basic: "users", CORS: &desired.CORSRule{Origins: []string{"*"}}},
	}
	for item := range strings.SplitSeq(text, ", ") {
		words := strings.Fields(item)
		r := desired.Route{Service: "web", Port: port}
		if domain, path, isHTTP := strings.Cut(words[0], "/"); isHTTP {
			r.Domain, r.Path = domain, "/"+path
		} else {
			r.Listen = map[string]uint16{"tcp": 5432, "tcp2": 5433}[words[0]]
		}
		for _, word := range words[1:] {
			switch {
			case logins[word] != nil:
				r.Auth = logins[word]
			case word == "db":
				r.Service = word
			default:
				r.Allow = append(r.Allow, netip.MustParsePrefix(ranges[word]))
			}
		}
		routes = append(routes, r)
	}
	return routes
}

func TestRollbackKeepsRoutesRestricted(t *testing.T) {
	for name, test := range map[string]struct {
		before, after, want string
		change              func(*Accepted, *cluster.DeploymentStatus)
	}{
		"added":          {before: "a.x/, b.x/", after: "a.x/ office, b.x/", want: "a.x/ office, b.x/"},
		"narrowed":       {before: "a.x/ office", after: "a.x/ desk", want: "a.x/ desk"},
		"replaced":       {before: "a.x/ office", after: "a.x/ home", want: "a.x/ home"},
		"widened":        {before: "a.x/ desk", after: "a.x/ office home", want: "a.x/ desk"},
		"removed":        {before: "a.x/ office", after: "a.x/, b.x/ home", want: "a.x/ office"},
		"TCP":            {before: "tcp, a.x/", after: "tcp office, a.x/", want: "tcp office, a.x/"},
		"with a login":   {before: "a.x/", after: "a.x/ office login", want: "a.x/ office login"},
		"new path":       {before: "a.x/ login", after: "a.x/, a.x/admin office", want: "a.x/ login, a.x/admin office login"},
		"open exception": {before: "a.x/", after: "a.x/ office, a.x/hook", want: "a.x/ office, a.x/hook"},
		"merged path":    {before: "a.x/, a.x/api", after: "a.x/ office", want: "a.x/ office, a.x/api office"},
		"merged domain":  {before: "a.x/", after: "*.x/, *.x/admin office", want: "a.x/, a.x/admin office"},
		"below a wildcard": {
			before: "*.x/, *.x/admin login", after: "*.x/, a.x/ office",
			want: "*.x/, *.x/admin login, a.x/ office, a.x/admin office login",
		},
		"other method":         {before: "a.x/ login", after: "a.x/ ops", want: "a.x/ both"},
		"new auth service":     {before: "a.x/ login", after: "a.x/ sso", want: "a.x/ login"},
		"other query":          {before: "a.x/ staff", after: "a.x/ admins", want: "a.x/ admins"},
		"other auth path":      {before: "a.x/ staff", after: "a.x/ v2", want: "a.x/ staff"},
		"overlapping":          {before: "a.x/ office", after: "a.x/ desk home", want: "a.x/ desk"},
		"moved domain":         {before: "a.x/", after: "b.x/, b.x/admin office", want: "a.x/, a.x/admin office"},
		"dropped domain":       {before: "a.x/, b.x/", after: "a.x/ office", want: "a.x/ office, b.x/ office"},
		"deleted public route": {before: "a.x/, b.x/ login", after: "b.x/ login", want: "a.x/, b.x/ login"},
		"held": {
			before: "a.x/", after: "a.x/ office", want: "a.x/ office",
			change: func(a *Accepted, s *cluster.DeploymentStatus) { s.Hold.Revision = a.Revision },
		},
		"requested": {
			before: "a.x/", after: "a.x/ office", want: "a.x/ office",
			change: func(_ *Accepted, s *cluster.DeploymentStatus) { s.OnRequest = true },
		},
	} {
		v, status := heldShop(
			func(d *desired.Deployment) { d.Routes = allowRoutes(test.before, 80) },
			func(d *desired.Deployment) { d.Routes = allowRoutes(test.after, 81) })
		status.Kept = nil
		newest := v.Deployments["shop"]
		if test.change != nil {
			test.change(newest, &status)
		}
		prefixes := cmp.Comparer(slices.Equal[[]netip.Prefix])
		got := v.InForce([]cluster.DeploymentStatus{status}).withRoutesOf(v, onlyStatus(status), noReplicas).Deployments["shop"].Desired.Routes
		if diff := cmp.Diff(allowRoutes(test.want, 80), got, prefixes); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		if !cmp.Equal(allowRoutes(test.before, 80), newest.Previous.Desired.Routes, prefixes) {
			t.Errorf("%s: the earlier revision was modified", name)
		}
	}
}

// routesWhileReplicasRun returns the routes of the last of several revisions, while web has a replica of each given spec.
// Each revision is a spec and routes. None has converged.
func routesWhileReplicasRun(revisions [][2]string, specs ...string) []desired.Route {
	var newest *Accepted
	for i, revision := range revisions {
		newest = shopRevision(byte(i+1), newest, func(d *desired.Deployment) { d.Routes = allowRoutes(revision[1], 80) })
		newest.Desired.Service("web").SpecHash = revision[0]
	}
	var replicas []cluster.Replica
	for _, spec := range specs {
		replicas = append(replicas, cluster.Replica{Service: "web", SpecHash: spec, Phase: cluster.Healthy})
	}
	v := &View{Deployments: map[string]*Accepted{"shop": newest}}
	status := cluster.DeploymentStatus{Name: "shop", Converged: signing.Hash{99}}
	replicasOf := func(string) []cluster.Replica { return replicas }
	got := v.InForce([]cluster.DeploymentStatus{status}).withRoutesOf(v, onlyStatus(status), replicasOf)
	return got.Deployments["shop"].Desired.Routes
}

func wantRoutes(t *testing.T, name string, got []desired.Route, want string) {
	t.Helper()
	if diff := cmp.Diff(allowRoutes(want, 80), got, cmp.Comparer(slices.Equal[[]netip.Prefix])); diff != "" {
		t.Errorf("%s (-want +got):\n%s", name, diff)
	}
}

func TestRolloutKeepsRoutesRestricted(t *testing.T) {
	for name, test := range map[string]struct{ before, after, want string }{
		"login removed":     {"a.x/ login", "a.x/", "a.x/ login"},
		"login added":       {"a.x/", "a.x/ login", "a.x/ login"},
		"login for a list":  {"a.x/ login", "a.x/ office", "a.x/ office login"},
		"other method":      {"a.x/ login", "a.x/ ops", "a.x/ both"},
		"origin added":      {"a.x/ login", "a.x/ cors", "a.x/ login"},
		"sso replaced":      {"a.x/ sso", "a.x/ ops", "a.x/ ops"},
		"group added":       {"a.x/ ops", "a.x/ ops+dev", "a.x/ ops"},
		"group removed":     {"a.x/ ops+dev", "a.x/ ops", "a.x/ ops"},
		"list widened":      {"a.x/ desk", "a.x/ office home", "a.x/ desk"},
		"list replaced":     {"a.x/ office", "a.x/ home", "a.x/ nobody"},
		"TCP":               {"tcp office", "tcp", "tcp office"},
		"other TCP port":    {"tcp office", "tcp2", "tcp2 office"},
		"path removed":      {"a.x/, a.x/admin login", "a.x/", "a.x/, a.x/admin login"},
		"path moved":        {"a.x/admin login", "a.x/manage", "a.x/manage login"},
		"exception added":   {"a.x/ login", "a.x/ login, a.x/api", "a.x/ login, a.x/api login"},
		"domain moved":      {"a.x/, a.x/admin login", "b.x/", "b.x/, b.x/admin login"},
		"domain added":      {"a.x/ login", "a.x/ login, b.x/", "a.x/ login, b.x/ login"},
		"service moved":     {"a.x/ db, b.x/ login", "a.x/", "a.x/ login"},
		"unrelated service": {"a.x/ login", "a.x/ login, b.x/ db", "a.x/ login, b.x/ db"},
		"nothing changed":   {"a.x/, b.x/ office, *.x/ ops", "a.x/, b.x/ office, *.x/ ops", "a.x/, b.x/ office, *.x/ ops"},
	} {
		revisions := [][2]string{{"v1", test.before}, {"v2", test.after}}
		wantRoutes(t, name, routesWhileReplicasRun(revisions, "v1", "v2"), test.want)
		wantRoutes(t, name+", after the rollout", routesWhileReplicasRun(revisions, "v2"), test.after)
		revisions[1][0] = "v1"
		wantRoutes(t, name+", with the same spec", routesWhileReplicasRun(revisions, "v1"), test.after)
	}
}

func TestRestrictionsOfSeveralRevisions(t *testing.T) {
	three := [][2]string{{"v1", "a.x/ login"}, {"v2", "a.x/ office"}, {"v3", "a.x/"}}
	wantRoutes(t, "all serve", routesWhileReplicasRun(three, "v1", "v2", "v3"), "a.x/ office login")
	wantRoutes(t, "the second never ran", routesWhileReplicasRun(three, "v1", "v3"), "a.x/ login")

	reverted := [][2]string{{"v1", "a.x/ office"}, {"v2", "a.x/ home"}, {"v1", "a.x/ office"}}
	wantRoutes(t, "a wrong list is reverted", routesWhileReplicasRun(reverted, "v1"), "a.x/ office")
	fixed := [][2]string{{"v1", "a.x/ office"}, {"v2", "a.x/ home"}, {"v2", "a.x/ office"}}
	wantRoutes(t, "a wrong list is fixed", routesWhileReplicasRun(fixed, "v1", "v2"), "a.x/ office")
}
