package verifier

import "github.com/jaco-sh/jaco/signing"

// IgnoredTags is signing.IgnoredTags with the options of the evaluation.
func (e *Evaluation) IgnoredTags(src signing.Source, at signing.Position, tags []signing.Hash) ([]signing.IgnoredTag, error) {
	options := e.options
	options.Tags, options.SkipUnreadableTags, options.TagCache = tags, true, e.tags
	return signing.IgnoredTags(e.Verdict.Computed.Over(src), at, options)
}
