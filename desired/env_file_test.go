package desired

import (
	"bytes"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/google/go-cmp/cmp"
)

// TestDollar checks that a $ in an env file has the same meaning as in Docker Compose.
func TestDollar(t *testing.T) {
	for text, want := range map[string]string{
		"pa$w0rd1": "pa", "'pa$w0rd1'": "pa$w0rd1", "pa$$w0rd1": "pa$w0rd1", `"pa\$w0rd1"`: "pa$w0rd1", "pa$": "pa$", "pa$1": "pa$1",
	} {
		theirs, err := dotenv.Parse(bytes.NewReader([]byte("PASSWORD=" + text + "\n")))
		if err != nil || theirs["PASSWORD"] != want {
			t.Errorf("compose reads %s as %q (%v), want %q", text, theirs["PASSWORD"], err, want)
		}
		d, err := CompileWith(files("compose.yaml", "services: {a: {image: a, env_file: x.env}}\n", "x.env", "PASSWORD="+text+"\n"), "shop", "deployments/shop", Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := d.Services[0].Container.Environment["PASSWORD"]; got != want {
			t.Errorf("%s is %q, want %q", text, got, want)
		}
		if lost := text == "pa$w0rd1"; noted(d, "write $$, or put the value in single quotes") != lost {
			t.Errorf("%s: notes %v", text, d.Ignored)
		}
	}
}

// TestEnvFiles checks that a later env file can refer to variables of earlier files, and that the
// environment field takes precedence.
func TestEnvFiles(t *testing.T) {
	fsys := files("compose.yaml", `services:
  a:
    image: a
    environment: {HOST: own}
    env_file: [one.env, two.env, {path: raw.env, format: raw}]
`, "one.env", "NAME=one\nHOST=file\nPORT=1\n", "two.env", "PORT=2\nURL=$HOST:$PORT/$NAME\n",
		"raw.env", "\ufeff# not a value\n\n  RAW='$NAME' # \"x\" \r\nHOST\nNONE\nEMPTY=\n")
	d, err := CompileWith(fsys, "shop", "deployments/shop", Options{})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"HOST": "own", "NAME": "one", "PORT": "2", "URL": "own:2/one", "RAW": `'$NAME' # "x" `, "EMPTY": ""}
	if diff := cmp.Diff(want, d.Services[0].Container.Environment); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestEnvFileEncodings parses one file in the encodings and line endings that editors produce.
func TestEnvFileEncodings(t *testing.T) {
	const text = "A=é\nB=2\n"
	utf16 := func(first, second int) string {
		var out []byte
		for _, r := range "\ufeff" + text {
			pair := []byte{byte(r), byte(r >> 8)}
			out = append(out, pair[first], pair[second])
		}
		return string(out)
	}
	for name, saved := range map[string]string{
		"plain": text, "with a mark": "\ufeff" + text, "Windows": strings.ReplaceAll(text, "\n", "\r\n"), "old Mac": strings.ReplaceAll(text, "\n", "\r"),
		"UTF-16": utf16(0, 1), "UTF-16, big": utf16(1, 0),
	} {
		rep := newReport("x.env")
		got := parseEnv([]byte(saved), rep, &expander{}, envSource{outer: func(string) (string, bool) { return "", false }})
		if diff := cmp.Diff(map[string]string{"A": "é", "B": "2"}, got); diff != "" || rep.failed() || len(*rep.notes) > 0 {
			t.Errorf("%s (-want +got):\n%s%v%v", name, diff, *rep.problems, *rep.notes)
		}
	}
}

func TestReadEnvFile(t *testing.T) {
	find := func(name string) (string, bool) { return "outer", name == "SHELL_VALUE" }
	for _, test := range []struct {
		name, format, text, err string
		want                    map[string]string
	}{
		{name: "references", text: "A=$EARLIER\nEARLIER=2\nB=$EARLIER\nSHELL_VALUE=own\nC=$SHELL_VALUE\n",
			want: map[string]string{"A": "1", "EARLIER": "2", "B": "2", "SHELL_VALUE": "own", "C": "outer"}},
		{name: "raw", format: "raw", text: "\ufeffA='$EARLIER' # x\r\nSHELL_VALUE\nUNSET\n",
			want: map[string]string{"A": "'$EARLIER' # x", "EARLIER": "1", "SHELL_VALUE": "outer"}},
		{name: "carriage return in Compose", text: "A=1\rB=2", want: map[string]string{"A": "1\rB=2", "EARLIER": "1"}},
		{name: "invalid", text: "A=1\nB='2\n", err: "line 2: a quoted value is not closed"},
		{name: "unknown format", format: "json", err: "unsupported env_file format json"},
	} {
		values := map[string]string{"EARLIER": "1"}
		err := ReadEnvFile([]byte(test.text), test.format, values, find)
		if test.err != "" {
			wantProblem(t, err, test.err)
		} else if diff := cmp.Diff(test.want, values); diff != "" || err != nil {
			t.Errorf("%s: error %v, values (-want +got):\n%s", test.name, err, diff)
		}
	}
}
