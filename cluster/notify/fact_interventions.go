package notify

import (
	"fmt"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// reminderDelay is how long a tag may keep clients from a service before the channels are reminded of it.
const reminderDelay = 3 * time.Hour

// interventionFacts reports the start and the end of a deployment's maintenance and replica counts.
func interventionFacts(d *status.Deployment) []fact {
	facts := []fact{
		interventionFact(d, signing.ActionMaintenance, "the maintenance has ended"),
		interventionFact(d, signing.ActionScale, "all services run their declared number of replicas again"),
	}
	for _, o := range d.Interventions {
		if !o.EndsService() {
			continue
		}
		since := o.Since.UTC().Format(time.RFC3339)
		facts = append(facts, fact{
			subject: "reminder/" + d.Name + "/" + o.Service, value: o.Tag, delay: reminderDelay,
			notice: notice{
				Kind: desired.NoticeDegraded, Deployment: d.Name, Purpose: "To end it", Command: o.Resume,
				Text: fmt.Sprintf("reminder for deployment %s: %s at %s", d.DisplayName(), o, since),
			},
		})
	}
	return facts
}

// interventionFact reports the interventions of one kind. If there are none, it reports the text "ended".
func interventionFact(d *status.Deployment, action signing.Action, ended string) fact {
	f := fact{subject: string(action) + "/" + d.Name, notice: notice{Kind: desired.NoticeDegraded, Deployment: d.Name}}
	var tags, texts, commands []string
	for _, o := range d.Interventions {
		if o.Action == action {
			tags = append(tags, o.Tag)
			texts = append(texts, o.String())
			commands = append(commands, o.Resume)
		}
	}
	if len(tags) == 0 {
		f.value = "off"
		f.healthy = true
		f.recoveryOnly = true
		f.notice.Text = "deployment " + d.DisplayName() + ": " + ended
		return f
	}
	f.value = strings.Join(tags, " ")
	f.notice.Text = "deployment " + d.DisplayName() + ": " + strings.Join(texts, "; ")
	f.notice.Purpose = "To end it"
	f.notice.Command = strings.Join(commands, "\n")
	return f
}
