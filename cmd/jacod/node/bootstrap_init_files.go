package node

import (
	"errors"
	"fmt"
	"sort"
	"strings"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/signing"
)

// forgeSigner is the signer name of the forge's merge key in the initial trust.yaml.
const forgeSigner = "forge"

// firstFiles returns the files of an embedded repository's first commit: the keys, and a trust
// policy for the requested merge workflow.
func firstFiles(request *rpc.InitRequest) (map[string][]byte, error) {
	if err := checkMerges(request); err != nil {
		return nil, err
	}
	files, keys, err := keyFiles(request.Signers)
	if err != nil {
		return nil, err
	}
	names := make([]string, 0, len(keys))
	for name := range keys {
		names = append(names, name)
	}
	sort.Strings(names)
	var b strings.Builder
	fmt.Fprintf(&b, "# Who may sign what: docs/fleet.md. This file was made by jaco bootstrap init.\nversion: 1\n")
	fmt.Fprintf(&b, "root: {threshold: 1, signers: [%s]}\nsigners:\n", strings.Join(names, ", "))
	for _, name := range names {
		fmt.Fprintf(&b, "  %s: {keys: [%s]}\n", name, strings.Join(keys[name], ", "))
	}
	if request.Merges == rpc.MergeButton {
		key, err := signing.StrongKeys(request.ForgeKey)
		if err != nil {
			return nil, fmt.Errorf("forge key: %w; give the public key with which the forge signs merges (docs/forges.md)", err)
		}
		path := "keys/" + forgeSigner + keySuffix(key)
		files[path] = key
		fmt.Fprintf(&b, "  # It signs the merges of the forge's button, and approves nothing.\n  %s: {class: forge, keys: [%s]}\n", forgeSigner, path)
	}
	fmt.Fprintf(&b, "rules:\n  - {paths: [\"deployments/**\"], approvals: 1}\n")
	if request.Merges == rpc.SignedMerges {
		fmt.Fprintf(&b, "# Whoever signs a merge on the branch vouches for all that it brings in.\nhistory: first-parent\n")
	}
	files["trust.yaml"] = []byte(b.String())
	return files, nil
}

// checkMerges returns an error if no trust policy can be generated for the requested merge
// workflow.
func checkMerges(request *rpc.InitRequest) error {
	if !request.Merges.Known() {
		return fmt.Errorf("merges %q: this jacod knows %s, %s and %s", request.Merges, rpc.SignedCommits, rpc.SignedMerges, rpc.MergeButton)
	}
	if request.Merges != rpc.MergeButton {
		return nil
	}
	for _, s := range request.Signers {
		if s.Name == forgeSigner {
			return fmt.Errorf("signer %s: the merge button's key has this name; give the person another", s.Name)
		}
	}
	return nil
}

// keyFiles returns the signers' key files by path, and their paths by signer name.
func keyFiles(signers []rpc.Signer) (files map[string][]byte, keys map[string][]string, err error) {
	if len(signers) == 0 {
		return nil, nil, errors.New("name who may sign: --signer NAME=KEYFILE")
	}
	files, keys = map[string][]byte{}, map[string][]string{}
	for i, s := range signers {
		if strings.Contains(string(s.Key), "PRIVATE KEY") {
			return nil, nil, fmt.Errorf("signer %s: this is a private key; give the public one", s.Name)
		}
		path := "keys/" + s.Name + keySuffix(s.Key)
		if _, taken := files[path]; taken {
			path = fmt.Sprintf("keys/%s-%d%s", s.Name, i, keySuffix(s.Key))
		}
		files[path] = s.Key
		keys[s.Name] = append(keys[s.Name], path)
	}
	return files, keys, nil
}

// keySuffix returns the file extension for a public key. The extension determines the key's format.
func keySuffix(key []byte) string {
	if strings.Contains(string(key), "-----BEGIN PGP") {
		return ".asc"
	}
	return ".pub"
}

// mergeSteps returns instructions for merge workflows that differ from git's default.
func mergeSteps(merges rpc.Merges) []string {
	switch merges {
	case rpc.SignedMerges:
		return []string{"Merge what others did by a merge commit that you sign: git merge -S --no-ff BRANCH"}
	case rpc.MergeButton:
		return []string{
			"Push the repository to the forge, and have the cluster fetch it there: jaco bootstrap repo --url URL --token-file FILE",
			"Let the button make merge commits only: squash and rebase make commits that no person signed, and are refused.",
		}
	case rpc.SignedCommits:
	}
	return nil
}
