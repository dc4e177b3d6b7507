package approve

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// unitPlan is the part of a plan for one deployment, or for the cluster's settings. The zero value predicts nothing.
type unitPlan struct {
	refusals []dryrun.Refusal
	isHeld   bool // the revision waits for a decision about its data
	// isQuiet is set if an existing deployment changes none of its services.
	isQuiet bool
	// confirmers names the signers who can confirm the removal, if it is part of a mass deletion.
	confirmers string
	restarts   []string // sentences about the services that stop or restart
}

func newUnitPlan(plan *dryrun.Plan, unit string) (p unitPlan) {
	for _, r := range plan.Refused {
		awaitsPolicy := r.Reason == string(signing.ReasonTrust)
		// Without a node, the plan may have assumed that a preview has its own cluster.
		isGuess := plan.Offline && r.Field == "preview"
		if r.Unit == unit && !awaitsPolicy && !isGuess {
			p.refusals = append(p.refusals, r)
		}
	}
	p.isHeld = !plan.Offline && slices.ContainsFunc(plan.DataWaits, func(w dryrun.DataWait) bool {
		return w.Deployment == unit
	})
	p.isHeld = p.isHeld || slices.Contains(plan.Held, unit)
	for _, removal := range plan.WaitingRemovals {
		if removal.Deployment == unit {
			p.confirmers = signing.AwaitedSigners(1, removal.Eligible)
		}
	}
	var changes []dryrun.ServiceChange
	for _, d := range plan.Deployments {
		if d.Name == unit {
			changes = d.Services
			p.isQuiet = d.Change == dryrun.Changed && len(d.Services) == 0
		}
	}
	p.restarts = describeRestarts(restartsOf(plan, unit, changes))
	return p
}

// apply corrects the outcome of a forecast.
func (p unitPlan) apply(o review.Outcome) review.Outcome {
	starts := o.State == review.Approved && o.Effect == ""
	switch {
	case len(p.refusals) > 0 && o.State != review.Unknown && o.State != review.Unchanged:
		o.State = review.Refused
		o.Reason = strings.Join(strings.Fields(p.refusals[0].String()), " ")
	case p.confirmers != "":
		o.Notes = append(slices.Clone(o.Notes), "This is a mass deletion, so nothing stops until "+p.confirmers+
			" confirms it. After the push, `jaco status sync` shows the command.")
	case starts && p.isHeld:
		o.Effect = "is held, but approved"
	case starts && p.isQuiet:
		o.Effect = "is approved"
	}
	return o
}

// restartKind describes what happens to a running service, for one service and for several.
type restartKind struct{ one, many string }

var (
	restartsServing     = restartKind{"restarts, and keeps serving", "restart, and keep serving"}
	restartsInterrupted = restartKind{"restarts, and its clients wait", "restart, and their clients wait"}
	restartsUnchanged   = restartKind{"restarts", "restart"}
	moves               = restartKind{"moves to another node, and its clients may wait",
		"move to other nodes, and their clients may wait"}
	shrinks = restartKind{"stops some replicas", "stop some replicas"}
	stops   = restartKind{"stops", "stop"}
)

// restartsOf returns the running services of a deployment that a plan affects. An offline plan has no replicas, so it
// assumes that each changed service runs.
func restartsOf(plan *dryrun.Plan, unit string, changes []dryrun.ServiceChange) map[string]restartKind {
	changed := map[string]restartKind{}
	for _, c := range changes {
		switch {
		case c.Kind == desired.Removed:
			changed[c.Service] = stops
		case c.Kind != desired.Replaced:
		case c.StopFirst && !c.InBatches:
			changed[c.Service] = restartsInterrupted
		default:
			changed[c.Service] = restartsServing
		}
	}
	if plan.Offline {
		return changed
	}
	kinds := map[string]restartKind{}
	for _, r := range plan.Replicas {
		kind, isChanged := changed[r.Service]
		switch {
		case r.Deployment != unit || r.Action == dryrun.ActionCreate:
		case isChanged:
			kinds[r.Service] = kind
		case r.Action == dryrun.ActionReplace:
			kinds[r.Service] = restartsUnchanged
		case r.Action == dryrun.ActionMove:
			kinds[r.Service] = moves
		case isScaledToZero(changes, r.Service):
			kinds[r.Service] = stops
		default:
			kinds[r.Service] = shrinks
		}
	}
	return kinds
}

func isScaledToZero(changes []dryrun.ServiceChange, service string) bool {
	isZero := func(v desired.FieldChange) bool { return strings.HasSuffix(v.Field, "replicas") && v.New == "0" }
	return slices.ContainsFunc(changes, func(c dryrun.ServiceChange) bool {
		return c.Service == service && slices.ContainsFunc(c.Values, isZero)
	})
}

// describeRestarts returns one sentence for the services of each kind, with the interruptions first.
func describeRestarts(kinds map[string]restartKind) (sentences []string) {
	for _, kind := range []restartKind{stops, restartsInterrupted, moves, restartsUnchanged, shrinks, restartsServing} {
		services := slices.DeleteFunc(slices.Sorted(maps.Keys(kinds)), func(name string) bool {
			return kinds[name] != kind
		})
		if len(services) > 0 {
			sentences = append(sentences, strings.Join(services, ", ")+" "+cluster.OneOrMany(len(services), kind.one,
				kind.many))
		}
	}
	return sentences
}

// codesOfReview lists the plan's warnings that repeat a part of the review, which the clone alone computes.
var codesOfReview = []status.Code{
	status.CodeAwaitingApproval, status.CodeTrustFirst, status.CodeTrustChange, status.CodeRecipient,
	status.CodeUnpinnedImage, status.CodeRiskyField, status.CodeIgnoredSetting, status.CodeSecretRisk,
}

// addPlanWarnings adds the warnings of a plan that concern a scope. One plan can cover several groups.
func (g *reviewGroup) addPlanWarnings(plan *dryrun.Plan, scope string) {
	folder, _ := signing.SplitQualifiedName(scope)
	mention := regexp.MustCompile(`\b` + regexp.QuoteMeta(folder) + `\b`)
	for _, w := range plan.CodedWarnings() {
		concernsAll := folder == signing.ClusterUnit || w.Code == status.CodeSyncStalled
		if !slices.Contains(codesOfReview, w.Code) && (concernsAll || mention.MatchString(w.Message)) {
			g.addWarning(w.Message)
		}
	}
}

func (g *reviewGroup) addWarning(text string) {
	if !slices.Contains(g.warnings, text) {
		g.warnings = append(g.warnings, text)
	}
}

// refusal returns an error that starts with the given clause if the plan refuses a change of the group, and else nil.
func (g *reviewGroup) refusal(clause string) error {
	var problems []string
	isPatchable := false
	for _, tag := range g.tags {
		for _, r := range tag.plan.refusals {
			problems = append(problems, r.String())
			isPatchable = isPatchable || r.Patchable
		}
	}
	if len(problems) == 0 {
		return nil
	}
	err := refusalError(clause, problems)
	if isPatchable {
		return cli.WithHint(err, "To write the fix and sign it, the author runs: jaco status plan --patch --sign")
	}
	return err
}

// refusalError lists each problem once, because environments share files.
func refusalError(clause string, problems []string) error {
	text := clause + ", because the cluster would refuse the change:"
	for i, problem := range problems {
		if slices.Contains(problems[:i], problem) {
			continue
		}
		for line := range strings.SplitSeq(problem, "\n") {
			text += "\n  " + review.Printable(line)
		}
	}
	return errors.New(text)
}
