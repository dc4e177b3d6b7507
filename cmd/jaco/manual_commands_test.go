package main

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

var (
	// manualCommand matches a command line up to its end, a quoted argument or the next shell command.
	manualCommand = regexp.MustCompile("jaco ((?:status|audit|bootstrap)\\b[^`'\"|&;#()<>\n]*)")
	manualFlag    = regexp.MustCompile(`^(?:--([a-z][a-z0-9-]*)|-([a-z]))(?:=|$)`)
)

// TestManualFlags checks that each command in the manual and the examples has the flags that it is shown with.
func TestManualFlags(t *testing.T) {
	module, checked := os.DirFS("../.."), 0
	for _, root := range []string{"README.md", "docs", "examples"} {
		check(t, fs.WalkDir(module, root, func(name string, _ fs.DirEntry, err error) error {
			if extension := path.Ext(name); err != nil || extension != ".md" && extension != ".yaml" {
				return err
			}
			text, err := fs.ReadFile(module, name)
			for _, match := range manualCommand.FindAllStringSubmatch(strings.ReplaceAll(string(text), "\\\n", " "), -1) {
				checked++
				if unknown := unknownFlags(match[1]); unknown != nil {
					t.Errorf("%s: %q has the unknown flags %q", name, match[0], unknown)
				}
			}
			return err
		}))
	}
	if checked == 0 {
		t.Error("the manual has no commands")
	}
}

// unknownFlags returns the flags in a command line that its command lacks.
func unknownFlags(line string) (unknown []string) {
	words := strings.Fields(line)
	cmd, _, _ := clitest.NewRoot().Find(words) // an unknown word is an argument
	cmd.InitDefaultHelpFlag()
	flags := cmd.Flags()
	flags.AddFlagSet(cmd.InheritedFlags())
	for _, word := range words {
		match := manualFlag.FindStringSubmatch(word)
		if match != nil && flags.Lookup(match[1]) == nil && flags.ShorthandLookup(match[2]) == nil {
			unknown = append(unknown, word)
		}
	}
	return unknown
}

func TestUnknownFlags(t *testing.T) {
	if got := unknownFlags("status nodes -o wide -w --context=prod --nope"); strings.Join(got, " ") != "-w --nope" {
		t.Errorf("the unknown flags are %q, want -w and --nope", got)
	}
}
