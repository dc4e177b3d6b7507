package policyedit

import (
	"strings"
	"testing"
)

func TestRefuseJoinsSentences(t *testing.T) {
	const want = "the domain is taken; nothing was changed"
	for _, problem := range []string{"the domain is taken", "the domain is taken."} {
		if got := Refuse(problem, "Choose another domain.").Error(); !strings.HasPrefix(got, want) {
			t.Errorf("Refuse(%q) = %q, want the prefix %q", problem, got, want)
		}
	}
}
