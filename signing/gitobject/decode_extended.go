package gitobject

import (
	"regexp"
	"slices"
	"strings"
)

// knownHeaders are the headers of a commit whose place and number the decoder checks.
var knownHeaders = []string{"tree", "parent", "author", "committer", "encoding", "mergetag", "change-id", "gpgsig"}

// headerStart matches a header's name and the space after it.
var headerStart = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9:._-]{0,63} `)

// DecodeExtendedCommit is like DecodeCommit, but also accepts unknown headers after the committer and the encoding.
// GitButler writes such headers. The commit is then decoded as unsigned and without merge tags, because another
// program may give those headers a meaning. A known header that is repeated or out of place is still malformed.
func DecodeExtendedCommit(data []byte) (*Commit, error) {
	return decodeCommit(headerReader{data: data, skipsUnknown: true})
}

// skipUnknown skips unknown headers and their continuation lines, if the reader accepts them.
func (r *headerReader) skipUnknown(c *Commit) error {
	for r.skipsUnknown {
		name := strings.TrimSuffix(string(headerStart.Find(r.rest())), " ")
		if name == "" || slices.Contains(knownHeaders, strings.ToLower(name)) {
			break
		}
		if _, err := r.folded(name); err != nil {
			return err
		}
		if c.UnknownHeader == "" {
			c.UnknownHeader = name
		}
	}
	return nil
}
