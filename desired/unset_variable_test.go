package desired

import (
	"strings"
	"testing"
)

func TestInvalidValueNamesItsUnsetVariable(t *testing.T) {
	for compose, want := range map[string]string{
		"services:\n  web:\n    image: web:1\n    volumes: [\"${UPLOADS}:/data\"]\n": "variable UPLOADS is not set",
		"services:\n  web:\n    image: web:${TAG}\n":                                 "variable TAG is not set",
	} {
		_, err := compileUngated(files("compose.yaml", compose))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v for:\n%s", want, err, compose)
		}
	}
	const unrelated = "services:\n  web:\n    image: web:1\n    environment: {A: $UNSET}\n    colour: red\n"
	_, err := compileUngated(files("compose.yaml", unrelated))
	if err == nil || strings.Contains(err.Error(), "UNSET") {
		t.Errorf("the error of another line is %v", err)
	}
}
