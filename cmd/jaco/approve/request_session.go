package approve

import (
	"context"
	"fmt"
	"io"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// reviewRequest shows a request to the selected deployment and, with --sign, signs it and follows its result.
// If the same command already waits for another signer, it approves that command instead of requesting a second run.
func (s *reviewSession) reviewRequest(ctx context.Context, client *rpc.Client, r *clusterReviewer, q *request) error {
	d, err := cli.SelectTarget(r.status, cli.Target{Deployment: r.unit, Service: q.service})
	if err != nil {
		return err
	}
	p, err := q.prepare(r.status, d)
	if err != nil {
		return err
	}
	if waiting := findWaitingCommand(r.status, r.unit, q); waiting != nil {
		p = waiting.approval
	}
	if q.action == signing.ActionRetry && d.AwaitsPerson { // the signer has not seen this revision yet
		c, change, err := r.compare(ctx, r.unit, d.Revision, d.Environment, d.Target)
		if err != nil {
			return err
		}
		s.show(reviewGroup{sections: []reviewSection{{Review: change, kind: "Change of", commits: commitRange(c)}}}, "")
	}
	pushed, err := s.presentRequest(ctx, client, &p)
	if err == nil && s.sign && !pushed {
		return errNotSigned
	}
	return err
}

// presentRequest prints a request. With --sign, it asks for confirmation, pushes the tag and follows the result.
func (s *reviewSession) presentRequest(ctx context.Context, client *rpc.Client, p *preparedRequest) (pushed bool, err error) {
	renderRequest(s.out, p)
	if !s.sign {
		_, err = fmt.Fprint(s.out, "\nTo sign it, add --sign.\n\n")
		return false, err
	}
	if p.tag.commit, err = s.repo.FetchCommit(ctx, p.revision); err != nil {
		return false, err
	}
	if !s.ask(review.Printable(p.question)) {
		return false, nil
	}
	tags := []reviewTag{p.tag}
	if err := signTags(ctx, s.repo, tags); err != nil {
		return false, err
	}
	if err := checkRequestKey(s.branch, tags[0]); err != nil {
		return false, err
	}
	if err := s.pushTags(ctx, tags); err != nil {
		return false, err
	}
	return true, followRequest(ctx, client, p.tag.name, p.timeout, s.out)
}

func renderRequest(out io.Writer, p *preparedRequest) {
	fmt.Fprintln(out, review.Printable(p.title))
	for _, note := range p.notes {
		fmt.Fprintln(out, "  "+review.Printable(note))
	}
}

// checkRequestKey returns an error if the cluster would ignore a signed request, because trust.yaml does not list its key.
func checkRequestKey(b *branchForecaster, tag reviewTag) error {
	// Without the node's state, another policy may be in force.
	if _, err := keyOfTag(b, tag); err != nil && b.Node != nil {
		return unacceptedSignature(tag, err)
	}
	return nil
}

func (q *request) review(ctx context.Context, s *reviewSession) error {
	return s.inCluster(ctx, false, func(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
		return s.reviewRequest(ctx, client, r, q)
	})
}
