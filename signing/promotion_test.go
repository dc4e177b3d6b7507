package signing

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	shopCompose       = "deployments/shop/compose.yaml"
	shopProdImages    = "deployments/shop/env/prod/images.env"
	prodSettings      = "deployments/shop/env/prod/.env"
	shopStagingImages = "deployments/shop/env/staging/images.env"
)

// listedImages is an ImageReader for an images.env with lines of the form "SERVICE REFERENCE [idle]".
func listedImages(files fs.FS, _, _, environment string) ([]DeclaredImage, error) {
	name := "images.env"
	if environment != "" {
		name = "env/" + environment + "/images.env"
	}
	data, err := fs.ReadFile(files, name)
	var images []DeclaredImage
	for line := range strings.Lines(string(data)) {
		words := strings.Fields(line)
		images = append(images, DeclaredImage{Service: words[0], Reference: words[1], Idle: len(words) > 2})
	}
	return images, err
}

func pinnedWeb(version string) string { return "web web:" + version + "@" + testDigest(version) }

// promotionRepo is a repository with a production cluster that follows it. In production, shop needs
// the approval of carol or dave, and 30 minutes in staging. The root signers are alice and bob, with a
// threshold of two. The bot ci may change images.env, and erin may approve only staging.
type promotionRepo struct {
	*testRepo
	staging testNode
	tip     Hash
	at      Position
	rules   Rules
}

func (r *promotionRepo) policy(version int, ca, soak string) string {
	text := fmt.Sprintf("version: %d\nroot: {threshold: 2, signers: [alice, bob]}\nenvironments: [staging, prod, qa]\n", version)
	text += fmt.Sprintf("clusters: {test: {id: %s, environments: [staging, qa], ca: [%q]}}\nsigners:\n", stagingID, ca)
	for _, name := range []string{"alice", "bob", "carol", "dave", "erin"} {
		text += fmt.Sprintf("  %s: {keys: [%q]}\n", name, r.public(name))
	}
	return text + fmt.Sprintf(`  ci: {class: bot, keys: [%q]}
rules:
  - {paths: ["deployments/**"]}
  - {paths: ["deployments/shop/**"], environments: [prod], signers: [carol, dave], verified_in: {environment: staging, for: %s}}
  - {paths: ["deployments/*/env/*/images.env"], signers: [ci, carol, dave]}
`, r.public("ci"), soak)
}

// newPromotionRepo returns a repository in which version 1 of shop was promoted.
func newPromotionRepo(t *testing.T) *promotionRepo {
	r := &promotionRepo{testRepo: newTestRepo(t), staging: newTestNode(t, stagingID, "staging"), rules: rulesOf(t)}
	r.tip = r.commit("", "Anchor", edits{"trust.yaml": r.policy(1, r.staging.caHash(), "30m")})
	r.at = Position{Commit: r.tip, Anchor: true, Environments: []string{"prod"}}
	r.push("carol", edits{shopCompose: "shop 1", shopProdImages: pinnedWeb("1"), shopStagingImages: pinnedWeb("1")})
	r.wantPending(r.sync(), "needs a receipt")
	r.wantApproved(r.sync(r.promote("carol", r.receipt("1", nil))))
	return r
}

func (r *promotionRepo) push(by string, change edits) {
	r.tip = r.commit(by, "Change", change, r.tip)
}

// receipt returns staging's receipt for the shared files of the tip and a version of the image.
func (r *promotionRepo) receipt(version string, change func(*Receipt)) string {
	shared := edits{}
	for path, content := range r.files[r.tip] {
		if name, found := strings.CutPrefix(path, "deployments/shop/"); found && environmentOfPath(path) == "" {
			shared[name] = content
		}
	}
	files, err := SharedFilesDigest(r, r.tree(shared), "staging")
	if err != nil {
		r.tb.Fatal(err)
	}
	receipt := Receipt{
		Cluster: stagingID, Folder: "shop", Environment: "staging", Revision: r.tip, Files: files,
		Images: []ServiceImage{{Service: "web", Digest: testDigest(version)}}, From: testNow.Add(-30 * time.Minute), Until: testNow,
	}
	if change != nil {
		change(&receipt)
	}
	return r.staging.sign(receipt)
}

