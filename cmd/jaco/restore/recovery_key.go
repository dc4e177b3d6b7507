package restore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/recovery"
)

const recoveryKeyUsage = "get the passwords from the target with the private SSH or age key in this `file`"

// forgeryNotice precedes the confirmation of a restore with a recovery key.
const forgeryNotice = "Anyone who can write to the target can forge a backup for a recovery key. Continue only if `git log` in your " +
	"clone lists both the anchor and the accepted commit. After an intrusion, use a copy of the target from before it."

// recoverPasswords adds the passwords from a recovery file to a target file. It also returns the ID of the cluster that the
// passwords belong to. The parameter wanted is the value of --cluster.
func recoverPasswords(cmd *cobra.Command, target []byte, keyFile, wanted string) (completed []byte, clusterID string, err error) {
	location, err := desired.ParseBackupLocation(target)
	if err != nil {
		return nil, "", err
	}
	keys, err := secretfile.ReadIdentities(keyFile)
	if err != nil {
		return nil, "", fmt.Errorf("--recovery-key: %w", err)
	}
	var output bytes.Buffer
	if err := cli.RunJacodTo(cmd, &output, bytes.NewReader(target), []string{"recovery-files"}); err != nil {
		return nil, "", err
	}
	var files map[string][]byte
	if err := json.Unmarshal(output.Bytes(), &files); err != nil {
		return nil, "", fmt.Errorf("decode the recovery files that jacod has read: %w", err)
	}
	opened, err := openRecoveryFile(files, keys, wanted)
	if err != nil {
		return nil, "", err
	}
	completed, err = yaml.Marshal(targetFile{
		Path:              location.Path,
		S3:                (*s3Fields)(location.S3),
		SFTP:              (*sftpFields)(location.SFTP),
		Password:          opened.Password,
		PreviousPasswords: opened.PreviousPasswords,
	})
	return completed, opened.Cluster, err
}

// openRecoveryFile decrypts the file of the wanted cluster or, if that is "", the only file that the keys open.
func openRecoveryFile(files map[string][]byte, keys secretfile.Identities, wanted string) (*recovery.File, error) {
	var opened *recovery.File
	var clusters, problems []string
	for _, name := range slices.Sorted(maps.Keys(files)) {
		file, err := recovery.Decrypt(name, files[name], keys)
		if err != nil {
			problems = append(problems, terminal.Sanitize(name+": "+err.Error()))
			continue
		}
		if file.Cluster == wanted {
			return file, nil
		}
		opened = file
		clusters = append(clusters, terminal.Sanitize(file.Cluster))
	}
	switch {
	case len(files) == 0:
		return nil, cli.WithHint(errors.New("the target has no recovery file"),
			"Use the target that backup.cluster names. If the cluster had no backup.recovery_keys, add the stored\n"+
				"password to the target file, and omit --recovery-key.")
	case opened == nil:
		return nil, cli.WithHint(fmt.Errorf("the key opens no recovery file in the target (%s)", strings.Join(problems, "; ")),
			"Use the private key of an entry of backup.recovery_keys in cluster.yaml.")
	case wanted != "":
		return nil, fmt.Errorf("the key opens no recovery file of cluster %s, only of %s: check --cluster, or use another key",
			wanted, strings.Join(clusters, ", "))
	case len(clusters) > 1:
		return nil, fmt.Errorf("the key opens the recovery files of several clusters: choose one with --cluster %s",
			strings.Join(clusters, " or "))
	}
	return opened, nil
}
