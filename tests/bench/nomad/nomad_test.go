package nomad

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

type nomadConfig struct {
	NoLogs bool // disable log collection
}

// nomadNode is a Nomad agent that is both server and client.
type nomadNode struct {
	b        *testing.B
	rig      *rig.Rig
	agent    *rig.Proc
	config   nomadConfig
	jobIndex uint64 // the raft index of the last submitted job
}

func startNomad(b *testing.B, name string, config nomadConfig) *system {
	if len(nomadCgroups(b)) == 0 {
		b.Cleanup(func() { removeCgroups(b, nomadCgroups(b)) })
	}
	r := rig.Start(b, rig.Config{})
	node := r.Node()
	rig.Must[string](b)(node.Engine.Build(b.Context(), rig.WebImage(image, "1", rig.Must[string](b)(rig.Bin("web")))))
	warmEngine(b, node.Engine)

	// Each node has a copy of the binary, because shared pages would lower its measured memory.
	binary := filepath.Join(node.Dir, "nomad")
	rig.Must[string](b)(node.Run(b.Context(), "cp", Binary, binary))
	configFile := filepath.Join(node.Dir, "agent.hcl")
	check(b, os.WriteFile(configFile, []byte(render(b, "agent.hcl", node)), 0o600))
	agent := rig.Must[*rig.Proc](b)(node.Start(b.Context(), rig.ProcConfig{
		Name: "nomad",
		Path: binary,
		Args: []string{"agent", "-config", configFile},
		Env: []string{
			"PATH=/usr/sbin:/usr/bin",
			"HOME=" + node.Dir,
			"TMPDIR=" + node.Dir,
			"DOCKER_HOST=" + node.Engine.Host(),
			"CHECKPOINT_DISABLE=1",
		},
	}))
	n := &nomadNode{b: b, rig: r, agent: agent, config: config}
	rig.Eventually(b, changeTimeout, "Nomad to be ready", n.ready, agent)
	return &system{orchestrator: n, b: b, name: name, rig: r, binary: binary}
}

// nomadCgroups lists the cgroups that a Nomad client creates outside the rig and never removes.
func nomadCgroups(b *testing.B) []string {
	glob := func(pattern string) []string { return rig.Must[[]string](b)(filepath.Glob(pattern)) }
	return slices.Concat(glob("/sys/fs/cgroup/*/nomad"), glob("/sys/fs/cgroup/nomad.slice"))
}

// removeCgroups removes empty cgroups, children first.
func removeCgroups(b *testing.B, roots []string) {
	for _, root := range roots {
		var groups []string
		filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				groups = append(groups, path)
			}
			return nil
		})
		for _, group := range slices.Backward(groups) {
			check(b, os.Remove(group))
		}
	}
}

// call sends a request to Nomad's API, and decodes the response into out.
func (n *nomadNode) call(ctx context.Context, method, path, body string, out any) error {
	url := fmt.Sprintf("http://%s:4646/v1/%s", n.rig.Node().Address, path)
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	response, err := send(n.rig, request)
	if err != nil {
		return err
	}
	return json.Unmarshal(response, out)
}

func (n *nomadNode) ready(ctx context.Context) (bool, string) {
	if !n.agent.Running() {
		n.b.Fatal("Nomad exited\n", n.agent.Tail(30))
	}
	var nodes []struct {
		Status  string
		Drivers map[string]struct{ Healthy bool }
	}
	if err := n.call(ctx, http.MethodGet, "nodes", "", &nodes); err != nil {
		return false, err.Error()
	}
	return len(nodes) == 1 && nodes[0].Status == "ready" && nodes[0].Drivers["docker"].Healthy, fmt.Sprint(nodes)
}

func (n *nomadNode) prepare(w workload) func() {
	job := render(n.b, "job.json.tmpl", struct {
		workload
		nomadConfig
	}{w, n.config})
	return func() {
		var result struct{ JobModifyIndex uint64 }
		check(n.b, n.call(n.b.Context(), http.MethodPost, "jobs", job, &result))
		n.jobIndex = result.JobModifyIndex
	}
}

func (n *nomadNode) responses(s service) []string {
	var replicas []struct{ Port int }
	if err := n.call(n.b.Context(), http.MethodGet, "service/"+s.Name, "", &replicas); err != nil {
		return []string{err.Error()}
	}
	var all []string
	for _, replica := range replicas {
		all = append(all, get(n.b, n.rig, s.Name, replica.Port))
	}
	return all
}

func (n *nomadNode) awaitSuccess(w workload) {
	rig.Eventually(n.b, changeTimeout, "Nomad's deployment to succeed", func(ctx context.Context) (bool, string) {
		var deployment struct {
			Status             string
			JobSpecModifyIndex uint64
		}
		err := n.call(ctx, http.MethodGet, "job/"+w.Name+"/deployment", "", &deployment)
		return deployment.JobSpecModifyIndex >= n.jobIndex && deployment.Status == "successful", fmt.Sprint(deployment, err)
	}, n.agent)
}

func (n *nomadNode) remove(w workload) {
	check(n.b, n.call(n.b.Context(), http.MethodDelete, "job/"+w.Name+"?purge=true", "", &struct{}{}))
}
