package tokens

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/verified"
)

func TestDefaultOwner(t *testing.T) {
	person, bot := verified.TokenOwner{Person: true}, verified.TokenOwner{}
	for _, test := range []struct {
		signers     map[string]verified.TokenOwner
		login, want string
	}{
		{map[string]verified.TokenOwner{"alice": person, "bob": person}, "bob", "bob"},
		{map[string]verified.TokenOwner{"alice": person, "bob": person}, "root", ""},
		{map[string]verified.TokenOwner{"alice": person, "images": bot}, "root", "alice"},
		{nil, "", ""},
	} {
		if got := defaultOwner(test.signers, test.login); got != test.want {
			t.Errorf("defaultOwner(%v, %q) = %q, want %q", test.signers, test.login, got, test.want)
		}
	}
}
