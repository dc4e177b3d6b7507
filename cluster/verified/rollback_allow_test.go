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

// allowRoutes parses a list such as "a.x/, a.x/admin office login, tcp home" into routes to a port of web.
func allowRoutes(text string, port uint16) (routes []desired.Route) {
	ranges := map[string]string{"office": "192.0.2.0/24", "desk": "192.0.2.0/28", "home": "198.51.100.0/24"}
	for item := range strings.SplitSeq(text, ", ") {
		words := strings.Fields(item)
		r := desired.Route{Service: "web", Port: port}
		if domain, path, isHTTP := strings.Cut(words[0], "/"); isHTTP {
			r.Domain, r.Path = domain, "/"+path
		} else {
			r.Listen = 5432
		}
		for _, word := range words[1:] {
			if word == "login" {
				r.Auth = &desired.RouteAuth{Basic: "users"}
			} else {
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
		"held": {
			before: "a.x/", after: "a.x/ office", want: "a.x/ office",
			change: func(a *Accepted, s *cluster.DeploymentStatus) { s.Hold.Revision = a.Revision },
		},
		"requested": {
			before: "a.x/", after: "a.x/ office", want: "a.x/",
			change: func(_ *Accepted, s *cluster.DeploymentStatus) { s.OnRequest = true },
		},
		"earlier rules": {
			before: "a.x/", after: "a.x/ office", want: "a.x/",
			change: func(a *Accepted, _ *cluster.DeploymentStatus) { a.Rules = signing.RulesRelease6 },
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
		got := v.InForce([]cluster.DeploymentStatus{status}).withRoutesOf(v, onlyStatus(status)).Deployments["shop"].Desired.Routes
		if diff := cmp.Diff(allowRoutes(test.want, 80), got, prefixes); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		if !cmp.Equal(allowRoutes(test.before, 80), newest.Previous.Desired.Routes, prefixes) {
			t.Errorf("%s: the earlier revision was modified", name)
		}
	}
}
