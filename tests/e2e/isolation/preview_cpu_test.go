package isolation

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// onOneCore replaces CORE in a compose file with the first core that the test may use. Production and the preview then
// compete for that core, and leave the other cores to concurrent suites.
func onOneCore(t *testing.T, compose string) string {
	t.Helper()
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		t.Fatal(err)
	}
	core := 0
	for !allowed.IsSet(core) {
		core++
	}
	return strings.ReplaceAll(compose, "CORE", strconv.Itoa(core))
}

// checkPreviewYieldsCPU saturates the shared core with eight busy loops of the preview. It then adds one busy loop to
// production, which must get most of the CPU time. Each phase lasts for a fixed amount of CPU time.
func checkPreviewYieldsCPU(t *testing.T, node *rig.Node) {
	t.Helper()
	// The ratio is 1 with equal weights. With a preview's weight it is 8 to 33, depending on the versions of cgroups and runc.
	const minRatio = 3

	preview := startBusyLoops(t, node, previewOn(t, node), 8)
	defer preview.stop()
	preview.awaitCPUTime(time.Second)

	production := startBusyLoops(t, node, containerOn(t, node, "sh.jaco.service=store"), 1)
	defer production.stop()
	productionBefore := production.cpuTime()
	previewBefore := preview.cpuTime()
	production.awaitCPUTime(2 * time.Second)
	previewUsed := preview.cpuTime() - previewBefore
	productionUsed := production.cpuTime() - productionBefore

	t.Logf("on %s, production used %s of CPU time, and the preview %s", node.Name, productionUsed, previewUsed)
	if previewUsed == 0 || productionUsed < minRatio*previewUsed {
		t.Errorf("on %s, the preview must keep running, and production must get at least %d times its CPU time", node.Name, minRatio)
	}
}

// busyContainer is a container that runs busy loops.
type busyContainer struct {
	t      *testing.T
	cgroup string // the container's /sys/fs/cgroup
	stop   func() // ends the loops
}

func startBusyLoops(t *testing.T, node *rig.Node, container string, count int) busyContainer {
	t.Helper()
	var details struct{ State struct{ Pid int } }
	if err := node.Engine.Do(t.Context(), http.MethodGet, "/containers/"+container+"/json", nil, &details); err != nil {
		t.Fatal(err)
	}
	run := func(script string) { rig.Must[string](t)(node.Engine.Exec(t.Context(), container, "sh", "-c", script)) }
	run(strings.Repeat("until [ -e /tmp/stop ]; do :; done >/dev/null 2>&1 & ", count))
	return busyContainer{
		t:      t,
		cgroup: fmt.Sprintf("/proc/%d/root/sys/fs/cgroup", details.State.Pid),
		stop:   func() { run(": >/tmp/stop") },
	}
}

// cpuTime returns the container's total CPU time. It reads the cgroup, because Docker's statistics can take a second.
func (b busyContainer) cpuTime() time.Duration {
	b.t.Helper()
	format, unit := "usage_usec %d", time.Microsecond
	data, err := os.ReadFile(b.cgroup + "/cpu.stat")
	if err != nil { // cgroup v1
		format, unit = "%d", time.Nanosecond
		data = rig.Must[[]byte](b.t)(os.ReadFile(b.cgroup + "/cpuacct/cpuacct.usage"))
	}
	var count int64
	rig.Must[int](b.t)(fmt.Sscanf(string(data), format, &count))
	return time.Duration(count) * unit
}

// awaitCPUTime waits until the container has used the given amount of additional CPU time.
func (b busyContainer) awaitCPUTime(amount time.Duration) {
	b.t.Helper()
	before := b.cpuTime()
	rig.Eventually(b.t, settleTime, "the busy loops to use "+amount.String()+" of CPU time", func(context.Context) (bool, string) {
		used := b.cpuTime() - before
		return used >= amount, used.String()
	})
}
