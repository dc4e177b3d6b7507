package limit

import (
	"fmt"
	"slices"
	"testing"
)

func TestMessages(t *testing.T) {
	services := Limit{Of: "services", Max: 1000, Remedy: "Split it."}
	var ws Warnings
	ws.Check(services, "deployment small", 799)
	ws.Check(services, "deployment shop", 800)
	ws.Check(Limit{Of: "file size", Max: 1 << 20, Bytes: true, Remedy: "Shrink it."}, "a.txt", 1_000_000)
	ws.Check(services, "deployment shop", 800)
	want := []string{
		"a.txt is at 95% of the limit on file size: 977 KiB of 1.0 MiB\nShrink it. See docs/reference/limits.md.",
		"deployment shop is at 80% of the limit on services: 800 of 1000\nSplit it. See docs/reference/limits.md.",
	}
	if got := ws.Messages(); !slices.Equal(got, want) {
		t.Errorf("Messages() = %q, want %q", got, want)
	}
	for i := range 20 {
		ws.Check(services, fmt.Sprint("deployment ", i), 900)
	}
	if got := ws.Messages(); len(got) != 11 || got[10] != "further warnings about limits are not shown: 12" {
		t.Errorf("Messages() of 22 warnings = %q", got)
	}
}
