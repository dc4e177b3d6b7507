package main

import (
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// loadConfig reads the configuration. A member of a cluster keeps the name that it joined with, whatever the host
// name and jacod.yaml are now. If named is true, the user gave the path, and the file must exist.
func loadConfig(path string, named bool) (config.Config, error) {
	member, err := datadir.LoadMembership(config.DataDirOf(path))
	if err != nil { // the node reports a damaged file when it starts
		return config.LoadHost(path, named)
	}
	settings, err := config.Load(path, member.Node, named) // the host name may not even be a valid node name
	settings.Name = member.Node
	if named {
		settings.Path = path
	}
	return settings, err
}
