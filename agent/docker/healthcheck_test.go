package docker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

func TestCheckCommand(t *testing.T) {
	shell := []string{"/bin/ash", "-eo", "pipefail", "-c"}
	for _, c := range []struct {
		test, shell, want []string
	}{
		{nil, nil, nil},
		{[]string{"NONE"}, nil, nil},
		{[]string{"CMD"}, nil, nil},
		{[]string{"NONE", "true"}, nil, nil},
		{[]string{"CMD", "/web", "-probe", "x"}, shell, []string{"/web", "-probe", "x"}},
		{[]string{"CMD-SHELL", "test -e /ok"}, nil, []string{"/bin/sh", "-c", "test -e /ok"}},
		{[]string{"CMD-SHELL", "test -e /ok"}, shell, append(slices.Clone(shell), "test -e /ok")},
	} {
		config := &container.Config{Shell: c.shell}
		if c.test != nil {
			config.Healthcheck = &container.HealthConfig{Test: c.test}
		}
		if got := checkCommand(config); !slices.Equal(got, c.want) {
			t.Errorf("%q with the shell %q runs %q, want %q", c.test, c.shell, got, c.want)
		}
	}
	if got := checkCommand(nil); got != nil {
		t.Errorf("nothing runs %q", got)
	}
}

// TestStartInterval checks that a starting container is checked more often, without changing when a
// failure starts to count.
func TestStartInterval(t *testing.T) {
	type check = container.HealthConfig
	for _, c := range []struct {
		file, image              check
		wantPeriod, wantInterval time.Duration
	}{
		{check{}, check{}, 30 * time.Second, 5 * time.Second},
		{check{Interval: time.Second}, check{}, time.Second, 250 * time.Millisecond},
		{check{Interval: time.Second, StartPeriod: time.Minute}, check{StartPeriod: time.Hour}, time.Minute, 250 * time.Millisecond},
		{check{Interval: time.Minute, StartPeriod: time.Second}, check{}, time.Minute, 5 * time.Second},
		{check{Interval: time.Millisecond}, check{}, time.Millisecond, time.Millisecond}, // the engine's minimum
		{check{Interval: time.Second}, check{StartPeriod: time.Hour, StartInterval: time.Minute}, time.Hour, time.Minute},
		{check{}, check{Interval: 2 * time.Second}, 2 * time.Second, 500 * time.Millisecond},
	} {
		got := c.file
		e := scripted(t, answers(fmt.Sprintf(`{"Config":{"Healthcheck":{"Interval":%d,"StartPeriod":%d,"StartInterval":%d}}}`, c.image.Interval, c.image.StartPeriod, c.image.StartInterval)))
		err := e.tuneHealthcheck(t.Context(), &container.Config{Image: "web", Healthcheck: &got})
		if err != nil || got.StartPeriod != c.wantPeriod || got.StartInterval != c.wantInterval || got.Interval != c.file.Interval {
			t.Errorf("%+v over %+v: %+v, %v; want every %s in the first %s", c.file, c.image, got, err, c.wantInterval, c.wantPeriod)
		}
	}
}

// TestLiveCheck runs a healthcheck that the engine itself would not run for another minute.
func TestLiveCheck(t *testing.T) {
	e := live(t)
	network := e.network(t, "a")
	check := func(name, file string) (engine.Container, bool, error) {
		t.Helper()
		spec := e.spec(name, network)
		spec.Container.Healthcheck = &desired.Healthcheck{
			Test: []string{"CMD", "/helper", "exists", file}, Interval: time.Minute, Timeout: time.Second, Retries: 1,
		}
		c := e.run(t, spec)
		passed, err := e.Check(t.Context(), c.ID)
		return c, passed, err
	}
	c, passed, err := check("passes", "/helper")
	if err != nil || !passed {
		t.Errorf("a check that passes: %t, %v", passed, err)
	}
	if _, passed, err := check("fails", "/missing"); err != nil || passed {
		t.Errorf("a check that fails: %t, %v", passed, err)
	}
	plain := e.run(t, e.spec("plain", network))
	if passed, err := e.Check(t.Context(), plain.ID); err != nil || passed {
		t.Errorf("a container without a check: %t, %v", passed, err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := e.Check(ended, c.ID); !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled check: %v", err)
	}
	if err := e.Destroy(t.Context(), c.ID); err != nil {
		t.Fatal(err)
	}
	if _, err := e.Check(t.Context(), c.ID); !errors.Is(err, engine.ErrNotFound) {
		t.Errorf("a check of a container that is gone: %v, want %v", err, engine.ErrNotFound)
	}
}

// TestLiveStartInterval checks that an engine that supports StartInterval checks a starting
// container long before the first interval ends.
func TestLiveStartInterval(t *testing.T) {
	e := live(t)
	if e.apiMinorVersion() < 44 {
		t.Skip("on purpose: this engine is older than 25, and waits for the interval")
	}
	spec := e.spec("early", e.network(t, "a"))
	spec.Container.Healthcheck = &desired.Healthcheck{Test: []string{"CMD", "/helper", "exists", "/helper"}, Interval: 10 * time.Minute, Timeout: time.Second}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	events, failed := e.Events(ctx)
	c := e.run(t, spec)
	for checked := false; !checked; {
		select {
		case ev := <-events:
			checked = ev.Container == c.ID && ev.Action == engine.ActionHealth
		case err := <-failed:
			t.Fatalf("no check within a minute: %v", err)
		}
	}
	if now, err := e.Inspect(ctx, c.ID); err != nil || now.Health != engine.HealthHealthy {
		t.Errorf("health %s, error %v", now.Health, err)
	}
}
