package signing

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// A bot rule lists bots and people for images.env files, and needs one approval. Release 0.6 wrote such rules, with
// a copy of the people who could approve the files then.

// StaleBotRule describes an images.env whose bot rule lists other people than the rule that would otherwise apply.
type StaleBotRule struct {
	// Deployment is the file's name in a grant, such as "shop@staging"; see ImagesPath.
	Deployment string
	Bots       []string
	// Extra lists the people that only the bot rule has, and Missing the people that only the other rule has.
	Extra, Missing []string
	// Rules holds the positions under `rules` of all bot rules that list the file.
	Rules []int
	// Replaceable is set if grants can replace those rules without extending a bot's rights or dropping a receipt.
	Replaceable bool
}

// StaleBotRules returns the files whose bot rule is out of date, sorted by deployment. It ignores people who cannot
// sign at the given time.
func StaleBotRules(t *Trust, now time.Time) (stale []StaleBotRule) {
	ordinary := *t
	ordinary.rules = nil
	positions := map[string][]int{}
	for i := range t.rules {
		deployments := deploymentsOfBotRule(t, &t.rules[i])
		if len(deployments) == 0 {
			ordinary.rules = append(ordinary.rules, t.rules[i])
		}
		for _, name := range deployments {
			positions[name] = append(positions[name], i)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(positions)) {
		r := StaleBotRule{Deployment: name, Rules: positions[name]}
		if r.compare(t, &ordinary, now); len(r.Extra)+len(r.Missing) > 0 {
			stale = append(stale, r)
		}
	}
	return stale
}

// compare sets the remaining fields of r. The policy "ordinary" is t without its bot rules.
func (r *StaleBotRule) compare(t, ordinary *Trust, now time.Time) {
	file := ImagesPath(r.Deployment)
	environments := t.Environments
	if own := environmentOfPath(file); own != "" || len(environments) == 0 {
		environments = []string{own}
	}
	r.Replaceable = true
	first := t.In(environments[0]).RuleIndex(file)
	for _, environment := range environments {
		with, without := t.In(environment), ordinary.In(environment)
		at, other := with.RuleIndex(file), without.rule(file)
		if !slices.Contains(r.Rules, at) || other == nil {
			r.Replaceable = false
			continue
		}
		receipt := t.rules[at].verifiedIn
		keepsReceipt := receipt == VerifiedIn{} || receipt.Environment == other.verifiedIn.Environment && receipt.For <= other.verifiedIn.For
		r.Replaceable = r.Replaceable && at == first && keepsReceipt
		r.Bots = slices.DeleteFunc(slices.Clone(t.rules[at].signers), t.isPerson)
		r.Extra = addPeople(r.Extra, with, without, file, now)
		r.Missing = addPeople(r.Missing, without, with, file, now)
	}
}

// addPeople adds to a list the people who can approve the file under the policy t, but not under the other policy.
func addPeople(list []string, t, other *Trust, file string, now time.Time) []string {
	for _, name := range t.approvers(file, now) {
		if t.isPerson(name) && !other.mayApprove(file, name) && !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}

// deploymentsOfBotRule returns the deployments whose images.env a bot rule lists. It returns nil for any other rule.
func deploymentsOfBotRule(t *Trust, r *rule) (deployments []string) {
	isBot := func(name string) bool { return !t.isPerson(name) }
	if r.approvals != 1 || !slices.ContainsFunc(r.signers, isBot) || !slices.ContainsFunc(r.signers, t.isPerson) {
		return nil
	}
	for _, p := range r.patterns {
		if !p.literal || len(p.segments) < 2 {
			return nil
		}
		file := strings.Join(p.segments, "/")
		folder, environment := p.segments[1], environmentOfPath(file)
		name := QualifiedName(folder, environment)
		isValid := deploymentNameProblem(folder) == notBlocked && (environment == "" || t.Declares(environment))
		if !isValid || file != ImagesPath(name) {
			return nil
		}
		deployments = append(deployments, name)
	}
	return deployments
}
