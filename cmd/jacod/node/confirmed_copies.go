package node

import (
	"time"

	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// confirmedCopiesFile is the file in the data directory that lists the volumes that this node has
// compared with their backups after a recovery.
const confirmedCopiesFile = "confirmed-copies.json"

// confirmedCopies reads and writes confirmedCopiesFile.
type confirmedCopies struct{ directory string }

// confirmedCopiesList is the content of confirmedCopiesFile.
type confirmedCopiesList struct {
	Volumes map[string]time.Time `json:"volumes"`
}

// Load implements agent.ConfirmedCopies.
func (c confirmedCopies) Load() (map[string]time.Time, error) {
	list, err := datadir.LoadNote[confirmedCopiesList](c.directory, confirmedCopiesFile)
	return list.Volumes, err
}

// Save implements agent.ConfirmedCopies.
func (c confirmedCopies) Save(volumes map[string]time.Time) error {
	return datadir.SaveNote(c.directory, confirmedCopiesFile, confirmedCopiesList{volumes})
}
