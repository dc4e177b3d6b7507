package gitsync

import (
	"context"
	"fmt"
)

// tagProgress is the state of a request tag during one call of Syncer.Run.
type tagProgress struct {
	earlier, ignored bool // see RunTag
	recorded         bool // Log.RequestRun has returned true
}

// requestRuns passes the signed request tags to the log. It skips the tags that the log has recorded
// since Syncer.Run started. The log itself detects tags that it handled before then.
func (s *Syncer) requestRuns(ctx context.Context, state *runState) error {
	before := state.requests
	state.requests = make(map[tagRef]tagProgress, len(before))
	for _, tag := range state.tags {
		if progress := before[tag.tagRef]; tag.isRequest() && tag.problem == "" {
			progress.earlier = progress.earlier || before == nil
			state.requests[tag.tagRef] = progress
		}
	}
	for _, tag := range state.selected.ignored {
		ref := tagRef{name: tag.Name, id: tag.ID}
		if progress, known := state.requests[ref]; known {
			progress.ignored = true
			state.requests[ref] = progress
		}
	}
	defer s.mirror.release()
	for _, tag := range state.selected.requests {
		progress := state.requests[tag.tagRef]
		if progress.recorded {
			continue
		}
		object, err := s.mirror.Object(tag.id)
		if err == nil {
			progress.recorded, err = s.log.RequestRun(ctx, RunTag{
				Name: tag.name, Signer: tag.signer, Content: object.Data, Earlier: progress.earlier, Ignored: progress.ignored,
			})
		}
		if err != nil {
			return fmt.Errorf("tag %s: %w", tag.name, err)
		}
		state.requests[tag.tagRef] = progress
	}
	return nil
}
