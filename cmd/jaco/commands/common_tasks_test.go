package commands

import (
	"strings"
	"testing"
)

func TestCommonTasksAreValidCommands(t *testing.T) {
	for _, task := range commonTasks {
		line, _, _ := strings.Cut(task.command, " | ")
		root := New("devel")
		if !strings.Contains(root.Long, task.command) {
			t.Errorf("the help does not show %s", task.command)
		}
		if strings.HasPrefix(line, "git ") {
			continue
		}
		cmd, rest, err := root.Find(strings.Fields(line)[1:])
		if err == nil {
			err = cmd.ParseFlags(rest)
		}
		if err == nil {
			err = cmd.ValidateArgs(cmd.Flags().Args())
		}
		if err != nil || cmd == root {
			t.Errorf("%s: %v", line, err)
		}
	}
}
