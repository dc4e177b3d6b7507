package show

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
)

func TestLogLineWithInvalidUTF8(t *testing.T) {
	for output, want := range map[string]string{"": "web.1  a\xff\r\n", "json": `"text":"a` + "\uFFFD" + `\r","raw":"Yf8N"}` + "\n"} {
		var out strings.Builder
		printer := logPrinter{stdout: &out, output: output}
		if err := printer.printLine(rpc.LogLine{Service: "web", Slot: 1, Text: []byte("a\xff\r")}); err != nil || !strings.HasSuffix(out.String(), want) {
			t.Errorf("-o %q printed %q, %v; want the suffix %q", output, out.String(), err, want)
		}
	}
}
