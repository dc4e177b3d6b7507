package archive

import (
	"errors"
	"testing"

	"github.com/kopia/kopia/snapshot/policy"
)

// TestLateCheckpointLeavesTheRepositoryAlone takes the last steps of a checkpoint after the save has ended. Any use of
// the missing repository would panic.
func TestLateCheckpointLeavesTheRepositoryAlone(t *testing.T) {
	var writer checkpointWriter
	writer.finish()
	_, err := policy.ApplyRetentionPolicy(t.Context(), &writer, sourceInfo(volume), true)
	must(t, err)
	if err := writer.Flush(t.Context()); !errors.Is(err, errSaveEnded) {
		t.Errorf("Flush returned %v", err)
	}
}
