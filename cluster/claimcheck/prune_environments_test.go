package claimcheck

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/signing"
)

// TestRemovalsPerEnvironment checks that the deployments of one environment neither raise nor use up
// the limit of another.
func TestRemovalsPerEnvironment(t *testing.T) {
	position := func(names ...string) signing.Position {
		p := signing.Position{Environments: []string{"prod", "staging"}, Units: map[string]signing.Unit{}}
		for _, name := range names {
			folder, environment := signing.SplitUnitName(p.Environments, name)
			p.Units[name] = signing.Unit{Tree: signing.Hash{1}, Folder: folder, Environment: environment}
		}
		return p
	}
	for _, test := range []struct{ before, after, want []string }{
		{[]string{"a", "b", "a--staging", "b--staging"}, []string{"b", "b--staging"}, nil},
		{[]string{"a", "a--staging"}, []string{"a"}, nil},
		{[]string{"a", "a--staging"}, []string{"a--staging"}, []string{"a"}},
		{[]string{"a", "b", "c", "a--staging", "b--staging", "c--staging"}, []string{"c", "a--staging", "b--staging", "c--staging"}, []string{"a", "b"}},
		{[]string{"a", "b", "c", "d", "a--staging", "b--staging"}, []string{"a", "b", "c", "d"}, []string{"a--staging", "b--staging"}},
	} {
		got, err := excessiveRemovals(nil, position(test.before...), position(test.after...))
		if err != nil || !slices.Equal(got.removed, test.want) {
			t.Errorf("from %v to %v: refused %v, error %v; want %v", test.before, test.after, got.removed, err, test.want)
		}
	}
}
