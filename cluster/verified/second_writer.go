package verified

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// WriteConflict is a host path or an external volume to which services of two deployments write, although they are in different
// environments or run the same image. For example, two PostgreSQL servers on one directory destroy its data. Different
// applications may share data within an environment, and x-jaco-share-writes of either service allows any sharing.
type WriteConflict struct {
	Own, Other DataMount
}

// Spec is a service with its revision.
type Spec struct {
	Deployment *desired.Deployment
	Service    *desired.Service
	// IsRemoved is set if the service still runs, although the branch no longer has it. Another image may then be its successor.
	IsRemoved bool
}

// isExternal reports whether a data mount of the service is an external volume.
func (s Spec) isExternal(m *DataMount) bool {
	v := s.Deployment.Volume(mountAt(s.Service, m.Target).Volume)
	return m.Volume != "" && v != nil && v.External
}

// overlap reports whether two mounts have files in common, if they are on one node.
func overlap(a, b *DataMount) bool {
	isSameKind := a.HostPath != "" && b.HostPath != "" || a.Volume != "" && b.Volume != ""
	return isSameKind && desired.PathsOverlap(a.Location(), b.Location())
}

// WriteConflicts returns the conflicts between two services, if both ran on one node. The list environments holds the
// cluster's environments.
func WriteConflicts(environments []string, own, other Spec) (found []WriteConflict) {
	if own.Deployment.Name == other.Deployment.Name {
		return nil
	}
	_, environment := signing.SplitUnitName(environments, own.Deployment.Name)
	_, itsEnvironment := signing.SplitUnitName(environments, other.Deployment.Name)
	for _, a := range DataMounts(own.Deployment, own.Service) {
		for _, b := range DataMounts(other.Deployment, other.Service) {
			// The verifier refuses two declarations of any other volume.
			canShare := a.HostPath != "" || own.isExternal(&a) || other.isExternal(&b)
			if !canShare || !overlap(&a, &b) {
				continue
			}
			shared := max(a.HostPath, b.HostPath) // the inner path
			isAllowed := own.Service.SharesWrites(cmp.Or(shared, a.Target)) || other.Service.SharesWrites(cmp.Or(shared, b.Target))
			isSameProgram := a.Image == b.Image || other.IsRemoved
			if !isAllowed && (environment != itsEnvironment || isSameProgram) {
				found = append(found, WriteConflict{Own: a, Other: b})
			}
		}
	}
	return found
}

// DeploymentConflicts returns the conflicts between the services of two deployments. It omits stopped services, and
// services that name different nodes, unless settings lists the path as shared storage.
func DeploymentConflicts(environments []string, settings *desired.Cluster, d, other *desired.Deployment) (found []WriteConflict) {
	mayRun := func(s *desired.Service) bool { return s.Mode == desired.Global || s.Replicas > 0 || s.Triggered() }
	for i := range d.Services {
		for k := range other.Services {
			s, o := &d.Services[i], &other.Services[k]
			if !mayRun(s) || !mayRun(o) {
				continue
			}
			for _, c := range WriteConflicts(environments, Spec{Deployment: d, Service: s}, Spec{Deployment: other, Service: o}) {
				node, itsNode := NamedNode(d, s), NamedNode(other, o)
				areApart := node != "" && itsNode != "" && node != itsNode && settings.MayHoldData(c.Own.HostPath)
				if !areApart {
					found = append(found, c)
				}
			}
		}
	}
	return found
}

// AlreadyWrites reports whether both the last converged and the newest revision of a deployment write to a mount's
// storage. Such a deployment keeps running despite a conflict. The receiver may be nil.
func (a *Accepted) AlreadyWrites(status cluster.DeploymentStatus, m *DataMount) bool {
	return a.writes(m.Storage) && a.Find(status.Converged).writes(m.Storage)
}

// writes reports whether a service of a revision, which may be nil, writes to the storage.
func (a *Accepted) writes(storage Storage) bool {
	return a != nil && a.Desired != nil && slices.ContainsFunc(a.Desired.Services, func(s desired.Service) bool {
		return slices.ContainsFunc(DataMounts(a.Desired, &s), func(m DataMount) bool { return m.Storage == storage })
	})
}

// checkSecondWriters adds a cause for each conflict in which revision a comes second.
func (g *DataGate) checkSecondWriters(hold *DataHold, a *Accepted) {
	var added []DataMount
	for i := range a.Desired.Services {
		for _, m := range DataMounts(a.Desired, &a.Desired.Services[i]) {
			if !a.AlreadyWrites(g.status(a.Name), &m) {
				added = append(added, m)
			}
		}
	}
	if len(added) == 0 {
		return
	}
	var others []string
	for _, m := range g.mounts() {
		if m.Deployment != a.Name && slices.ContainsFunc(added, func(own DataMount) bool { return overlap(&own, &m) }) {
			others = append(others, m.Deployment)
		}
	}
	settings := desired.Cluster{SharedPaths: slices.Clone(g.view.Cluster.SharedPaths)}
	for _, h := range g.state.HostPaths {
		if h.Content == cluster.PathNetwork {
			settings.SharedPaths = append(settings.SharedPaths, h.Path)
		}
	}
	for _, name := range slices.Compact(others) {
		for _, c := range DeploymentConflicts(g.view.Environments, &settings, a.Desired, g.view.Deployments[name].Desired) {
			if slices.Contains(added, c.Own) && g.comesFirst(&c.Other, &c.Own) {
				hold.add(HoldCause{Service: c.Own.Service, Verdict: c.Verdict(g.view.Environments, a.Desired)}, cmp.Or(c.Own.HostPath, c.Own.Volume))
			}
		}
	}
}

