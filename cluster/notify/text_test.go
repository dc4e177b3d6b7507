package notify

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
)

func TestMessagesAgreeWithStatus(t *testing.T) {
	const partial = "compose.yaml: 0 of 1 approvals (bob signed, which counts only in part); waiting for alice"
	monday := time.Date(2026, 3, 2, 0, 0, 0, 0, time.UTC)
	st := &status.Status{
		Sync: status.Sync{Pending: []status.Pending{{
			Deployment: "blog", Have: []string{"bob"}, Need: 1, Eligible: []string{"alice"}, Reason: partial,
		}}},
		Deployments: []status.Deployment{{
			Name: "shop", Health: status.HealthSuspended, Outcome: status.Outcome{State: status.OutcomeDeployed},
		}},
		Backups: []status.Backup{{
			Deployment: "shop", Volume: "data", State: status.BackupUnproved,
			ProvedAt: &monday, SavedAt: new(monday.AddDate(0, 0, 1)),
		}},
	}
	texts := map[string]string{}
	for _, f := range channelFacts(input{status: st}) {
		texts[f.subject] = f.notice.Text
	}
	for subject, want := range map[string]string{
		"pending/blog":     partial,
		"deployment/shop":  "runs no replica",
		"backup/shop/data": "(last verified backup: 2026-03-02T00:00:00Z)",
	} {
		if !strings.Contains(texts[subject], want) {
			t.Errorf("the message about %s is %q, want %q in it", subject, texts[subject], want)
		}
	}
}
