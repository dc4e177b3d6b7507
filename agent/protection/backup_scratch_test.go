package protection

import (
	"testing"
)

// TestIsFalseResult checks that a false query result is detected, although database clients exit
// with status 0.
func TestIsFalseResult(t *testing.T) {
	for answer, want := range map[string]bool{
		"": false, "f": true, "t\n": false, " ?column? \n----------\n f\n(1 row)\n\n": true, " count \n-------\n     0\n(1 row)\n": true, " count \n-------\n    10\n(1 row)\n": false,
		"count(*)\n0\n": true, "+---+\n| 0 |\n+---+\n| 0 |\n+---+\n": false, "FALSE": true, "no such thing": false,
	} {
		if got := isFalseResult(answer); got != want {
			t.Errorf("isFalseResult(%q) = %t", answer, got)
		}
	}
}
