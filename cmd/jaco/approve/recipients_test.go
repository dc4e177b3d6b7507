package approve

import (
	"context"
	"errors"
	"testing"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// unitKeys is a cluster that answers only for the listed units.
type unitKeys map[string]rpc.Recipient

func (k unitKeys) QueryRecipient(_ context.Context, query rpc.RecipientQuery) (rpc.Recipient, error) {
	if recipient, found := k[query.Unit]; found {
		return recipient, nil
	}
	return rpc.Recipient{}, errors.New("permission denied")
}

func TestNameDeploymentKeys(t *testing.T) {
	cluster := unitKeys{
		"shop":          {Key: "age1new", Earlier: []string{"age1old"}},
		"shop--staging": {Key: "age1staging"},
		"blog":          {Key: "age1blog"},
	}
	for want, environments := range map[string][]string{
		"shop, shop (earlier key), the UNKNOWN key age1staging, the UNKNOWN key age1blog": nil,
		"shop@prod, shop@prod (earlier key), shop@staging, the UNKNOWN key age1blog":      {"prod", "denied", "staging"},
	} {
		file := review.File{
			Summary: "the UNKNOWN key age1new, the UNKNOWN key age1old, the UNKNOWN key age1staging, the UNKNOWN key age1blog",
		}
		section := reviewSection{Review: &review.Review{Name: "shop", Files: []review.File{file}}}
		nameDeploymentKeys(t.Context(), cluster, environments, []reviewGroup{{sections: []reviewSection{section}}})
		if got := section.Files[0].Summary; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
