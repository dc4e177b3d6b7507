package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/scaffold"
)

// prepares reports whether the flags ask init to prepare an empty repository.
func (f *initFlags) prepares() bool { return f.repo != "" && f.anchor == "" }

// initCluster creates the cluster. For an empty repository, it first pushes the first commits. The
// daemon then receives only their anchor and the read credential.
func (f *initFlags) initCluster(cmd *cobra.Command, client *rpc.Client, request *rpc.InitRequest) (*rpc.InitResult, error) {
	if !f.prepares() {
		return client.Init(cmd.Context(), request)
	}
	// Push nothing for a node that cannot create a cluster.
	if _, err := client.Status(cmd.Context()); err == nil {
		return nil, errors.New("this node already belongs to a cluster; run `jaco status` to see it")
	} else if !errors.Is(err, rpc.ErrNotInitialized) {
		return nil, err
	}
	account, err := scaffold.CurrentAccount()
	if err != nil {
		return nil, err
	}
	request.Branch = cmp.Or(request.Branch, "main")
	options := scaffold.Options{Request: *request, Domain: f.domain, Account: account, Now: time.Now, Progress: cmd.OutOrStdout()}
	if len(f.signers) > 0 {
		_, options.SignerFile, _ = strings.Cut(f.signers[0], "=")
	}
	anchor, err := scaffold.Prepare(cmd.Context(), options)
	if errors.Is(err, scaffold.ErrNotEmpty) {
		return nil, withHint(usagef("--repo requires --anchor: %v", err),
			"Pass the full hash of the commit whose trust.yaml you trust, or `tip` for the branch head.\n"+
				"To let init write the first files, use an empty repository, without a README or license.")
	} else if err != nil {
		return nil, err
	}
	request.Anchor, request.Signers, request.Merges, request.ForgeKey = anchor.String(), nil, "", nil
	result, err := client.Init(cmd.Context(), request)
	if err != nil {
		return nil, withHint(err, "The repository is prepared. Fix the problem, and run this command again.")
	}
	result.Lines = append(result.Lines, fmt.Sprintf("To make changes, clone the repository: git clone -b %s %s", result.Branch, result.Repo))
	return result, nil
}
