package notify

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func newHeartbeatRig(t *testing.T) *rig {
	return newRig(t, channels(desired.Channel{Name: "alive", Type: desired.HeartbeatChannel, URLSecret: "ops-url"}))
}

func TestHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHeartbeatRig(t)
		index := r.state.Read().Index()
		stop := r.lead()
		after(10 * time.Minute)
		calls := r.took()
		if len(calls) != 11 || r.state.Read().Index() != index {
			t.Fatalf("ten minutes caused %d requests and %d log entries", len(calls), r.state.Read().Index()-index)
		}
		if c := calls[0]; c.method != http.MethodGet || c.url != r.secrets["ops-url"] || c.body != "" {
			t.Errorf("request = %+v", c)
		}
		stop()
		after(10 * time.Minute)
		if calls := r.took(); len(calls) > 0 {
			t.Errorf("without a leader, %d requests were sent", len(calls))
		}

		defer r.lead()()
		r.set(func(_ *status.Status, view *verified.View) { view.Cluster.Notifications = nil })
		after(10 * time.Minute)
		if calls := r.took(); len(calls) != 1 {
			t.Errorf("the channel was removed after its first request, and got %d", len(calls))
		}
	})
}

func TestFailedHeartbeatIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHeartbeatRig(t)
		r.answer = func(c recorded) *http.Response { return respond(http.StatusNotFound, "no check "+c.url) }
		index := r.state.Read().Index()
		stop := r.lead()
		after(45 * time.Second)
		calls := r.took()
		stop()
		if len(calls) != 6 || r.state.Read().Index() != index {
			t.Errorf("the failures caused %d requests and %d log entries", len(calls), r.state.Read().Index()-index)
		}
		if log := r.logged.String(); strings.Count(log, "cannot send a heartbeat") != 1 || strings.Contains(log, "S3CRET") {
			t.Errorf("the log is:\n%s", log)
		}
	})
}