// promote returns a tag on the tip with the given paragraph in its message.
func (r *promotionRepo) promote(by, paragraph string) Hash {
	return r.tag(by, fmt.Sprint("approve/shop@prod/", r.clock), r.tip, "Promote\n\n"+paragraph)
}

// sync verifies the tip as a leader does. It checks that a follower, which has the stored position
// and only the tags that counted, reaches the same state.
func (r *promotionRepo) sync(tags ...Hash) *Verdict {
	r.tb.Helper()
	verify := func(from Position, tags []Hash) (*Verdict, string) {
		v, err := Verify(r, from, r.tip, Options{Now: testNow, Tags: tags, Images: listedImages, Rules: r.rules, Sections: noSections})
		if err != nil || v.Refusal != nil {
			r.tb.Fatalf("verify: %v, %+v", err, v)
		}
		maps.Copy(r.objects, v.Computed)
		text, err := json.Marshal(Verdict{Position: v.Position, Pending: v.Pending, Approved: v.Approved})
		if err != nil {
			r.tb.Fatal(err)
		}
		return v, string(text)
	}
	leader, want := verify(r.at, tags)
	if _, got := verify(r.at, leader.Tags); got != want {
		r.tb.Fatalf("a follower reaches\n%s\nbut the leader\n%s", got, want)
	}
	var stored Verdict
	if err := json.Unmarshal([]byte(want), &stored); err != nil {
		r.tb.Fatal(err)
	}
	r.at = stored.Position
	return leader
}

func noSections([]byte) (map[string][32]byte, error) { return nil, nil }

func (r *promotionRepo) wantPending(v *Verdict, reason string) {
	r.tb.Helper()
	if slices.Contains(v.Approved, "shop") || len(v.Pending) != 1 || !strings.Contains(v.Pending[0].Reason, reason) {
		r.tb.Fatalf("approved %v, pending %+v, want a reason with %q", v.Approved, v.Pending, reason)
	}
}

func (r *promotionRepo) wantApproved(v *Verdict) {
	r.tb.Helper()
	if !slices.Contains(v.Approved, "shop") || len(v.Pending) != 0 {
		r.tb.Fatalf("approved %v, pending %+v, want shop approved", v.Approved, v.Pending)
	}
}

// badPromotions returns tag messages that must not promote the tip, by a part of the reported cause.
func (r *promotionRepo) badPromotions(version string) map[string]string {
	foreign := *r
	foreign.staging = newTestNode(r.tb, stagingID, "foreign")
	good := r.receipt(version, nil)
	return map[string]string{
		"signature or certificate is invalid": strings.Replace(good, "healthy-from 2026", "healthy-from 2025", 1),
		"is malformed":                        strings.Replace(good, "signature ", "signed ", 1),
		"does not list the CA":                foreign.receipt(version, nil),
		"for the deployment blog":             r.receipt(version, func(c *Receipt) { c.Folder = "blog" }),
		"for the environment qa":              r.receipt(version, func(c *Receipt) { c.Environment = "qa" }),
		"for other shared files":              r.receipt(version, func(c *Receipt) { c.Files[0]++ }),
		"another image digest for service":    r.receipt("other", nil),
		"does not show that service web ran":  r.receipt(version, func(c *Receipt) { c.Images[0].Idle = true }),
		"covers only 29m59s":                  r.receipt(version, func(c *Receipt) { c.From = c.From.Add(time.Second) }),
		"dated in the future":                 r.receipt(version, func(c *Receipt) { c.From, c.Until = testNow, testNow.Add(time.Hour) }),
		"is not a root signer":                OverrideTrailer + ": urgent",
	}
}

func TestRejectedReceiptIsReportedAndReplaced(t *testing.T) {
	for _, cause := range slices.Sorted(maps.Keys(newPromotionRepo(t).badPromotions("2"))) {
		t.Run(cause, func(t *testing.T) {
			r := newPromotionRepo(t)
			r.push("carol", edits{shopCompose: "shop 2", shopProdImages: pinnedWeb("2")})
			first := r.sync().Pending[0]
			bad := r.promote("carol", r.badPromotions("2")[cause])
			v := r.sync(bad)
			r.wantPending(v, cause)
			if v.Pending[0].Command == first.Command {
				t.Errorf("the suggested tag name is already used: %s", first.Command)
			}
			if again := r.sync(bad); len(again.Tags) > 0 {
				t.Error("the rejected tag counts again, which would cause a claim at every poll")
			}
			r.wantPending(r.sync(), cause)
			r.wantApproved(r.sync(bad, r.promote("carol", r.receipt("2", nil))))
		})
	}
}

