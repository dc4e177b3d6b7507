package agent

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

type fakeHostNames struct{ names []HostName }

func (f *fakeHostNames) Load() ([]HostName, error) { return f.names, nil }

func (f *fakeHostNames) Save(names []HostName) error {
	f.names = names
	return nil
}

// startedHostName starts a replica, and returns the host name of its container.
func (w *world) startedHostName(r cluster.Replica) (name string) {
	w.state.assign(r)
	w.advance(10 * time.Second)
	w.engine.manually("inspects", r.ID, func(c *fakeContainer) { name = c.Hostname })
	return name
}

// The first container is from an earlier release, which recorded no host names, and has ended in a power cut.
func TestHostNameSurvivesReboot(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.accept(accepted(rev1, onData("web"), nil))
		w.startedHostName(assignmentOf("web", "a", 1))
		w.kill()
		w.engine.manually("replaces", "a", func(c *fakeContainer) { c.Hostname = "0123456789ab" })
		w.exitWith("a", exitPowerLost)
		store := new(fakeHostNames)
		w.configure = func(d *Deps) { d.HostNames = store }
		w.start()
		w.advance(10 * time.Second)
		w.kill() // while the slot has no container
		w.start()
		if got := w.startedHostName(assignmentOf("web", "b", 1)); got != "0123456789ab" {
			t.Errorf("the host name is %q after the reboot", got)
		}
	})
}

func TestHostNameOfNextContainer(t *testing.T) {
	crash := func(w *world) { w.exitWith("a", 1) }
	for name, tt := range map[string]struct {
		container desired.Container
		end       func(*world)
		want      string
	}{
		"crash":        {end: crash, want: "id-of-a"},
		"stop-first":   {end: func(w *world) { w.state.stop("a") }, want: "id-of-a"},
		"start-first":  {end: func(*world) {}, want: "id-of-b"},
		"declared":     {desired.Container{Hostname: "mq"}, crash, "mq"},
		"host network": {desired.Container{Isolation: desired.Isolation{Network: desired.HostNetwork}}, crash, "id-of-b"},
		"Docker":       {desired.Container{Mounts: []desired.Mount{{Kind: desired.BindMount, Source: "/run/docker.sock"}}}, crash, "id-of-b"},
		"data": {desired.Container{Mounts: []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}}, crash,
			cluster.ReplicaID(testCluster, "shop", "web", 1, 0)},
	} {
		inWorld(t, "", func(w *world) {
			d := shop("1", 1)
			tt.container.Image = "web:1"
			d.Services[0].Container = tt.container
			w.state.accept(accepted(rev1, d, nil))
			w.startedHostName(replica("a", cluster.Assigned))
			tt.end(w)
			w.advance(10 * time.Second)
			if got := w.startedHostName(replica("b", cluster.Assigned)); got != tt.want {
				t.Errorf("%s: the host name is %q, want %q", name, got, tt.want)
			}
		})
	}
}
