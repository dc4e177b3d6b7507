package gitsync

import (
	"context"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// requestRuns passes the request tags to the log. It skips the tags that the log has
// recorded since Syncer.Run started. The log itself detects tags that it handled before then.
func (s *Syncer) requestRuns(ctx context.Context, state *runState) error {
	tags := s.mirror.runTags()
	if slices.Equal(tags, state.runs) {
		state.tagsOffered = true
		return nil
	}
	recorded := make(map[tagRef]bool, len(state.runs))
	for _, tag := range state.runs {
		recorded[tag] = true
	}
	defer s.mirror.release()
	defer func() {
		state.runs = slices.DeleteFunc(slices.Clone(tags), func(tag tagRef) bool { return !recorded[tag] })
	}()
	for _, tag := range tags {
		if recorded[tag] {
			continue
		}
		request, err := s.runTag(tag)
		if err != nil {
			return err
		}
		request.Earlier = !state.tagsOffered
		taken, err := s.log.RequestRun(ctx, request)
		if err != nil {
			return fmt.Errorf("tag %s: %w", tag.name, err)
		}
		recorded[tag] = taken && !tag.id.IsZero() // the placeholder for too many tags is reported in every round
	}
	state.tagsOffered = true
	return nil
}

// runTag reads the object of a request tag.
func (s *Syncer) runTag(tag tagRef) (RunTag, error) {
	request := RunTag{Name: tag.name, ID: tag.id}
	switch {
	case tag.id.IsZero():
		action := "runs"
		if tag.name == signing.BackupPrefix {
			action = "backups"
		} else if a := signing.ActionOf(tag.name); a != "" {
			action = "the action " + string(a)
		}
		request.Problem = fmt.Sprintf("the repository has more than %d tags that request %s, so all of them are ignored: delete old tags (git push --delete origin TAG)", s.config.Limits.Tags, action)
	case tag.light:
		request.Problem = "a lightweight tag has no signature: delete the tag and create it with git tag -s"
	default:
		object, err := s.mirror.Object(tag.id)
		if err != nil {
			return request, fmt.Errorf("tag %s: %w", tag.name, err)
		}
		request.Content = object.Data
	}
	return request, nil
}
