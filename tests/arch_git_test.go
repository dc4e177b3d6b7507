package tests

import (
	"go/ast"
	"go/types"
	"strings"
	"testing"
)

func TestOnlyLocalgitStartsGit(t *testing.T) {
	fset, files := parseModule(t)
	for _, f := range files {
		if !strings.HasPrefix(f.path, "cmd/jaco/") || f.test || f.directory == "cmd/jaco/localgit" {
			continue
		}
		ast.Inspect(f.file, func(node ast.Node) bool {
			if call, ok := node.(*ast.CallExpr); ok && strings.HasPrefix(types.ExprString(call.Fun), "exec.") {
				for _, argument := range call.Args {
					if types.ExprString(argument) == `"git"` {
						t.Errorf("%s starts git: use the package cmd/jaco/localgit", fset.Position(call.Pos()))
					}
				}
			}
			return true
		})
	}
}

// TestEditsAreChecked keeps commands from writing to a clone without worktree's checks. The import creates deployments, and
// compares them with the running containers instead.
func TestEditsAreChecked(t *testing.T) {
	fset, files := parseModule(t)
	for _, f := range files {
		if f.test || f.directory == "cmd/jaco/worktree" || f.directory == "cmd/jaco/adopt" {
			continue
		}
		ast.Inspect(f.file, func(node ast.Node) bool {
			if call, ok := node.(*ast.CallExpr); ok && types.ExprString(call.Fun) == "cli.WriteChanges" {
				t.Errorf("%s writes to a clone: use worktree.Tree.Apply", fset.Position(call.Pos()))
			}
			return true
		})
	}
}
