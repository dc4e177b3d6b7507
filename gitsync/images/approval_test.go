package images

import (
	"context"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/trustfile"
)

const (
	stagingImages    = "deployments/shop/env/staging/images.env"
	prodImages       = "deployments/shop/env/prod/images.env"
	environmentRules = `  - {paths: ["deployments/*/env/*/images.env"], signers: [alice, bot]}
environments: [staging, prod]
`
)

// approvedImages returns the images.env of shop that a node runs.
func (f *fleet) approvedImages() string {
	f.t.Helper()
	tree := f.verdict().Position.Units["shop"].Tree
	m := f.mirror()
	rig.Must[signing.Hash](f.t)(m.Fetch(f.t.Context()))
	return string(rig.Must[[]byte](f.t)(fs.ReadFile(signing.NewTreeFS(m, tree), "images.env")))
}

// pushOrphanMerge puts files on the branch with a merge whose first parent is a new root commit.
func (f *fleet) pushOrphanMerge(key *rig.Key, files map[string]string) {
	f.t.Helper()
	git := func(args ...string) { rig.Must[string](f.t)(f.clone.Git(f.t.Context(), args...)) }
	main := f.run("rev-parse", "HEAD")
	git("checkout", "-q", "--orphan", "side")
	git("rm", "-q", "-r", "-f", ".")
	rig.Must[string](f.t)(f.clone.CommitFiles(f.t.Context(), files, rig.CommitOptions{Message: "Root", Key: key}))
	git("merge", "-q", "--no-commit", "--allow-unrelated-histories", "-X", "ours", main)
	rig.Must[string](f.t)(f.clone.CommitFiles(f.t.Context(), files, rig.CommitOptions{Message: "Merge", Key: key}))
	f.must(f.clone.Push(f.t.Context()))
}

func (f *fleet) promote() (*Report, error) {
	return f.updater(nil).Promote(f.t.Context(), []Promotion{{"shop", "staging", "prod"}}, signing.Hash{})
}

func TestBotCommitWaitsAfterUnapprovedChange(t *testing.T) {
	unapproved := map[string]string{shopImages: "API=chosen-by-bob\n"}
	for name, push := range map[string]func(*fleet, *rig.Key){
		"commit":       func(f *fleet, bob *rig.Key) { f.push(bob, unapproved) },
		"orphan merge": func(f *fleet, bob *rig.Key) { f.pushOrphanMerge(bob, unapproved) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t)
			bob := f.withBob("")
			f.push(f.alice, map[string]string{shopCompose: twoServices})
			f.mustSet(1, "shop/WEB=good", "shop/API=good")
			before := f.approvedImages()

			push(f, bob)
			report := f.mustSet(2, "shop/WEB=next")
			if got := f.approvedImages(); got != before {
				t.Errorf("after the bot's commit, the nodes run:\n%s", got)
			}
			f.approve("approve/shop/1", report.Revision)
			if got := f.approvedImages(); !strings.Contains(got, "WEB=next") {
				t.Errorf("after alice's tag, the nodes run:\n%s", got)
			}
		})
	}
}

// registryOfBob returns a digest of bob's choice for the images in his registry.
type registryOfBob struct{ tagged }

const digestOfBob = "sha256:bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

func (r registryOfBob) Digest(ctx context.Context, image, tag string) (string, error) {
	if strings.HasPrefix(image, "bob.example.com/") {
		return digestOfBob, nil
	}
	return r.tagged.Digest(ctx, image, tag)
}

// setUnderNameOfBob lets the bot resolve a digest while bob's image name waits, and reverts the name.
func (f *fleet) setUnderNameOfBob(bob *rig.Key, assignment, file string) {
	f.t.Helper()
	f.push(bob, map[string]string{shopCompose: service("bob.example.com/web:${WEB}", "set")})
	rig.Must[*Report](f.t)(f.updater(registryOfBob{}).Set(f.t.Context(), assignments(f.t, assignment), 2))
	f.push(bob, map[string]string{shopCompose: service("web:${WEB}", "set")})
	if text := f.run("show", "HEAD:"+file); !strings.Contains(text, digestOfBob) {
		f.t.Fatalf("the bot did not use bob's registry:\n%s", text)
	}
}

