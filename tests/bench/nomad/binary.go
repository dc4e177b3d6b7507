package nomad

import (
	"errors"
	"os"
)

// Binary is where build/deps.sh installs Nomad. The PATH is not searched, because the budgets apply to one version.
const Binary = "/usr/local/lib/jaco-tools/bin/nomad"

// Missing returns an error if Nomad is not installed.
func Missing() error {
	if _, err := os.Stat(Binary); err != nil {
		return errors.New("nomad is not installed; build/deps.sh bench installs it from conda-forge if micromamba exists")
	}
	return nil
}
