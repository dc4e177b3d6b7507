// Package agentstore keeps the agent's small records in JSON files of the data directory, so that they
// survive a restart of jacod. Each type implements the interface of the same name in package agent
// or its subpackages.
package agentstore

import (
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// startedCommandsFile is the file in the data directory that lists the one-off commands that this
// node has started.
const startedCommandsFile = "commands.json"

// StartedCommands reads and writes startedCommandsFile.
type StartedCommands struct{ DataDir string }

// startedCommandsList is the content of startedCommandsFile.
type startedCommandsList struct {
	Commands []agent.StartedCommand `json:"commands"`
}

// Load implements agent.StartedCommands.
func (s StartedCommands) Load() ([]agent.StartedCommand, error) {
	list, err := datadir.LoadNote[startedCommandsList](s.DataDir, startedCommandsFile)
	return list.Commands, err
}

// Save implements agent.StartedCommands.
func (s StartedCommands) Save(commands []agent.StartedCommand) error {
	return datadir.SaveNote(s.DataDir, startedCommandsFile, startedCommandsList{commands})
}

// confirmedCopiesFile is the file in the data directory that lists the volumes that this node has
// compared with their backups after a recovery.
const confirmedCopiesFile = "confirmed-copies.json"

// ConfirmedCopies reads and writes confirmedCopiesFile.
type ConfirmedCopies struct{ DataDir string }

// confirmedCopiesList is the content of confirmedCopiesFile.
type confirmedCopiesList struct {
	Volumes map[string]time.Time `json:"volumes"`
}

// Load implements protection.ConfirmedCopies.
func (c ConfirmedCopies) Load() (map[string]time.Time, error) {
	list, err := datadir.LoadNote[confirmedCopiesList](c.DataDir, confirmedCopiesFile)
	return list.Volumes, err
}

// Save implements protection.ConfirmedCopies.
func (c ConfirmedCopies) Save(volumes map[string]time.Time) error {
	return datadir.SaveNote(c.DataDir, confirmedCopiesFile, confirmedCopiesList{volumes})
}

// hostNamesFile holds the host names of the slots that have run on this node.
const hostNamesFile = "host-names.json"

// HostNames reads and writes hostNamesFile.
type HostNames struct{ DataDir string }

// hostNameList is the content of hostNamesFile.
type hostNameList struct {
	Slots []agent.HostName `json:"slots"`
}

// Load implements agent.HostNames.
func (h HostNames) Load() ([]agent.HostName, error) {
	list, err := datadir.LoadNote[hostNameList](h.DataDir, hostNamesFile)
	return list.Slots, err
}

// Save implements agent.HostNames.
func (h HostNames) Save(names []agent.HostName) error {
	return datadir.SaveNote(h.DataDir, hostNamesFile, hostNameList{names})
}

// dataDirectoriesFile holds the directories in which the slots on this node have kept their data.
const dataDirectoriesFile = "data-directories.json"

// DataDirectories reads and writes dataDirectoriesFile.
type DataDirectories struct{ DataDir string }

// dataDirectoryList is the content of dataDirectoriesFile.
type dataDirectoryList struct {
	Slots []agent.DataDirectory `json:"slots"`
}

// Load implements agent.DataDirectories.
func (d DataDirectories) Load() ([]agent.DataDirectory, error) {
	list, err := datadir.LoadNote[dataDirectoryList](d.DataDir, dataDirectoriesFile)
	return list.Slots, err
}

// Save implements agent.DataDirectories.
func (d DataDirectories) Save(directories []agent.DataDirectory) error {
	return datadir.SaveNote(d.DataDir, dataDirectoriesFile, dataDirectoryList{directories})
}

// awaitedProjectsFile lists the Compose projects whose cutover this node waits for.
const awaitedProjectsFile = "awaited-projects.json"

// AwaitedProjects reads and writes awaitedProjectsFile.
type AwaitedProjects struct{ DataDir string }

// awaitedProjectList is the content of awaitedProjectsFile.
type awaitedProjectList struct {
	Projects []string `json:"projects"`
}

// Load implements agent.AwaitedProjects.
func (a AwaitedProjects) Load() ([]string, error) {
	list, err := datadir.LoadNote[awaitedProjectList](a.DataDir, awaitedProjectsFile)
	return list.Projects, err
}

// Save implements agent.AwaitedProjects.
func (a AwaitedProjects) Save(projects []string) error {
	return datadir.SaveNote(a.DataDir, awaitedProjectsFile, awaitedProjectList{projects})
}