func TestDigestFromUnapprovedImageNameDoesNotRun(t *testing.T) {
	f := newFleet(t)
	bob := f.withBob("")
	f.push(f.alice, map[string]string{shopCompose: service("web:${WEB}", "set")})
	f.mustSet(1, "shop/WEB=a")
	f.setUnderNameOfBob(bob, "shop/WEB=b", shopImages)
	if got := f.approvedImages(); !strings.Contains(got, pinned("web", "a")) {
		t.Errorf("the nodes run:\n%s", got)
	}
}

func TestPromoteNeedsApprovedSource(t *testing.T) {
	unapproved := map[string]string{stagingImages: "WEB=chosen-by-bob\n"}
	for name, push := range map[string]func(*fleet, *rig.Key){
		"orphan merge": func(f *fleet, bob *rig.Key) { f.pushOrphanMerge(bob, unapproved) },
		"image name":   func(f *fleet, bob *rig.Key) { f.setUnderNameOfBob(bob, "shop@staging/WEB=b", stagingImages) },
		"bot on top": func(f *fleet, bob *rig.Key) {
			f.push(f.alice, map[string]string{shopCompose: twoServices})
			f.push(bob, map[string]string{stagingImages: "WEB=a\nAPI=chosen-by-bob\n"})
			f.mustSet(2, "shop@staging/WEB=b")
		},
		"polling bot on top": func(f *fleet, bob *rig.Key) {
			f.push(f.alice, map[string]string{shopCompose: service("web:${WEB}", "digest")})
			f.push(bob, unapproved)
			u := f.updater(tagged{})
			u.Environment = "staging"
			rig.Must[*Report](f.t)(u.Run(f.t.Context()))
		},
		"unapproved policy": func(f *fleet, bob *rig.Key) {
			own := strings.NewReplacer("version: 2", "version: 3", "[alice", "[bob, alice").Replace(f.run("show", "HEAD:trust.yaml"))
			f.push(bob, map[string]string{"trust.yaml": own + "\n"})
			f.push(bob, unapproved)
		},
		"trust change on top": func(f *fleet, bob *rig.Key) {
			f.push(bob, unapproved)
			f.push(f.alice, map[string]string{"trust.yaml": strings.Replace(f.run("show", "HEAD:trust.yaml"), "version: 2", "version: 3", 1) + "\n"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t)
			bob := f.withBob(environmentRules)
			f.push(f.alice, map[string]string{shopCompose: service("web:${WEB}", "set"), stagingImages: "WEB=a\n", prodImages: "WEB=old\n"})
			push(f, bob)
			_, err := f.promote()
			if err == nil || !strings.Contains(err.Error(), "does not show an approval") {
				t.Fatalf("error %v, want a refusal", err)
			}
			f.runAsAlice("git tag -s -m Approve approve/shop@staging/1 HEAD && git push origin approve/shop@staging/1")
			if report := rig.Must[*Report](t)(f.promote()); len(report.Commits) != 1 {
				t.Errorf("after the approval: %+v", report)
			}
		})
	}
}

// runAsAlice runs git commands with alice's key.
func (f *fleet) runAsAlice(command string) {
	f.t.Helper()
	for part := range strings.SplitSeq(command, " && ") {
		args := []string{"-c", "gpg.format=ssh", "-c", "user.signingkey=" + f.alice.Private}
		for i, text := range strings.Split(strings.TrimPrefix(part, "git "), `"`) {
			if i%2 == 1 {
				args = append(args, text)
			} else {
				args = append(args, strings.Fields(text)...)
			}
		}
		f.run(args...)
	}
}

func TestPromoteAfterUnsignedChange(t *testing.T) {
	for _, trust := range []string{fleetTrust, withBot(trustfile.Legacy)} {
		f := newFleetWith(t, trust)
		f.withBob(environmentRules)
		f.push(f.alice, map[string]string{shopCompose: twoServices, stagingImages: "WEB=a\n", prodImages: "WEB=old\n"})
		rig.Must[string](t)(f.clone.CommitFiles(t.Context(), map[string]string{stagingImages: "WEB=b\n"}, rig.CommitOptions{Message: "Unsigned"}))
		f.must(f.clone.Push(t.Context()))
		f.wantRefused("does not show an approval", f.promote)
	}
}

