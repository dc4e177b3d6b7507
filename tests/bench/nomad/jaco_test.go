package nomad

import (
	"fmt"
	"testing"

	"github.com/jaco-sh/jaco/tests/bench/observer"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

type jacoConfig struct {
	DockerChecks bool   // use healthcheck instead of x-jaco-healthcheck
	TimelinePath string // empty to record no timeline
}

// jacoNode is a JACO cluster of one node, with the embedded repository.
type jacoNode struct {
	*stage.Stage
	b      *testing.B
	config jacoConfig
}

func startJACO(b *testing.B, name string, config jacoConfig) *system {
	log := map[string]string{"format": "text", "level": "info"}
	if config.TimelinePath != "" {
		log["level"] = "debug"
	}
	node := stage.New(b, stage.Config{Settings: map[string]any{"log": log}})
	warmEngine(b, node.Node.Engine)
	node.Quiet(changeTimeout)
	return &system{
		orchestrator: &jacoNode{Stage: node, b: b, config: config},
		b:            b,
		name:         name,
		rig:          node.Rig,
		binary:       rig.Must[string](b)(rig.Bin("jacod")),
		timeline:     recordTimeline(b, node.Daemon, config.TimelinePath),
	}
}

func (j *jacoNode) prepare(w workload) func() {
	compose := render(j.b, "compose.yaml.tmpl", struct {
		workload
		jacoConfig
	}{w, j.config})
	routes := "routes:\n"
	for _, s := range w.Services {
		routes += fmt.Sprintf("  - {domain: %s, service: %s, port: 8080, tls: \"off\"}\n", observer.Domain(s.Name), s.Name)
	}
	j.Commit(map[string]string{stage.Path(w.Name): compose, "deployments/" + w.Name + "/jaco.yaml": routes})
	return j.Push
}

func (j *jacoNode) responses(s service) []string {
	var all []string
	for range s.Replicas + 1 { // the ingress uses round robin, and an update adds one replica
		all = append(all, get(j.b, j.Rig, observer.Domain(s.Name), 80))
	}
	return all
}

func (j *jacoNode) awaitSuccess(workload) { j.Converge() }

func (j *jacoNode) remove(w workload) {
	j.Check(j.Repo.Remove("deployments/" + w.Name))
	// Removing the last deployment needs an Allow-Prune trailer from a root signer.
	options := rig.CommitOptions{Message: "remove the deployment\n\nAllow-Prune: 1", Key: j.Alice}
	rig.Must[string](j.b)(j.Repo.CommitFiles(j.b.Context(), nil, options))
	j.Push()
}
