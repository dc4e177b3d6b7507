package status

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// BotRuleWarnings returns a warning for each bot rule of trust.yaml whose list of people is out of date.
func BotRuleWarnings(stale []signing.StaleBotRule) (warnings []string) {
	for _, r := range stale {
		var differences []string
		if len(r.Extra) > 0 {
			differences = append(differences, "still lists "+strings.Join(r.Extra, ", "))
		}
		if len(r.Missing) > 0 {
			differences = append(differences, "lacks "+strings.Join(r.Missing, ", "))
		}
		remedy := "Correct the signers of that rule."
		if r.Replaceable {
			remedy = "To replace the rule with a grant to the bot, run in a clone: jaco status trust --patch"
		}
		warnings = append(warnings, fmt.Sprintf("the rule in trust.yaml that lets %s set the image tags of %s %s, unlike the deployment's own rule\n%s",
			strings.Join(r.Bots, ", "), r.Deployment, strings.Join(differences, " and "), remedy))
	}
	return warnings
}
