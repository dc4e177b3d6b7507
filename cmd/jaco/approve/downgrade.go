package approve

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// downgradeOf returns the rollbacks that --downgrade can request for the named service. The name may be omitted if the
// deployment has only one web service. The flag then means that service.
func downgradeOf(d *status.Deployment, routes []status.Route, named []string) (*status.Rollback, error) {
	if len(named) > 0 {
		return namedDowngradeOf(d, named[0])
	}
	if d.Rollback == nil || len(d.Rollback.Downgrades) == 0 || d.Rollback.HasDowngradeOf("") {
		return d.Rollback.WithDowngrade(""), nil
	}
	service := d.Rollback.Downgrades[0].Service
	isOther := func(r status.Route) bool {
		leadsToWebService := r.Listen == "" && r.Service != ""
		return r.Deployment == d.Name && leadsToWebService && r.Service != service
	}
	if slices.ContainsFunc(routes, isOther) {
		return nil, fmt.Errorf("%s has several web services, so --downgrade needs the name of the faulty service",
			d.DisplayName())
	}
	return d.Rollback.WithDowngrade(service), nil
}

// namedDowngradeOf is like downgradeOf, but never selects a tag that also applies to other web services.
func namedDowngradeOf(d *status.Deployment, service string) (*status.Rollback, error) {
	if !slices.ContainsFunc(d.Services, func(s status.Service) bool { return s.Name == service }) {
		return nil, fmt.Errorf("%s has no service %s", d.DisplayName(), service)
	}
	if d.Rollback.HasDowngradeOf(service) {
		return d.Rollback.WithDowngrade(service), nil
	}
	return d.Rollback, nil
}

// downgradeAdvice returns a line with the command for each other downgrade to a release.
func downgradeAdvice(d *status.Deployment, to signing.Hash, chosen signing.RollbackOptions) (lines []string) {
	shown := []signing.RollbackOptions{chosen}
	for _, release := range d.Rollback.Downgrades {
		options := release.Options(chosen.Hold)
		isNew := options.Downgrade && !slices.ContainsFunc(shown, options.HasSameDowngrade)
		isSuperseded := release.Service == "" && slices.ContainsFunc(release.Downgraded, d.Rollback.HasDowngradeOf)
		if release.Revision == to.String() && isNew && !isSuperseded {
			shown = append(shown, options)
			lines = append(lines, "To start the old image of "+cluster.ListNames(release.Downgraded)+
				" on the present data, run: "+verified.RollbackToCommand(d.DisplayName(), to, options))
		}
	}
	return lines
}
