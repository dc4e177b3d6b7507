package dryrun

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/signing"
)

const (
	aliceKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILnD073/LaAZGfGollySDp+0KxgKGpTLRmdpbBSpb/Q6 alice"
	bobKey   = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIH2+y8y5f5h4spoSBE8erAi5xNSH+Ut+EWHsETMn6HrE bob"
	trust1   = `version: 1
root: {threshold: 2, signers: [alice, bob]}
signers:
  alice: {keys: ["` + aliceKey + `"], valid_until: 2030-01-01}
  bob: {keys: ["` + bobKey + `"]}
rules:
  - {paths: ["deployments/shop/**", "deployments/blog/**", "deployments/all/**", "deployments/CAPS/**"], approvals: 1}
  - {paths: ["deployments/shop/*.env"], signers: [bob], approvals: 1}
`
)

// fileTree builds a tree from pairs of path and content.
func fileTree(t *testing.T, pairs ...string) *Tree {
	t.Helper()
	var files []File
	for i := 0; i+1 < len(pairs); i += 2 {
		files = append(files, File{Path: pairs[i], Mode: Plain, Data: []byte(pairs[i+1])})
	}
	return mustTree(t, files...)
}

func mustTree(t *testing.T, files ...File) *Tree {
	t.Helper()
	tree, err := NewTree(files)
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// offline plans the tree after against the accepted tree before.
func offline(t *testing.T, before, after *Tree, edit func(*Input)) *Plan {
	t.Helper()
	in := Input{Tree: after, Accepted: before, Base: before.Root, Now: time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)}
	var err error
	if in.Trust, err = signing.LoadTreeTrust(before, before.Root); err != nil {
		t.Fatal(err)
	}
	if in.Units, err = signing.UnitsOfTree(before, before.Root); err != nil {
		t.Fatal(err)
	}
	if edit != nil {
		edit(&in)
	}
	p, err := Compute(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// gitTree is the output of git write-tree for the files in TestTreeMatchesGit.
const gitTree = "64d0ba1cc8829a85276455c0be2b17828717d9f1"

const one = "services: {web: {image: \"web:1\"}}\n"

// TestWhoHasToSign checks the required approvals for each kind of change.
func TestWhoHasToSign(t *testing.T) {
	base := []string{"trust.yaml", trust1, "deployments/shop/compose.yaml", one, "deployments/shop/a.env", "A=1\n", "README.md", "x"}
	for _, test := range []struct {
		name  string
		files []string // added to the base files, or replacing them
		want  []string
	}{
		{"nothing", nil, nil},
		{"a file that deploys nothing", []string{"README.md", "y"}, nil},
		{"one path", []string{"deployments/shop/compose.yaml", one + "#\n"}, []string{"shop changed: 1 of alice, bob for deployments/shop/compose.yaml"}},
		{"two rules", []string{"deployments/shop/compose.yaml", one + "#\n", "deployments/shop/a.env", "A=2\n"}, []string{
			"shop changed: 1 of bob for deployments/shop/a.env", "shop changed: 1 of alice, bob for deployments/shop/compose.yaml",
		}},
		{"a new deployment", []string{"deployments/blog/compose.yaml", one}, []string{"blog added: 1 of alice, bob for deployments/blog/compose.yaml"}},
		{"cluster.yaml needs the root signers", []string{"cluster.yaml", "sync: {interval: 10s}\n"}, []string{"cluster added: 2 of alice, bob for cluster.yaml"}},
		{"the policy needs the old and new root signers", []string{"trust.yaml", strings.NewReplacer("version: 1", "version: 2", "threshold: 2, signers: [alice, bob]", "threshold: 1, signers: [bob]").Replace(trust1)}, []string{
			"trust changed: 2 of alice, bob for trust.yaml", "trust changed: 1 of bob for trust.yaml",
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			after := slices.Clone(base)
			for i := 0; i+1 < len(test.files); i += 2 {
				if at := slices.Index(after, test.files[i]); at >= 0 {
					after[at+1] = test.files[i+1]
				} else {
					after = append(after, test.files[i], test.files[i+1])
				}
			}
			p := offline(t, fileTree(t, base...), fileTree(t, after...), nil)
			var got []string
			for _, u := range p.Units {
				for _, n := range u.Needs {
					got = append(got, u.Unit+" "+string(u.Change)+": "+string(rune('0'+n.Need))+" of "+strings.Join(n.Eligible, ", ")+" for "+strings.Join(n.Files, ", "))
				}
			}
			if diff := cmp.Diff(test.want, got); diff != "" || p.WouldRefuse() {
				t.Errorf("(-want +got):\n%s%+v", diff, p.Refused)
			}
		})
	}
}

// TestSignedAlready checks that a dry run lists the existing approvals of pending content, and only
// if the content is identical.
func TestSignedAlready(t *testing.T) {
	before := fileTree(t, "trust.yaml", trust1, "deployments/shop/compose.yaml", one)
	after := fileTree(t, "trust.yaml", trust1, "deployments/shop/compose.yaml", one+"#\n")
	trust, err := signing.LoadTreeTrust(before, before.Root)
	if err != nil {
		t.Fatal(err)
	}
	content, err := after.put(signing.BlobObject, []byte(one+"#\n"))
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		content signing.Hash
		want    []string
	}{{content, []string{"alice"}}, {signing.Hash{1}, []string{}}} {
		p := offline(t, before, after, func(in *Input) {
			u := in.Units["shop"]
			if test.content == content {
				offline(t, after, after, func(waiting *Input) { u.Waits = waiting.Units["shop"].Tree })
			}
			u.Vouched = []signing.Vouch{{
				Path: "deployments/shop/compose.yaml", Content: test.content, Mode: signing.ModeFile,
				Signers: []signing.Approval{{Signer: "alice", Key: trust.Signers[0].Keys[0].Fingerprint, Commit: signing.Hash{9}}},
			}}
			in.Units["shop"] = u
		})
		if diff := cmp.Diff(test.want, p.Units[0].Needs[0].Have); diff != "" {
			t.Errorf("already signed (-want +got):\n%s", diff)
		}
	}
}

// TestInvalidPolicy checks that a mistake in the trust files is an error of the plan, but does not
// stop the other changes.
func TestInvalidPolicy(t *testing.T) {
	before := fileTree(t, "trust.yaml", trust1)
	plain := func(path, text string) File { return File{Path: path, Mode: Plain, Data: []byte(text)} }
	for _, test := range []struct {
		name   string
		files  []File
		reason signing.Reason
		text   string
	}{
		{"a policy with the same version", []File{plain("trust.yaml", trust1+"#\n")}, signing.ReasonTrust, "version is 1, expected 2"},
		{"an invalid policy", []File{plain("trust.yaml", "version: 2\n")}, signing.ReasonTrust, "trust.yaml:1"},
		{"no policy", []File{plain("cluster.yaml", "")}, signing.ReasonTrust, "trust.yaml"},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := offline(t, before, mustTree(t, test.files...), nil)
			if len(p.Refused) != 1 || p.Refused[0].Reason != string(test.reason) || !strings.Contains(p.Refused[0].Message, test.text) {
				t.Errorf("refusals: %+v", p.Refused)
			}
		})
	}
}

