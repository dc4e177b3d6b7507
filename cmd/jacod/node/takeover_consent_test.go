package node

import (
	"strings"
	"testing"
)

const askAlice = "push a valid revision without this line, such as a revert, and then ask alice to add the line"

func TestRenamedVolumeDoesNotAllowTakeOver(t *testing.T) {
	f := newShopAndBlog(t, aliceOwnsShop)
	f.changeBlog("bob", "web:2", restoreOfShop)
	f.push()
	f.commit("alice", files{blogFile: volumeCompose("web:2", "scratch", restoreOfShop)})
	f.pushAsPlanned("blog", askAlice)
}

// TestActivatedLineDoesNotAllowTakeOver lets bob leave a restore of shop's data in a place where it has
// no effect. alice's next ordinary change makes it take effect.
func TestActivatedLineDoesNotAllowTakeOver(t *testing.T) {
	const dir = "deployments/blog/"
	for name, line := range map[string]string{"plain": restoreOfShop, "escaped": `x-jaco-restore: {backup: latest, "vol\x75me": "sh\x6fp/data"}`} {
		hidden := volumeCompose("evil:1", "data", line)
		t.Run(name+", by removing an override", func(t *testing.T) {
			f := newShopAndBlog(t, aliceOwnsShop)
			f.commit("bob", files{blogFile: hidden, dir + "local.yaml": "volumes: {data: !override {}}\n", dir + "jaco.yaml": "files: [compose.yaml, local.yaml]\n"})
			f.commit("alice", files{blogFile: hidden + "# unrelated\n"})
			f.pushAsPlanned("blog", "")
			f.git("rm", "-q", dir+"jaco.yaml")
			f.commit("alice", nil)
			f.pushAsPlanned("blog", askAlice)
		})
		t.Run(name+", by renaming the folder", func(t *testing.T) {
			f := newShopAndBlog(t, aliceOwnsShop)
			f.commit("bob", files{blogFile: "include: ['${COMPOSE_PROJECT_NAME}.yaml']\n", dir + "blog.yaml": volumeCompose("web:1", "data", ""), dir + "journal.yaml": hidden})
			f.pushAsPlanned("blog", "")
			f.git("mv", dir, "deployments/journal")
			f.commit("alice", nil)
			f.pushAsPlanned("journal", askAlice)
		})
	}
}

func TestOverrideDoesNotSelectTheBackup(t *testing.T) {
	f := newShopAndBlog(t, aliceOwnsShop)
	f.commit("bob", files{"deployments/blog/compose.override.yaml": "volumes: {data: {x-jaco-restore: {backup: latest}}}\n",
		"deployments/blog/jaco.yaml": "files: [compose.yaml, compose.override.yaml]\n"})
	f.pushAsPlanned("blog", "")
	f.commit("alice", files{blogFile: volumeCompose("web:1", "data", `x-jaco-restore: {backup: "2026-01-01T03:15", volume: shop/data}`)})
	f.pushAsPlanned("blog", askAlice)
}

func TestTagDoesNotAllowTakeOverInMovedFile(t *testing.T) {
	f := newShopAndBlog(t, aliceOwnsShop)
	f.commit("bob", files{"deployments/blog/extra.example": "volumes: {data: {" + restoreOfShop + "}}\n"})
	f.push()
	f.git("mv", "deployments/blog/extra.example", "deployments/blog/extra.yaml")
	f.tag("alice", "approve/blog/1", f.commit("hub", files{"deployments/blog/jaco.yaml": "files: [compose.yaml, extra.yaml]\n"}), "Approve")
	f.push()
	f.wantRefusal("blog", askAlice)
}

func TestTagDoesNotAllowTakeOverInSplitMove(t *testing.T) {
	const extra = "volumes: {data: {" + restoreOfShop + "}}\n"
	f := newShopAndBlog(t, aliceOwnsShop)
	base := f.commit("bob", files{"deployments/blog/local.yaml": extra})
	f.push()
	f.git("rm", "-q", "deployments/blog/local.yaml")
	f.commit("hub", nil)
	head := f.commit("hub", files{"deployments/blog/prod.yaml": extra, "deployments/blog/jaco.yaml": "files: [compose.yaml, prod.yaml]\n"})
	f.tag("alice", "approve/blog/1", head, "Approve\n\nBase: "+base)
	f.push()
	f.wantRefusal("blog", askAlice)
}

