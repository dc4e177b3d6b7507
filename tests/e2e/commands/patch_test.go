package commands

import (
	"context"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// requireCapability makes the folders need a privilege. Each row uses its own capability, because a grant stays.
func (f *fleet) requireCapability(name string, folders ...string) {
	for _, folder := range folders {
		f.edit(stage.Path(folder), `cap_add: .*`, "cap_add: ["+name+"]")
	}
}

// applyPatch applies the patch that a command prints.
func (f *fleet) applyPatch(command string) result {
	f.t.Helper()
	return f.run(f.alice, command+" >~/patch && cat ~/patch && git apply ~/patch")
}

// grant applies a patch that must add exactly one capability to trust.yaml.
func (f *fleet) grant(command, capability string) result {
	f.t.Helper()
	r := f.applyPatch(command)
	var granted []string
	for _, match := range regexp.MustCompile(`Grants \S+ the privilege ([\w:]+)`).FindAllStringSubmatch(r.stderr, -1) {
		granted = append(granted, match[1])
	}
	f.wantSame("the missing privileges", granted, []string{"cap:" + capability}, r)
	return r
}

func checkPlanPatch(f *fleet)    { checkPatchBeforePush(f, "", "SYS_NICE") }
func checkOfflinePatch(f *fleet) { checkPatchBeforePush(f, "--offline", "IPC_LOCK") }

func checkPatchBeforePush(f *fleet, flags, capability string) {
	f.requireCapability(capability, shop, blog)
	refusal := f.plan(flags)
	f.wantSame("the refused deployments", refusal.refused(f), f.deployments, refusal.output)
	r := f.grant("jaco status plan --patch "+flags, capability)
	f.pushPolicy()
	f.land()
	f.wantApproved(r)
}

// pushRefused pushes a change that the plan refuses, and checks that the node refuses it too.
func (f *fleet) pushRefused(capability string) {
	f.requireCapability(capability, shop, blog)
	refusal := f.plan("")
	f.land()
	f.wantSame("the refused deployments", refusal.refused(f), f.refusedByNode(), refusal.output)
}

func (f *fleet) refusedByNode() (units []string) {
	for _, unit := range f.deployments {
		if f.verdict(unit) == review.Refused {
			units = append(units, unit)
		}
	}
	return units
}

// checkStatusPatch patches all deployments that alice has changed. If she has a colleague, he changes blog last.
func checkStatusPatch(f *fleet) {
	const capability = "SYS_RESOURCE"
	f.pushRefused(capability)
	if len(f.approvers) == 1 {
		r := f.grant("jaco status --patch", capability)
		f.pushPolicy()
		f.wantApproved(r)
		return
	}
	f.setVariable("NOTE", blog)
	f.CommitAs(f.approvers[1].key, nil)
	f.Push()
	f.settle()
	f.approveWaiting()
	r := f.grant("jaco status --patch", capability)
	f.wantText(r, "jaco status blog --patch")
	f.pushPolicy()
	f.wantSame("the deployments that stay refused", []string{blog}, f.refusedByNode(), r)
	r = f.grant("jaco status blog --patch", capability)
	f.pushPolicy()
	f.wantApproved(r)
}

// checkNamedPatch patches one deployment at a time. The stranger first asks for a further privilege in blog.
func checkNamedPatch(f *fleet) {
	const capability = "SYS_TIME"
	f.pushRefused(capability)
	for i, unit := range f.deployments {
		isTampered := f.kind.hasStranger && unit == blog
		if isTampered {
			f.edit(stage.Path(blog), `cap_add: .*`, "$0\n    pid: host")
			f.CommitAs(f.mallory.key, nil)
			f.Push()
			f.settle()
		}
		r := f.grant("jaco status "+f.name(unit)+" --patch", capability)
		f.pushPolicy()
		if isTampered {
			f.edit(stage.Path(blog), `\n    pid: host`, "")
			f.land()
		}
		f.wantSame("the deployments that stay refused", f.deployments[i+1:], f.refusedByNode(), r)
	}
}

// checkDataPatch renames the volume. With the patch, or if there is none, each database must keep its Docker volume.
func checkDataPatch(f *fleet) {
	f.ensureBackups() // writes data, because no remedy selects an empty volume
	before := f.containers()
	key := regexp.MustCompile(`([\s"{])data:`)
	f.Check(fs.WalkDir(os.DirFS(f.Repo.Dir), "deployments/shop", func(name string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(name, ".yaml") {
			f.write(name, key.ReplaceAllString(f.read(name), "${1}store:"))
		}
		return err
	}))
	p := f.plan("")
	r := p.output
	if len(p.DataWaits) > 0 {
		r = f.applyPatch("jaco status plan --patch" + f.chooseOwnData(before))
	}
	f.land()
	for _, unit := range f.shops() {
		d, old, now := f.deployment(unit), before[unit+"/db"].volume(), f.containers()[unit+"/db"].volume()
		if d.Revision != d.Target || now != old {
			f.t.Errorf("%s is %s on the volume %s, and must keep %s: %s\n%s", unit, d.Sync, now, old, d.Reason, r)
		}
	}
}

// chooseOwnData returns the flags that select each shop's own volume, if the patch asks for a choice.
func (f *fleet) chooseOwnData(running map[string]container) (flags string) {
	var r result
	var menu string
	rig.Eventually(f.t, 3*time.Minute, "the node to report the volumes' files", func(context.Context) (bool, string) {
		r = f.try(f.alice, "jaco status plan --patch")
		menu = strings.Join(strings.Fields(r.stderr), " ")
		return !strings.Contains(menu, "which is empty"), menu
	})
	if r.code == 0 {
		return ""
	}
	for _, unit := range f.shops() {
		option := regexp.MustCompile(`(\d+)\. To continue with the data in ` + regexp.QuoteMeta(running[unit+"/db"].volume()) + ":").FindStringSubmatch(menu)
		if option == nil {
			f.t.Fatalf("no remedy keeps the data of %s:\n%s", unit, r)
		}
		flags += " --choose " + option[1]
	}
	return flags
}
