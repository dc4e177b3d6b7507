package desired

import (
	"strings"
	"testing"
)

func TestDashboardReaders(t *testing.T) {
	const file = `dashboard: {domain: status.example.com, login: oidc}
oidc:
  issuer: https://id.example.com
  client_id: jaco
  client_secret: oidc-secret
  dashboard_users: {groups: [ops]}
  dashboard_readers:
    - {groups: [shop], deployments: ["shop*"], logs: true}
    - {emails: [qa@example.com], deployments: ["*@staging"]}
`
	c, err := ParseCluster([]byte(file))
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ email, group, want string }{
		{"qa@example.com", "ops", "all deployments"}, {"", "shop", "shop*"}, {"qa@example.com", "", "*@staging, without logs"},
		{"qa@example.com", "shop", "shop*, *@staging, without logs"}, {"eve@example.com", "other", ""},
	} {
		scope, admitted := c.DashboardAccess.ScopeOf(test.email, []string{test.group})
		if admitted != (test.want != "") || admitted && scope.String() != test.want || admitted != c.Ingress.Dashboard.Users.Admits(test.email, []string{test.group}) {
			t.Errorf("%+v: admitted %t with %s", test, admitted, scope)
		}
	}
	for _, patterns := range []string{`[]`, `["shop/[a"]`, `[""]`} {
		if _, err := ParseCluster([]byte(strings.Replace(file, `["shop*"]`, patterns, 1))); err == nil {
			t.Errorf("the deployments %s are accepted", patterns)
		}
	}
}

func TestScopeCovers(t *testing.T) {
	scope := ReadScope{Deployments: []string{"shop", "team-*@staging"}}
	for name, want := range map[string]bool{"shop@prod": true, "shop": true, "shop2": false, "team-a@staging": true, "team-a@prod": false, "team-a": false, "": false} {
		if folder, environment, _ := strings.Cut(name, "@"); scope.Covers(folder, environment) != want {
			t.Errorf("Covers(%q) = %t", name, !want)
		}
	}
}

func TestHideSecrets(t *testing.T) {
	for _, test := range [][3]string{
		{"environment.DB_PASSWORD", "hunter2", "(hidden)"},
		{"environment.URL", "postgres://app:hunter2@db/app", "postgres://app:(hidden)@db/app"},
		{"command", "serve --token hunter2 --port 80", "serve --token (hidden) --port 80"},
		{"environment.DB", "app:hunter2@tcp(db)/app", "app:(hidden)@tcp(db)/app"},
		{"environment.LEVEL", "debug", "debug"},
	} {
		if got := HideSecrets(test[0], test[1]); got != test[2] {
			t.Errorf("%s: got %q, want %q", test[0], got, test[2])
		}
	}
}
