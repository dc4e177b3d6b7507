package scaffold

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestFirstFilesRefuse(t *testing.T) {
	git := rig.StartGit(t)
	key := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	private, err := os.ReadFile(key.Private)
	check(t, err)
	if _, err := TrustFiles(&rpc.InitRequest{}); err == nil || !strings.Contains(err.Error(), "--signer NAME=KEYFILE") {
		t.Errorf("nobody: %v", err)
	}
	for _, data := range [][]byte{
		private, []byte("-----BEGIN PGP PRIVATE KEY BLOCK-----\n"), []byte("-----BEGIN RSA PRIVATE KEY-----\n"),
		[]byte("-----BEGIN ENCRYPTED PRIVATE KEY-----\n"), append([]byte(key.Public), private...),
	} {
		_, err := TrustFiles(&rpc.InitRequest{Signers: []rpc.Signer{{Name: "alice", Key: data}}})
		if err == nil || !strings.Contains(err.Error(), "signer alice: the file contains a private key") {
			t.Errorf("a private key: %v", err)
		} else if strings.Contains(err.Error(), "BEGIN") {
			t.Errorf("the refusal shows the key: %v", err)
		}
	}
}

// TestFirstPolicies checks that the policy for each merge workflow equals the one that package
// signing tests with real histories, and that the default is signed commits.
func TestFirstPolicies(t *testing.T) {
	git := rig.StartGit(t)
	key := func(name string) []byte {
		return []byte(rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), name, "ed25519")).Public)
	}
	signers := []rpc.Signer{{Name: "alice", Key: key("alice")}, {Name: "bob", Key: key("bob")}}
	hub := []byte(rig.Must[*rig.Key](t)(git.NewOpenPGPKey(t.Context(), "hub", "ed25519", time.Time{})).Public)
	for merges, golden := range map[rpc.Merges]string{
		"": "signed-commits", rpc.SignedCommits: "signed-commits", rpc.SignedMerges: "signed-merges", rpc.MergeButton: "merge-button",
	} {
		request := &rpc.InitRequest{Signers: signers, Merges: merges}
		if merges == rpc.MergeButton {
			request.ForgeKey = hub
		}
		files, err := TrustFiles(request)
		check(t, err)
		want, err := os.ReadFile(filepath.Join("../../signing/testdata/first", golden+".yaml"))
		check(t, err)
		if diff := cmp.Diff(string(want), string(files["trust.yaml"])); diff != "" {
			t.Errorf("%q (-want +got):\n%s", merges, diff)
		}
		if got := files["keys/forge.asc"]; !bytes.Equal(got, request.ForgeKey) {
			t.Errorf("%q: the forge's key is %q", merges, got)
		}
	}
	for name, test := range map[string]struct {
		request rpc.InitRequest
		want    string
	}{
		"a way that is not known": {rpc.InitRequest{Signers: signers, Merges: "squash"}, `--merges value "squash": this version of jacod supports signed-commits`},
		"no key":                  {rpc.InitRequest{Signers: signers, Merges: rpc.MergeButton}, "docs/approve/git-hosts.md"},
		"the name is taken": {rpc.InitRequest{Signers: []rpc.Signer{{Name: "forge", Key: signers[0].Key}}, Merges: rpc.MergeButton, ForgeKey: hub},
			"signer name forge is reserved for the key of the merge button"},
		"a weak key": {rpc.InitRequest{Signers: signers, Merges: rpc.MergeButton,
			ForgeKey: []byte(rig.Must[*rig.Key](t)(git.NewOpenPGPKey(t.Context(), "old", "rsa2048", time.Time{})).Public)}, "weak or unsupported key"},
	} {
		if _, err := TrustFiles(&test.request); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
}

func TestGitignoreKeepsFleetFiles(t *testing.T) {
	git := rig.StartGit(t)
	dir := t.TempDir()
	files := rig.Must[map[string][]byte](t)(TrustFiles(&rpc.InitRequest{Signers: []rpc.Signer{{Name: "alice"}}}))
	check(t, os.WriteFile(filepath.Join(dir, ".gitignore"), files[".gitignore"], 0o600))
	command := exec.CommandContext(t.Context(), "sh", "-c", "git init -q && git check-ignore keys/.DS_Store keys/alice.pub "+
		"deployments/shop/.env deployments/shop/images.env deployments/shop/env/prod/.env")
	command.Dir = dir
	command.Env = git.Env()
	if ignored := string(rig.Must[[]byte](t)(command.Output())); ignored != "keys/.DS_Store\n" {
		t.Errorf("git ignores %q", ignored)
	}
}
