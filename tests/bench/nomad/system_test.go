package nomad

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"text/template"
	"time"

	"github.com/jaco-sh/jaco/tests/bench/usage"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	image = stage.Image + ":1"
	// changeTimeout limits each wait for an orchestrator.
	changeTimeout = 5 * time.Minute
	// pollInterval is the pause between two rounds of requests while a change is timed. A shorter pause would
	// take CPU from the starting containers.
	pollInterval = 100 * time.Millisecond
	// requestTimeout limits one request to a service.
	requestTimeout = time.Second
)

// workload is a JACO deployment or a Nomad job.
type workload struct {
	Name          string
	Image         string
	CheckInterval time.Duration
	Services      []service
}

type service struct {
	Name     string
	Replicas int
	Message  string // the first line of each response
}

// orchestrator is JACO or Nomad.
type orchestrator interface {
	// prepare does the work that is not timed, and returns a function that submits the workload.
	prepare(workload) (submit func())
	// responses sends enough requests to reach every replica. A failed request yields its error text.
	responses(service) []string
	// awaitSuccess waits until the orchestrator reports that the submitted workload is rolled out.
	awaitSuccess(workload)
	// remove starts to remove the workload.
	remove(workload)
}

// system is an orchestrator and its node.
type system struct {
	orchestrator
	b        *testing.B
	name     string // the suffix of the system's metrics
	rig      *rig.Rig
	binary   string
	timeline *timeline // nil unless a timeline is recorded
}

func (s *system) report(value float64, metric string) { s.b.ReportMetric(value, metric+"-"+s.name) }

// cost is the duration of a change, and the whole node's CPU time during it.
type cost struct{ elapsed, cpu time.Duration }

// timeChange submits the workload, and returns the cost until all replicas of the changed services respond.
func (s *system) timeChange(w workload, changed ...service) cost {
	submit := s.prepare(w)
	s.timeline.mark("push starts")
	cpuBefore := usage.NodeCPUTime(s.b, s.rig)
	start := time.Now()
	submit()
	s.timeline.mark("push returned")
	s.awaitServing(pollInterval, changed...)
	took := cost{elapsed: time.Since(start), cpu: usage.NodeCPUTime(s.b, s.rig) - cpuBefore}
	s.awaitSuccess(w)
	return took
}

// awaitServing waits until all replicas of each service respond with its message, and no other replica responds.
func (s *system) awaitServing(interval time.Duration, services ...service) {
	deadline := time.Now().Add(changeTimeout)
	for _, service := range services {
		for seen := 0; ; stage.Pass(s.b, interval) {
			// A response names its replica.
			distinct := slices.Compact(slices.Sorted(slices.Values(s.responses(service))))
			correct := countPrefix(distinct, service.Message+"\n")
			if correct > seen {
				seen = correct
				s.timeline.mark(fmt.Sprintf("%d replicas of %s respond", correct, service.Name))
			}
			if correct == service.Replicas && correct == len(distinct) {
				break
			}
			if time.Now().After(deadline) {
				s.b.Fatalf("%s does not serve %+v after %s; responses: %q", s.name, service, changeTimeout, distinct)
			}
		}
	}
	s.timeline.mark("all responses are correct")
}

func countPrefix(texts []string, prefix string) int {
	count := 0
	for _, text := range texts {
		if strings.HasPrefix(text, prefix) {
			count++
		}
	}
	return count
}

// awaitContainers waits until the engine has the given number of containers, and all of them run in the node's cgroup.
func (s *system) awaitContainers(want int) {
	engine := s.rig.Node().Engine
	rig.Eventually(s.b, changeTimeout, fmt.Sprintf("%s to have %d containers", s.name, want), func(ctx context.Context) (bool, string) {
		containers, err := engine.Containers(ctx)
		if err != nil || len(containers) != want {
			return false, fmt.Sprint(len(containers), " containers, ", err)
		}
		for _, container := range containers {
			details, err := engine.Inspect(ctx, container.ID)
			if err != nil || !usage.Counted(s.rig, details.State.Pid) {
				return false, fmt.Sprint(container.Names, " has no process in the node's cgroup, ", err)
			}
		}
		return true, ""
	})
}

// warmEngine runs one container, because an engine's first start is slower.
func warmEngine(b *testing.B, engine *rig.Engine) {
	id := rig.Must[string](b)(engine.RunContainer(b.Context(), rig.RunSpec{Name: "warm", Image: image}))
	check(b, engine.Remove(b.Context(), id))
}

// get sends a request from the LAN to a port of the node, on a new connection. It returns the body or the error text.
func get(b *testing.B, r *rig.Rig, host string, port int) string {
	ctx, cancel := context.WithTimeout(b.Context(), requestTimeout)
	defer cancel()
	url := fmt.Sprintf("http://%s:%d/", r.Node().Address, port)
	request := rig.Must[*http.Request](b)(http.NewRequestWithContext(ctx, http.MethodGet, url, nil))
	request.Host = host
	body, err := send(r, request)
	if err != nil {
		return err.Error()
	}
	return string(body)
}

// send sends a request from the LAN, and fails unless the status is 200.
func send(r *rig.Rig, request *http.Request) ([]byte, error) {
	response, err := r.LAN.NetNS.HTTPClient().Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s %s: %s: %.200q", request.Method, request.URL, response.Status, body)
	}
	return body, err
}

// render executes a template in testdata.
func render(b *testing.B, name string, data any) string {
	var text strings.Builder
	check(b, rig.Must[*template.Template](b)(template.ParseFiles(filepath.Join("testdata", name))).Execute(&text, data))
	return text.String()
}

func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
