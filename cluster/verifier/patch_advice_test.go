package verifier

import (
	"testing"
)

func TestViewMarksMistakesThatAPatchFixes(t *testing.T) {
	b := newBench(t)
	for _, test := range []struct {
		file string
		want bool
	}{{privilegedFile + "    restrat: always\n", false}, {privilegedFile + "    pid: host\n", true}} {
		b.claim(b.commit(b.alice, map[string]string{"deployments/shop/compose.yaml": test.file}), nil)
		b.open()
		b.verifyAll()
		if invalid := b.View().Deployments["shop"].Invalid; invalid == nil || invalid.Grantable != test.want {
			t.Errorf("after a restart, the view has %+v for:\n%s", invalid, test.file)
		}
	}
	for _, test := range []struct {
		version int
		more    string
		want    bool
	}{{2, "rulez: []\n", false}, {1, allowShop, true}, {2, allowShop, false}} {
		b.claim(b.commitTrust(test.version, test.more), nil)
		if got := b.View().TrustVersionForgotten; got != test.want {
			t.Errorf("%+v: TrustVersionForgotten is %t", test, got)
		}
	}
}
