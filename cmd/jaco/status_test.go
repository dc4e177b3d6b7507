package main

import (
	"bytes"
	"context"
	"encoding"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster/status"
)

// TestStatusJSON pins the field names of the JSON status. For compatibility, the golden file may
// gain fields but must never lose any.
func TestStatusJSON(t *testing.T) {
	status := fullStatus()
	states["refused"](status)
	states["awaiting"](status)
	states["invalid-cluster"](status)
	states["fragile"](status)
	states["ignoring"](status)
	var out bytes.Buffer
	if _, err := encodeOutput(&out, "json", status); err != nil {
		t.Fatal(err)
	}
	golden(t, "status.json", out.Bytes())
}

func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		check(t, os.WriteFile(path, got, 0o644))
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s (-want +got), -update rewrites it:\n%s", path, diff)
	}
}

// TestStatusFieldsAreDocumented compares the field list in docs/reference/json.md with the type.
func TestStatusFieldsAreDocumented(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", "reference", "json.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## jaco status\n")
	_, block, _ := strings.Cut(section, "```\n")
	block, _, found := strings.Cut(block, "```")
	if !found {
		t.Fatal("docs/reference/json.md has no list of fields below ## jaco status")
	}
	documented := fieldsOfText(t, block)
	if len(documented) < 60 {
		t.Fatalf("only %d fields were found in docs/reference/json.md: %q", len(documented), documented)
	}
	declared := fieldsOfType(reflect.TypeFor[status.Status](), "")
	slices.Sort(documented)
	slices.Sort(declared)
	if diff := cmp.Diff(declared, documented); diff != "" {
		t.Errorf("cluster.Status and docs/reference/json.md differ (-type +docs):\n%s", diff)
	}
}

// fieldsOfType returns the JSON paths of a struct's fields. The path of a slice ends in "[]".
func fieldsOfType(kind reflect.Type, prefix string) []string {
	var fields []string
	for i := range kind.NumField() {
		if kind.Field(i).Anonymous {
			fields = append(fields, fieldsOfType(kind.Field(i).Type, prefix)...)
			continue
		}
		name, _, _ := strings.Cut(kind.Field(i).Tag.Get("json"), ",")
		path, inner := prefix+name, kind.Field(i).Type
		if inner.Kind() == reflect.Slice {
			path, inner = path+"[]", inner.Elem()
		}
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		fields = append(fields, path)
		if inner.Kind() == reflect.Struct && !inner.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
			fields = append(fields, fieldsOfType(inner, path+".")...)
		}
	}
	return fields
}

// fieldsOfText parses the field notation of docs/reference/json.md into JSON paths. "name{…}" is an object,
// "name[]" is a list, and "name[{…}]" is a list of objects.
func fieldsOfText(t *testing.T, text string) []string {
	t.Helper()
	text = strings.NewReplacer(" ", "", "\n", "", ":", "").Replace(text)
	var fields, within []string
	name := ""
	flush := func(suffix string) {
		if name != "" {
			fields = append(fields, strings.Join(append(slices.Clone(within), name+suffix), "."))
		}
	}
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '{':
			flush("")
			within, name = append(within, name), ""
		case '[':
			flush("[]")
			if i++; text[i] == '{' {
				within, name = append(within, name+"[]"), ""
			} else {
				name = ""
			}
		case '}':
			flush("")
			if len(within) == 0 {
				t.Fatalf("docs/reference/json.md: unbalanced brace before %q", text[i:])
			}
			within, name = within[:len(within)-1], ""
			if i+1 < len(text) && text[i+1] == ']' {
				i++
			}
		case ',':
			flush("")
			name = ""
		default:
			name += text[i : i+1]
		}
	}
	for i := range fields { // the root object has no name
		fields[i] = strings.TrimPrefix(fields[i], ".")
	}
	return fields
}

