package desired

import (
	"strings"
	"testing"
)

// TestInvisibleCausesAreNamed checks the errors for tabs, non-breaking spaces and quoted numbers in
// each kind of file.
func TestInvisibleCausesAreNamed(t *testing.T) {
	const compose = "services:\n  web:\n    image: web:1\n"
	const tab, space, quotes = "indented with a tab", "non-breaking or invisible space (U+00A0)", "without quotes"
	for _, test := range []struct{ file, text, want string }{
		{"compose.yaml", compose + "\trestart: always\n", tab},
		{"compose.yaml", "services:\n  web:\n\u00a0\u00a0\u00a0\u00a0image: web:1\n", space},
		{"compose.yaml", "services:\n  web:\n    image:\u00a0web:1\n", space},
		{"compose.yaml", compose + "    restart: always\u00a0\n", space},
		{OverlayFile, "routes:\n\t- domain: a.example.com\n", tab},
		{OverlayFile, "routes:\n  -\u00a0domain: a.example.com\n", space},
		{OverlayFile, "routes: [{domain: a.example.com, service: web, port: \"80\"}]\n", quotes},
		{OverlayFile, "```yaml\nschedules: false\n```\n", "Markdown"},
		{ClusterFile, "sync:\n\tinterval: 30s\n", tab},
		{ClusterFile, "sync:\n\u00a0\u00a0interval: 30s\n", space},
		{ClusterFile, "notifications: {channels: {a: {type: slack, url: \"http://a.example\", insecure: \"true\"}}}\n", quotes},
	} {
		var err error
		switch test.file {
		case ClusterFile:
			_, err = ParseCluster([]byte(test.text))
		case OverlayFile:
			_, err = Compile(files("compose.yaml", compose, OverlayFile, test.text), "shop", "deployments/shop")
		default:
			_, err = Compile(files(test.file, test.text), "shop", "deployments/shop")
		}
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s %q: got %v, want %q", test.file, test.text, err, test.want)
		}
	}
	if _, err := Compile(files("compose.yaml", compose+"    environment: {A: \"b:\u00a0c\"}\n"), "shop", "deployments/shop"); err != nil {
		t.Errorf("a non-breaking space in a value is refused: %v", err)
	}
}
