package verified

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// This file decides which removed services a new service may continue. Git records no renames, so that is a guess, and no
// other code makes it. docs/reference/data-rules.md has the same rules as a table.

// profile holds the properties by which services are compared.
type profile struct {
	cluster.ServiceKey
	image     string // the repository
	mounts    []DataMount
	volumes   []string           // the names of its volumes in the compose file
	container *desired.Container // nil if only the records of its data are left
}

func profileOf(d *desired.Deployment, s *desired.Service) profile {
	p := profile{
		ServiceKey: cluster.ServiceKey{Deployment: d.Name, Service: s.Name},
		image:      desired.ImageRepository(s.Container.Image),
		mounts:     DataMounts(d, s),
		container:  &s.Container,
	}
	for _, u := range WrittenVolumes(d, s) {
		p.volumes = append(p.volumes, u.Name)
	}
	return p
}

// locations lists the named volumes and the host paths, sorted.
func (p *profile) locations() (all []string) {
	for _, m := range p.mounts {
		if m.Location() != "" {
			all = append(all, m.Location())
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// runsTheSame reports whether two services have the same image repository, command and variables.
func (p *profile) runsTheSame(other *profile) bool {
	if p.container == nil || p.image != other.image {
		return false
	}
	return slices.Equal(p.container.Command, other.container.Command) &&
		maps.Equal(p.container.Environment, other.container.Environment)
}

// formerService is a service as it has last run.
type formerService struct {
	profile
	spec      *desired.Service // nil if only the records of its data are left
	removedAt time.Time
	// sameChange is set if the service is removed together with the arrival of the service that it is compared with.
	sameChange bool
	// inRenamedFolder is set if that change may also rename the service's folder to the other service's folder.
	inRenamedFolder bool
	// inOtherEnvironment is set if the two services are in different environments.
	inOtherEnvironment bool
}

// evidence is the reason to take a service for the successor of another. A greater value is stronger.
type evidence int

const (
	unrelated   evidence = iota
	similar              // it may be another application
	sameProgram          // it may be another installation
	renamed
	moved
	sameStorage
	sameService // it was not removed
)

// evidenceFor compares a removed service with a new service.
func (old *formerService) evidenceFor(next *profile) evidence {
	isLocal := old.Deployment == next.Deployment
	isConcurrent := old.sameChange || old.spec != nil
	hasName, hasImage := old.Service == next.Service, old.image == next.image
	hasTarget := slices.ContainsFunc(old.mounts, func(o DataMount) bool {
		return slices.ContainsFunc(next.mounts, func(m DataMount) bool { return desired.PathsOverlap(o.Target, m.Target) })
	})
	was, is := old.locations(), next.locations()
	keepsStorage := len(was) > 0 && slices.Equal(was, is)
	isAlike := hasName || hasImage || hasTarget
	isNear := hasName || isLocal || isConcurrent
	isSamePlace := hasName || isLocal || old.inRenamedFolder
	isRenamed := isLocal && hasImage && old.sameChange
	if old.inRenamedFolder && old.runsTheSame(next) {
		isRenamed = true
	}
	hasStorageName := intersect(old.volumes, next.volumes) || intersect(was, is)
	switch {
	case keepsStorage && (isAlike || isNear):
		return sameStorage
	case old.sameChange && hasImage && hasName:
		return moved
	case isLocal && hasName, isRenamed:
		return renamed
	case hasImage && isNear:
		return sameProgram
	case hasImage, hasTarget && isSamePlace:
		return similar
	case hasName && hasStorageName, hasName && isConcurrent, hasStorageName && isConcurrent:
		return similar
	}
	return unrelated
}

func intersect(a, b []string) bool {
	return slices.ContainsFunc(a, func(name string) bool { return slices.Contains(b, name) })
}

// match is a service of a new revision, and a service whose data it may need.
type match struct {
	old      formerService
	next     *profile
	evidence evidence
}

// excludes reports whether m is such a clear match that a weaker match of one of its two services does not count. For
// example, a renamed folder that keeps its host path does not need the data of any other removed service.
func (m match) excludes(other match) bool {
	rank := func(m match) int { return rankOf(m.old.Service == m.next.Service, m.old.image == m.next.image) }
	isStronger := cmp.Or(cmp.Compare(m.evidence, other.evidence), cmp.Compare(rank(m), rank(other))) > 0
	replacesRunning := m.old.spec != nil && m.old.Service == m.next.Service && m.old.image == m.next.image
	switch {
	case m.old.inOtherEnvironment && m.next.Deployment != other.next.Deployment: // staging does not replace production
		return false
	case replacesRunning && m.old.ServiceKey == other.old.ServiceKey && other.evidence == similar:
		return true
	case m.evidence < moved || !isStronger:
		return false
	case m.next.ServiceKey == other.next.ServiceKey: // a service that was removed later may have newer data
		isLatest := m.old.sameChange && (m.old.spec != nil || !other.old.sameChange)
		return isLatest || !other.old.removedAt.After(m.old.removedAt)
	case m.old.ServiceKey == other.old.ServiceKey: // the service of another deployment may be a copy
		isSibling := m.next.Deployment == other.next.Deployment
		isLikely := other.evidence == moved || other.old.runsTheSame(other.next)
		return other.evidence < renamed || isSibling && !isLikely
	}
	return false
}

// findMatches compares each service that revision d adds with the removed services. The revision before d may be nil.
func findMatches(before, d *desired.Deployment, removed []formerService) (all []match) {
	for i := 0; i < len(d.Services) && len(removed) > 0; i++ {
		if hasService(before, d.Services[i].Name) {
			continue
		}
		next := profileOf(d, &d.Services[i])
		for _, old := range removed {
			if e := old.evidenceFor(&next); e != unrelated {
				all = append(all, match{old, &next, e})
			}
		}
	}
	return all
}

// selectMatches returns the matches that count for the service s of revision d. A service that the revision before d has too
// is compared only with itself.
func selectMatches(before, d *desired.Deployment, s *desired.Service, all func() []match) (found []match) {
	next := profileOf(d, s)
	if hasService(before, s.Name) {
		return []match{{formerServiceOf(before, before.Service(s.Name)), &next, sameService}}
	}
	matches := all()
	for _, m := range matches {
		if m.next.ServiceKey == next.ServiceKey && !slices.ContainsFunc(matches, func(o match) bool { return o.excludes(m) }) {
			found = append(found, m)
		}
	}
	return found
}

func hasService(d *desired.Deployment, name string) bool { return d != nil && d.Service(name) != nil }

// formerServiceOf returns a service that runs until the change that is being checked.
func formerServiceOf(d *desired.Deployment, s *desired.Service) formerService {
	return formerService{profile: profileOf(d, s), spec: s, sameChange: true}
}

// removedServices lists the services of the revision was that the revision is lacks. The latter may be nil.
func removedServices(was, is *desired.Deployment) (removed []formerService) {
	for i := range was.Services {
		if !hasService(is, was.Services[i].Name) {
			removed = append(removed, formerServiceOf(was, &was.Services[i]))
		}
	}
	return removed
}

// localMatches returns the matches of each service between two revisions of one deployment.
func localMatches(was, is *desired.Deployment) (found []match) {
	all := findMatches(was, is, removedServices(was, is))
	for i := range is.Services {
		found = append(found, selectMatches(was, is, &is.Services[i], func() []match { return all })...)
	}
	return found
}

// ContinuedServices returns the services of the revision was that the revision is may continue, perhaps under another name.
func ContinuedServices(was, is *desired.Deployment) (found []*desired.Service) {
	for _, m := range localMatches(was, is) {
		found = append(found, m.old.spec)
	}
	return found
}

// MayContinue reports whether revision d adds a service that may continue a service of a deployment which the same change
// removes. The revision before d may be nil.
func MayContinue(removed, before, d *desired.Deployment) bool {
	return len(findMatches(before, d, removedServices(removed, nil))) > 0
}
