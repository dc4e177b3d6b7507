package preview

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

// TestTotalSizeWithEnvironments checks that the plan counts files as cluster.ContentDigest does.
func TestTotalSizeWithEnvironments(t *testing.T) {
	large := func(folders ...string) fleet {
		files := fleet{}
		for _, folder := range folders {
			for i := range 9 {
				files[fmt.Sprintf("deployments/shop/%s/%d", folder, i)] = strings.Repeat("x", desired.MaxFileBytes)
			}
		}
		return files
	}
	if p := planEnvironments(t, twoEnvironments(), large("data"), "prod", "staging"); !p.RefusedWhole {
		t.Errorf("9 MiB of shared files in two environments: %+v", p.Refused)
	}
	if p := planEnvironments(t, twoEnvironments(), large("data"), "prod"); len(p.Refused) > 0 {
		t.Errorf("9 MiB of shared files in one environment: %+v", p.Refused)
	}
	if p := planEnvironments(t, twoEnvironments(), large("env/prod", "env/staging"), "prod", "staging"); !p.RefusedWhole {
		t.Errorf("9 MiB in each of two environments: %+v", p.Refused)
	}
}