func TestPendingPromotionHasACommand(t *testing.T) {
	r := newPromotionRepo(t)
	r.push("carol", edits{shopCompose: "shop 2"})
	v := r.sync()
	r.wantPending(v, "ran healthy in staging for 30m0s; carol or dave can add the receipt")
	want := `receipt=$(jaco status shop@staging --receipt --healthy-for 30m0s) && git fetch origin && git tag -s -m "Promote shop@prod" -m "$receipt" approve/shop@prod/`
	if p := v.Pending[0]; !strings.HasPrefix(p.Command, want) || p.Need != 1 || !slices.Equal(p.Have, []string{"carol"}) {
		t.Errorf("got %+v", p)
	}
	r.push("carol", edits{shopProdImages: "web web:2"})
	r.wantPending(r.sync(r.promote("carol", r.receipt("2", nil))), "service web is not pinned by digest")
}

func TestReceiptIsNoApproval(t *testing.T) {
	useRules(t, RulesSections)
	r := newPromotionRepo(t)
	r.push("erin", edits{shopCompose: "shop 2", shopProdImages: pinnedWeb("2")})
	receipt := r.receipt("2", nil)
	v := r.sync(r.promote("erin", receipt), r.promote("", receipt), r.tag("carol", "approve/shop@staging/1", r.tip, receipt))
	if r.wantPending(v, "needs a receipt"); len(v.Tags) > 0 {
		t.Errorf("%d tags counted", len(v.Tags))
	}
	// The bot may approve only images.env. Its receipt counts, and stays after its tag is deleted.
	r.wantPending(r.sync(r.promote("ci", receipt)), "waiting for carol or dave")
	r.wantApproved(r.sync(r.promote("dave", "Looks good")))
	if p := r.at.Units["shop"].Promotion; p == nil || p.Receipts[0].By.Signer != "ci" || p.Receipts[0].Node != "node-1" {
		t.Errorf("the promotion is recorded as %+v", p)
	}
}

func TestReceiptLapsesWithTheContent(t *testing.T) {
	r := newPromotionRepo(t)
	r.push("erin", edits{shopCompose: "shop 2", shopProdImages: pinnedWeb("2")})
	tag := r.promote("ci", r.receipt("2", nil))
	r.sync(tag)
	r.push("carol", edits{shopCompose: "shop 3"})
	r.wantPending(r.sync(tag), "needs a receipt")
}

func TestReceiptLapsesWithThePolicy(t *testing.T) {
	for name, policy := range map[string]func(*promotionRepo) string{
		"CA removed":  func(r *promotionRepo) string { return r.policy(2, testDigest("new CA"), "30m") },
		"longer time": func(r *promotionRepo) string { return r.policy(2, r.staging.caHash(), "1h") },
	} {
		t.Run(name, func(t *testing.T) {
			r := newPromotionRepo(t)
			r.push("erin", edits{shopCompose: "shop 2", shopProdImages: pinnedWeb("2")})
			r.sync(r.promote("ci", r.receipt("2", nil)))
			r.push("alice", edits{"trust.yaml": policy(r)})
			r.sync(r.tag("bob", "approve/trust/2", r.tip, "Yes"))
			r.wantPending(r.sync(r.promote("dave", "Looks good")), "needs a receipt")
		})
	}
}

