package desired

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig/cost"
)

// TestHintsAreCheap expands a small env file into about 2 MiB, in each field that a hint reads. Running the
// patterns of package secretguess over all of it costs more than the budget.
func TestHintsAreCheap(t *testing.T) {
	const budget = 40
	for name, fields := range map[string]string{
		"variable":       "    environment: {A: $BIG, APP_COOKIE: $BIG}\n",
		"command":        "    command: [run, --option, $BIG, $BIG]\n",
		"traefik rule":   "    labels: {traefik.http.routers.a.rule: 'Host(`$BIG`)', traefik.http.routers.b.rule: $BIG}\n",
		"traefik option": "    labels:\n      traefik.http.routers.a.rule: Host(`a.example`)\n      traefik.http.routers.a.middlewares: m\n      traefik.http.middlewares.m.headers.customresponseheaders.A: $BIG$BIG\n",
		"caddy":          "    labels: {caddy: a.example, caddy.reverse_proxy: $BIG, caddy.header: $BIG}\n",
		"nginx-proxy":    "    environment: {VIRTUAL_HOST: a.example, VIRTUAL_PATH: $BIG, VIRTUAL_ENV: $BIG}\n",
		"proxy's flags":  "  proxy: {image: 'traefik:3', command: ['--entrypoints.$BIG', '$BIG']}\n",
		"unset variable": "    env_file: names.env\n",
	} {
		t.Run(name, func(t *testing.T) {
			env := "V0=" + strings.Repeat("x", 1<<10) + "\n"
			for i := range 10 {
				env += fmt.Sprintf("V%d=$V%d$V%[2]d\n", i+1, i)
			}
			longName := strings.Repeat("N", 1<<16) + "=" + strings.Repeat("$UNSET", 32)
			folder := files("compose.yaml", service(fields), ".env", env+"BIG=$V10\n", "names.env", longName)
			spent := cost.Of(func() { _, _ = Compile(folder, "shop", "deployments/shop") }) // a refusal must be cheap too
			if spent > budget {
				t.Errorf("the compiler costs %.0f reference jobs, want at most %d", spent, budget)
			}
		})
	}
}
