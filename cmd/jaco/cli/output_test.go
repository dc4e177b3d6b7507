package cli

import (
	"bytes"
	"testing"
)

func TestYAMLKeepsTypes(t *testing.T) {
	var out bytes.Buffer
	value := map[string]any{"a": "true", "b": true, "c": "12", "d": 12, "e": "1e5", "f": "", "g": nil, "h": "two\nlines", "i": "null", "j": []string{}}
	if _, err := EncodeOutput(&out, "yaml", value); err != nil {
		t.Fatal(err)
	}
	want := "a: \"true\"\nb: true\nc: \"12\"\nd: 12\ne: \"1e5\"\nf: \"\"\ng: null\nh: |-\n    two\n    lines\ni: \"null\"\nj: []\n"
	if out.String() != want {
		t.Errorf("yaml:\n%s\nwant:\n%s", out.String(), want)
	}
}
