package verified

import (
	"cmp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// commonLogin returns the login for a route that serves two revisions, or nil if neither has a login. It has the
// methods of both, and a request must pass each method.
func commonLogin(earlier, newer *desired.RouteAuth) *desired.RouteAuth {
	if earlier == nil || newer == nil {
		return cmp.Or(earlier, newer)
	}
	return &desired.RouteAuth{
		Basic:   cmp.Or(newer.Basic, earlier.Basic),
		Forward: chooseForwardAuth(earlier.Forward, newer.Forward),
		OIDC:    chooseOIDCRule(earlier.OIDC, newer.OIDC),
		CORS:    commonOrigins(earlier.CORS, newer.CORS),
	}
}

// chooseForwardAuth prefers the earlier settings, because a newer address or path may need a newer auth service. A new
// query applies immediately, because it selects the users.
func chooseForwardAuth(earlier, newer *desired.ForwardAuth) *desired.ForwardAuth {
	if earlier == nil || newer == nil {
		return cmp.Or(earlier, newer)
	}
	earlierPath, _, _ := strings.Cut(earlier.Path, "?")
	newerPath, _, _ := strings.Cut(newer.Path, "?")
	isSameService := earlier.Deployment == newer.Deployment && earlier.Service == newer.Service
	chosen := *earlier
	if isSameService && earlierPath == newerPath {
		chosen.Path = newer.Path
	}
	return &chosen
}

// chooseOIDCRule prefers the earlier rule, unless the newer rule removes a user.
func chooseOIDCRule(earlier, newer *desired.OIDCRule) *desired.OIDCRule {
	if earlier == nil || newer == nil {
		return cmp.Or(earlier, newer)
	}
	isRemovedGroup := func(group string) bool { return !slices.Contains(newer.Groups, group) }
	isRemovedEmail := func(email string) bool { return !slices.Contains(newer.Emails, email) }
	if slices.ContainsFunc(earlier.Groups, isRemovedGroup) || slices.ContainsFunc(earlier.Emails, isRemovedEmail) {
		return newer
	}
	return earlier
}

// commonOrigins returns the rule for the origins that both rules allow, or nil.
func commonOrigins(a, b *desired.CORSRule) *desired.CORSRule {
	if a == nil || b == nil {
		return nil
	}
	isRefused := func(origin string) bool { return !a.Allows(origin) || !b.Allows(origin) }
	origins := slices.DeleteFunc(slices.Concat(a.Origins, b.Origins), isRefused)
	if len(origins) == 0 {
		return nil
	}
	slices.Sort(origins)
	return &desired.CORSRule{Origins: slices.Compact(origins)}
}
