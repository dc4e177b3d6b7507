package restore

import (
	"fmt"
	"io"
	"os"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired"
)

// targetFile is the --target file of "bootstrap restore". See recovery.File for the flow style.
type targetFile struct {
	Path              string      `yaml:"path,omitempty"`
	S3                *s3Fields   `yaml:"s3,omitempty"`
	SFTP              *sftpFields `yaml:"sftp,omitempty"`
	Password          string      `yaml:"password,flow"`
	PreviousPasswords []string    `yaml:"previous_passwords,omitempty,flow"`
}

type s3Fields struct {
	Endpoint  string `yaml:"endpoint"`
	Bucket    string `yaml:"bucket"`
	Prefix    string `yaml:"prefix,omitempty"`
	Region    string `yaml:"region,omitempty"`
	AccessKey string `yaml:"access_key"`
	SecretKey string `yaml:"secret_key"`
	Insecure  bool   `yaml:"insecure,omitempty"`
}

type sftpFields struct {
	Host    string `yaml:"host"`
	Port    int    `yaml:"port"`
	User    string `yaml:"user"`
	Path    string `yaml:"path"`
	Key     string `yaml:"key"`
	HostKey string `yaml:"host_key"`
}

// printTargetFile prints the target file for a target in a cluster.yaml. Only the cluster can decrypt the storage's own
// key. Without a cluster, a note asks the user to fill it in.
func printTargetFile(out, notes io.Writer, clusterFile string, key *rpc.BackupKey) error {
	data, err := os.ReadFile(clusterFile)
	if err != nil {
		return fmt.Errorf("--target-from: %w; run the command in an up-to-date clone", err)
	}
	settings, err := desired.ParseCluster(data)
	if err != nil {
		return err
	}
	t, err := settings.BackupTarget(key.Target)
	if err != nil {
		return fmt.Errorf("%s lacks the backup target %s; run the command in an up-to-date clone", clusterFile, key.Target)
	}
	file := targetFile{Path: t.Path, Password: key.Password, PreviousPasswords: key.Previous}
	if t.S3 != nil {
		file.S3 = new(s3Fields(*t.S3))
		if file.S3.SecretKey = strings.TrimSpace(key.StorageKey); key.StorageKey == "" {
			fmt.Fprintln(notes, "Fill in s3.secret_key, in plaintext. A key that can only read is enough.")
		}
	}
	if t.SFTP != nil {
		file.SFTP = new(sftpFields(*t.SFTP))
		if file.SFTP.Key = key.StorageKey; key.StorageKey == "" {
			fmt.Fprintln(notes, "Fill in sftp.key with the private key, in plaintext.")
		}
	}
	text, err := yaml.Marshal(file)
	if err == nil {
		_, err = out.Write(text)
	}
	return err
}
