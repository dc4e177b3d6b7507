package runner

import (
	"io"
	"strings"
	"testing"
)

func TestOrderedOutput(t *testing.T) {
	var out strings.Builder
	all := newOrderedOutput(&out, 4).all
	say := func(writer int, text, want string) {
		t.Helper()
		if _, err := io.WriteString(all[writer], text); err != nil {
			t.Fatal(err)
		}
		if out.String() != want {
			t.Errorf("after %q the output is %q, want %q", text, out.String(), want)
		}
	}
	end := func(writer int, want string) {
		t.Helper()
		if err := all[writer].Close(); err != nil {
			t.Fatal(err)
		}
		if out.String() != want {
			t.Errorf("output after writer %d finished = %q, want %q", writer, out.String(), want)
		}
	}
	say(1, "b", "")
	say(0, "a", "a")
	say(2, "c", "a")
	end(1, "a")
	say(0, "A", "aA")
	end(0, "aAbc")
	say(2, "C", "aAbcC")
	say(3, "d", "aAbcC")
	end(2, "aAbcCd")
	end(3, "aAbcCd")
}
