package dashboard

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

func TestCommandsNeedLogin(t *testing.T) {
	const command = "vacuumdb --all"
	for _, kind := range []cluster.CommandKind{cluster.KindRequestExec, cluster.KindApproveExec} {
		s := busyShop(t)
		s.records = []cluster.AuditRecord{{Number: 7, Type: string(kind), Deployment: "shop", Service: "db", Message: "alice: " + command}}
		s.proof.Record = s.records[0]
		for i := range s.status.Deployments {
			if actions := s.status.Deployments[i].Actions; len(actions) > 0 {
				actions[0].Approve = "git tag -s -m '" + command + "'"
			}
		}
		handler := serve(t, s)
		key := logInLocally(t, handler)
		for _, path := range paths {
			if strings.Contains(pageAt(handler, path), command) {
				t.Errorf("%s: %s shows the command without a login", kind, path)
			}
			want := slices.Contains([]string{"/", shopPage, "/audit", "/audit/7"}, path)
			if got := strings.Contains(sendWithSession(handler, http.MethodGet, path, key).Body.String(), command); got != want {
				t.Errorf("%s: %s shows the command after a login: %t, want %t", kind, path, got, want)
			}
		}
	}
}
