package desired

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// A risk is a known way in which a revision can lose or leak something, and that no line of its files has accepted. A
// revision that adds a risk is refused. A risk that the running revision already has only causes a warning, so that an
// upgrade stops nothing. The conditions of a risk therefore decide verdicts, and must not change within one version of
// signing.Rules.

// maxRisks limits the risks that are recorded for one deployment.
const maxRisks = 1000

// Risk is one risk of a deployment.
type Risk struct {
	// Problem has the position and the description, without the choices.
	Problem Problem
	// Key identifies the risk across revisions.
	Key     string
	Choices []RiskChoice
	// Hides names the volume that the service would get if the repository lacked the mounted folder, or is "".
	Hides string
	// Inherited is the line that repeats a value of the shared files in an environment. It is nil for other risks.
	Inherited *SetValue
}

// RiskChoice is one way to resolve or accept a risk.
type RiskChoice struct {
	Purpose string // completes the phrase "to …"
	Step    string // the instruction
	// Edit is nil if the user must follow the instruction manually.
	Edit RiskEdit
	// IsDefault is set if a patch may select this choice for a risk that a revision adds.
	IsDefault bool
}

// RiskEdit is the edit that a RiskChoice describes. It is one of the types below.
type RiskEdit interface{ isRiskEdit() }

// MountReadOnly makes the mount of a service at Target read-only.
type MountReadOnly struct{ Service, Target string }

// LeaveData adds Target to x-jaco-leave-data of a service.
type LeaveData struct{ Service, Target string }

// ShareVolume sets x-jaco-shared of a volume.
type ShareVolume struct {
	Volume string
	Shared bool
}

// RouteReference locates a route by its file in the repository, and by Route.Key.
type RouteReference struct{ File, Key string }

// OpenRoute writes `auth: none`. If the route has a login, it allows all clients instead.
type OpenRoute struct{ Route RouteReference }

// ProtectRoute gives a route the allow list Allow. If that is nil, it copies `auth` and `allow` of the route From.
type ProtectRoute struct {
	Route, From RouteReference
	Allow       []netip.Prefix
	// Path, if set, selects a new route for that path, and the existing route does not change.
	Path string
}

// BindPort gives a host address to the published ports of a container port.
type BindPort struct {
	Service string
	Port    uint16
	Address string
}

// SetValue sets the variable Name in a service's environment, or replaces another field of the service.
// The fields ConfigField and FileField set the config or the file Name instead.
type SetValue struct {
	Service, Field, Name string
	// Value is in the syntax of a compose file. Words replaces it for a command in list form, and for extra_hosts.
	Value string
	Words []string
	// Hooks replaces Value for post_start and pre_stop. It is a YAML list of mappings.
	Hooks any
}

func (MountReadOnly) isRiskEdit() {}
func (LeaveData) isRiskEdit()     {}
func (ShareVolume) isRiskEdit()   {}
func (OpenRoute) isRiskEdit()     {}
func (ProtectRoute) isRiskEdit()  {}
func (BindPort) isRiskEdit()      {}
func (SetValue) isRiskEdit()      {}

// String returns the choice as a part of a message.
func (c RiskChoice) String() string { return "to " + c.Purpose + ", " + c.Step }

// message returns the description and the choices.
func (r *Risk) message() string {
	parts := []string{r.Problem.Message}
	for _, c := range r.Choices {
		parts = append(parts, c.String())
	}
	return sanitize(strings.Join(parts, "; "))
}

// riskFinder records the risks of the deployment that a builder has built.
type riskFinder struct {
	*builder
	d *Deployment
}

// addf records a risk at a field of the compose file.
func (b riskFinder) addf(steps []string, risk Risk, format string, args ...any) {
	at := locate(b.tree, steps)
	file, line := b.rep.splitLine(at.line)
	risk.Problem = Problem{File: sanitize(file), Line: line, Field: sanitize(b.rep.originalField(at.name))}
	risk.Problem.Message = sanitize(fmt.Sprintf(format, args...))
	b.add(risk)
}

// add records a risk and its warning, unless the deployment has a risk with the same key.
func (b riskFinder) add(risk Risk) {
	if len(b.d.Risks) == maxRisks || b.d.Risks.Has(risk.Key) {
		return
	}
	p := risk.Problem
	note := Note{File: p.File, Line: p.Line, Field: p.Field, Message: risk.message(), Warning: true, IsRisk: true}
	*b.rep.notes = append(*b.rep.notes, note)
	b.d.Risks = append(b.d.Risks, risk)
}

// Risks lists the risks of one revision.
type Risks []Risk

// Has reports whether the list has a risk with the given key.
func (rs Risks) Has(key string) bool {
	return slices.ContainsFunc(rs, func(r Risk) bool { return r.Key == key })
}

// AddedTo returns the risks that none of the other revisions has. Those revisions may be nil. It omits a folder that
// hides their data, because hiddenDataProblems refuses that whatever the choice.
func (rs Risks) AddedTo(others ...*Deployment) Risks {
	known := map[string]bool{}
	for _, other := range others {
		for i := 0; other != nil && i < len(other.Risks); i++ {
			known[other.Risks[i].Key] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(rs), func(r Risk) bool {
		isHidden := func(other *Deployment) bool { return other != nil && r.Hides != "" && other.writes(r.Hides) }
		return known[r.Key] || slices.ContainsFunc(others, isHidden)
	})
}

// riskProblems refuses a new revision, which may be nil, for the risks that it adds. A renamed deployment is compared
// with its former self, and a new environment with the folder's first environment.
func (c *conflictResolver) riskProblems(d *Deployment) Problems {
	if d == nil || !c.terms.RefusesRisks {
		return nil
	}
	production := Production{cmp.Or(c.revisions[d.Folder], c.running[d.Folder])}
	was := cmp.Or(c.running[d.Name], c.running[d.Folder])
	former := c.terms.Gone[c.terms.Renamed[d.Name]]
	return production.AddedRisks(d, was, former).Refusals()
}

// AddedRisks returns the risks for which a new revision is refused. Its predecessors may be nil. A preview that opens
// starts to serve its routes, so it also adds the risks that production has caused since the environment's last change.
func (p Production) AddedRisks(d *Deployment, predecessors ...*Deployment) Risks {
	var known []*Deployment
	for _, was := range predecessors {
		opensPreview := d.PreviewID() != "" && d.PreviewID() != was.PreviewID()
		if !opensPreview {
			was = p.AddRisksTo(was)
		}
		known = append(known, was)
	}
	return p.AddRisksTo(d).Risks.AddedTo(known...)
}

// Refusals returns the problems of a revision that adds the risks.
func (rs Risks) Refusals() (problems Problems) {
	for _, r := range rs[:min(len(rs), maxProblems)] {
		problem := r.Problem
		problem.Message = "refused: " + r.message()
		problem.IsRisk = true
		problems = append(problems, problem)
	}
	return problems
}