func TestPromoteInLongHistory(t *testing.T) {
	f := newFleet(t)
	bob := f.withBob(environmentRules)
	f.push(f.alice, map[string]string{shopCompose: twoServices, stagingImages: "WEB=a\n", prodImages: "WEB=old\n"})
	unapproved := f.push(bob, map[string]string{stagingImages: "WEB=b\n"})
	f.push(f.alice, map[string]string{"README": "unrelated"})
	u := f.updater(nil)
	head := rig.Must[signing.Hash](t)(u.Repository.Fetch(t.Context()))
	builder := newCommitBuilder(u.Repository, head)
	for i := range checkedCommits {
		rig.Must[*signing.Commit](t)(builder.commit(&u.Author, map[string]string{"notes": fmt.Sprint(i)}, "Note\n", time.Now()))
	}
	f.must(u.Repository.Push(t.Context(), head, builder.head, builder.objects))
	f.wantRefused("does not show an approval", f.promote)
	f.approve("approve/shop@staging/1", unapproved)
	rig.Must[*Report](t)(f.promote())
	f.wantFile(prodImages, "WEB=b")
}

func TestPromoteAfterSignerExpired(t *testing.T) {
	t.Run("the signer's commits wait", func(t *testing.T) { promoteAfterSignerExpired(t, fleetTrust) })
	t.Run("the signer's commits are refused", func(t *testing.T) { promoteAfterSignerExpired(t, withBot(trustfile.Legacy)) })
}

func promoteAfterSignerExpired(t *testing.T, trust string) {
	t.Helper()
	f := newFleetWith(t, trust)
	bob := rig.Must[*rig.Key](t)(f.git.NewSSHKey(t.Context(), "bob", "ed25519"))
	signer := fmt.Sprintf("  bob: {keys: [%q], valid_until: 2090-01-01}\nrules:", bob.Public)
	f.push(f.alice, map[string]string{"trust.yaml": strings.NewReplacer("version: 1", "version: 2", "rules:", signer).Replace(f.run("show", "HEAD:trust.yaml")) + "\n" + environmentRules})
	f.push(f.alice, map[string]string{shopCompose: twoServices, stagingImages: "WEB=a\n", prodImages: "WEB=old\n"})
	f.push(bob, map[string]string{"README": "unrelated"})
	f.mustSet(1, "shop@staging/WEB=b")

	u := f.updater(nil)
	u.Now = func() time.Time { return time.Date(2091, 1, 1, 0, 0, 0, 0, time.UTC) }
	rig.Must[*Report](t)(u.Promote(t.Context(), []Promotion{{"shop", "staging", "prod"}}, signing.Hash{}))
	f.wantFile(prodImages, "# order WEB 1", "WEB="+pinned("web", "b"))

	f.push(bob, map[string]string{stagingImages: "WEB=chosen-by-bob\n"})
	f.wantRefused("does not show an approval", func() (*Report, error) {
		return u.Promote(t.Context(), []Promotion{{"shop", "staging", "prod"}}, signing.Hash{})
	})
}

func TestBotWorksWhileTrustFileHasMistake(t *testing.T) {
	f := newFleet(t)
	f.withBob(environmentRules)
	f.push(f.alice, map[string]string{shopCompose: twoServices, stagingImages: "WEB=a\n", prodImages: "WEB=old\n"})
	f.push(f.alice, map[string]string{"trust.yaml": strings.Replace(f.run("show", "HEAD:trust.yaml"), "version: 2", "version: 3", 1) + "\nimagez: pinned\n"})
	f.mustSet(1, "shop@staging/WEB=b")
	promoted := rig.Must[*Report](t)(f.promote())
	f.wantFile(prodImages, "# order WEB 1", "WEB="+pinned("web", "b"))
	if v := f.verdict(); v.Position.Commit != promoted.Revision {
		t.Errorf("the nodes accept %s, want the bot's commit %s", v.Position.Commit, promoted.Revision)
	}
}
