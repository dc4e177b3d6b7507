package show

import (
	"fmt"
	"io"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/jaco-sh/jaco/cluster/status"
)

// renderInterventions prints the maintenance and the replica counts that tags have put in force for a deployment.
func renderInterventions(out io.Writer, d *status.Deployment) {
	for _, o := range d.Interventions {
		text := fmt.Sprintf("%s: %s %s\nTo end it, run: %s", d.DisplayName(), o, humanize.Time(o.Since), o.Resume)
		newProblemWriter(out, false).text("On call  ", strings.Repeat(" ", labelWidth), text)
	}
}
