package dashboard

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
)

func TestPendingCardNamesIgnoredTags(t *testing.T) {
	s := example(t)
	name := s.status.Sync.Pending[0].Deployment
	s.status.Sync.IgnoredTags = []status.IgnoredTag{{Tag: "approve/all/1", Deployment: name, Signer: "bob", Reason: "it moves files"}}
	handler := serve(t, s)
	for _, page := range []string{"/", "/deployments/" + name} {
		wantInPage(t, pageAt(handler, page), "Ignored: tag approve/all/1 by bob does not count: it moves files")
	}
}
