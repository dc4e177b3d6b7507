package cluster

import jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"

// isEmpty reports whether no rotation has ever begun.
func (k *Keyring) isEmpty() bool {
	return len(k.CAs) == 0 && k.NextCA.Generation == 0 && k.Secret.Generation == 0
}

// keyring encodes k. It returns nil for an empty keyring.
func (w *encoder) keyring(k Keyring) *jacov1.Keyring {
	if k.isEmpty() {
		return nil
	}
	return &jacov1.Keyring{
		Cas: each(k.CAs, w.ca), NextCa: w.ca(k.NextCA), SecretGeneration: k.Secret.Generation, SecretIndex: k.Secret.Index,
		OldSecretsValid: k.Secret.OldValid, Stale: w.staleSecrets(k.Secret.Stale), BackupKeyUnread: k.Secret.BackupKeyUnread,
	}
}

func (r *decoder) keyring(m *jacov1.Keyring) Keyring {
	return Keyring{CAs: each(m.GetCas(), r.ca), NextCA: r.ca(m.GetNextCa()), Secret: SecretState{
		Generation: m.GetSecretGeneration(), Index: m.GetSecretIndex(), OldValid: m.GetOldSecretsValid(),
		Stale: r.staleSecrets(m.GetStale()), BackupKeyUnread: m.GetBackupKeyUnread(),
	}}
}

func (w *encoder) ca(c CA) *jacov1.CA {
	return &jacov1.CA{Generation: c.Generation, Certificate: c.Certificate, Endorsement: c.Endorsement, Index: c.Index}
}

func (r *decoder) ca(m *jacov1.CA) CA {
	return CA{Generation: m.GetGeneration(), Certificate: r.bytes(m.GetCertificate()), Endorsement: r.bytes(m.GetEndorsement()), Index: m.GetIndex()}
}

func (w *encoder) staleSecrets(s StaleSecrets) *jacov1.StaleSecrets {
	return &jacov1.StaleSecrets{Count: int64(s.Count), Deployments: s.Deployments, Files: each(s.Files, func(f StaleFile) *jacov1.StaleFile {
		return &jacov1.StaleFile{Path: w.text(f.Path), Field: w.text(f.Field), Recipient: f.Recipient, OldRecipients: f.OldRecipients}
	})}
}

func (r *decoder) staleSecrets(m *jacov1.StaleSecrets) StaleSecrets {
	return StaleSecrets{Count: int(m.GetCount()), Deployments: m.GetDeployments(), Files: each(m.GetFiles(), func(f *jacov1.StaleFile) StaleFile {
		return StaleFile{Path: f.GetPath(), Field: f.GetField(), Recipient: f.GetRecipient(), OldRecipients: f.GetOldRecipients()}
	})}
}

func (c *RotateCA) encode(w *encoder, entry *jacov1.Entry) {
	entry.Command = &jacov1.Entry_RotateCa{RotateCa: &jacov1.RotateCA{Step: string(c.Step), Ca: w.ca(c.CA), Key: w.sealed(c.Key)}}
}

func (c *ReportKeys) encode(w *encoder, entry *jacov1.Entry) {
	entry.Command = &jacov1.Entry_ReportKeys{ReportKeys: &jacov1.ReportKeys{
		Node: c.Node, Generation: c.Generation, Stage: string(c.Stage), CertificateKey: w.digest(c.CertificateKey), SealKey: c.SealKey,
	}}
}

func (c *RotateSecret) encode(w *encoder, entry *jacov1.Entry) {
	entry.Command = &jacov1.Entry_RotateSecret{RotateSecret: &jacov1.RotateSecret{
		Step: string(c.Step), Generation: c.Generation, Stale: w.staleSecrets(c.Stale), Items: each(c.Items, w.sealed),
	}}
}

func (c *ReportBackupKeyRead) encode(_ *encoder, entry *jacov1.Entry) {
	entry.Command = &jacov1.Entry_ReportBackupKeyRead{ReportBackupKeyRead: &jacov1.ReportBackupKeyRead{Generation: c.Generation}}
}
