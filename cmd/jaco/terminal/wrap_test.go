package terminal

import "testing"

func TestWrapKeepsCommandsWhole(t *testing.T) {
	for line, want := range map[string]string{
		"  one two three four five":                             "  one two three four\n    five",
		"  please write `name: shop data` now":                  "  please write\n    `name: shop data`\n    now",
		"  To retry, run: git tag -s retry/1":                   "  To retry, run:\n    git tag -s retry/1",
		"  Now run in a clone: jaco status --patch | git apply": "  Now run in a clone:\n    jaco status --patch | git apply",
	} {
		if got := Wrap(line, "    ", 21); got != want {
			t.Errorf("%q wraps to %q, want %q", line, got, want)
		}
	}
}
