package approvals

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
)

const (
	bot      = "ci"
	forge    = "hub"
	stranger = "stranger" // has a key that trust.yaml does not list
	unsigned = ""

	stagingSigner = "erin"
)

var (
	maintainers = []string{"alice", "carol", "dave"}
	// people adds the staging signer, and bob, whom no rule names.
	people = append([]string{stagingSigner, "bob"}, maintainers...)
)

// rule is a rule of trust.yaml.
type rule struct {
	pattern     string
	environment string // "" for all
	signers     []string
	need        int
}

func (r rule) matches(u unit, l line) bool {
	matched, _ := path.Match(r.pattern, l.path)
	if prefix, deep := strings.CutSuffix(r.pattern, "**"); deep {
		matched = strings.HasPrefix(l.path, prefix)
	}
	return matched && (r.environment == "" || r.environment == u.environment)
}

// implies reports whether all signers who meet the rule together also meet the other rule.
func (r rule) implies(other rule) bool {
	return r.need >= other.need && !slices.ContainsFunc(r.signers, func(signer string) bool { return !slices.Contains(other.signers, signer) })
}

// metBy reports whether enough of the rule's signers pass the test.
func (r rule) metBy(approved func(signer string) bool) bool {
	count := 0
	for _, signer := range r.signers {
		if approved(signer) {
			count++
		}
	}
	return count >= r.need
}

// policy is the trust.yaml of a history, and the environments of its cluster.
type policy struct {
	root          rule
	rules         []rule
	environments  []string
	allowUnsigned bool
	combine       bool // combine_approvals
	// mergesOnly is set if the forge does not have "commits: propose".
	mergesOnly bool
}

func randomPolicy(r *rand.Rand, allowUnsigned bool) policy {
	draw := func(pattern string) rule {
		signers := slices.Clone(maintainers)
		r.Shuffle(len(signers), func(i, j int) { signers[i], signers[j] = signers[j], signers[i] })
		return rule{pattern: pattern, signers: signers[:2+r.IntN(2)], need: 1 + r.IntN(3)/2}
	}
	p := policy{root: draw(""), rules: []rule{draw("deployments/**")}, allowUnsigned: allowUnsigned}
	for _, optional := range []rule{
		draw("deployments/blog/**"),
		draw("deployments/store/**"),
		draw("deployments/*/jaco.yaml"),
		{pattern: "deployments/*/images.env", signers: []string{bot, "alice"}, need: 1},
		{pattern: clusterFile, signers: []string{stagingSigner, "alice"}, need: 1},
	} {
		if r.IntN(2) == 0 {
			p.rules = append(p.rules, optional)
		}
	}
	p.environments = pick(r, [][]string{nil, nil, nil, {"prod"}, {"prod", "staging"}, {"staging", "prod"}})
	if p.environments != nil {
		p.rules = append(p.rules, rule{"deployments/**", "staging", append([]string{stagingSigner, bot}, maintainers...), 1})
	}
	return p
}

// letApproveAlone adds a signer to every rule, and requires one approval.
func (p *policy) letApproveAlone(signer string) {
	widen := func(r *rule) {
		if r.need = 1; !slices.Contains(r.signers, signer) {
			r.signers = append(r.signers, signer)
		}
	}
	widen(&p.root)
	for i := range p.rules {
		widen(&p.rules[i])
	}
}

// ruleFor returns the rule that decides who may add or remove a line.
func (p policy) ruleFor(u unit, l line) rule {
	for _, r := range slices.Backward(p.rules) {
		if r.matches(u, l) && !l.guarded() {
			return r
		}
	}
	return p.root
}

// hasEnvironments reports whether a folder has environments whenever it exists.
func (p policy) hasEnvironments(folder string) bool {
	return p.environments != nil && (folder == "shop" || folder == "store")
}

// units returns all units that the cluster can have.
func (p policy) units() []unit {
	first := ""
	if p.environments != nil {
		first = p.environments[0]
	}
	units := []unit{{name: "cluster", environment: first}}
	for _, folder := range []string{"shop", "store", "blog", "news"} {
		units = append(units, unit{folder, folder, first, p.hasEnvironments(folder)})
		if p.hasEnvironments(folder) {
			for _, further := range p.environments[1:] {
				units = append(units, unit{folder + "--" + further, folder, further, true})
			}
		}
	}
	return units
}

// settings returns trust.yaml without the signers.
func (p policy) settings() string {
	text := fmt.Sprintf("version: 1\nroot: {threshold: %d, signers: [%s]}\n", p.root.need, strings.Join(p.root.signers, ", "))
	if p.allowUnsigned {
		text += "unsigned_commits: wait\n"
	}
	if p.combine {
		text += "combine_approvals: true\n"
	}
	if p.environments != nil {
		text += "environments: [staging, prod]\n"
	}
	text += "rules:\n"
	for _, r := range p.rules {
		text += fmt.Sprintf("  - {paths: [%q], signers: [%s], approvals: %d", r.pattern, strings.Join(r.signers, ", "), r.need)
		if r.environment != "" {
			text += ", environments: [" + r.environment + "]"
		}
		text += "}\n"
	}
	return text
}

func (p policy) trustFile() string {
	classes := map[string]string{bot: ", class: bot", forge: ", class: forge"}
	if !p.mergesOnly {
		classes[forge] += ", commits: propose"
	}
	text := p.settings() + "signers:\n"
	for _, name := range append([]string{bot, forge}, people...) {
		public := "ssh-ed25519 " + base64.StdEncoding.EncodeToString(keys()[name].public)
		text += fmt.Sprintf("  %s: {keys: [%q]%s}\n", name, public, classes[name])
	}
	return text
}

func pick[T any](r *rand.Rand, choices []T) T { return choices[r.IntN(len(choices))] }
