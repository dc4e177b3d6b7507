package desired

import (
	"strings"
	"testing"
)

func TestReplaceUnhealthy(t *testing.T) {
	const file, refused = "services:\n  web:\n    image: nginx\n", "refused"
	plain, _ := compose(file)
	for value, want := range map[string]string{
		"true": "30s", "false": "false", "2m": "2m0s", "${HEAL:-false}": "false", "${HEAL:-45s}": "45s",
		"0s": refused, "-1s": refused, "5": refused, "soon": refused, "null": refused, "[5s]": refused, "{after: 5s}": refused,
	} {
		switch d, err := compose(file + "    x-jaco-replace-unhealthy: " + value + "\n"); {
		case err != nil:
			if want != refused || !strings.Contains(err.Error(), "compose.yaml:4: services.web.x-jaco-replace-unhealthy") {
				t.Errorf("%s: %v", value, err)
			}
		case d.Services[0].ReplaceUnhealthy.text() != want:
			t.Errorf("%s: got %+v, want %s", value, d.Services[0].ReplaceUnhealthy, want)
		case len(Diff(plain, d)) != 1 || Diff(plain, d)[0].Kind != UpdatedPolicy:
			t.Errorf("%s: the changes are %v, want only a changed policy", value, Diff(plain, d))
		}
	}
}
