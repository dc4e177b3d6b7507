package upgrade

import (
	"cmp"
	"fmt"
)

// maxStarts is how many times a version on trial is started before it is rolled back.
const maxStarts = 4

// Choice is the content of choice.json. It records which jacod version runs on this node, and why.
// In Version and Before, "" means the installed binary.
type Choice struct {
	// Asked is the version that a commit last requested. Installed is the version of the installed
	// binary (the one that the service manager starts) at the time this node saw the request.
	Asked     string `json:"asked,omitempty"`
	Installed string `json:"installed,omitempty"`
	// Version is the version to run. Before is the previous version, the target of a rollback.
	Version string `json:"chosen,omitempty"`
	Before  string `json:"before,omitempty"`
	// Trial is nil unless Version is on trial.
	Trial *Trial `json:"trial,omitempty"`
	// GivenUp is set if the requested version failed its trial on this node.
	GivenUp *GivenUp `json:"given_up,omitempty"`
	// Overruled is true if the installed binary runs instead of the requested version. That happens
	// when a jacod package is installed after the request, unless the package is known to be older
	// than the requested version.
	Overruled bool `json:"overruled,omitempty"`
}

// Trial is the state of a new version that must still prove to be healthy.
type Trial struct {
	Starts int `json:"starts"`
	// Problem is the error with which the version last exited.
	Problem string `json:"problem,omitempty"`
	// Edge is true once jacod has passed its part of the trial and the edge should switch to the
	// new version.
	Edge bool `json:"edge,omitempty"`
}

// GivenUp records why a version was rolled back on this node.
type GivenUp struct {
	Version string `json:"version"`
	Reason  string `json:"reason"`
	// Recorded is true once the failure is in the audit log.
	Recorded bool `json:"recorded,omitempty"`
}

// Ask records the version that a commit requests. A version that was rolled back is not tried again
// until a commit has requested a different version.
func (c *Choice) Ask(version, installed string) {
	if c.Asked != version {
		c.Asked, c.Installed, c.GivenUp, c.Overruled = version, installed, nil, false
	}
}

// Try puts a version on trial. The parameter running is the version to roll back to.
func (c *Choice) Try(version, running string) {
	c.Before, c.Version, c.Trial = running, version, &Trial{}
}

// Begin updates the Choice at each start of jacod. It counts the starts of a version on trial, and
// rolls that version back after maxStarts. If a newly installed package supersedes the selected
// version, Begin selects the installed binary.
func (c *Choice) Begin(installed string) {
	since := c.Asked != "" && installed != c.Installed // a package was installed after the request
	switch {
	case since && !older(installed, c.Asked):
		c.Version, c.Before, c.Trial, c.Overruled = "", "", nil, true
		c.GivenUp = nil
	case c.Trial != nil && c.Trial.Starts >= maxStarts:
		c.GiveUp(fmt.Sprintf("the new version exited %d times during its trial: %s", c.Trial.Starts, cmp.Or(c.Trial.Problem, "see the node's log")))
	case c.Trial != nil:
		c.Trial.Starts++
	case since && c.Version != "" && !older(installed, c.Version):
		c.Version, c.Before = "", ""
	}
}

// Settle ends the trial successfully.
func (c *Choice) Settle() { c.Trial = nil }

// GiveUp ends the trial as failed and rolls back to the previous version.
func (c *Choice) GiveUp(reason string) {
	c.GivenUp = &GivenUp{Version: c.Asked, Reason: reason}
	c.Version, c.Before, c.Trial = c.Before, "", nil
}

// Settled returns the version that the edge should run. During a trial, that is the previous
// version until jacod has passed its part of the trial. Otherwise it is the selected version.
func (c *Choice) Settled() string {
	if c.Trial != nil && !c.Trial.Edge {
		return c.Before
	}
	return c.Version
}

// done reports whether a node that runs the given version has completed the requested upgrade.
func (c *Choice) done(running string) bool {
	return c.Trial == nil && (c.Overruled || c.Asked == running)
}