// TestFakeRenameIsNoConsent adds a folder in a commit that also deletes the victim's folder, and then restores that.
func TestFakeRenameIsNoConsent(t *testing.T) {
	const newsFile = "deployments/news/compose.yaml"
	for name, restored := range map[string]bool{"the deletion is reverted": true, "the deletion waits": false} {
		t.Run(name, func(t *testing.T) {
			f := newShopAndBlog(t, aliceOwnsShop)
			f.git("rm", "-q", shopFile)
			head := f.commit("hub", files{newsFile: volumeCompose("evil:1", "data", `x-jaco-restore: {backup: latest, volume: "\x73hop/data"}`)})
			if restored {
				head = f.commit("hub", files{shopFile: volumeCompose("web:1", "data", withBackup)})
			}
			f.tag("alice", "approve/news/1", head, "Approve")
			f.push()
			f.wantRefusal("news", askAlice)
		})
	}
}

func TestHiddenValueDoesNotSelectTheBackup(t *testing.T) {
	const fixed = `"2026-12-19T03:15"`
	restore := func(backup string) string {
		return volumeCompose("web:1", "data", "x-jaco-restore: {backup: "+backup+", volume: shop/data}")
	}
	for name, steps := range map[string][2]string{
		"alias":  {"x-channel: &channel " + fixed + "\n" + restore("*channel"), "x-channel: &channel latest\n" + restore("*channel")},
		"escape": {"# a comment\n" + restore(fixed), "# the latest comment\n" + restore(`"l\x61test"`)},
	} {
		t.Run(name, func(t *testing.T) {
			f := newShopAndBlog(t, aliceOwnsShop)
			f.commit("alice", files{blogFile: restore(fixed)})
			f.pushAsPlanned("blog", "")
			f.commit("bob", files{blogFile: steps[0]})
			f.pushAsPlanned("blog", "")
			f.commit("alice", files{blogFile: steps[1]})
			f.pushAsPlanned("blog", askAlice)
		})
	}
}

func TestAnchorDoesNotAllowTakeOver(t *testing.T) {
	f := newShopAndBlog(t, aliceOwnsShop)
	rest := volumeCompose("web:1", "copy", "x-jaco-restore: {<<: *link, backup: latest}")
	f.commit("bob", files{blogFile: "x-docs: &link\n  volume: blog/data\n" + rest})
	f.pushAsPlanned("blog", "")
	f.commit("alice", files{blogFile: "x-docs: &link\n  volume: shop/data\n" + rest})
	f.push()
	f.wantRefusal("blog", askAlice)
}

func TestCommentDoesNotAllowTakeOver(t *testing.T) {
	f := newShopAndBlog(t, aliceOwnsShop)
	f.changeBlog("bob", "web:2", restoreOfShop)
	f.push()
	f.commit("alice", files{blogFile: volumeCompose("web:2", "copy", restoreOfShop) + "# bob, please remove " + restoreOfShop + "\n"})
	f.pushAsPlanned("blog", askAlice)
}

func TestOwnerSelectsAnotherBackup(t *testing.T) {
	f := newShopAndBlog(t, aliceOwnsShop)
	f.changeBlog("alice", "web:2", restoreOfShop)
	f.push()
	f.changeBlog("alice", "web:3", `x-jaco-restore: {backup: "2026-12-19T03:15", volume: shop/data}`)
	f.pushAsPlanned("blog", "")
	f.wantImage("blog", "web:3")
}

