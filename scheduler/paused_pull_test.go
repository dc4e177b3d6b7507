package scheduler

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

// TestRetryWaitsForNewPull retries a rollout that paused for a missing image. The node's report is from before the tag.
func TestRetryWaitsForNewPull(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", svc("web", "v1", 1, stopFirst, pauses))
	m.run()
	m.commit("", svc("web", "v2", 1, stopFirst, pauses))
	m.reportImages("web:v2")
	m.run()
	m.pushTag(signing.ActionRetry, "")
	m.rounds(10)
	m.wantAction(status.TagPending, "checked their images")
	m.images["n1"].Retry = m.index // the image is still missing
	m.run()
	m.wantAction(status.TagFailed, "paused again")

	m.pushTag(signing.ActionRetry, "")
	m.rounds(10)
	m.reportImages()
	m.run()
	m.wantRunning("v2-web:1")
}
