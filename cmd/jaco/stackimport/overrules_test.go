package stackimport

import "testing"

func TestOverrulesAreChecked(t *testing.T) {
	secretCase{service: "user: a", options: Options{Plain: []string{"A"}, Secret: []string{"A"}}, want: []string{"both --plain and --secret name A"}}.check(t)
	secretCase{service: "user: a", options: Options{Secret: []string{"A"}}, want: []string{imported, "--secret A has no effect"}}.check(t)
	secretCase{service: "command: a --token b", options: Options{Plain: []string{"app.command"}}, want: []string{imported}, not: []string{"no effect"}}.check(t)
}