// TestRefusedDeployment checks that a problem in one deployment refuses only that deployment.
func TestRefusedDeployment(t *testing.T) {
	all := strings.Replace(trust1, "deployments/shop/**", "deployments/**", 1)
	before := fileTree(t, "trust.yaml", all, "deployments/shop/compose.yaml", one, "deployments/blog/compose.yaml", one)
	plain := func(path, text string) File { return File{Path: path, Mode: Plain, Data: []byte(text)} }
	link := func(path string) File { return File{Path: path, Mode: Symlink, Data: []byte("/etc/passwd")} }
	two := strings.Replace(one, "web:1", "web:2", 1)
	shop := plain("deployments/shop/compose.yaml", one)
	for _, test := range []struct {
		name  string
		files []File
		unit  string // the refused unit; "" for none
		text  string
	}{
		{"a symlink", []File{shop, link("deployments/shop/x")}, "shop", "a symbolic link"},
		{"a symlink for the folder", []File{link("deployments/shop")}, "shop", "deployments/shop is a symbolic link"},
		{"renamed by mistake", []File{plain("deployments/Shop/compose.yaml", one)}, "Shop", "invalid deployment name"},
		{"a file next to the deployment folders", []File{shop, plain("deployments/x", "")}, "", ""},
		{"a name that is taken", []File{shop, plain("deployments/all/compose.yaml", one)}, "deployments/all", "approve/all"},
		{"an invalid name", []File{shop, plain("deployments/CAPS/compose.yaml", one)}, "CAPS", "lower-case letters, digits and hyphens"},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := offline(t, before, mustTree(t, append(test.files, plain("trust.yaml", all), plain("deployments/blog/compose.yaml", two))...), nil)
			refused := slices.ContainsFunc(p.Refused, func(r Refusal) bool { return r.Unit == test.unit && strings.Contains(r.Message, test.text) })
			if refused != (test.unit != "") || len(p.Refused) > 0 != refused {
				t.Errorf("refusals: %+v", p.Refused)
			}
			if len(p.Deployments) != 1 || p.Deployments[0].Name != "blog" || p.Deployments[0].Change != Changed {
				t.Errorf("deployments %+v", p.Deployments)
			}
		})
	}
}