func TestWhichChangesNeedAReceipt(t *testing.T) {
	for name, c := range map[string]struct {
		by     string
		change edits
		needs  bool
	}{
		"shared file":              {"carol", edits{"deployments/shop/nginx.conf": "x"}, true},
		"file directly in env":     {"carol", edits{"deployments/shop/env/common": "x"}, true},
		"image by the bot's rule":  {"ci", edits{shopProdImages: pinnedWeb("2")}, true},
		"further service":          {"ci", edits{shopProdImages: pinnedWeb("1") + "\nworker web:1@" + testDigest("1")}, true},
		"loss of the environments": {"carol", edits{shopProdImages: gone, shopStagingImages: gone, "deployments/shop/images.env": pinnedWeb("1")}, true},
		"setting of production":    {"carol", edits{prodSettings: "WORKERS=4"}, false},
		"scaling to 0":             {"carol", edits{shopProdImages: pinnedWeb("1") + " idle"}, false},
		"removal":                  {"carol", edits{shopCompose: gone, shopProdImages: gone, shopStagingImages: gone}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPromotionRepo(t)
			before := r.at
			r.push(c.by, c.change)
			trust, err := LoadTrust(r, r.tip)
			if err != nil {
				t.Fatal(err)
			}
			review, err := trust.ReviewAt(r, Hash{}, r.tree(r.files[r.tip]), before, Options{Now: testNow, Images: listedImages, Rules: r.rules})
			if err != nil || len(review.Units) != 1 || len(review.Units[0].VerifiedIn) > 0 != c.needs {
				t.Errorf("review: %+v, %v", review, err)
			}
			if c.needs {
				r.wantPending(r.sync(), "needs a receipt")
				return
			}
			r.wantApproved(r.sync())
			if unit, kept := r.at.Units["shop"]; kept && unit.Promotion == nil || len(r.at.PromotedSince(before)) > 0 {
				t.Errorf("the earlier promotion was not kept: %+v", unit.Promotion)
			}
		})
	}
}

// TestStartingAnIdleServiceNeedsAReceipt checks that an image which never ran in staging cannot reach
// production in two steps.
func TestStartingAnIdleServiceNeedsAReceipt(t *testing.T) {
	r := newPromotionRepo(t)
	r.push("carol", edits{shopProdImages: pinnedWeb("2") + " idle"})
	idle := r.receipt("2", func(c *Receipt) { c.Images[0].Idle = true })
	r.wantApproved(r.sync(r.promote("carol", idle)))
	r.push("carol", edits{shopProdImages: pinnedWeb("2")})
	r.wantPending(r.sync(r.promote("carol", idle)), "does not show that service web ran")
	r.wantApproved(r.sync(r.promote("carol", r.receipt("2", nil))))
}

func TestRevertUnderVerifiedIn(t *testing.T) {
	r := newPromotionRepo(t)
	earlier := r.receipt("1", nil)
	r.push("carol", edits{shopCompose: "shop 2"})
	r.sync()
	r.push("erin", edits{shopCompose: "shop 1"})
	if v := r.sync(); len(v.Pending) > 0 || r.at.Units["shop"].Promoting != nil {
		t.Fatalf("a reverted change is still pending: %+v", v.Pending)
	}
	r.push("carol", edits{shopCompose: "shop 2"})
	r.wantApproved(r.sync(r.promote("carol", r.receipt("1", nil))))
	r.push("carol", edits{shopCompose: "shop 1"})
	r.wantPending(r.sync(), "needs a receipt")
	r.wantApproved(r.sync(r.promote("carol", earlier)))
}

func TestReapprovalNeedsNoReceipt(t *testing.T) {
	r := newPromotionRepo(t)
	r.push("alice", edits{"trust.yaml": strings.Replace(r.policy(2, r.staging.caHash(), "30m"), "[carol, dave]", "[dave]", 1)})
	r.sync(r.tag("bob", "approve/trust/2", r.tip, "Yes"))
	if v := r.sync(r.promote("dave", "Again")); len(v.Reapproved) != 1 || r.at.Units["shop"].Promotion == nil {
		t.Errorf("reapproved %v, promotion %+v", v.Reapproved, r.at.Units["shop"].Promotion)
	}
}

