package status

// encryptedFileWarnings returns the leader's warnings about a deployment's encrypted files. Only a voter
// can decrypt the files of every deployment.
func encryptedFileWarnings(in Input, deployment string) (warnings []IgnoredField) {
	if leader := in.Soft.FromLeader; leader != nil {
		for _, w := range leader.EncryptedFiles[deployment] {
			warnings = append(warnings, IgnoredField{File: w.File, Field: w.Field, Message: w.Message, Code: CodeRiskyField, Warning: true})
		}
	}
	return warnings
}
