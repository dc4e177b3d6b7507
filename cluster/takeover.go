package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// TakeOver judges whether a deployment may go on with the volume of another
// (x-jaco-from). Who could approve the folder of the one that had it could have the
// data anyway, by bringing that folder back. So the same people may hand it over, and
// nobody else without root's word.
type TakeOver struct {
	Trust *signing.Trust
	// Before is what ran until now, with what goes in the same moment.
	Before map[string]*desired.Deployment
	Now    time.Time
}

// Requirement returns the approvals that the need requires of the deployment's file, and which
// of them the unit has. It returns nil if the deployment already has the volume, so that later
// changes need no further approval. Restoring another backup of the source is a new need.
func (t TakeOver) Requirement(deployment string, unit signing.Unit, need desired.Need) *signing.Requirement {
	owner := need.From
	if need.Into != "" && holdsVolume(t.Before[deployment], "volume:"+need.Into) {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(t.Before)) {
		if need.Into != "" || !holdsVolume(t.Before[name], need.Privilege) {
			continue
		}
		if name == deployment {
			return nil
		}
		owner = name // it took the volume over from the deployment that the volume is named after
	}
	r := t.Trust.AlsoApproves("deployments/"+owner+"/compose.yaml", need.File, unit, t.Now)
	return &r
}

// holdsVolume reports whether a deployment has the volume that a privilege names.
func holdsVolume(d *desired.Deployment, privilege string) bool {
	return d != nil && slices.ContainsFunc(d.Volumes, func(v desired.Volume) bool {
		return !v.External && ("volume:"+d.EngineVolume(v.Name) == privilege || "volume:"+v.FromEngine() == privilege)
	})
}

// Missing is Requirement in words, for desired.Options.TakeOver: "" when it is met.
func (t TakeOver) Missing(deployment string, unit signing.Unit, need desired.Need) string {
	r := t.Requirement(deployment, unit, need)
	switch {
	case r == nil || r.Met():
		return ""
	case len(r.Eligible) < r.Need:
		return "there are not enough who may approve both"
	case r.Need == 1:
		return strings.Join(r.Eligible, " or ") + " may: have one of them change this file and sign that"
	}
	have := "nobody"
	if len(r.Have) > 0 {
		have = strings.Join(r.Have, ", ")
	}
	return fmt.Sprintf("%d of %s may, together, and %s did: change this file again, and push that with the approvals of all at once",
		r.Need, strings.Join(r.Eligible, ", "), have)
}