// TestOwnPolicyDecidesNothing checks that the policy in force applies, not the trust.yaml in the
// working tree.
func TestOwnPolicyDecidesNothing(t *testing.T) {
	before := fileTree(t, "trust.yaml", trust1, "deployments/shop/compose.yaml", one)
	mine := strings.Replace(trust1, "version: 1", "version: 2", 1) + "allow:\n  - {deployment: shop, privileges: [privileged]}\n"
	after := fileTree(t, "trust.yaml", mine, "deployments/shop/compose.yaml", "services: {web: {image: \"web:1\", privileged: true}}\n")
	p := offline(t, before, after, nil)
	if len(p.Refused) != 1 || p.Refused[0].Unit != "shop" || len(p.Warnings) != 1 || p.Units[len(p.Units)-1].Needs[0].Need != 2 {
		t.Errorf("refused %+v, units %+v, warnings %q", p.Refused, p.Units, p.Warnings)
	}
}

// TestTreeMatchesGit compares object IDs with those from git hash-object and git write-tree.
func TestTreeMatchesGit(t *testing.T) {
	tree := mustTree(t,
		File{Path: "deployments/a/run", Mode: Executable, Data: []byte("#!/bin/sh\n")},
		File{Path: "deployments/a.b/x", Mode: Plain, Data: []byte("hello\n")},
		File{Path: "deployments/a-b", Mode: Symlink, Data: []byte("a")},
		File{Path: "README", Mode: Plain, Data: []byte("not looked at")},
	)
	if got := tree.Root.String(); got != gitTree {
		t.Errorf("the tree is %s, git's is %s", got, gitTree)
	}
}

func TestTreeRefuses(t *testing.T) {
	for name, files := range map[string][]File{
		"twice":               {{Path: "keys/a"}, {Path: "keys/a"}},
		"a file and a folder": {{Path: "keys/a"}, {Path: "keys/a/b"}},
		"a folder and a file": {{Path: "keys/a/b"}, {Path: "keys/a"}},
		"too deep":            {{Path: "keys/" + strings.Repeat("a/", maxDepth) + "b"}},
		"a file too large":    {{Path: "keys/a", Data: make([]byte, signing.MaxBlobSize+1)}},
		"too many files":      slices.Repeat([]File{{Path: "keys/a"}}, maxFiles+1),
	} {
		if _, err := NewTree(files); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	// Names that git forbids are detected when the tree is read.
	tree := mustTree(t, File{Path: "trust.yaml", Data: []byte(trust1)}, File{Path: "deployments/../x"})
	in := Input{Tree: tree, Now: time.Unix(1, 0)}
	in.Trust, _ = signing.LoadTreeTrust(tree, tree.Root)
	if _, err := Compute(t.Context(), in); !errors.Is(err, signing.ErrMalformed) {
		t.Errorf("a path with ..: %v", err)
	}
}

// TestStalled checks that a dry run warns if the branch is stalled.
func TestStalled(t *testing.T) {
	before := fileTree(t, "trust.yaml", trust1)
	p := offline(t, before, before, func(in *Input) { in.Stalled = "trust change 0123 awaits bob\nmore" })
	if len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0], "trust change 0123 awaits bob (see jaco status sync)") {
		t.Errorf("warnings %q", p.Warnings)
	}
}

// TestPolicyOutdates checks that a dry run names the deployments that a new policy would no longer
// accept.
func TestPolicyOutdates(t *testing.T) {
	pinned := "services: {web: {image: \"web:1@sha256:" + strings.Repeat("a", 64) + "\"}}\n"
	files := []string{"deployments/shop/compose.yaml", one, "deployments/blog/compose.yaml", pinned}
	before := fileTree(t, append(files, "trust.yaml", trust1)...)
	after := fileTree(t, append(files, "trust.yaml", strings.Replace(trust1, "version: 1", "version: 2", 1)+"images: pinned\n")...)
	p := offline(t, before, after, nil)
	if len(p.Warnings) != 1 || !strings.HasPrefix(p.Warnings[0], "shop will keep running, but no longer satisfies the trust policy (PolicyOutdated): deployments/shop/compose.yaml:1: services.web.image: refused") || p.WouldRefuse() {
		t.Errorf("warnings %q, refused %+v", p.Warnings, p.Refused)
	}
}