// comesFirst reports whether the service of x has a better right to its data than the service of y. That is the service
// that already writes there, then the service of the cluster's first environment, and then the service that was
// pushed first.
func (g *DataGate) comesFirst(x, y *DataMount) bool {
	rank := func(m *DataMount) int {
		folder, _ := signing.SplitUnitName(g.view.Environments, m.Deployment)
		alreadyWrites := g.view.Deployments[m.Deployment].AlreadyWrites(g.status(m.Deployment), m)
		return rankOf(alreadyWrites, g.hasReplicaOn(m), folder == m.Deployment)
	}
	return cmp.Or(
		cmp.Compare(rank(x), rank(y)),
		cmp.Compare(g.firstClaim(y), g.firstClaim(x)),
		cmp.Compare(y.Deployment, x.Deployment),
	) > 0
}

// firstClaim returns the claim since which a deployment's known revisions have written to the storage of a mount.
func (g *DataGate) firstClaim(m *DataMount) (claim uint64) {
	for a := g.view.Deployments[m.Deployment]; a.writes(m.Storage); a = a.Previous {
		claim = a.Claim
	}
	return claim
}

// hasReplicaOn reports whether a replica of a mount's service has been given the mount's storage.
func (g *DataGate) hasReplicaOn(m *DataMount) bool {
	return slices.ContainsFunc(g.state.Replicas, func(r cluster.Replica) bool {
		if r.Deployment != m.Deployment || r.Service != m.Service || r.Stop {
			return false
		}
		spec, a := g.view.Spec(r.Deployment, r.Service, r.SpecHash)
		return spec != nil && slices.ContainsFunc(DataMounts(a.Desired, spec), func(o DataMount) bool { return o.Storage == m.Storage })
	})
}

// OtherName returns the name of the other service, as users write it.
func (c *WriteConflict) OtherName(environments []string) string {
	return signing.QualifiedName(signing.SplitUnitName(environments, c.Other.Deployment)) + "/" + c.Other.Service
}

// ShareAdvice describes the line that allows the conflict.
func (c *WriteConflict) ShareAdvice() string {
	return fmt.Sprintf("if both are meant to write there, add `%s: [%s]` to service %s", desired.ShareWritesField, cmp.Or(c.Own.HostPath, c.Own.Target), c.Own.Service)
}

// Verdict describes why the service of d may not start.
func (c *WriteConflict) Verdict(environments []string, d *desired.Deployment) Verdict {
	remedy := Remedy{Purpose: "give the service its own data"}
	_, environment := signing.SplitUnitName(environments, c.Own.Deployment)
	if _, its := signing.SplitUnitName(environments, c.Other.Deployment); its == environment {
		remedy.Note = "the service then starts without the files of " + c.OtherName(environments)
	}
	if m := mountAt(d.Service(c.Own.Service), c.Own.Target); m.Volume != "" {
		remedy = remedy.Edit(d, m.Volume, nil, sharingKeys(d.Volume(m.Volume)))
	} else {
		remedy = remedy.replacing(d, c.Own.HostPath, unusedVolumeName(d, &c.Own))
	}
	return Verdict{
		Code:     WouldShareData,
		Problem:  fmt.Sprintf("service %s would write to %s, where %s keeps its data", c.Own.Service, c.Own.Storage, c.OtherName(environments)),
		Remedies: []Remedy{remedy, {Purpose: "if the service only reads the data, add `:ro` to the mount"}, {Purpose: c.ShareAdvice()}},
	}
}

// sharingKeys returns the settings with which a volume selects existing data.
func sharingKeys(v *desired.Volume) []string {
	if v.Options["device"] != "" {
		return []string{"driver_opts"}
	}
	keys := []string{"external", "name"}
	if v.Home != "" {
		keys = append(keys, KeyHome)
	}
	return keys
}

// unusedVolumeName returns a name for a volume that replaces a host path, such as db-postgres for /srv/postgres in service db.
func unusedVolumeName(d *desired.Deployment, m *DataMount) string {
	const maxLength = 48
	words := strings.TrimPrefix(desired.HostPathName("/"+path.Base(m.HostPath)), "host")
	base := strings.ToLower(m.Service + words)
	base = strings.TrimRight(base[:min(len(base), maxLength)], "-_.")
	// Two paths of one service may have the same base name.
	for i, other := range DataMounts(d, d.Service(m.Service)) {
		if other.Target < m.Target && other.HostPath != m.HostPath && path.Base(other.HostPath) == path.Base(m.HostPath) {
			base += "-" + strconv.Itoa(i+2)
		}
	}
	name := base
	for n := 2; d.Volume(name) != nil; n++ {
		name = base + "-" + strconv.Itoa(n)
	}
	return name
}
