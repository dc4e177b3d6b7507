package cluster

import (
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// CommitText is the text of a commit, for display. The author's name is not verified.
type CommitText struct {
	Subject string // the first line of the message, truncated to maxSubject
	Body    string // the rest of the message, truncated to maxBody
	Author  string
}

// The numbers of characters after which a commit's subject and body are truncated.
const maxSubject, maxBody = 120, 4000

// CommitText returns the text of a commit. The result is zero if the commit cannot be read.
func (e *Evidence) CommitText(id signing.Hash) CommitText {
	c, err := signing.ReadCommit(e, id)
	if err != nil {
		return CommitText{}
	}
	return TextOf(c)
}

// TextOf returns the text of a commit.
func TextOf(c *signing.Commit) CommitText {
	line, rest, _ := strings.Cut(strings.TrimSpace(strings.ReplaceAll(c.Message, "\r\n", "\n")), "\n")
	return CommitText{
		Subject: firstCharacters(line, maxSubject), Body: firstCharacters(strings.TrimLeft(rest, "\n"), maxBody), Author: firstCharacters(c.Author.Name, maxSubject),
	}
}

// firstCharacters returns at most n characters of a text as valid UTF-8. An ellipsis marks a cut.
func firstCharacters(text string, n int) string {
	for i := range text {
		if n--; n < 0 {
			text = text[:i] + "…"
			break
		}
	}
	return strings.ToValidUTF8(text, "�")
}
