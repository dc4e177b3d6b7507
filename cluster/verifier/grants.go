package verifier

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// grants returns the privileges of a revision, and the host directories that confine its bind
// mounts (see desired.Deployment.HostRoots). The parameter d is the revision's compiled content.
//
// The agent refuses anything beyond these privileges. If a JACO release starts to require a
// privilege for an existing feature, grants must add that privilege for revisions that earlier
// releases accepted.
func (p *Pin) grants(d *desired.Deployment) (privileges []string, roots map[string]string) {
	if p.Privileges == nil {
		privileges, roots = d.AssumedGrants(p.HostRoots)
	} else {
		privileges, roots = p.Privileges, d.HostRoots(p.Privileges)
	}
	return slices.Concat(privileges, d.TakeOverGrants()), roots
}

// warnOfAssumedGrants marks a deployment as outdated if an earlier JACO release accepted its active
// revision, but this release would refuse the revision under the current trust.yaml. The revision
// keeps running.
func (v *Verifier) warnOfAssumedGrants(view *verified.View, record *Record) {
	var trust *signing.Trust
	for name, a := range view.Deployments {
		if a.Desired == nil || a.Outdated != nil || len(a.Privileges) == 0 || record.Units[name].Active.Privileges != nil {
			continue
		}
		if trust == nil {
			var err error
			if trust, err = record.Position.Trust(v.config.Objects); err != nil {
				v.config.Logger.Warn("cannot check running deployments against trust.yaml", "error", err)
				return
			}
		}
		if err := Outdated(trust.For(record.Position, name), a.Desired); err != nil {
			a.Outdated = &verified.Outdated{Reason: err.Error()}
		}
	}
}

// withoutNewFields returns a copy of units without Pin.Privileges and InvalidPin.Format. Earlier
// releases refuse a checkpoint that has those fields.
func withoutNewFields(units map[string]UnitRecord) map[string]UnitRecord {
	strip := func(p *Pin) *Pin {
		if p == nil {
			return nil
		}
		stripped := *p
		stripped.Privileges = nil
		return &stripped
	}
	out := make(map[string]UnitRecord, len(units))
	for name, unit := range units {
		unit.Active, unit.Previous, unit.Earlier = strip(unit.Active), strip(unit.Previous), slices.Clone(unit.Earlier)
		for i, pin := range unit.Earlier {
			unit.Earlier[i] = strip(pin)
		}
		if unit.Invalid != nil {
			invalid := *unit.Invalid
			invalid.Format, unit.Invalid = 0, &invalid
		}
		out[name] = unit
	}
	return out
}
