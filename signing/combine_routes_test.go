package signing

import (
	"fmt"
	"strings"
	"testing"
)

const restrictedRoutes = `x-office: &office [192.0.2.0/24]
routes:
  - {domain: a.x, service: web, port: 80, allow: *office}
  - domain: b.x
    path: /admin
    service: web
    port: 81
    auth:
      oidc:
        groups:
          - ops
  - {domain: c.x, service: web, port: 82}
`

// routeEdits lists edits of restrictedRoutes, and whether each combines with another change.
var routeEdits = map[string]struct {
	old, new string
	combines bool
}{
	"allow removed":    {", allow: *office", "", false},
	"anchor widened":   {"/24", "/8", false},
	"allow added":      {"port: 82", "port: 82, allow: [10.0.0.0/8]", false},
	"group replaced":   {"- ops", "- all", false},
	"path moved":       {"/admin", "/manage", false},
	"open exception":   {"routes:\n", "routes:\n  - {domain: a.x, path: /api, service: web, port: 80}\n", false},
	"other port":       {"port: 81", "port: 8081", true},
	"new open route":   {"routes:\n", "routes:\n  - {domain: d.x, service: blog, port: 80}\n", true},
	"comment on allow": {"routes:\n", "routes: # allow only the office\n", true},
}

func TestChangeOfRestrictionsDoesNotCombine(t *testing.T) {
	const file = "deployments/shop/jaco.yaml"
	for name, edit := range routeEdits {
		for _, way := range []string{"squash", "merge", "update and merge"} {
			for _, routesFirst := range []bool{true, false} {
				t.Run(fmt.Sprint(name, ", ", way, ", ", routesFirst), func(t *testing.T) {
					b := newCombining(t, waitLine)
					base := b.add("alice", edits{file: restrictedRoutes})
					b.approve("bob", "shop", base)
					b.sync()
					first := edits{shopFile: lines("Abcdefg")}
					second := edits{file: strings.Replace(restrictedRoutes, edit.old, edit.new, 1)}
					if routesFirst {
						first, second = second, first
					}
					head := b.commit("alice", "Second", second, base)
					b.review("bob", "shop", base, head)
					b.approve("bob", "shop", b.add("alice", first))
					b.sync()
					landings()[way](b, base, head, second)
					if b.sync(); (b.at.Units["shop"].Revision == b.tip) != edit.combines {
						t.Fatalf("the changes must combine: %t\n%s", edit.combines, b.show(b.last))
					}
					if edit.combines {
						return
					}
					b.wantIgnored("bob:restriction")
					b.approve("alice", "shop", b.tip)
					b.approve("bob", "shop", b.tip)
					if b.sync(); b.at.Units["shop"].Revision != b.tip {
						t.Errorf("new approvals do not release the result\n%s", b.show(b.last))
					}
				})
			}
		}
	}
}

// With one approval, the signatures of the commits would suffice, because they change different files.
func TestMergeOfRestrictionsNeedsASignature(t *testing.T) {
	const file = "deployments/blog/jaco.yaml"
	for name, test := range map[string]struct {
		merger string
		rules  Rules
		runs   bool
	}{
		"by a forge":    {"hub", RulesNewest, false},
		"by a person":   {"bob", RulesNewest, true},
		"earlier rules": {"hub", RulesRelease8, true},
	} {
		for _, setting := range []string{combineLine, ""} {
			b := newBranch(t, setting)
			b.rules = test.rules
			base := b.add("alice", edits{file: restrictedRoutes})
			b.add("alice", edits{file: "routes: []\n"})
			b.mergeIn(test.merger, base, b.commit("bob", "Admin page", edits{blogFile: "2"}, base), nil)
			if b.sync(); (b.at.Units["blog"].Revision == b.tip) != test.runs {
				t.Errorf("%s, %q: the merge must run: %t\n%s", name, setting, test.runs, b.show(b.last))
			}
		}
	}
}
