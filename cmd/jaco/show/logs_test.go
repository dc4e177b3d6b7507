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

func TestLogsMarkReplacedReplica(t *testing.T) {
	var out strings.Builder
	printer := logPrinter{stdout: &out, stderr: &out}
	for _, line := range []rpc.LogLine{{Slot: 1, Replica: "a"}, {Slot: 2, Replica: "b"}, {Slot: 1, Replica: "c"}, {Slot: 1, Replica: "a"}} {
		line.Service, line.Text = "web", []byte("from "+line.Replica)
		if err := printer.printLine(line); err != nil {
			t.Fatal(err)
		}
	}
	if want := "web.1  from a\nweb.2  from b\njaco: web.1: replica c replaces a here\nweb.1  from c\nweb.1  from a\n"; out.String() != want {
		t.Errorf("got:\n%swant:\n%s", &out, want)
	}
}
