package dashboard

import (
	"slices"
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

func TestFleetGroupsEnvironments(t *testing.T) {
	page := newFleetPage([]status.Deployment{
		{Name: "blog", Sync: status.AxisSynced, Health: status.HealthHealthy},
		{Name: "blog--pr1", Folder: "blog", Sync: status.AxisInvalid, Health: status.HealthDegraded, Preview: &status.Preview{PullRequest: "7"}},
		{Name: "shop", Sync: status.AxisSynced, Health: status.HealthHealthy},
		{Name: "shop--pr1", Folder: "shop", Sync: status.AxisOutOfSync, Health: status.HealthSuspended, Preview: &status.Preview{}},
		{Name: "shop--staging", Folder: "shop", Sync: status.AxisSynced, Health: status.HealthDegraded},
	}, nil, nil, nil)
	var names []string
	for _, row := range page.Rows {
		names = append(names, row.Name)
	}
	if want := []string{"shop", "shop--staging", "blog", "blog--pr1"}; !slices.Equal(names, want) {
		t.Errorf("the rows are %v, want %v", names, want)
	}
	if inProgress := page.Filters[2].Count; page.Rows[0].FreePreviews != 1 || inProgress != 0 {
		t.Errorf("shop has %d free previews, and %d deployments are in progress", page.Rows[0].FreePreviews, inProgress)
	}
}
