package bootstrap

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

// TestAskMerges checks the prompt with valid, invalid and missing answers, and with cancellation.
func TestAskMerges(t *testing.T) {
	for typed, want := range map[string]rpc.Merges{
		"\n": rpc.SignedCommits, "1\n": rpc.SignedCommits, "2\r\n": rpc.SignedMerges, "merge-button\n": rpc.MergeButton,
		"yes\n4\n3\n": rpc.MergeButton,
	} {
		var out strings.Builder
		got, err := askMerges(t.Context(), strings.NewReader(typed), &out)
		if err != nil || got != want {
			t.Errorf("%q: %q, %v, want %q", typed, got, err, want)
		}
		if asked := strings.Count(out.String(), "[1]: "); asked != strings.Count(typed, "\n") {
			t.Errorf("%q: asked %d times:\n%s", typed, asked, out.String())
		}
	}
	if _, err := askMerges(t.Context(), strings.NewReader(""), new(strings.Builder)); err == nil || !strings.Contains(err.Error(), "--merges signed-commits") {
		t.Errorf("no answer: %v", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	silent, _, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	if _, err := askMerges(ended, silent, new(strings.Builder)); !errors.Is(err, context.Canceled) {
		t.Errorf("after Ctrl-C: %v", err)
	}
}

// newTerminal opens a pseudo-terminal. The program uses terminal, and the test types and reads as
// the user through person.
func newTerminal(t *testing.T) (terminal, person *os.File) {
	t.Helper()
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skipf("no terminal can be made here: %v", err)
	}
	t.Cleanup(func() { _ = person.Close() })
	if err := unix.IoctlSetPointerInt(int(person.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(person.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("no terminal can be opened here: %v", err)
	}
	t.Cleanup(func() { _ = terminal.Close() })
	return terminal, person
}

// TestMergePromptOnlyInTerminal checks that init prompts only if both stdin and stdout are
// terminals and no merge flag is set. Otherwise it uses the flag or the default.
func TestMergePromptOnlyInTerminal(t *testing.T) {
	terminal, person := newTerminal(t)
	file, err := os.Create(t.TempDir() + "/out")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	complete := func(in, out *os.File, flags mergesFlags) *rpc.InitRequest {
		cmd := newInit(&cli.Flags{})
		cmd.SetContext(t.Context())
		cmd.SetIn(in)
		cmd.SetOut(out)
		request := new(rpc.InitRequest)
		if err := flags.complete(cmd, request); err != nil {
			t.Fatal(err)
		}
		return request
	}
	for name, got := range map[string]*rpc.InitRequest{
		"output to a file":  complete(terminal, file, mergesFlags{}),
		"input from a file": complete(file, terminal, mergesFlags{}),
	} {
		if got.Merges != "" {
			t.Errorf("%s: %q", name, got.Merges)
		}
	}
	if got := complete(terminal, terminal, mergesFlags{merges: "signed-merges"}); got.Merges != rpc.SignedMerges {
		t.Errorf("with a flag: %q", got.Merges)
	}
	if _, err := person.WriteString("2\n"); err != nil {
		t.Fatal(err)
	}
	if got := complete(terminal, terminal, mergesFlags{}); got.Merges != rpc.SignedMerges {
		t.Errorf("asked: %q", got.Merges)
	}
	screen := bufio.NewReader(person)
	for line := ""; !strings.Contains(line, "How will you merge changes into the branch?"); {
		if line, err = screen.ReadString('\n'); err != nil {
			t.Fatalf("the question is not on the screen: %v", err)
		}
	}
}