func TestTableColours(t *testing.T) {
	render := func(colours bool) string {
		var out bytes.Buffer
		table := newTable(&out, "NAME", "STATE")
		if table.colours {
			t.Error("a buffer was detected as a terminal")
		}
		table.colours = colours
		table.add(textCell("café"), cell{"Healthy", green})
		table.add(textCell(""), cell{"Failed", red})
		check(t, table.flush())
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
	if err := newTable(writerFunc(func([]byte) (int, error) { return 0, broken }), "A").flush(); !errors.Is(err, broken) {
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
		if got := reasonCell(test.reason, test.wide).text; got != test.want {
			t.Errorf("reason %q, wide %v: %q, want %q", test.reason, test.wide, got, test.want)
		}
	}
}

func TestYAMLKeepsTypes(t *testing.T) {
	var out bytes.Buffer
	value := map[string]any{"a": "true", "b": true, "c": "12", "d": 12, "e": "1e5", "f": "", "g": nil, "h": "two\nlines", "i": "null", "j": []string{}}
	if _, err := encodeOutput(&out, "yaml", value); err != nil {
		t.Fatal(err)
	}
	want := "a: \"true\"\nb: true\nc: \"12\"\nd: 12\ne: \"1e5\"\nf: \"\"\ng: null\nh: |-\n    two\n    lines\ni: \"null\"\nj: []\n"
	if out.String() != want {
		t.Errorf("yaml:\n%s\nwant:\n%s", out.String(), want)
	}
}

// TestCheckConvergence checks the awaited head against accepted and refused commits. The scripts
// cover deployment states.
func TestCheckConvergence(t *testing.T) {
	for _, test := range []struct {
		name                   string
		head, accepted, newest string
		refused                string // the refused head, if any
		want                   waitOutcome
	}{
		{"accepted", commitB, commitB, commitB, "", waitOutcome{done: true, converged: true}},
		{"another one is accepted", commitB, commitA, commitA, "", waitOutcome{message: "head b2b2b2b2b2b2 is not accepted yet"}},
		{"not judged yet", commitB, commitA, commitB, "", waitOutcome{message: "head b2b2b2b2b2b2 is not accepted yet"}},
		{"refused", commitB, commitA, commitB, commitB, waitOutcome{done: true, message: "commit c3c3c3c3c3c3 was refused: bad\ndrop it"}},
		{"another was refused", commitB, commitB, commitB, commitA, waitOutcome{done: true, converged: true}},
		{"refused once, accepted now", commitB, commitB, commitB, commitB, waitOutcome{done: true, converged: true}},
	} {
		t.Run(test.name, func(t *testing.T) {
			st := fullStatus()
			st.Sync.Accepted, st.Sync.Head = test.accepted, test.newest
			if test.refused != "" {
				st.Sync.Refused = []status.Refusal{{Head: test.refused, Revision: commitC, Reason: "bad", Advice: "drop it"}}
			}
			if got := checkConvergence(st, test.head, target{}); got != test.want {
				t.Errorf("outcome %+v, want %+v", got, test.want)
			}
		})
	}
}

// branch is a fake client whose Refresh returns fixed values.
type branch struct {
	head     string
	contains bool
}

func (b branch) Refresh(context.Context, string) (string, bool, error) {
	return b.head, b.contains, nil
}

// TestAwaitedHead checks that the wait polls the branch when the status does not mention the
// awaited commit.
func TestAwaitedHead(t *testing.T) {
	for _, test := range []struct {
		name     string
		accepted string
		branch   branch
		want     waitOutcome
	}{
		{"the status is old", commitA, branch{commitB, true}, waitOutcome{message: "head b2b2b2b2b2b2 is not accepted yet"}},
		{"the branch has gone on", commitC, branch{commitC, true}, waitOutcome{done: true, converged: true}},
		{"the branch has gone on and the status is old", commitA, branch{commitC, true}, waitOutcome{message: "head c3c3c3c3c3c3 is not accepted yet"}},
		{"the branch was rewritten", commitA, branch{commitC, false}, waitOutcome{done: true, message: "commit b2b2b2b2b2b2 is no longer on the branch (the head is now c3c3c3c3c3c3)"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			status := fullStatus()
			status.Sync.Accepted, status.Sync.Head = test.accepted, test.accepted
			awaited := awaitedHead{client: test.branch, commit: commitB}
			got, err := awaited.check(t.Context(), status, target{})
			if err != nil || got != test.want {
				t.Errorf("%+v, %v, want %+v", got, err, test.want)
			}
		})
	}
}

// TestWaitWithLaggingHead covers a push that a colleague's push follows at once.
func TestWaitWithLaggingHead(t *testing.T) {
	st := fullStatus()
	st.Sync.Accepted, st.Sync.Head = commitC, commitB
	awaited := awaitedHead{client: branch{commitC, true}, commit: commitB}
	if got, err := awaited.check(t.Context(), st, target{}); err != nil || !got.converged {
		t.Errorf("the outcome is %+v, and the error is %v", got, err)
	}
}
