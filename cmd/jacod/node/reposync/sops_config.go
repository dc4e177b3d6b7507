package reposync

import (
	"context"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

// HeadWarnings implements gitsync.Judge. It checks the keys in the configuration of sops.
func (j Evaluator) HeadWarnings(ctx context.Context, src signing.Source, e *gitsync.Evaluation, head signing.Hash) []string {
	evaluation, ok := e.Token.(*verifier.Evaluation)
	if !ok || j.recipients == nil {
		return nil
	}
	at, src := evaluation.Verdict.Position, evaluation.Verdict.Computed.Over(j.Verifier.WithComputedTrees(src))
	trust, err := at.Trust(src)
	if err != nil {
		return nil // the evaluation has reported it
	}
	recipient := func(unit string) (string, error) {
		r, err := j.recipients.Recipient(ctx, rpc.RecipientQuery{Unit: unit})
		return r.Key, err
	}
	check := readers.ConfigCheck{Source: src, Position: at, Trust: trust, Recipient: recipient}
	return check.Warnings(head)
}

// SOPSWarnings returns the warnings about the configuration of sops. The result is empty unless this node polls the repository.
func (s *Service) SOPSWarnings() []string {
	if syncer := s.Syncer(); syncer != nil {
		return syncer.Status().HeadWarnings
	}
	return nil
}
