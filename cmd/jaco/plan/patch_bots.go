package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/policyedit"
	"github.com/jaco-sh/jaco/signing"
)

// patchBotRules replaces the outdated bot rules of the clone's trust.yaml with grants, and returns a description of each edit.
// The parameter rules is the version of the cluster's approval rules.
func patchBotRules(tree *patchTree, rules signing.Rules) (steps []string, err error) {
	files, err := tree.open()
	if err != nil {
		return nil, err
	}
	stale := slices.DeleteFunc(signing.StaleBotRules(files.Written, time.Now()), func(r signing.StaleBotRule) bool { return !r.Replaceable })
	if len(stale) == 0 {
		return nil, nil
	}
	if err := policyedit.CheckImageGrants(rules); err != nil {
		return nil, err
	}
	text, err := composeedit.ReplaceBotRules(tree.files[trustFile].Data, stale)
	if err != nil {
		return nil, fmt.Errorf("edit %s: %w", trustFile, err)
	}
	tree.write(trustFile, text)
	for _, r := range stale {
		steps = append(steps, fmt.Sprintf("Replaces the rule for %s with a grant to %s. People then approve that file under the deployment's own rule.",
			signing.ImagesPath(r.Deployment), strings.Join(r.Bots, ", ")))
	}
	return steps, nil
}