func TestPlanAnnouncesRotation(t *testing.T) {
	rotated := strings.Replace(trust1, "version: 1", "version: 2", 1) + "cluster_keys: {ca: 1, secret: 2}\n"
	p := offline(t, fileTree(t, "trust.yaml", trust1), fileTree(t, "trust.yaml", rotated), nil)
	if len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0], "rotates the cluster secret") {
		t.Errorf("warnings %q", p.Warnings)
	}
}

// TestTakeOverApprovals checks the required approvals for taking over another deployment's volume,
// and that the take-over is refused if no one can approve it.
func TestTakeOverApprovals(t *testing.T) {
	const file, old = "deployments/blog/compose.yaml", "deployments/shop/compose.yaml"
	const data = "services: {web: {image: \"web:1\", volumes: [\"data:/d\"]}}\nvolumes: {data: {%s}}\n"
	for _, test := range []struct{ name, rules, needs, refused string }{
		{"the same signers", "", "1 of alice, bob", ""},
		{"one of the signers", `  - {paths: ["deployments/shop/**"], signers: [bob]}`, "1 of alice, bob; 1 of bob", ""},
		{"both signers", `  - {paths: ["deployments/shop/**"], approvals: 2}`, "1 of alice, bob; 2 of alice, bob", ""},
		{
			"nobody", `  - {paths: ["deployments/shop/**"], signers: [bob]}` + "\n" + `  - {paths: ["deployments/blog/**"], signers: [alice]}`, "1 of alice",
			"the rules of deployments/shop/; or a root signer can grant it",
		},
		{"no common signer, but root allows it", `  - {paths: ["deployments/shop/**"], signers: [bob]}` + "\n" + `  - {paths: ["deployments/blog/**"], signers: [alice]}` +
			"\nallow:\n  - {deployment: blog, privileges: [\"volume:jaco_shop_data\"]}", "1 of alice", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			policy := trust1 + test.rules + "\n"
			before := fileTree(t, "trust.yaml", policy, old, fmt.Sprintf(data, ""))
			after := fileTree(t, "trust.yaml", policy, file, fmt.Sprintf(data, "x-jaco-from: shop/data"))
			p := offline(t, before, after, nil)
			var needs, refused []string
			for _, u := range p.Units {
				for _, n := range u.Needs {
					if u.Unit == "blog" {
						needs = append(needs, fmt.Sprintf("%d of %s", n.Need, strings.Join(n.Eligible, ", ")))
					}
				}
			}
			for _, r := range p.Refused {
				refused = append(refused, r.Message)
			}
			if got := strings.Join(needs, "; "); got != test.needs {
				t.Errorf("needs %q, want %q", got, test.needs)
			}
			if got := strings.Join(refused, "; "); !strings.Contains(got, test.refused) || (got == "") != (test.refused == "") {
				t.Errorf("refused %q, want %q", got, test.refused)
			}
		})
	}
}

func TestPlanWarnsThatAMassDeletionWaits(t *testing.T) {
	before := fileTree(t, "trust.yaml", trust1, "deployments/blog/compose.yaml", one, "deployments/shop/compose.yaml", one)
	p := offline(t, before, fileTree(t, "trust.yaml", trust1), func(in *Input) {
		commit := signing.Object{Type: signing.CommitObject, Data: []byte("tree " + before.Root.String() +
			"\nauthor a <a@example.com> 1 +0000\ncommitter a <a@example.com> 1 +0000\n\nAccepted\n")}
		id, err := signing.HashObject(commit)
		if err != nil {
			t.Fatal(err)
		}
		in.Against, in.Accepted, in.Branch = id, signing.Objects{id: commit}.Over(before), "live"
	})
	if len(p.Refused) > 0 || len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0], "git switch live") || !strings.Contains(p.Warnings[0], `"Allow-Prune: blog, shop"`) {
		t.Errorf("refused %+v, warnings %q", p.Refused, p.Warnings)
	}
}

func TestOfflinePlanAppliesUnchangedClusterFile(t *testing.T) {
	for settings, refused := range map[string]int{"nodes: {n1: {}}\n": 1, "nodes: {n1: {ingress: true}}\n": 0} {
		before := []string{
			"trust.yaml", trust1, "cluster.yaml", settings, "deployments/shop/compose.yaml", one,
			"deployments/shop/jaco.yaml", "routes: [{domain: shop.example.com, service: web, port: 80}]\n",
		}
		after := append(slices.Clip(before), "deployments/blog/compose.yaml", "services: {web: {image: web, ports: ['443:443']}}\n")
		if p := offline(t, fileTree(t, before...), fileTree(t, after...), nil); len(p.Refused) != refused {
			t.Errorf("with %q, the plan refuses %+v", settings, p.Refused)
		}
	}
}
