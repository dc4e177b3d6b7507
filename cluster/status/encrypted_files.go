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

// sopsWarnings returns the warnings about .sops.yaml, from the node that polls the repository.
func sopsWarnings(in Input) []string {
	leader, meta := in.Soft.FromLeader, in.Snapshot.Meta()
	switch {
	case leader == nil || meta == nil || !in.Soft.Head.IsZero():
		return in.Soft.SOPSWarnings
	case meta.Repo.Owner == "" || meta.Repo.Owner == leader.Leader:
		return leader.SOPSWarnings
	}
	return leader.Nodes[meta.Repo.Owner].SOPSWarnings
}
