package desired

import (
	"fmt"
	"strings"
	"testing"
)

// TestResetOfUnsetVariable checks that !reset warns only if the container gets a value under Compose.
func TestResetOfUnsetVariable(t *testing.T) {
	for name, want := range map[string]bool{"SMTP_PASSWORD": false, "USER": true, "LEVEL": true} {
		d, err := compileUngated(files(
			"compose.yaml", service("    environment: [SMTP_PASSWORD, USER, LEVEL=1]\n"), ".env", "USER=shop\n",
			"reset.yaml", "services: {web: {environment: {"+name+": !reset null}}}", OverlayFile, "files: [compose.yaml, reset.yaml]"))
		if err != nil {
			t.Fatal(err)
		}
		if notes := fmt.Sprint(d.Ignored); strings.Contains(notes, "!reset removes the key") != want {
			t.Errorf("%s: the notes are %s", name, notes)
		}
	}
}
