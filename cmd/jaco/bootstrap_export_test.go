package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestExportRefusesLimitedToken(t *testing.T) {
	m := newTeam(t, teamRules(1))
	dir := filepath.Join(t.TempDir(), "stacks")
	wantParts(t, m.run("", "bootstrap export "+dir+" "+m.limitedReader("shop")), "nothing was exported", "only some deployments")
	if _, err := os.Stat(dir); err == nil {
		t.Error("a folder was written")
	}
}
