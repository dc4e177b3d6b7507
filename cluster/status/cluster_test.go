package status

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

func TestEventsDoNotRepeatForEachEnvironment(t *testing.T) {
	c := Cluster{Environments: []string{"prod", "staging"}}
	const reason = "deployments/shop/compose.yaml: 1 of 2 approvals; waiting for bob"
	for message, want := range map[string]string{
		reason + "; " + reason: reason,
		"all services of shop@prod run 1; all services of shop@staging run 1": "all services of shop@prod, shop@staging run 1",
		"shop@prod runs 1; shop@staging runs 2":                               "shop@prod runs 1; shop@staging runs 2",
	} {
		record := cluster.AuditRecord{Type: string(cluster.EventConverged), Deployment: "shop,shop--staging", Message: message}
		if got := c.DisplayRecord(record).Message; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
