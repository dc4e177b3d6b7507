// Package trustfile provides the trust policies that tests start from. In each policy, alice is the only
// signer, with the key file keys/alice.pub. Each text ends with its signers and then its rules.
package trustfile

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/scaffold"
	"github.com/jaco-sh/jaco/signing"
)

// Legacy has no optional setting. Every release can parse it, and it refuses unsigned commits.
// Use it only for a test that depends on that.
const Legacy = `version: 1
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
`

var throughRules = regexp.MustCompile(`(?s)^.*\nrules:\n(  [^\n]*\n)+`)

// Default returns the policy that "jaco bootstrap init" writes, plus the approval settings for two people. It moves the
// settings after the rules to the top, so that a test can append rules.
func Default() string {
	files, err := scaffold.TrustFiles(&rpc.InitRequest{Signers: []rpc.Signer{{Name: "alice"}}})
	if err != nil {
		panic(err) //nolint:forbidigo // the request is constant
	}
	text := string(files["trust.yaml"])
	for _, setting := range scaffold.ApprovalSettings([]signing.Class{signing.Person, signing.Person}) {
		text += setting.Name + ": " + setting.Value + "\n"
	}
	head := throughRules.FindString(text)
	return text[len(head):] + head
}

// Extend returns a policy of this package with another version, further lines of signers, and an appended
// text. That text may have further rules, and then further fields.
func Extend(policy string, version int, signers, appended string) string {
	edits := strings.NewReplacer("version: 1\n", fmt.Sprintf("version: %d\n", version), "\nrules:\n", "\n"+signers+"rules:\n")
	return edits.Replace(policy) + appended
}
