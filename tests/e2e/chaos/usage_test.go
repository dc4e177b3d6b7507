package chaos

import (
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// usage holds the resources that one process uses.
type usage struct {
	node, program string
	pid           int
	memory        float64 // resident, in MiB
	goroutines    string  // "-" for the edge, which has no such metric
	descriptors   int
}

var (
	residentLine  = regexp.MustCompile(`(?m)^VmRSS:\s+(\d+) kB$`)
	goroutineLine = regexp.MustCompile(`(?m)^go_goroutines (\d+)$`)
)

// measureUsage measures jacod and the edge on every node.
func (c *cluster) measureUsage() (all []usage) {
	for _, m := range c.Members() {
		all = append(all,
			c.measureProcess(usage{node: m.Name(), program: "jacod", pid: m.Proc().PID, goroutines: c.countGoroutines(m)}),
			c.measureProcess(usage{node: m.Name(), program: "edge", pid: rig.Must[int](c.t)(m.EdgePID()), goroutines: "-"}))
	}
	return all
}

// measureProcess adds the memory and the descriptors of the process u.pid.
func (c *cluster) measureProcess(u usage) usage {
	found := residentLine.FindSubmatch(rig.Must[[]byte](c.t)(os.ReadFile(fmt.Sprintf("/proc/%d/status", u.pid))))
	if found == nil {
		c.t.Fatalf("%s on %s has exited", u.program, u.node)
	}
	u.memory = rig.Must[float64](c.t)(strconv.ParseFloat(string(found[1]), 64)) / 1024
	u.descriptors = len(rig.Must[[]os.DirEntry](c.t)(os.ReadDir(fmt.Sprintf("/proc/%d/fd", u.pid))))
	return u
}

func (c *cluster) countGoroutines(m stage.Member) (count string) {
	c.Check(c.await(actionTimeout, "the metrics of "+m.Name(), func(context.Context) error {
		response, err := m.Node.NetNS.HTTPClient().Get("http://127.0.0.1:7080/metrics")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		found := goroutineLine.FindSubmatch(text)
		if found == nil {
			return fmt.Errorf("no go_goroutines in the response: %s, %v", response.Status, err)
		}
		count = string(found[1])
		return nil
	}))
	return count
}

// reportUsage logs two measurements. The test fails if a process on the survivor was restarted between them.
func (c *cluster) reportUsage(start, end []usage) {
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "node\tprocess\tMiB\tgoroutines\tdescriptors\trestarted")
	for i, from := range start {
		to := end[i]
		fmt.Fprintf(table, "%s\t%s\t%.0f -> %.0f\t%s -> %s\t%d -> %d\t%t\n",
			to.node, to.program, from.memory, to.memory, from.goroutines, to.goroutines, from.descriptors, to.descriptors, from.pid != to.pid)
		if to.node == survivorName && from.pid != to.pid {
			c.t.Errorf("%s on %s was restarted, although no fault restarts it", to.program, to.node)
		}
	}
	table.Flush()
	c.t.Logf("resources at the start and at the end:\n%s", &b)
}
