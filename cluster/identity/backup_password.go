package identity

// BackupPassword returns the default password of backup targets that follows from the identity of
// cluster.yaml.
func (k *UnitKey) BackupPassword() string { return k.Derive(backupPasswordPurpose) }
