package yamlhint

import "testing"

func TestSpace(t *testing.T) {
	for text, want := range map[string]int{
		"a:\n\u00a0\u00a0b: 1\n":          2,
		"a:\u00a01\n":                     1,
		"a:\r\n  -\u202fb\r\n":            2,
		"a: 1\u00a0\r\n":                  1,
		"a: [b,\u00a0c]\n":                1,
		"a: 1\u00a0# comment\n":           1,
		"\ufeffa: 1\n":                    0,
		"a: 10\u00a0km\n":                 0,
		"#\u00a0comment\na: 1 # b:\u00a0": 0,
	} {
		if hint, found := Space([]byte(text)); hint.Line != want || found != (want > 0) {
			t.Errorf("Space(%q) = %+v, want line %d", text, hint, want)
		}
	}
}

func TestTab(t *testing.T) {
	data := []byte("a: |\n  b\n  \tc\nd:\n  e: 1\n\tf: 2\n")
	if hint, _ := Tab(data, 5); hint.Line != 6 {
		t.Errorf("got %+v, want line 6", hint)
	}
	if hint, found := Tab([]byte("a: \"b\tc\"\n"), 1); found {
		t.Errorf("a tab in a value: %+v", hint)
	}
}
