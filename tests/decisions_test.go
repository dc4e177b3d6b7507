package tests

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// decision is code that decides what a fleet contains, what is approved, or how a release has ended.
type decision struct {
	// names lists qualified functions, methods with a leading dot, and composite literals with a trailing "{}".
	names []string
	// within is the path prefixes to which the rule applies, and except those that may use the names.
	within, except []string
	instead        string
}

// commandCode is the code that runs outside of a node.
var commandCode = []string{"cmd/jaco/", "gitsync/images/"}

var decisions = []decision{
	{
		names:   []string{"signing.Options{}"},
		within:  []string{""},
		except:  []string{"cluster/old_formats.go", "cluster/clustertest/"},
		instead: "cluster.VerifyOptions",
	},
	{
		names:   []string{"desired.Compile", "desired.CompileWith"},
		within:  []string{""},
		except:  []string{"cluster/claimcheck/compile.go", "cmd/scaffold/prepare.go"}, // init checks its own example
		instead: "fleet.Draft, fleet.Running or claimcheck.Compile",
	},
	{
		names:   []string{"desired.Terms{}"},
		within:  []string{""},
		except:  []string{"cluster/claimcheck/"},
		instead: "claimcheck.ConflictTerms",
	},
	{
		names: []string{
			"signing.LoadTrust", "signing.LoadTreeTrust", "signing.NewReplay", "signing.Verify", "signing.UnitsOfTree",
			".PositionOfTree", "cluster.VerifyOptions", "claimcheck.Compile",
		},
		within: commandCode,
		// A promotion must stop at a refused commit, which fleet.Branch takes as approved.
		except:  []string{"gitsync/images/replay_check.go"},
		instead: "package cluster/fleet",
	},
	{
		names: []string{
			"status.AxisHeld", "status.CodeRolledBack", "status.CodeRolledBackOnRequest", "status.CodeDataHeld", "status.CodeRolloutPaused",
			"cluster.RolloutPaused", ".RolledBackOnRequest", ".FailingRequests", "scheduler.Health", "status.HealthDegraded", "status.HealthMissing",
		},
		within: slices.Concat(commandCode, []string{"cluster/notify/", "cmd/jacod/", "scheduler/receipt/"}),
		except: []string{
			"cmd/jaco/show/render.go", "cmd/jacod/dashboard/deployment.go", // colours and labels
			"cmd/jaco/restore/volumes.go", // asks whether a first start can still report a lost volume
			"scheduler/receipt/period.go", // reads the past from the audit log
		},
		instead: "Deployment.Outcome, or a method in cluster/status/deployment.go",
	},
	{
		names:   []string{".SetOutcome"},
		within:  []string{""},
		except:  []string{"cluster/diagnosis/deployments.go", "cluster/status/outcome.go"},
		instead: "Deployment.Outcome",
	},
}

// oldVersion matches the names of the log formats and approval rules before those of the previous release.
var oldVersion = regexp.MustCompile(`^(FormatRelease[1-7]|Rules(WholeFile|Sections|FleetSize|Changes|Release[5-7]))$`)

// storedDataReaders lists the files that may use those names.
var storedDataReaders = []string{
	"cluster/claimcheck/prune.go", // the verdicts of old claims
	"cluster/consensus/formats.go",
	"cluster/format.go",
	"cluster/old_formats.go",
	"cluster/snapshot_load.go",
	"cluster/verified/old_revisions.go",
	"cluster/verifier/stored_rules.go",
	"cmd/jacod/datadir/format.go",
	"signing/rules.go",
}

func TestOnlyStoredDataHasOldVersions(t *testing.T) {
	fset, files := parseModule(t)
	var users []string
	for _, f := range files {
		if f.test || !f.ours() {
			continue
		}
		for node := range ast.Preorder(f.file) {
			name, isName := node.(*ast.Ident)
			if !isName || !oldVersion.MatchString(name.Name) {
				continue
			}
			users = append(users, f.path)
			if !slices.Contains(storedDataReaders, f.path) {
				t.Errorf("%s: only the readers of stored data may use %s; see docs/develop/log-format.md",
					fset.Position(name.Pos()), name.Name)
			}
		}
	}
	for _, path := range storedDataReaders {
		if !slices.Contains(users, path) {
			t.Errorf("%s uses no old version: remove it from storedDataReaders", path)
		}
	}
}

// find returns the nodes of a file that break the rule.
func (d decision) find(path string, file *ast.File) (found []use) {
	isBelow := func(prefix string) bool { return strings.HasPrefix(path, prefix) }
	if !slices.ContainsFunc(d.within, isBelow) || slices.ContainsFunc(d.except, isBelow) {
		return nil
	}
	ast.Inspect(file, func(node ast.Node) bool {
		var names []string
		switch node := node.(type) {
		case *ast.SelectorExpr:
			names = []string{types.ExprString(node), "." + node.Sel.Name}
		case *ast.CompositeLit:
			if node.Type != nil {
				names = []string{types.ExprString(node.Type) + "{}"}
			}
		}
		for _, name := range names {
			if slices.Contains(d.names, name) {
				found = append(found, use{node.Pos(), name})
			}
		}
		return true
	})
	return found
}

func TestDecisionsHaveOneHome(t *testing.T) {
	fset, files := parseModule(t)
	for _, f := range files {
		if f.test || !f.ours() {
			continue
		}
		for _, d := range decisions {
			for _, use := range d.find(f.path, f.file) {
				t.Errorf("%s: %s repeats a decision of the nodes: use %s", fset.Position(use.pos), use.name, d.instead)
			}
		}
	}
}

func TestDecisionRulesCatch(t *testing.T) {
	const text = `package p
func f() {
	trust, _ := signing.LoadTrust(src, id)
	trust.PositionOfTree(src, tree, nil)
	desired.CompileWith(files, name, prefix, options)
	_ = signing.Options{}
	_ = d.Sync == status.AxisHeld || d.RolledBackOnRequest
}
`
	file, err := parser.ParseFile(token.NewFileSet(), "p.go", text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]int{"cmd/jaco/plan/p.go": 6, "cluster/notify/p.go": 4, "cluster/fleet/p.go": 2} {
		var found []use
		for _, d := range decisions {
			found = append(found, d.find(path, file)...)
		}
		if len(found) != want {
			t.Errorf("%s: found %v, want %d uses", path, found, want)
		}
	}
}
