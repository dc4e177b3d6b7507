package edgestate

import (
	"strings"

	"github.com/jaco-sh/jaco/cluster/verified"
)

// serviceNames returns the value of State.ServiceNames.
func serviceNames(v *verified.View) map[string][]string {
	all := map[string][]string{}
	for name, a := range v.Deployments {
		if a.Desired == nil {
			all[name] = []string{"*"}
			continue
		}
		for i := range a.Desired.Services {
			all[name] = append(all[name], strings.ToLower(a.Desired.Services[i].Name))
		}
	}
	if len(all) == 0 {
		return nil
	}
	return all
}
