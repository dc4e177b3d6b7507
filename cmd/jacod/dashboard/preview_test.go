package dashboard

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
)

func TestPagesShowPreview(t *testing.T) {
	s := example(t)
	d := &s.status.Deployments[0]
	d.Preview = &status.Preview{PullRequest: "123", URL: "https://pr2.example.net"}
	handler := serve(t, s)
	wantParts(t, tableRow(t, handler, "/", "deployment-"+d.Name), "pull request 123")
	wantParts(t, pageAt(handler, "/deployments/"+d.Name), `pull request 123 at <a href="https://pr2.example.net"`)
}
