package desired

import (
	"strings"
	"testing"
	"time"
)

func TestTimeout(t *testing.T) {
	const service, limit = "services:\n  task:\n    image: app\n", "    x-jaco-timeout: 10m\n"
	plain, err := compose(service)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"not restarted":  service + limit + "    restart: 'no'\n",
		"on-failure":     service + limit + "    restart: on-failure\n",
		"replicated-job": service + limit + "    deploy: {mode: replicated-job}\n",
		"awaited":        service + limit + "  web: {image: app, depends_on: {task: {condition: service_completed_successfully}}}\n",
		"scheduled":      "jobs:\n  task:\n    image: app\n" + limit + "    triggers: {schedule: ['0 2 * * *']}\n",
		"variable":       service + "    x-jaco-timeout: ${LIMIT:-600s}\n    restart: 'no'\n",
	} {
		d, err := compose(text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if s := d.Service("task"); s.Timeout != 10*time.Minute || !s.Job || s.SpecHash != plain.Services[0].SpecHash {
			t.Errorf("%s: timeout %s, job %t, spec hash %s", name, s.Timeout, s.Job, s.SpecHash)
		}
	}
}

func TestInvalidTimeout(t *testing.T) {
	const needsUnit, needsDuration = "600 needs a unit: write 600s", "must be a duration with a unit"
	for value, want := range map[string]string{
		"600": needsUnit, "'600'": needsUnit,
		"1.5": needsDuration, "0": needsDuration, "0s": needsDuration, "-1m": needsDuration, "soon": needsDuration, "null": needsDuration, "400d": needsDuration,
		"[10m]": "", "{after: 10m}": "",
		"10m": `set restart: "no"`,
	} {
		_, err := compose("services:\n  task:\n    image: app\n    x-jaco-timeout: " + value + "\n")
		if err == nil || !strings.Contains(err.Error(), "compose.yaml:4: services.task.x-jaco-timeout") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q and the line", value, err, want)
		}
	}
}
