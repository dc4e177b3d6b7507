package signing

import (
	"fmt"
	"testing"
	"time"
)

func TestExpiries(t *testing.T) {
	r := newTestRepo(t)
	for threshold, want := range map[int]string{1: "0001-01-01", 2: "2028-06-01", 3: "2027-01-02"} {
		text := fmt.Sprintf("version: 1\nroot: {threshold: %d, signers: [alice, bob, carol]}\nsigners:\n"+
			"  alice: {keys: [%q], valid_until: 2027-01-01}\n  bob: {keys: [keys/allowed_signers]}\n  carol: {keys: [%q]}\n"+
			"rules: [{paths: [\"deployments/**\"]}]\n", threshold, r.public("alice"), r.public("carol"))
		trust, err := ParseTrust([]byte(text), func(string) ([]byte, error) {
			return []byte(`bob valid-before="20280601Z" ` + r.public("bob") + "\n"), nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if all := trust.Expiries(); len(all) != 2 || all[0].Key != "" || all[1].Signer != "bob" || all[1].Key == "" {
			t.Errorf("expiries = %+v", all)
		}
		if got := trust.RootExpiresAt().UTC().Format(time.DateOnly); got != want {
			t.Errorf("with the threshold %d, the root expires on %s, want %s", threshold, got, want)
		}
	}
}
