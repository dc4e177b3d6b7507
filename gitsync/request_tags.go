package gitsync

import (
	"context"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// requestRuns offers the log each run and backup tag that it has not taken since this Run began.
// The log itself recognises tags that it handled before that.
func (s *Syncer) requestRuns(ctx context.Context, m *memory) error {
	tags := s.mirror.runTags()
	if slices.Equal(tags, m.runs) {
		m.began = true
		return nil
	}
	told := make(map[tagRef]bool, len(m.runs))
	for _, tag := range m.runs {
		told[tag] = true
	}
	defer s.mirror.release()
	defer func() {
		m.runs = slices.DeleteFunc(slices.Clone(tags), func(tag tagRef) bool { return !told[tag] })
	}()
	for _, tag := range tags {
		if told[tag] {
			continue
		}
		request, err := s.runTag(tag)
		if err != nil {
			return err
		}
		request.Earlier = !m.began
		taken, err := s.log.RequestRun(ctx, request)
		if err != nil {
			return fmt.Errorf("tag %s: %w", tag.name, err)
		}
		told[tag] = taken && !tag.id.IsZero() // too many are told of as long as they are there
	}
	m.began = true
	return nil
}

// runTag reads the object of a run or backup tag.
func (s *Syncer) runTag(tag tagRef) (RunTag, error) {
	request := RunTag{Name: tag.name, ID: tag.id}
	switch {
	case tag.id.IsZero():
		action := "runs"
		if tag.name == signing.BackupPrefix {
			action = "backups"
		}
		request.Problem = fmt.Sprintf("the repository has more than %d tags that ask for %s, so all of them are ignored: delete old tags (git push --delete origin TAG)", s.config.Limits.Tags, action)
	case tag.light:
		request.Problem = "it is a lightweight tag, which carries no signature: delete it, and make it with git tag -s"
	default:
		object, err := s.mirror.Object(tag.id)
		if err != nil {
			return request, fmt.Errorf("tag %s: %w", tag.name, err)
		}
		request.Content = object.Data
	}
	return request, nil
}
