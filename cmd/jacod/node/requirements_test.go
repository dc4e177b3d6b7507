package node

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/verified"
)

func TestPlanChecksOnlyAllowedPaths(t *testing.T) {
	for r, want := range map[verified.Requirement]bool{
		{Kind: verified.RequiresMount, Name: "/srv/shop/init.sql"}: true,
		{Kind: verified.RequiresContent, Name: "/opt/db"}:          true,
		{Kind: verified.RequiresImage, Name: "db:1"}:               true,
		{Kind: verified.RequiresMount, Name: "/srv/blog"}:          false,
		{Kind: verified.RequiresContent, Name: "/opt/db/wal"}:      false,
		{Kind: verified.RequiresMount, Name: "/srv/shop/../blog"}:  false,
		{Kind: verified.RequiresDevice, Name: "/dev/fuse"}:         false,
	} {
		if got := mayCheck([]string{"bind:/srv/shop/**", "bind:/opt/db"}, r); got != want {
			t.Errorf("%s: got %t", r.Subject(), got)
		}
	}
}
