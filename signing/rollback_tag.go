package signing

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

// RollbackOptions holds the choices of a rollback tag. They are part of the tag's name, which the signature covers.
type RollbackOptions struct {
	// Hold is set if only a person's signature ends the rollback.
	Hold bool
	// Downgrade is set if a service with an HTTP route returns to its old image, although it has data.
	Downgrade bool
	// Services limits the downgrade. Only a tag for an old revision may name no service, and then has no limit.
	Services []string
}

// Downgrades reports whether the tag allows the old image of a service to start on its present data.
func (o RollbackOptions) Downgrades(service string) bool {
	return o.Downgrade && (len(o.Services) == 0 || slices.Contains(o.Services, service))
}

// HasSameDowngrade reports whether two tags downgrade the same services.
func (o RollbackOptions) HasSameDowngrade(other RollbackOptions) bool {
	sorted := func(names []string) []string { return slices.Sorted(slices.Values(names)) }
	return o.Downgrade == other.Downgrade && slices.Equal(sorted(o.Services), sorted(other.Services))
}

const (
	holdPrefix      = "hold/"
	downgradePrefix = "downgrade/"
)

// TagName returns the name of a rollback tag: rollback/DEPLOYMENT/[hold/][downgrade/SERVICE,…/]NAME.
func (o RollbackOptions) TagName(deployment, name string) string {
	if len(o.Services) > 0 {
		name = strings.Join(o.Services, ",") + "/" + name
	}
	if o.Downgrade {
		name = downgradePrefix + name
	}
	if o.Hold {
		name = holdPrefix + name
	}
	return string(ActionRollback) + "/" + deployment + "/" + name
}

// RollbackOptionsOf returns the choices in the name of a tag. They are all zero for other kinds of tag.
func RollbackOptionsOf(tag string) (o RollbackOptions) {
	parts := strings.SplitN(tag, "/", 3)
	if len(parts) < 3 || parts[0] != string(ActionRollback) {
		return o
	}
	name, hold := strings.CutPrefix(parts[2], holdPrefix)
	name, downgrade := strings.CutPrefix(name, downgradePrefix)
	o = RollbackOptions{Hold: hold, Downgrade: downgrade}
	if services, _, isNamed := strings.Cut(name, "/"); downgrade && isNamed {
		o.Services = strings.Split(services, ",")
	}
	return o
}

// SignedRollback is SignedRequest for a rollback from the content "tree" to the content "target".
//
// If trust.yaml says how many signers of the compose files are enough, the rollback needs no others. Otherwise it needs
// the same signers as a commit that changes the compose files and reverts every file that differs.
func (t *Trust) SignedRollback(a *RequestTag, src Source, folder string, tree, target Hash, now time.Time) (Requirement, error) {
	r, err := t.SignedRequest(a, src, folder, tree, now)
	if err != nil {
		return r, err
	}
	enough := RollbackOptionsOf(a.Name).approvals(t)
	paths := r.Paths
	if enough == 0 && !tree.IsZero() && !target.IsZero() {
		files, err := newHistory(src).changedFiles(path.Join(deployDir, folder), tree, target)
		if err != nil {
			return Requirement{}, err
		}
		for _, file := range files {
			paths = append(paths, file.Path)
		}
	}
	if r, err = t.requestRequirement(a.Action, r.Have[0], paths, now); err != nil {
		return r, fmt.Errorf("%w; with emergency_approvals in trust.yaml, "+
			"the signers of the compose files may roll back every file", err)
	}
	if enough > 0 {
		r.Need = min(r.Need, enough)
	}
	return r, nil
}

// approvals returns the number of signers that trust.yaml sets for a rollback, or 0. A downgrade includes a
// rollback, so it must meet both of the older fields.
func (o RollbackOptions) approvals(t *Trust) int {
	switch {
	case t.EmergencyApprovals > 0:
		return t.EmergencyApprovals
	case !o.Downgrade:
		return t.RollbackApprovals
	case t.RollbackApprovals == 0 || t.DowngradeApprovals == 0:
		return 0
	}
	return max(t.RollbackApprovals, t.DowngradeApprovals)
}
