package desired

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// ReadScope limits what a read token or a dashboard user may read. The zero value allows everything.
type ReadScope struct {
	// Deployments lists patterns such as "shop", "shop*" or "*@staging". A pattern without an
	// environment matches every environment. An empty list allows the whole cluster.
	Deployments []string `json:"deployments,omitempty"`
	NoLogs      bool     `json:"no_logs,omitempty"`
}

// maxScopePatterns limits ReadScope.Deployments.
const maxScopePatterns = 100

var scopePattern = lazyRegexp(`^[a-z0-9*-]{1,63}(@[a-z0-9*-]{1,30})?$`)

// Limited reports whether the scope denies anything.
func (s ReadScope) Limited() bool { return s.NoLogs || s.Partial() }

// Partial reports whether the scope covers only some deployments, and not the cluster itself.
func (s ReadScope) Partial() bool { return len(s.Deployments) > 0 }

// Check returns an error if the patterns are invalid.
func (s ReadScope) Check() error {
	if len(s.Deployments) > maxScopePatterns {
		return fmt.Errorf("%d deployments are listed, but the limit is %d: use * to match several", len(s.Deployments), maxScopePatterns)
	}
	for _, pattern := range s.Deployments {
		if !scopePattern().MatchString(pattern) || strings.Contains(pattern, "***") {
			return fmt.Errorf("%s is not a deployment such as shop or shop@staging, or a pattern such as shop*", quoted(pattern))
		}
	}
	return nil
}

// Covers reports whether the scope includes a folder's deployment in an environment. The environment
// is empty on a cluster without environments.
func (s ReadScope) Covers(folder, environment string) bool {
	return !s.Partial() || folder != "" && slices.ContainsFunc(s.Deployments, func(pattern string) bool {
		folders, environments, _ := strings.Cut(pattern, "@")
		inFolder, _ := path.Match(folders, folder) // Check allows no pattern with a syntax error
		inEnvironment, _ := path.Match(cmp.Or(environments, "*"), environment)
		return inFolder && inEnvironment
	})
}

// String describes the scope.
func (s ReadScope) String() string {
	text := cmp.Or(strings.Join(s.Deployments, ", "), "all deployments")
	if s.NoLogs {
		text += ", without logs"
	}
	return text
}

// DashboardAccess selects the users of a dashboard with an OIDC login, and what each may read.
type DashboardAccess struct {
	Users   *OIDCRule // oidc.dashboard_users, who may read everything; nil if there are none
	Readers []DashboardReader
}

// DashboardReader is an entry of oidc.dashboard_readers.
type DashboardReader struct {
	Users OIDCRule
	Scope ReadScope
}

// ScopeOf returns what a user may read, and whether the user may log in. The user of several entries gets the
// deployments of all of them, and gets logs only if all of them allow logs.
func (a DashboardAccess) ScopeOf(email string, groups []string) (scope ReadScope, admitted bool) {
	hasComma := func(group string) bool { return strings.Contains(group, ",") } // the ingress admits such a group, but cannot pass it on
	if a.Users != nil && (a.Users.Admits(email, groups) || a.Readers == nil && slices.ContainsFunc(a.Users.Groups, hasComma)) {
		return ReadScope{}, true
	}
	for _, reader := range a.Readers {
		if reader.Users.Admits(email, groups) {
			scope, admitted = ReadScope{slices.Concat(scope.Deployments, reader.Scope.Deployments), scope.NoLogs || reader.Scope.NoLogs}, true
		}
	}
	return scope, admitted
}

// everyone returns a rule that admits all users and readers.
func (a DashboardAccess) everyone() OIDCRule {
	all := *cmp.Or(a.Users, &OIDCRule{})
	for _, reader := range a.Readers {
		all.Groups = slices.Compact(slices.Sorted(slices.Values(slices.Concat(all.Groups, reader.Users.Groups))))
		all.Emails = slices.Compact(slices.Sorted(slices.Values(slices.Concat(all.Emails, reader.Users.Emails))))
	}
	return all
}

func readDashboardReaders(v *value, name string, rep *report) (readers []DashboardReader) {
	if rep.expect(name, yamlschema.Of(yamlschema.Array)); v.shape != list {
		rep.addf(v.line, name, "must be a list")
		return nil
	}
	if len(v.items) > maxScopePatterns {
		rep.addf(v.line, name, "must have at most %d entries", maxScopePatterns)
		return nil
	}
	for i, item := range v.items {
		name, reader := fmt.Sprintf("%s[%d]", name, i), DashboardReader{Scope: ReadScope{NoLogs: true}}
		fields := reader.Users.readers(rep)
		fields["logs"] = func(e entry, name string) { reader.Scope.NoLogs = !rep.boolean(e.value, name) }
		fields["deployments"] = func(e entry, name string) {
			reader.Scope.Deployments = readOIDCList(e.value, name, rep, readOIDCText)
			if err := reader.Scope.Check(); err != nil {
				rep.addf(e.value.line, name, "%s", err)
			}
		}
		if rep.fields(item, name, fields) {
			rep.required(item, name, "deployments")
			requireUsers(item, name, rep)
		}
		readers = append(readers, reader)
	}
	return readers
}
