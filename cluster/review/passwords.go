package review

import (
	"fmt"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// PasswordGuide is the procedure for changing the password of a database.
const PasswordGuide = "docs/data/databases.md#rotate-a-database-password"

// PasswordWarnings returns a warning for each database password that a service gets a new value for. Either revision
// may be nil.
func PasswordWarnings(before, after *desired.Deployment) (warnings []string) {
	if before == nil || after == nil {
		return nil
	}
	for i := range after.Services {
		s := &after.Services[i]
		for _, name := range verified.ChangedPasswords(before.Service(s.Name), s) {
			warnings = append(warnings, fmt.Sprintf("a new %s for service %s does not change the password of an existing database; follow %s",
				name, s.Name, PasswordGuide))
		}
	}
	return warnings
}
