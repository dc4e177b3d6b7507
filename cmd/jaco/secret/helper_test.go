package secret_test

import (
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var wantParts = clitest.WantParts
