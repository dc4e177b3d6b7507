package terminal

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

func TestTableColours(t *testing.T) {
	render := func(colours bool) string {
		var out bytes.Buffer
		table := NewTable(&out, "NAME", "STATE")
		if table.Colours {
			t.Error("a buffer was detected as a terminal")
		}
		table.Colours = colours
		table.Add(TextCell("café"), Cell{"Healthy", Green})
		table.Add(TextCell(""), Cell{"Failed", Red})
		check(t, table.Flush())
		return out.String()
	}
	if want := "NAME  STATE\ncafé  Healthy\n-     Failed\n"; render(false) != want {
		t.Errorf("without colours:\n%q, want\n%q", render(false), want)
	}
	want := "\x1b[1mNAME\x1b[0m  \x1b[1mSTATE\x1b[0m\ncafé  \x1b[32mHealthy\x1b[0m\n\x1b[90m-\x1b[0m     \x1b[31mFailed\x1b[0m\n"
	if render(true) != want {
		t.Errorf("with colours:\n%q, want\n%q", render(true), want)
	}
}

func TestTableReportsWriteErrors(t *testing.T) {
	broken := errors.New("broken pipe")
	if err := NewTable(writerFunc(func([]byte) (int, error) { return 0, broken }), "A").Flush(); !errors.Is(err, broken) {
		t.Errorf("flush returned %v", err)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestReasonCell(t *testing.T) {
	long := strings.Repeat("é", 61)
	for _, test := range []struct {
		reason string
		wide   bool
		want   string
	}{
		{"", false, "-"},
		{"short", false, "short"},
		{"two\nlines", false, "two…"},
		{"two\nlines", true, "two…"},
		{"ends with a line\n", false, "ends with a line"},
		{strings.Repeat("é", 60), false, strings.Repeat("é", 60)},
		{long, false, strings.Repeat("é", 57) + "…"},
		{long, true, long},
	} {
		if got := ReasonCell(test.reason, test.wide).Text; got != test.want {
			t.Errorf("reason %q, wide %v: %q, want %q", test.reason, test.wide, got, test.want)
		}
	}
}

func TestWideTableIsSplit(t *testing.T) {
	var out bytes.Buffer
	table := NewTable(&out, "NAME", "STATE", "EMPTY", "IMAGE")
	table.Width = 24
	table.Add(TextCell("web"), TextCell("Healthy"), TextCell(""), TextCell("example/shop:1"))
	check(t, table.Flush())
	if want := "NAME  STATE\nweb   Healthy\n\nNAME  IMAGE\nweb   example/shop:1\n"; out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
}

func TestOptionalColumns(t *testing.T) {
	for _, test := range []struct {
		width int
		wide  bool
		want  string
	}{
		{0, false, "NAME  NODE  SIZE  STATE   REASON\ndata  n1    1 GB  failed  disk full\n"},
		{24, false, "NAME  NODE  SIZE  STATE\ndata  n1    1 GB  failed\n\ndata: disk full\n"},
		{23, false, "NAME  SIZE  STATE\ndata  1 GB  failed\n(-o wide shows more columns)\n\ndata: disk full\n"},
		{23, true, "NAME  NODE  SIZE\ndata  n1    1 GB\n\nNAME  STATE   REASON\ndata  failed  disk full\n"},
	} {
		var out bytes.Buffer
		table := NewTable(&out, "NAME", "NODE", "SIZE", "STATE", ReasonColumn)
		table.Width = test.width
		table.MayOmit(test.wide, "SIZE", "NODE", ReasonColumn)
		table.Add(TextCell("data"), TextCell("n1"), TextCell("1 GB"), TextCell("failed"), table.Reason("data", "disk full"))
		check(t, table.Flush())
		if out.String() != test.want {
			t.Errorf("width %d, wide %t: got\n%s\nwant\n%s", test.width, test.wide, &out, test.want)
		}
	}
}

func TestLastColumnWraps(t *testing.T) {
	for width, want := range map[int]string{
		0:  "NAME  NOTE\ndata  the volume is restored from its newest backup\n",
		40: "NAME  NOTE\ndata  the volume is restored from its\n      newest backup\n",
	} {
		var out bytes.Buffer
		table := NewTable(&out, "NAME", "NOTE")
		table.Width = width
		table.WrapLast()
		table.Add(TextCell("data"), TextCell("the volume is restored from its newest backup"))
		check(t, table.Flush())
		if out.String() != want {
			t.Errorf("width %d: got\n%s\nwant\n%s", width, &out, want)
		}
	}
}