func TestUnrelatedEditDoesNotAllowTakeOver(t *testing.T) {
	t.Run("in a later push", func(t *testing.T) {
		f := newShopAndBlog(t, aliceOwnsShop)
		f.changeBlog("bob", "web:2", restoreOfShop)
		f.push()
		f.changeBlog("alice", "web:3", restoreOfShop)
		f.pushAsPlanned("blog", askAlice)
		f.wantImage("blog", "web:1")

		f.commit("bob", files{blogFile: volumeCompose("web:1", "data", "")})
		f.changeBlog("alice", "web:3", restoreOfShop)
		f.push()
		f.wantImage("blog", "web:3")
	})
	t.Run("in the same push", func(t *testing.T) {
		f := newShopAndBlog(t, aliceOwnsShop)
		f.changeBlog("bob", "web:2", restoreOfShop)
		f.changeBlog("alice", "web:3", restoreOfShop)
		f.push()
		f.waitForHead()
		f.wantRefusal("blog", askAlice)
	})
	t.Run("approved by a tag", func(t *testing.T) {
		f := newShopAndBlog(t, aliceOwnsShop)
		f.changeBlog("bob", "web:2", restoreOfShop)
		f.push()
		f.tag("alice", "approve/blog/1", f.changeBlog("hub", "web:3", restoreOfShop), "Approve")
		f.push()
		f.wantRefusal("blog", askAlice)

		f.commit("bob", files{blogFile: volumeCompose("web:1", "data", "")})
		f.push()
		f.tag("alice", "approve/blog/2", f.changeBlog("hub", "web:3", restoreOfShop), "Approve")
		f.push()
		f.wantImage("blog", "web:3")
	})
	t.Run("while the takeover waits", func(t *testing.T) {
		f := newShopAndBlog(t, aliceOwnsShop)
		f.changeBlog("hub", "web:2", restoreOfShop)
		f.tag("bob", "approve/blog/1", f.changeBlog("alice", "web:3", restoreOfShop), "Approve")
		f.push()
		f.wantRefusal("blog", askAlice)
	})
	for name, broken := range map[string]string{
		"that fills in a value": "x-jaco-restore: {backup: , volume: shop/data}",
		"that shrinks the file": restoreOfShop + ", labels: {a: " + strings.Repeat("x", 17<<20) + "}",
	} {
		t.Run(name, func(t *testing.T) {
			f := newShopAndBlog(t, aliceOwnsShop)
			f.changeBlog("bob", "web:2", broken)
			f.push()
			f.changeBlog("alice", "web:2", restoreOfShop)
			f.pushAsPlanned("blog", askAlice)
		})
	}
	t.Run("that fixes an error", func(t *testing.T) {
		f := newShopAndBlog(t, aliceOwnsShop)
		f.changeBlog("bob", "Not An Image", restoreOfShop)
		f.push()
		f.changeBlog("alice", "web:2", restoreOfShop)
		f.pushAsPlanned("blog", askAlice)
	})
}

func TestRenameIsNoConsent(t *testing.T) {
	f := newShopAndBlog(t, aliceOwnsShop)
	f.changeBlog("bob", "web:2", restoreOfShop)
	f.push()
	f.git("mv", "deployments/blog", "deployments/journal")
	f.commit("alice", nil)
	f.pushAsPlanned("journal", askAlice)
}

func TestConsentAmongOtherChangesOfOnePush(t *testing.T) {
	f := newShopAndBlog(t, aliceOwnsShop)
	f.changeBlog("bob", "web:2", "")
	f.changeBlog("alice", "web:3", restoreOfShop)
	f.changeBlog("bob", "web:4", restoreOfShop)
	f.push()
	f.waitForHead()
	f.wantImage("blog", "web:4")
}

func TestTakeOverAdviceForSeveralSigners(t *testing.T) {
	f := newShopAndBlog(t, "rules:\n  - {paths: [\"deployments/**\"]}\n  - {paths: [\"deployments/shop/**\"], signers: [alice, erin], approvals: 2}\n")
	f.changeBlog("alice", "web:2", restoreOfShop)
	f.push()
	f.wantRefusal("blog", "add it in a commit that is pushed together with the approvals of 2 of alice, erin")
	f.commit("alice", files{blogFile: volumeCompose("web:1", "data", "")})
	f.push()
	f.tag("erin", "approve/blog/1", f.changeBlog("alice", "web:2", restoreOfShop), "Approve")
	f.push()
	f.wantImage("blog", "web:2")
}
