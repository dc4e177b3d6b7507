package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

func TestMemberKeepsItsName(t *testing.T) {
	for _, tt := range []struct{ what, stored, setting, want string }{
		{"before the join", "", "name: configured\n", "configured"},
		{"another host name", "joined-as", "", "joined-as"},
		{"another name in jacod.yaml", "joined-as", "name: configured\n", "joined-as"},
	} {
		t.Run(tt.what, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "jacod.yaml")
			if err := os.WriteFile(path, []byte("data_dir: "+dir+"\n"+tt.setting), 0o600); err != nil {
				t.Fatal(err)
			}
			if tt.stored != "" {
				if err := datadir.SaveMembership(dir, datadir.Membership{Node: tt.stored}); err != nil {
					t.Fatal(err)
				}
			}
			got, err := loadConfig(path, true)
			if err != nil || got.Name != tt.want || got.Path != path {
				t.Errorf("name %q and path %q (%v), want %q and %q", got.Name, got.Path, err, tt.want, path)
			}
		})
	}
}
