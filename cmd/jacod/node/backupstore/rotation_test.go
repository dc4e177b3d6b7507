//go:build !race

package backupstore

import (
	"context"
	"errors"
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

// rotatedSecrets can decrypt only the value "new".
type rotatedSecrets struct{ fixtureSecrets }

func (rotatedSecrets) Decrypt(_ context.Context, encrypted string) ([]byte, error) {
	if encrypted != "new" {
		return nil, errors.New("not encrypted to this recipient")
	}
	return []byte("the key"), nil
}

// TestArchiveOutlastsKeyRotation opens a target with the settings from before a rotation, as a running backup does.
func TestArchiveOutlastsKeyRotation(t *testing.T) {
	target := func(bucket, key string) *desired.BackupTarget {
		return &desired.BackupTarget{Name: "main", S3: &desired.S3Target{Bucket: bucket, SecretKey: key}}
	}
	for bucket, opens := range map[string]bool{"same": true, "other": false} {
		f := newArchiveFixture(t)
		f.Secrets = rotatedSecrets{fixtureSecrets{f: f}}
		f.settings.Targets = []desired.BackupTarget{*target(bucket, "new")}
		if r, err := f.locate(t.Context(), target("same", "old"), archivedVolume, false); (err == nil) != opens || opens && r.Top.S3.SecretKey != "the key" {
			t.Errorf("with the %s bucket in the current settings, the error is %v", bucket, err)
		}
	}
}
