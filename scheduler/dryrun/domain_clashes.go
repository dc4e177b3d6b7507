package dryrun

import (
	"cmp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// DomainClashes describes the domains that a preview environment shares with another deployment, if either is in the list
// edited. The cluster finds such a clash only when the preview opens, because a free preview has no routes.
func DomainClashes(deployments map[string]*desired.Deployment, edited []string) []string {
	users := map[string][]*desired.Deployment{} // by domain
	for _, d := range openPreviews(deployments) {
		for i := range d.Routes {
			if domain := d.Routes[i].Domain; domain != "" && !slices.Contains(users[domain], d) {
				users[domain] = append(users[domain], d)
			}
		}
	}
	var risks []risk
	for domain, sharers := range users {
		_, parent, _ := strings.Cut(domain, ".")
		for _, d := range sharers {
			if !d.IsPreview() {
				continue
			}
			isSameEnvironment := func(other *desired.Deployment) bool { return other.Environment == d.Environment }
			wildcards := slices.DeleteFunc(slices.Clone(users["*."+parent]), isSameEnvironment)
			for _, other := range slices.Concat(sharers, wildcards) {
				if isEdited := slices.Contains(edited, d.Name) || slices.Contains(edited, other.Name); other == d || !isEdited {
					continue
				}
				pair := []string{d.Reference(), other.Reference()}
				slices.Sort(pair)
				risks = append(risks, risk{
					problem: "a preview cannot open while another deployment serves its domain:",
					subject: domain + " (" + strings.Join(pair, ", ") + ")",
					fix:     "Give each preview its own domain, with the application's name in it.",
				})
			}
		}
	}
	return riskWarnings(risks, nil)
}

// isExistingClash reports whether a preview is refused only for routes that its accepted revision, which may be nil, already declares.
func isExistingClash(accepted, next *desired.Deployment, problems desired.Problems) bool {
	if !accepted.IsPreview() || !next.IsPreview() {
		return false
	}
	sameKey := func(a, b desired.Route) bool { return a.Key() == b.Key() }
	isOtherField := func(p desired.Problem) bool { return p.Field != "routes" }
	return slices.EqualFunc(cmp.Or(accepted.WhenOpen, accepted).Routes, next.Routes, sameKey) && !slices.ContainsFunc(problems, isOtherField)
}
