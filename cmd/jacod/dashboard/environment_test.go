package dashboard

import (
	"net/http"
	"strings"
	"testing"
)

func TestPagesShowEnvironments(t *testing.T) {
	s := example(t)
	s.status.Cluster.Environments = []string{"prod", "staging"}
	for i := range s.status.Deployments {
		d := &s.status.Deployments[i]
		d.Folder, d.Environment = d.Name, "prod"
	}
	handler := serve(t, s)
	for path, want := range map[string]string{
		"/":                 "<dt>Environments</dt><dd>prod, staging</dd>",
		"/?q=shop@prod":     `<a href="/deployments/shop">shop@prod</a>`,
		"/deployments/shop": "<dt>Environment</dt><dd>prod</dd>",
	} {
		if !strings.Contains(get(handler, http.MethodGet, path).Body.String(), want) {
			t.Errorf("%s does not contain %q", path, want)
		}
	}
}
