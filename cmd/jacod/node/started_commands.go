package node

import (
	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// startedCommandsFile is the file in the data directory that lists the one-off commands that this
// node has started.
const startedCommandsFile = "commands.json"

// startedCommands reads and writes startedCommandsFile.
type startedCommands struct{ directory string }

// startedCommandsList is the content of startedCommandsFile.
type startedCommandsList struct {
	Commands []agent.StartedCommand `json:"commands"`
}

// Load implements agent.StartedCommands.
func (s startedCommands) Load() ([]agent.StartedCommand, error) {
	list, err := datadir.LoadNote[startedCommandsList](s.directory, startedCommandsFile)
	return list.Commands, err
}

// Save implements agent.StartedCommands.
func (s startedCommands) Save(commands []agent.StartedCommand) error {
	return datadir.SaveNote(s.directory, startedCommandsFile, startedCommandsList{commands})
}
