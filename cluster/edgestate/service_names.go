package edgestate

import (
	"strings"

	"github.com/jaco-sh/jaco/cluster/verified"
)

// serviceNames returns the value of State.ServiceNames.
func serviceNames(v *verified.View) map[string][]string {
	all := map[string][]string{}
	for name, a := range v.Deployments {
		for i := 0; a.Desired != nil && i < len(a.Desired.Services); i++ {
			all[name] = append(all[name], strings.ToLower(a.Desired.Services[i].Name))
		}
	}
	if len(all) == 0 {
		return nil
	}
	return all
}
