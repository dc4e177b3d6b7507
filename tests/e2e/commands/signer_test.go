package commands

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/signing"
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

// changeSigners runs a signer command, and the git commands that it prints. It compares the predicted restarts and
// outdated deployments with the node.
func (f *fleet) changeSigners(arguments string) {
	f.t.Helper()
	f.approveWaiting() // so that only the command restarts services
	before := f.containers()
	r := f.run(f.alice, "jaco bootstrap signer "+arguments)
	if f.node.Status().Sync.PendingOf(signing.TrustUnit) != nil {
		f.wantText(r, "jaco audit review trust")
	}
	commands := regexp.MustCompile(`(?m)^ {5}git .*`).FindAllString(strings.ReplaceAll(r.stdout, "\\\n", ""), -1)
	if len(commands) != 2 {
		f.t.Fatalf("want one command for the policy, and one for the secrets:\n%s", r)
	}

	f.alice.Run(commands[0])
	f.settlePolicy()
	var predicted, outdated []string
	for _, name := range printedList(r, "PolicyOutdated until then") {
		predicted = append(predicted, unitOf(name, ""))
	}
	for _, o := range f.node.Status().Sync.Outdated {
		outdated = append(outdated, o.Deployment)
	}
	f.wantSame("the outdated deployments", predicted, outdated, r)

	f.alice.Run(commands[1])
	f.settle()
	f.approveWaiting()
	f.wantApproved(r)
	var restarts []string
	for _, item := range printedList(r, "These services restart") {
		name, service, _ := strings.Cut(item, "/")
		restarts = append(restarts, unitOf(name, "")+"/"+service)
	}
	f.wantSame("the restarted services", restarts, f.replacedSince(before), r)
	if len(f.effectsSince(before)) > 0 {
		f.wantText(r, "ends its rollback")
	}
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
