package desired

import (
	"fmt"
	"strings"
	"testing"
)

func TestReplacedProjects(t *testing.T) {
	for overlay, want := range map[string]string{
		"{}":                        `"" []`,
		"replaces: vpn":             `"vpn" [vpn]`,
		"replaces: [vpn, app, vpn]": `"vpn" [vpn app]`,
		"replaces: [vpn, 'a b']":    `"a b" is not the name of a Compose project`,
	} {
		d, err := Compile(files("compose.yaml", service(""), OverlayFile, overlay), "shop", "deployments/shop")
		got := errText(err)
		if err == nil {
			got = fmt.Sprintf("%q %v", d.Replaces, d.ReplacedProjects())
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", overlay, got, want)
		}
	}
}
