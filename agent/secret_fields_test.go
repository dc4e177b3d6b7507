package agent

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// withSecretFields uses the variable PASSWORD of the fixture in a command, a healthcheck and a label.
func withSecretFields(t *testing.T) func(*desired.Container) {
	t.Helper()
	file, password := encrypted(t, "good/dotenv/db.sops.env"), desired.SecretText{{Variable: "PASSWORD"}}
	return func(c *desired.Container) {
		c.Command, c.Labels = []string{"run", "${PASSWORD}"}, map[string]string{"key": "${PASSWORD}"}
		c.Healthcheck = &desired.Healthcheck{Test: []string{"CMD-SHELL", "${PASSWORD}"}}
		c.SecretSources = []desired.SecretEnvironment{{File: file, Names: []string{"PASSWORD"}}}
		c.SecretFields = desired.SecretFields{
			Command:     desired.SecretCommand{Line: append(desired.SecretText{{Text: "run "}}, password...)},
			Healthcheck: desired.SecretCommand{Words: []desired.SecretText{{{Text: "CMD-SHELL"}}, password}},
			Labels:      map[string]desired.SecretText{"key": password},
		}
	}
}

func TestSecretFieldsReachTheContainer(t *testing.T) {
	inSecretWorld(t, withSecretFields(t), func(w *world) {
		w.state.assign(assigned("a")...)
		w.advance(time.Second)
		spec := w.engine.created[engine.ContainerName(assigned("a")[0])]
		c := spec.Container
		const want = `["run" "correct" "horse" "battery" "staple"] ["CMD-SHELL" "correct horse battery staple"] "correct horse battery staple"`
		if got := fmt.Sprintf("%q %q %q", c.Command, c.Healthcheck.Test, c.Labels["key"]); got != want || len(c.Environment) > 0 {
			t.Errorf("got %s and the environment %v, want %s", got, c.Environment, want)
		}
		accepted := w.state.View().Deployments["shop"].Desired.Service("web").Container
		if text := fmt.Sprint(accepted, *accepted.Healthcheck); strings.Contains(text, "horse") {
			t.Errorf("the accepted state holds the value: %s", text)
		}
		lines := healthLines(&engine.Container{Labels: spec.Labels, HealthOutput: "sh: correct horse: not found"})
		if len(lines) != 1 || strings.Contains(lines[0].Text, "horse") {
			t.Errorf("the healthcheck's output is %v", lines)
		}
	})
}

func TestRequestedCommandReplacesSecretCommand(t *testing.T) {
	d := shop("1", 1)
	withSecretFields(t)(&d.Services[0].Container)
	spec := engine.ContainerSpec{Container: verified.ExecSpec(d, &d.Services[0]).Container}
	var a action
	a.command = &command{Command: signing.Command{Args: []string{"migrate"}}}
	a.applyCommand(&spec, nil)
	c := &spec.Container
	if err := c.ResolveSecretFields(map[string]string{"PASSWORD": "x"}); err != nil || fmt.Sprint(c.Command, c.Labels, c.Healthcheck.Test) != "[migrate] map[] []" {
		t.Errorf("container %+v, error %v", c, err)
	}
}
