package commands

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// printedList returns the items of the list whose heading contains a text.
func printedList(r result, heading string) (items []string) {
	_, rest, _ := strings.Cut(r.stdout, heading)
	for _, line := range strings.Split(rest, "\n")[1:] {
		item, found := strings.CutPrefix(line, "     - ")
		if !found {
			break
		}
		items = append(items, item)
	}
	return items
}

// changeSigners runs a signer command, and the review that it prints. It stashes the secrets at first, to check the
// policy's effect separately. It compares the predicted restarts and outdated deployments with the node.
func (f *fleet) changeSigners(arguments string) {
	f.t.Helper()
	f.approveWaiting() // so that only the command restarts services
	before := f.containers()
	r := f.run(f.alice, "jaco bootstrap signer "+arguments)
	command := stage.SignCommand(f.t, r.stdout) + " --yes"
	var policy result
	if hasProposal := f.node.Status().Sync.PendingOf(signing.TrustUnit) != nil; hasProposal {
		policy = f.try(f.alice, command)
		f.wantText(policy, "An earlier change on the branch", "Your other edits stay in this clone")
	} else {
		policy = f.run(f.alice, "git stash -qu -- . ':!trust.yaml' ':!keys' && "+command+" && git stash pop -q")
	}
	f.t.Log(policy)
	if pushes := strings.Count(policy.stdout, " to main\n"); pushes != 1 || f.alice.Run("git status --porcelain deployments") == "" {
		f.t.Fatalf("want one push of the policy, without the secrets:\n%s", policy)
	}
	f.settlePolicy()
	var predicted, outdated []string
	for _, name := range printedList(r, "PolicyOutdated until then") {
		predicted = append(predicted, unitOf(name, ""))
	}
	for _, o := range f.node.Status().Sync.Outdated {
		outdated = append(outdated, o.Deployment)
	}
	f.wantSame("the outdated deployments", predicted, outdated, r)

	secrets := f.run(f.alice, command)
	f.t.Log(secrets)
	f.settle()
	f.approveWaiting()
	f.wantApproved(secrets)
	f.wantSame("the restarted services", changedServices(secrets), f.replacedSince(before), secrets)
	if len(f.effectsSince(before)) > 0 {
		f.wantText(secrets, "ends the requested rollback")
	}
}

// The lines of a review that name deployments, some of their environments, and a service whose settings change.
var (
	reviewTitle      = regexp.MustCompile(`^(?:Change|Net change) of ([\w@-]+(?:, [\w@-]+)*)`)
	environmentsLine = regexp.MustCompile(`^  In (.*):$`)
	serviceLine      = regexp.MustCompile(`^ +([\w-]+)  \S`)
)

// changedServices returns the services that a review lists under "Effect", as DEPLOYMENT/SERVICE.
func changedServices(r result) (services []string) {
	var names, environments []string
	isEffect := false
	for line := range strings.SplitSeq(r.stdout, "\n") {
		if title := reviewTitle.FindStringSubmatch(line); title != nil {
			names = strings.Split(title[1], ", ")
		}
		if !strings.HasPrefix(line, " ") {
			isEffect = line == "Effect:"
			environments = nil
		}
		if only := environmentsLine.FindStringSubmatch(line); only != nil {
			environments = strings.Split(only[1], ", ")
		}
		service := serviceLine.FindStringSubmatch(line)
		if !isEffect || service == nil {
			continue
		}
		for _, name := range names {
			if _, environment := signing.SplitQualifiedName(name); environments == nil || slices.Contains(environments, environment) {
				services = append(services, unitOf(name, "")+"/"+service[1])
			}
		}
	}
	return services
}

// wantAccess checks whether the node accepts a person as a signer, and whether the person can read the secrets.
func (f *fleet) wantAccess(p *person, want bool) {
	f.t.Helper()
	r := f.try(p, "git pull -q --ff-only && git ls-files '*.sops.txt' | xargs -n 1 sops decrypt")
	if isSigner, canRead := f.isSigner(p.key.Name), r.code == 0; isSigner != want || canRead != want {
		f.t.Errorf("%s is a signer: %t, and reads the secrets: %t; want %t\n%s", p.key.Name, isSigner, canRead, want, r)
	}
}

func checkSignerAdd(f *fleet) {
	key := f.NewKey(fmt.Sprint("carol", f.next()))
	f.alice.Write(map[string]string{"colleague.pub": key.Public})
	arguments := "add " + key.Name + " ~/colleague.pub"
	if f.node.Status().Sync.PendingOf(signing.TrustUnit) != nil {
		if r := f.try(f.alice, "jaco bootstrap signer "+arguments); r.code == 0 || f.alice.Run("git status --porcelain") != "" {
			f.t.Fatalf("the command must share no secret under a policy that waits:\n%s", r)
		}
		f.rejectStrangersPolicy()
	}
	f.changeSigners(arguments)
	f.colleague = f.newPerson(key)
	f.wantAccess(f.colleague, true)
}

// checkSignerRemove removes a signer on whose approval blog relies.
func checkSignerRemove(f *fleet) {
	if f.colleague == nil {
		checkSignerAdd(f)
	}
	head := f.CommitAs(f.colleague.key, map[string]string{"deployments/blog/notes.md": fmt.Sprintln("Note", f.next())})
	f.Push()
	for _, p := range f.approvers[1:] {
		f.pushTag(p, "approve/blog", head)
	}
	f.settleTags()
	if f.verdict(blog) != review.Approved {
		f.t.Fatal("the node does not count the new signer's commit")
	}
	f.changeSigners("remove " + f.colleague.key.Name)
	f.wantAccess(f.colleague, false)
}
