package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
)

// ErrNoDeployment is returned if the status lacks the selected deployment.
var ErrNoDeployment = errors.New("no deployment")

// Target is the deployment or service that the positional argument selects. The zero value selects
// everything.
type Target struct {
	Deployment string
	Service    string
}

// ParseTarget parses the optional argument DEPLOYMENT[/SERVICE].
func ParseTarget(args []string) (Target, error) {
	if len(args) == 0 {
		return Target{}, nil
	}
	deployment, service, err := SplitTarget(args[0])
	return Target{deployment, service}, err
}

// SelectTarget returns a copy of the deployment that t names. If t names a service, the copy
// contains only that service.
func SelectTarget(st *status.Status, t Target) (*status.Deployment, error) {
	for i := range st.Deployments {
		d := st.Deployments[i]
		if d.Name != t.Deployment {
			continue
		}
		if t.Service == "" {
			return &d, nil
		}
		for _, s := range d.Services {
			if s.Name == t.Service {
				d.Services = []status.Service{s}
				return &d, nil
			}
		}
		return nil, fmt.Errorf("deployment %s has no service %s", d.DisplayName(), t.Service)
	}
	return nil, WithHint(fmt.Errorf("%w named %s", ErrNoDeployment, st.Cluster.DisplayName(t.Deployment)),
		"Run `jaco status` to list the deployments. A new deployment appears once its commit is accepted, unless your token is limited.")
}

// SplitTarget parses an argument of the form DEPLOYMENT or DEPLOYMENT/SERVICE.
func SplitTarget(argument string) (deployment, service string, err error) {
	deployment, service, found := strings.Cut(argument, "/")
	if deployment == "" || (found && service == "") || strings.Contains(service, "/") {
		return "", "", Usagef("invalid argument %q: must be DEPLOYMENT or DEPLOYMENT/SERVICE", argument)
	}
	return deployment, service, nil
}
