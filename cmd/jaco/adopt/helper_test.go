package adopt_test

import (
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

var wantParts = clitest.WantParts
