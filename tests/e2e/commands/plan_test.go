package commands

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/plan"
)

// planned is the output of one plan.
type planned struct {
	plan.Result
	output result
}

func (f *fleet) plan(flags string) planned {
	f.t.Helper()
	r := f.try(f.alice, "jaco status plan -o json "+flags)
	p := planned{Result: decode[plan.Result](f, r), output: r}
	if (r.code == cli.ExitVerification) != (len(p.Refused) > 0) || p.RefusedWhole {
		f.t.Errorf("the exit code must match the refusals, and the node refuses no whole commit:\n%s", r)
	}
	return p
}

// refused returns those of the fleet's own deployments that the plan refuses.
func (p planned) refused(f *fleet) (units []string) {
	for _, r := range p.Refused {
		if unit := unitOf(r.Unit, r.Environment); slices.Contains(f.deployments, unit) {
			units = append(units, unit)
		} else if unit != miner {
			f.t.Errorf("the plan has an unexpected refusal: %+v", r)
		}
	}
	return units
}

func (p planned) effects() (effects []string) {
	for _, d := range p.Deployments {
		for _, s := range d.Services {
			for _, v := range s.Values {
				effects = append(effects, effect(unitOf(d.Name, d.Environment), s.Service, v.Field, v.Old, v.New))
			}
		}
	}
	return effects
}

// checkPlans plans one change in all three ways, and then pushes it. An offline plan compares two commits, and
// cannot know that the node runs an earlier revision. It therefore predicts only the new values of the edit.
func checkPlans(f *fleet) {
	before := f.containers()
	message := f.setVariable("MESSAGE", shop, blog)
	offline := f.plan("--offline")
	f.commit()
	online, base := f.plan(""), f.plan("--offline --base origin/main")
	f.Push()
	f.settle()
	for _, p := range []planned{online, base} {
		f.wantApprovals(p)
	}
	for _, p := range []planned{online, base, offline} {
		f.wantSame("the refused deployments", p.refused(f), nil, p.output)
		f.wantNeeds(p)
	}
	f.approveWaiting()

	f.wantEffects(online.effects(), before, online.output)
	var edited []string
	for _, unit := range f.deployments {
		if got := f.containers()[unit+"/web"].variable("MESSAGE"); got != message {
			f.t.Errorf("%s runs the message %s, want %s", unit, got, message)
		}
		edited = append(edited, effect(unit, "web", "environment.MESSAGE", before[unit+"/web"].variable("MESSAGE"), message))
	}
	f.wantSame("the effects", offline.effects(), edited, offline.output)
	f.wantSame("the effects", base.effects(), edited, base.output)
}

// wantApprovals compares the predicted state of each deployment with the node's verdict.
func (f *fleet) wantApprovals(p planned) {
	f.t.Helper()
	var covered []string
	for _, o := range p.Approvals {
		if unit := unitOf(o.Name, ""); slices.Contains(f.deployments, unit) {
			covered = append(covered, unit)
		}
		if !p.Offline || o.Doubt == "" {
			f.wantOutcome(o, p.output)
		}
	}
	f.wantSame("the deployments with a prediction", covered, f.deployments, p.output)
}

// wantNeeds compares the number of approvals that each waiting deployment needs.
func (f *fleet) wantNeeds(p planned) {
	f.t.Helper()
	st := f.node.Status()
	for _, u := range p.Units {
		pending := st.Sync.PendingOf(unitOf(u.Unit, u.Environment))
		if pending != nil && (len(u.Needs) == 0 || u.Needs[0].Need != pending.Need) {
			f.t.Errorf("%s needs %d approvals on the node:\n%s", u.Unit, pending.Need, p.output)
		}
	}
}

// checkConfig compares the merged configuration with the containers. The command reads the working tree, so alice checks
// out the revision that runs.
func checkConfig(f *fleet) {
	running := f.containers()
	for _, unit := range f.deployments {
		r := f.run(f.alice, "git checkout -q "+f.deployment(unit).Revision+" && jaco status plan --config "+f.name(unit))
		var config struct {
			Services map[string]struct{ Environment map[string]string }
		}
		f.Check(yaml.Unmarshal([]byte(r.stdout), &config))
		for _, name := range variables {
			if want := running[unit+"/web"].variable(name); config.Services["web"].Environment[name] != want {
				f.t.Errorf("%s runs with %s=%s:\n%s", unit, name, want, r)
			}
		}
	}
}

func checkRecipient(f *fleet) { checkNewTokens(f, "the new token of ", f.writeSecret) }

func checkSecret(f *fleet) {
	checkNewTokens(f, "the next token of ", func(folder, name, value string) {
		f.wantText(f.run(f.alice, "printf %s '"+value+"' | jaco bootstrap secret "+folder+"/token.sops.txt"), "Readers: "+name+", alice")
	})
}

// checkNewTokens writes a new secret for each shop, which its container must get.
func checkNewTokens(f *fleet, prefix string, write func(folder, name, value string)) {
	for _, unit := range f.shops() {
		folder := "deployments/shop"
		if _, environment, found := strings.Cut(f.name(unit), "@"); found {
			folder += "/env/" + environment
		}
		write(folder, f.name(unit), prefix+unit)
	}
	f.land()
	for _, unit := range f.shops() {
		if got := f.readFile(f.containers()[unit+"/web"].path("/run/secrets/token")); got != prefix+unit {
			f.t.Errorf("%s has the secret %q", unit, got)
		}
	}
}

// wantApproved checks that the node has accepted the branch's content of the fleet's own deployments.
func (f *fleet) wantApproved(output any) {
	f.t.Helper()
	for _, unit := range f.deployments {
		if state := f.verdict(unit); state != review.Approved {
			f.t.Errorf("%s: the node's verdict is %q: %s\n%v", unit, state, f.deployment(unit).Reason, output)
		}
	}
}
