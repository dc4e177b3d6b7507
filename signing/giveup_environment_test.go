package signing

import (
	"fmt"
	"os"
	"regexp"
	"testing"
)

// The clusters of two environments can both have node-1 and jaco_shop_data.
func TestGiveUpNamesItsEnvironment(t *testing.T) {
	for _, c := range []struct {
		pinned      []string
		value, want string
	}{
		{[]string{"prod"}, "n1/shop_data@prod", "[n1/jaco_shop_data] 0"},
		{[]string{"prod"}, "n1/shop_data@staging, n2/shop_data@prod", "[n2/jaco_shop_data] 0"},
		{[]string{"prod"}, "n1/shop_data", "[] 1"},
		{[]string{"prod"}, "n1/shop_data@prdo", "[] 1"},
		{[]string{"prod"}, "", "[] 1"},
		{[]string{"prod", "staging"}, "n1/shop--staging_data@staging", "[n1/jaco_shop--staging_data] 0"},
		{nil, "n1/shop_data n2/shop_data@staging", "[n1/jaco_shop_data] 0"},
	} {
		r, from := rooted(t, "environments: [staging, prod]")
		from.Environments = c.pinned
		v := r.verify(from, r.commit("alice", "Two\n\nGive-Up: "+c.value, edits{"README.md": "2"}, from.Commit))
		if got := fmt.Sprint(v.GiveUps, len(v.GiveUpProblems)); got != c.want {
			t.Errorf("%q on a cluster with %v: got %s, want %s; problems: %v", c.value, c.pinned, got, c.want, v.GiveUpProblems)
		}
	}
}

func TestPostgresGuideGivesUpInAnEnvironment(t *testing.T) {
	page, err := os.ReadFile("../docs/data/postgres-ha.md")
	if err != nil {
		t.Fatal(err)
	}
	trailer := regexp.MustCompile(`Give-Up: \S+@\w+`).FindString(string(page))
	r, from := rooted(t, "environments: [prod]")
	from.Environments = []string{"prod"}
	v := r.verify(from, r.commit("alice", "Replace n1\n\n"+trailer, edits{"README.md": "2"}, from.Commit))
	if got := fmt.Sprint(v.GiveUps); got != "[n1/jaco_pg_data]" {
		t.Errorf("%q gives up %s; problems: %v", trailer, got, v.GiveUpProblems)
	}
}
