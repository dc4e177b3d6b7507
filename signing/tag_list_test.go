package signing

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestMalformedListHasNoEntries(t *testing.T) {
	entry := func(scope string) TagApproval { return TagApproval{scope, "Reviewed: none none\n"} }
	var many []TagApproval
	for i := range MaxListed + 1 {
		many = append(many, entry(fmt.Sprint("app", i)))
	}
	if got := parseList(ListMessage("Approve", many[1:])); !slices.Equal(got, many[1:]) {
		t.Errorf("a valid list is read as %q", got)
	}
	for name, approvals := range map[string][]TagApproval{
		"too long":     many,
		"repeated":     {entry("shop"), entry("shop")},
		"all":          {entry("shop"), entry("all@prod")},
		"trust":        {entry("shop"), entry(TrustUnit)},
		"reanchor":     {entry("shop"), entry(ReanchorUnit)},
		"not reviewed": {entry("shop"), {Scope: "blog"}},
	} {
		if got := parseList(ListMessage("Approve", approvals)); got != nil {
			t.Errorf("%s: the list is read as %q", name, got)
		}
	}
}

func TestLongestListFitsIntoATag(t *testing.T) {
	const headerAndSignature = 3 << 10
	content := Content{Hash{1}, strings.Repeat("e", maxEnvironmentName)}
	c := Comparison{CompareRequest: CompareRequest{Base: Hash{1}}, From: content, To: content}
	scope := QualifiedName(strings.Repeat("d", 63), content.Environment)
	message := ListMessage(scope, slices.Repeat([]TagApproval{{scope, c.TagTrailers()}}, MaxListed))
	if size := len(message) + headerAndSignature; size > MaxApprovalTag {
		t.Errorf("the tag has %d bytes", size)
	}
}

// FuzzList checks that a list is read the same way after it is written again.
func FuzzList(f *testing.F) {
	f.Add("Approve\n\nScope: shop@prod\nReviewed: a b\n\nScope: blog\nBase: c\nReviewed: none d\n")
	f.Add("\nScope: \nScope: shop\r\nreviewed:")
	f.Fuzz(func(t *testing.T, message string) {
		approvals := parseList(message)
		if again := parseList(ListMessage("Approve", approvals)); !slices.Equal(again, approvals) {
			t.Errorf("%q is read again as %q", approvals, again)
		}
	})
}

func TestApprovalStartsFrom(t *testing.T) {
	old, next := Content{Tree: Hash{1}, Environment: "prod"}, Content{Tree: Hash{2}, Environment: "prod"}
	trailer := fmt.Sprintf("Reviewed: %s %s\n", old, next)
	for name, test := range map[string]struct {
		message string
		want    bool
	}{
		"same start":       {"Approve\n\n" + trailer, true},
		"lower case":       {strings.ToLower(trailer), true},
		"reverse change":   {fmt.Sprintf("Reviewed: %s %s\n", next, old), false},
		"no trailer":       {"Approve\n", false},
		"inside a line":    {"Not " + trailer, false},
		"repeated trailer": {trailer + trailer, false},
	} {
		if got := (TagApproval{Message: test.message}).StartsFrom(old); got != test.want {
			t.Errorf("%s: StartsFrom = %t, want %t", name, got, test.want)
		}
	}
}
