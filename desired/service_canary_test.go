package desired

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

func TestCanaryField(t *testing.T) {
	const route = "routes: [{domain: shop.example.com, service: web, port: 80}]\n"
	for _, test := range []struct {
		fields, routes string
		want           time.Duration
		message        string // part of the error or of a note
	}{
		{"x-jaco-canary: 2m", route, 2 * time.Minute, ""},
		{"x-jaco-canary: 2m", strings.Replace(route, "80", "80, sticky: true", 1), 2 * time.Minute, "too few requests to compare"},
		{"x-jaco-canary: 2m", strings.Replace(route, "80", "80, local_first: true", 1), 2 * time.Minute, "too few requests to compare"},
		{"x-jaco-canary: 0s", route, 0, ""},
		{"x-jaco-canary: 29s", route, 0, "must be a duration from 30s to 1h"},
		{"x-jaco-canary: true", route, 0, "must be a duration from 30s to 1h"},
		{"x-jaco-canary: 2m", "routes: []\n", 0, "the service has no HTTP route"},
		{"x-jaco-canary: 2m, volumes: [data:/data]", route, 0, "the old replica stops before the new replica starts"},
		{"x-jaco-canary: 2m, deploy: {update_config: {failure_action: continue}}", route, 0, "failure_action is continue"},
	} {
		d, err := Compile(fstest.MapFS{
			"compose.yaml": {Data: []byte("services:\n  web: {image: shop, " + test.fields + "}\nvolumes: {data: {}}\n")},
			"jaco.yaml":    {Data: []byte(test.routes)},
		}, "shop", "deployments/shop")
		got, messages := time.Duration(0), fmt.Sprint(err)
		if err == nil {
			got, messages = d.Services[0].Canary, fmt.Sprint(d.Ignored)
		}
		if got != test.want || !strings.Contains(messages, test.message) {
			t.Errorf("%s: %s with %s, want %s with %q", test.fields, got, messages, test.want, test.message)
		}
	}
}
