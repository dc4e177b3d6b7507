package cluster

import (
	"errors"
	"fmt"
	"slices"
)

// The command kinds of a rotation of the cluster secret.
const (
	KindRotateSecret        CommandKind = "secret-rotation"
	KindReportBackupKeyRead CommandKind = "backup-key-read"
)

// MaxStaleFiles is the maximum number of files that StaleSecrets lists. Further files are only
// counted.
const MaxStaleFiles = 100

// SecretState describes the cluster secret, from which the encryption keys of each deployment and
// of cluster.yaml are derived.
type SecretState struct {
	Generation uint32 // 0 before the first rotation
	Index      uint64 // the raft index at which the secret was created; 0 for the first one
	// OldValid is set while earlier secrets can still be used for decryption.
	OldValid bool
	Stale    StaleSecrets
	// BackupKeyUnread is set from a rotation until an operator has read the new backup passwords.
	BackupKeyUnread bool
}

// CurrentGeneration returns the generation of the cluster secret, which is 1 before any rotation.
func (s *SecretState) CurrentGeneration() uint32 { return max(s.Generation, 1) }

// StaleSecrets lists the files and deployments that still depend on an earlier cluster secret.
type StaleSecrets struct {
	Files []StaleFile // at most MaxStaleFiles
	Count int         // total number of stale files
	// Deployments lists the deployments whose files were re-encrypted, but which still need an
	// earlier secret: they run an older revision, or may roll back to it. The list holds at most
	// MaxStaleFiles names.
	Deployments []string
}

// Empty reports whether nothing depends on an earlier secret.
func (s *StaleSecrets) Empty() bool { return s.Count == 0 && len(s.Deployments) == 0 }

// StaleFile is a file, or a value in cluster.yaml, that an earlier cluster secret decrypts.
type StaleFile struct {
	Path          string
	Field         string // set only for cluster.yaml
	Recipient     string // the new recipient to encrypt it to
	OldRecipients []string
}

// RotateSecret takes one step of a rotation of the cluster secret. Only the leader proposes it.
//
// RotationBegin stores a new secret alongside the earlier secrets. RotationProgress updates the
// list of stale files. RotationFinish discards the earlier secrets.
//
// Apply returns ErrConflict if the step is out of order. It returns ErrInvalid for an unknown step,
// too many files, or the wrong sealed items for the step.
type RotateSecret struct {
	Step       RotationStep
	Generation uint32
	Stale      StaleSecrets
	// Items holds the encrypted secrets to store. RotationBegin needs SealedUnitSecret.
	// RotationFinish needs SealedUnitSecret and SealedBackupPasswords.
	Items []SealedItem
}

// Kind implements Command.
func (*RotateSecret) Kind() CommandKind { return KindRotateSecret }

// ReportBackupKeyRead records that an operator has read the backup passwords of a generation of
// the cluster secret. A report for another generation changes nothing.
type ReportBackupKeyRead struct {
	Generation uint32
}

// Kind implements Command.
func (*ReportBackupKeyRead) Kind() CommandKind { return KindReportBackupKeyRead }

func (c *RotateSecret) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	keys := metas().get(t.tables, single).Keys
	secret := &keys.Secret
	inOrder := secret.OldValid && c.Generation == secret.Generation
	var items []string
	switch c.Step {
	case RotationBegin:
		inOrder, items = c.Generation == secret.CurrentGeneration()+1, []string{SealedUnitSecret}
		*secret = SecretState{Generation: c.Generation, Index: t.index, OldValid: true, Stale: c.Stale, BackupKeyUnread: true}
	case RotationProgress:
		secret.Stale = c.Stale
	case RotationFinish:
		items = []string{SealedUnitSecret, SealedBackupPasswords}
		secret.OldValid, secret.Stale = false, StaleSecrets{}
	default:
		return fmt.Errorf("%w: rotation step %q", ErrInvalid, c.Step)
	}
	switch {
	case !inOrder:
		return fmt.Errorf("%w: step %s of secret generation %d is out of order", ErrConflict, c.Step, c.Generation)
	case len(c.Stale.Files) > MaxStaleFiles || len(c.Stale.Deployments) > MaxStaleFiles:
		return fmt.Errorf("%w: more than %d stale files or deployments", ErrInvalid, MaxStaleFiles)
	case !slices.Equal(each(c.Items, func(item SealedItem) string { return item.Name }), items):
		return fmt.Errorf("%w: step %s needs the sealed items %v", ErrInvalid, c.Step, items)
	case len(items) == 0:
		return t.putKeyring(keys)
	}
	return errors.Join((&PutSealed{Items: c.Items}).apply(t), t.putKeyring(keys))
}

func (c *ReportBackupKeyRead) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	keys := metas().get(t.tables, single).Keys
	if !keys.Secret.BackupKeyUnread || c.Generation != keys.Secret.Generation {
		return nil
	}
	keys.Secret.BackupKeyUnread = false
	return t.putKeyring(keys)
}

func (c *RotateSecret) describe(*AuditRecord) string {
	switch c.Step {
	case RotationBegin:
		return fmt.Sprintf("secret generation %d created; files to re-encrypt: %d", c.Generation, c.Stale.Count)
	case RotationProgress:
		return fmt.Sprintf("files to re-encrypt for secret generation %d: %d", c.Generation, c.Stale.Count)
	default:
		return fmt.Sprintf("rotation to secret generation %d finished; earlier secrets are discarded", c.Generation)
	}
}

func (c *ReportBackupKeyRead) describe(*AuditRecord) string {
	return fmt.Sprintf("an operator read the backup passwords of secret generation %d", c.Generation)
}

// Secret returns the state of the cluster secret's rotation, which is zero before the cluster is initialized.
func (s *Snapshot) Secret() SecretState {
	if meta := s.Meta(); meta != nil {
		return meta.Keys.Secret
	}
	return SecretState{}
}
