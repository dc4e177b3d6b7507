package docker

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/agent/engine"
)

func TestProcessesListsDescendants(t *testing.T) {
	parent, child := t.TempDir(), t.TempDir()
	shell := exec.CommandContext(t.Context(), "sh", "-c", `(cd "$0" && echo ready && read line); true`, child)
	shell.Dir = parent
	input, err := shell.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := shell.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := bufio.NewReader(output).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	c := &engine.Container{PID: shell.Process.Pid}
	got := slices.Collect(new(Engine).Processes(c))
	if len(got) != 2 || got[0] != (engine.Process{Directory: parent}) || got[1].Directory != child {
		t.Errorf("the processes are %+v, want one in %s and its child in %s", got, parent, child)
	}
	if _, started := readProcess("self"); started == 0 {
		t.Error("the start time of this process is unknown")
	}
	input.Close()
	if err := shell.Wait(); err != nil {
		t.Fatal(err)
	}
	if got := slices.Collect(new(Engine).Processes(c)); got != nil {
		t.Errorf("after the exit, the processes are %+v", got)
	}
}

func TestWrittenFiles(t *testing.T) {
	dir := t.TempDir()
	for name, flag := range map[string]int{"read": os.O_RDONLY, "written": os.O_RDWR} {
		file, err := os.OpenFile(filepath.Join(dir, name), flag|os.O_CREATE, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
	}
	files := new(Engine).WrittenFiles(&engine.Container{PID: os.Getpid()})
	if !slices.Contains(files, filepath.Join(dir, "written")) || slices.Contains(files, filepath.Join(dir, "read")) {
		t.Errorf("the written files are %q", files)
	}
}
