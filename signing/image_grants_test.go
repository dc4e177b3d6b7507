package signing

import (
	"fmt"
	"strings"
	"testing"
)

// grantBranch returns a branch on which ci has a grant for shop, and no rule names ci. Shop needs two people.
func grantBranch(t *testing.T) *branch {
	t.Helper()
	b := newBranch(t)
	b.setGrant(2, "shop", "")
	b.want("v2")
	return b
}

// setGrant commits and approves a policy with the given grant of ci, and the given further rules.
func (b *branch) setGrant(version int, images, rules string) {
	var text strings.Builder
	for line := range strings.Lines(b.policy(version)) {
		if !strings.Contains(line, imagesFile) {
			text.WriteString(strings.Replace(line, "class: bot,", "class: bot, images: ["+images+"],", 1))
		}
	}
	b.approve("bob", TrustUnit, b.add("alice", edits{trustFile: text.String() + rules}))
}

func TestGrantAddsToTheRule(t *testing.T) {
	b := grantBranch(t)
	b.add("ci", edits{shopImages: "a"})
	b.want("shop=1+a")
	b.add("alice", edits{shopImages: "b"})
	b.want("shop=1+a shop?")
	b.wantReason("1 of 2 approvals (alice); waiting for bob or carol")
	b.approve("carol", "shop", b.tip)
	b.want("shop=1+b")
	b.approve("ci", "shop", b.add("hub", edits{shopImages: "c"}))
	b.want("shop=1+c")

	b.setGrant(3, "shop", `  - {paths: ["deployments/shop/**"], signers: [carol]}`)
	b.add("ci", edits{shopImages: "d"})
	b.want("v3 shop=1+d")
	b.add("bob", edits{shopImages: "e"})
	b.want("shop=1+d shop?")
}

func TestGrantCoversOnlyItsFile(t *testing.T) {
	for file, waits := range map[string]string{
		shopFile:                          "shop?",
		"deployments/shop/sub/images.env": "shop?",
		"deployments/blog/images.env":     "blog?",
	} {
		b := grantBranch(t)
		b.add("ci", edits{shopImages: "a", file: "2"})
		b.approve("ci", "all", b.tip)
		b.want(waits)
		b.approve("alice", "shop", b.tip) // the bot is not the second of two people
		b.want(waits)
	}
}

// A diff hides the lines of a moved file, and here only the bot has seen them.
func TestMovedGrantedFileNeedsATag(t *testing.T) {
	b := grantBranch(t)
	b.setGrant(3, "blog", "")
	b.add("ci", edits{"deployments/blog/images.env": "by the bot"})
	b.add("alice", edits{"deployments/blog/a.env": "by alice"})
	b.want("v3")
	b.add("bob", edits{
		"deployments/blog/a.env": gone, "deployments/blog/b.env": "by alice",
		"deployments/blog/images.env": gone, "deployments/blog/c.env": "by the bot",
	})
	b.want("blog?")
}

func TestGrantNeedsNewRules(t *testing.T) {
	b := newBranch(t)
	b.rules = RulesRelease6
	b.setGrant(2, "shop", "")
	b.want("v1 trust?")
	b.wantReason("images of signer ci needs a newer version of JACO on every node")
}

func TestGrantAllowsNoRequests(t *testing.T) {
	b := grantBranch(t)
	before := b.at.Units["shop"].Tree
	b.add("ci", edits{shopImages: "a"})
	b.want("shop=1+a")
	trust, err := b.at.Trust(b)
	if err != nil {
		t.Fatal(err)
	}
	if trust.MayApprove(shopImages, "ci") || !trust.ApprovesAlone("ci", shopImages, testNow) || trust.ApprovesAlone("alice", shopImages, testNow) {
		t.Error("the grant is not separate from the rule")
	}
	for _, name := range []string{"restart/shop/web/1", "exec/shop/web/1", "rollback/shop/1"} {
		tag, err := DecodeRequestTag(b.tagData("ci", name, b.tip, "true"))
		if err != nil {
			t.Fatal(err)
		}
		_, err = trust.SignedRequest(tag, b, "shop", before, testNow)
		if !strings.Contains(fmt.Sprint(err), "ci may not sign") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// grantPolicy parses a policy with the people alice, bob and carol, and the bot ci with the given further fields.
func grantPolicy(r *testRepo, botFields, rules string) (*Trust, error) {
	text := "version: 1\nroot: {signers: [alice]}\nenvironments: [prod, staging]\n"
	text += fmt.Sprintf("clusters: {test: {id: %s, environments: [staging], ca: [%q]}}\nsigners:\n", stagingID, testDigest("ca"))
	for _, name := range []string{"alice", "bob", "carol"} {
		text += fmt.Sprintf("  %s: {keys: [%q]}\n", name, r.public(name))
	}
	text += fmt.Sprintf("  ci: {keys: [%q], %s}\nrules: [%s]\n", r.public("ci"), botFields, rules)
	return ParseTrust([]byte(text), nil)
}

func TestGrantFields(t *testing.T) {
	r := newTestRepo(t)
	for fields, want := range map[string]string{
		"images: [shop]":                "only a signer with `class: bot`",
		"class: bot, images: [shop@qa]": `environment "qa" is not declared`,
		`class: bot, images: ["*"]`:     "expected a deployment",
		"class: bot, images: [../keys]": "expected a deployment",
		`class: bot, images: ["shop@"]`: "expected a deployment",
	} {
		if _, err := grantPolicy(r, fields, ""); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
	trust, err := grantPolicy(r, "class: bot, images: [shop@staging, blog]", `{paths: ["deployments/shop/**"]}`)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		environment, deployment string
		want                    bool
	}{
		{"staging", "shop@staging", true},
		{"prod", "shop@staging", false},
		{"prod", "shop@prod", false},
		{"staging", "shop", false},
		{"prod", "blog", false}, // it has no rule
	} {
		if got := trust.In(c.environment).ApprovesAlone("ci", ImagesPath(c.deployment), testNow); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestGrantStillNeedsAReceipt(t *testing.T) {
	r := newPromotionRepo(t)
	policy, _, _ := strings.Cut(r.policy(2, r.staging.caHash(), "30m"), `  - {paths: ["deployments/*/env/*/images.env"]`)
	r.push("alice", edits{trustFile: strings.Replace(policy, "class: bot,", "class: bot, images: [shop@prod],", 1)})
	r.sync(r.tag("bob", "approve/trust/2", r.tip, "Approve"))
	r.push("ci", edits{shopProdImages: pinnedWeb("2")})
	r.wantPending(r.sync(), "carol or ci or dave can add the receipt")
	r.wantApproved(r.sync(r.promote("ci", r.receipt("2", nil))))
}
