package commands

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func (f *fleet) botCommand(flags string) string {
	return fmt.Sprintf("jaco bootstrap images --repo %s --signing-key %s %s", f.repository(), f.bot.Private, flags)
}

// updateImages runs the bot, which must set a service's image to a tag in the given deployments. The node must wait
// exactly where the bot reports that, or where an earlier change waits. The bot reports only on approvals, so it
// does not know that a rollback holds the new image back.
func (f *fleet) updateImages(flags, service, tag string, units ...string) {
	f.t.Helper()
	predicted := slices.DeleteFunc(slices.Clone(units), func(unit string) bool { return f.verdict(unit) != review.Waits })
	r := f.run(f.alice, f.botCommand(flags))
	f.alice.Run("git pull -q --ff-only")
	f.settle()

	var updated, waiting []string
	for _, match := range regexp.MustCompile(`(?m)^(\S+) +\S+ +\S+ +`+tag+`@\w{12}$`).FindAllStringSubmatch(r.stdout, -1) {
		updated = append(updated, unitOf(match[1], ""))
	}
	for _, match := range regexp.MustCompile(`(?m)^(\S+) waits\b`).FindAllStringSubmatch(r.stdout, -1) {
		predicted = append(predicted, unitOf(match[1], ""))
	}
	for _, unit := range units {
		if f.verdict(unit) == review.Waits {
			waiting = append(waiting, unit)
		}
	}
	f.wantSame("the updated deployments", updated, units, r)
	f.wantSame("the waiting deployments", predicted, waiting, r)

	f.approveWaiting()
	f.wantApproved(r)
	_, digest, _ := strings.Cut(f.Digests[tag], "@")
	st := f.node.Status()
	for _, unit := range units {
		image := cmp.Or(stage.FindService(st, unit, service), &status.Service{}).Image
		if isHeld := stage.Deployment(st, unit).RolledBackOnRequest; isHeld == strings.HasSuffix(image, ":"+tag+"@"+digest) {
			f.t.Errorf("%s/%s has the image %s, and is rolled back: %t\n%s", unit, service, image, isHeld, r)
		}
	}
}

func checkPolling(f *fleet) { f.updateImages("", "idle", "1", f.deployments...) }

func checkSet(f *fleet) {
	flags := fmt.Sprint("--order ", f.next())
	for _, unit := range f.deployments {
		flags += " --set " + f.name(unit) + "/WEB_TAG=2"
	}
	f.updateImages(flags, "web", "2", f.deployments...)
}

func checkPromote(f *fleet) {
	if !f.hasEnvironments() {
		f.t.Skip("on purpose: a fleet without environments has nothing to promote")
	}
	f.updateImages(fmt.Sprint("--set shop@staging/WEB_TAG=3 --order ", f.next()), "web", "3", staging)
	f.updateImages("--promote shop/staging:prod", "web", "3", shop)
}

// checkPin pins the database of each shop. The digest must be that of the running container.
func checkPin(f *fleet) {
	r := f.run(f.alice, "jaco bootstrap images --pin shop/db")
	f.wantText(r, "running", "Edited "+stage.Path(shop))
	_, digest, _ := strings.Cut(f.Digests["1"], "@")
	if edit := f.alice.Run("git diff"); strings.Count(edit, "@"+digest+"\n") != 1 {
		f.t.Errorf("the edit lacks %s:\n%s\n%s", digest, edit, r)
	}
}
