package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Conflicts is like desired.Conflicts, but also refuses the revisions that would share data with another
// deployment. A refused deployment keeps its running revision, so each refusal repeats the checks.
func (t TakeOver) Conflicts(active, next map[string]*desired.Deployment, terms desired.Terms) map[string]desired.Problems {
	refused, next := map[string]desired.Problems{}, maps.Clone(next)
	refuse := func(found map[string]desired.Problems) bool {
		maps.Copy(refused, found)
		maps.DeleteFunc(next, func(name string, _ *desired.Deployment) bool { return found[name] != nil })
		return len(found) > 0
	}
	for checked := false; ; {
		running, sharing := maps.Collect(maps.All(active)), map[string]desired.Problems{}
		maps.Copy(running, next)
		for name, d := range next {
			if problems := t.checkSharing(d, running, terms.Privileges(name)); problems != nil {
				sharing[name] = problems
			}
		}
		switch {
		case refuse(sharing):
			checked = false
		case checked || !refuse(desired.Conflicts(active, next, terms)):
			return refused
		default:
			checked = true
		}
	}
}

// unnamedVolume matches the part of an unnamed volume's name that follows the deployment. The group is the
// service.
var unnamedVolume = regexp.MustCompile(`^(.+)\.\d+_[0-9a-f]{8}$`)

// checkSharing returns a problem if a revision starts to use data that another deployment still uses under a
// different Docker name, or without declaring it. That is a copy from before or after a restore, or an unnamed
// volume. Each volume thus has one holder, whose signers decide about it. The map holds the revisions that will
// run.
func (t TakeOver) checkSharing(d *desired.Deployment, running map[string]*desired.Deployment, privileges []string) desired.Problems {
	find := func(d *desired.Deployment, base string) int {
		return slices.IndexFunc(d.Volumes, func(v desired.Volume) bool { return !v.External && desired.BaseVolume(d.EngineVolume(v.Name)) == base })
	}
	for i := range d.Volumes {
		v, before := &d.Volumes[i], t.Before[d.Name]
		engine := d.EngineVolume(v.Name)
		base := desired.BaseVolume(engine)
		origin, name, _ := strings.Cut(desired.VolumeFrom(base), "/")
		if t.Rules < signing.RulesChanges || origin == "" || before != nil && find(before, base) >= 0 || slices.Contains(privileges, "volume:"+cmp.Or(v.FromEngine(), base)) {
			continue
		}
		problem := ""
		if service := unnamedVolume.FindStringSubmatch(name); service != nil && origin != d.Name && running[origin] != nil && running[origin].Service(service[1]) != nil {
			problem = fmt.Sprintf("%s belongs to service %s, which deployment %s still has; remove that service first", base, service[1], origin)
		}
		for _, other := range []string{origin, t.Holders[base]} {
			if o := running[other]; o != nil && other != d.Name && find(o, base) >= 0 && o.EngineVolume(o.Volumes[find(o, base)].Name) != engine {
				problem = fmt.Sprintf("deployment %s uses a copy of volume %s; remove the volume there first", other, base)
			}
		}
		if problem != "" {
			return desired.Problems{{File: d.Path(), Field: "volumes." + v.Name, Message: fmt.Sprintf(
				"refused: %s, or let a root signer grant the privilege volume:%s", problem, cmp.Or(v.FromEngine(), base))}}
		}
	}
	return nil
}
