package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/preflight"
)

func TestPrintFindings(t *testing.T) {
	findings := []preflight.Finding{{Check: "clock", Level: preflight.Warning, Text: "off; run", Command: "timedatectl set-ntp true && x"}}
	for format, want := range map[string]string{
		"table": "warning  clock  off; run: timedatectl set-ntp true && x\n",
		"json":  `[{"check":"clock","level":"warning","text":"off; run","command":"timedatectl set-ntp true && x"}]`,
	} {
		var out bytes.Buffer
		check(t, printFindings(&out, format, findings))
		got := out.String()
		if format == "json" {
			got = strings.NewReplacer("\n", "", "  ", "", `": "`, `":"`).Replace(got)
		}
		if got != want {
			t.Errorf("%s:\n%s\nwant\n%s", format, got, want)
		}
	}
	if err := printFindings(new(bytes.Buffer), "xml", nil); err == nil {
		t.Error("the format xml was accepted")
	}
}
