package desired

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestJobWithoutTriggers(t *testing.T) {
	for _, job := range []string{"{image: report}", "{image: report, triggers: {}}"} {
		_, err := Compile(fstest.MapFS{"compose.yaml": {Data: []byte("jobs: {report: " + job + "}\n")}}, "shop", "deployments/shop")
		if err == nil || !strings.Contains(err.Error(), "the job would never run") {
			t.Errorf("%s: got %v, want an error that the job would never run", job, err)
		}
	}
}
