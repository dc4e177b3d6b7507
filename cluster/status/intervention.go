package status

import (
	"fmt"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// Intervention describes maintenance, or a replica count that a tag has set.
type Intervention struct {
	Action signing.Action `json:"action"`
	// Service, Replicas and Declared are set for a replica count. Declared is the count in the compose file.
	Service  string    `json:"service,omitempty"`
	Replicas int       `json:"replicas"`
	Declared int       `json:"declared"`
	Tag      string    `json:"tag"`
	Signers  []string  `json:"signers"`
	Since    time.Time `json:"since"`
	// Ignored is the reason why the count does not apply to the revision that runs, or "".
	Ignored string `json:"ignored,omitempty"`
	Resume  string `json:"resume"` // the command that ends the intervention
}

// Summary describes the effect of the intervention.
func (o Intervention) Summary() string {
	switch {
	case o.Action == signing.ActionMaintenance:
		return "the routes are in maintenance"
	case o.Ignored != "":
		return fmt.Sprintf("%s is not scaled to %d, because %s", o.Service, o.Replicas, o.Ignored)
	}
	return fmt.Sprintf("%s is scaled from %d to %d", o.Service, o.Declared, o.Replicas)
}

// String returns the summary with the signers.
func (o Intervention) String() string {
	return o.Summary() + ", as " + strings.Join(o.Signers, " and ") + " requested"
}

// EndsService reports whether the intervention keeps clients from a service.
func (o Intervention) EndsService() bool {
	return o.Action == signing.ActionMaintenance || o.Replicas == 0 && o.Ignored == ""
}
