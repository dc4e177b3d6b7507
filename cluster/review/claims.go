package review

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// Claim holds the commits and tags of one claim in the audit log.
type Claim struct {
	From, Commit signing.Hash
	Tags         []signing.Hash
	Time         time.Time
}

// maxDescribedTags limits the signatures that are verified for one claim.
const maxDescribedTags = 4

// Describe returns what people did, such as `bob approved "shop 1.5.0" for shop`, or "" if an object is missing.
// Names come from verified signatures, and subjects are quoted. The parameter current is the policy in force.
func (c Claim) Describe(src signing.Source, current *signing.Trust) string {
	var parts []string
	if c.From != c.Commit {
		commit, err := signing.ReadCommit(src, c.Commit)
		if err != nil {
			return ""
		}
		text := "commit " + quoteSubject(commit) + " has no known signer"
		if name := c.signerName(src, current, func(t *signing.Trust) (string, error) {
			who, err := t.SignerOf(commit, c.Time)
			return who.Signer, err
		}); name != "" {
			text = name + " signed " + quoteSubject(commit)
		}
		if !slices.Contains(commit.Parents, c.From) {
			text += ", the last of several commits"
		}
		parts = append(parts, text)
	}
	for i, id := range c.Tags {
		if i == maxDescribedTags {
			parts = append(parts, fmt.Sprintf("and %d more", len(c.Tags)-i))
			break
		}
		text, err := c.describeTag(src, current, id)
		if err != nil {
			return ""
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, "; ")
}

func (c Claim) describeTag(src signing.Source, current *signing.Trust, id signing.Hash) (string, error) {
	data, err := signing.ReadObject(src, id, signing.TagObject)
	if err != nil {
		return "", err
	}
	tag, err := signing.DecodeTag(data)
	if err != nil {
		return "", err
	}
	name := c.signerName(src, current, func(t *signing.Trust) (string, error) { return t.TagSigner(tag, c.Time) })
	if name == "" {
		name = "tag " + id.Short()
	}
	subject := "commit " + tag.Object.Short()
	if commit, err := signing.ReadCommit(src, tag.Object); err == nil {
		subject = quoteSubject(commit)
	}
	if signing.WithdrawnTag(tag) != "" {
		return fmt.Sprintf("%s withdrew the approval of %s", name, subject), nil
	}
	var scopes []string
	for _, a := range signing.ApprovalsOf(tag) {
		scopes = append(scopes, a.Scope)
	}
	return fmt.Sprintf("%s approved %s for %s", name, subject, Printable(strings.Join(scopes, ", "))), nil
}

// signerName returns the signer that verify finds, or "". The trust.yaml before the claim may never have been approved,
// so a name from that file is marked.
func (c Claim) signerName(src signing.Source, current *signing.Trust, verify func(*signing.Trust) (string, error)) string {
	if name, err := verify(current); err == nil {
		return name
	}
	if earlier, err := signing.LoadTrust(src, c.From); err == nil {
		if name, err := verify(earlier); err == nil {
			return name + " (key not trusted now)"
		}
	}
	return ""
}

// quoteSubject returns the start of a commit's subject as a quoted string without control characters.
func quoteSubject(c *signing.Commit) string {
	const maxRunes = 60
	subject := []rune(c.Subject())
	if len(subject) > maxRunes {
		subject = append(subject[:maxRunes], '…')
	}
	return Printable(fmt.Sprintf("%q", string(subject)))
}