func TestOverride(t *testing.T) {
	useRules(t, RulesSections)
	r := newPromotionRepo(t)
	before := r.at
	r.push("erin", edits{shopCompose: "shop 2", shopProdImages: "web web:latest"})
	r.wantPending(r.sync(r.promote("alice", OverrideTrailer+":")), "needs a reason")
	override := OverrideTrailer + ": staging is \x1bdown"
	r.wantPending(r.sync(r.promote("alice", override), r.promote("alice", override), r.tag("bob", "approve/all@prod/1", r.tip, "All\n\n"+override)),
		"1 of 2 root signers")
	r.wantPending(r.sync(r.promote("bob", override)), "waiting for carol")
	r.wantApproved(r.sync(r.promote("carol", "Looks good")))
	promoted := r.at.PromotedSince(before)
	if len(promoted) != 1 || len(promoted[0].Overrides) != 2 || promoted[0].Overrides[1].Reason != "staging is down" {
		t.Errorf("recorded %+v", promoted)
	}
	r.push("carol", edits{shopCompose: "shop 3"})
	r.wantPending(r.sync(), "needs a receipt")
}

func TestVerifiedInIsValidated(t *testing.T) {
	r := newPromotionRepo(t)
	for _, c := range []struct{ old, new, want string }{
		{"environment: staging", "environment: dev", "is not declared"},
		{" environments: [prod], signers", " signers", "would wait for itself"},
		{"environments: [staging, qa]", "environments: [qa]", "no cluster may sign receipts for staging"},
		{", for: 30m", "", `field "for" is missing`},
		{"for: 30m", "for: 0s", "expected a duration"},
	} {
		text := strings.Replace(r.policy(1, r.staging.caHash(), "30m"), c.old, c.new, 1)
		if _, err := ParseTrust([]byte(text), nil); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.new, err, c.want)
		}
	}
}

// TestPromotionProperty plays random histories in which every signer pushes commits, receipts, bad
// receipts and overrides, and tags are deleted at random. Production must get new shared files or a
// new image only after an approver tagged a good receipt for them, or both root signers overrode
// the rule. The staging signer erin must never be among production's approvers.
func TestPromotionProperty(t *testing.T) {
	histories, promotions := 150, 0
	if testing.Short() {
		histories = 25
	}
	signers := []string{"alice", "bob", "carol", "dave", "erin", "ci"}
	for seed := range histories {
		random, r := rand.New(rand.NewPCG(uint64(seed), 4)), newPromotionRepo(t) //nolint:gosec // the sequence must be repeatable
		content := func(commit Hash) string { return r.files[commit][shopCompose] + " " + r.files[commit][shopProdImages] }
		running, version := content(r.tip), "1"
		justified := map[string]bool{} // by content and by "receipt" or a root signer's name
		var tags []Hash
		for range 40 {
			by := signers[random.IntN(len(signers))]
			switch random.IntN(10) {
			case 0:
				r.push(by, edits{shopCompose: fmt.Sprint("shop ", random.IntN(3))})
			case 1:
				version = fmt.Sprint(random.IntN(3))
				r.push(by, edits{shopProdImages: pinnedWeb(version)})
			case 2:
				r.push(by, edits{[]string{prodSettings, shopStagingImages}[random.IntN(2)]: pinnedWeb(fmt.Sprint(r.clock))})
			case 3:
				tags = append(tags, r.promote(by, r.receipt(version, nil)))
				justified[content(r.tip)+"receipt"] = justified[content(r.tip)+"receipt"] || by == "carol" || by == "dave" || by == "ci"
			case 4:
				tags = append(tags, r.promote(by, OverrideTrailer+": urgent"))
				justified[content(r.tip)+by] = true
			case 5, 6, 7:
				bad := r.badPromotions(version)
				delete(bad, "is not a root signer")
				tags = append(tags, r.promote(by, bad[slices.Sorted(maps.Keys(bad))[random.IntN(len(bad))]]))
			case 8:
				tags = tags[random.IntN(len(tags)+1):]
			}
			if random.IntN(2) == 0 {
				continue
			}
			r.sync(tags...)
			unit := r.at.Units["shop"]
			if now := content(unit.Revision); now != running {
				if !justified[now+"receipt"] && (!justified[now+"alice"] || !justified[now+"bob"]) {
					t.Fatalf("history %d: %s was promoted without a receipt or an override", seed, now)
				}
				running, promotions = now, promotions+1
			}
			if slices.ContainsFunc(unit.Signers, func(a Approval) bool { return a.Signer == "erin" }) {
				t.Fatalf("history %d: erin approved production", seed)
			}
		}
	}
	if promotions < histories/3 {
		t.Errorf("only %d promotions in %d histories", promotions, histories)
	}
}
