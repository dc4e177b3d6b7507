package clitest

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// OpenTerminal returns both ends of a pseudo-terminal.
func OpenTerminal(t *testing.T) (person, program *os.File) {
	t.Helper()
	person = rig.Must[*os.File](t)(os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0))
	t.Cleanup(func() { person.Close() })
	check(t, unix.IoctlSetPointerInt(int(person.Fd()), unix.TIOCSPTLCK, 0))
	number := rig.Must[uint32](t)(unix.IoctlGetUint32(int(person.Fd()), unix.TIOCGPTN))
	program = rig.Must[*os.File](t)(os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0))
	t.Cleanup(func() { program.Close() })
	return person, program
}
