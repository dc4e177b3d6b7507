package show

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// receiptOutput is the JSON form of "jaco status DEPLOYMENT --receipt".
type receiptOutput struct {
	Receipt        string    `json:"receipt"` // the text for the tag's message
	HealthyFrom    time.Time `json:"healthy_from"`
	HealthyUntil   time.Time `json:"healthy_until"`
	HealthySeconds int64     `json:"healthy_seconds"`
}

// showReceipt asks the node for a receipt and prints it.
func showReceipt(ctx context.Context, client *rpc.Client, t cli.Target, flags statusFlags, out io.Writer) error {
	if t.Deployment == "" || t.Service != "" {
		return cli.Usagef("--receipt requires a deployment, without a service")
	}
	if flags.wait || flags.watch || flags.exitCode {
		return cli.Usagef("--receipt cannot be combined with --wait, --watch or --exit-code")
	}
	text, err := client.Receipt(ctx, t.Deployment)
	if err != nil {
		return err
	}
	// Parsing also keeps a remote node from writing control characters to the terminal.
	r, err := signing.ParseReceipt(text)
	if err != nil {
		return fmt.Errorf("read the node's receipt: %w", err)
	}
	if covered := r.Until.Sub(r.From); covered < flags.healthyFor {
		return &cli.ExitCodeError{Code: cli.ExitNotConverged, Err: fmt.Errorf("the deployment has been healthy for only %s, and the receipt must cover %s: try again in %s",
			covered.Truncate(time.Second), flags.healthyFor, (flags.healthyFor-covered).Truncate(time.Second)+time.Second)}
	}
	document := receiptOutput{Receipt: text, HealthyFrom: r.From, HealthyUntil: r.Until, HealthySeconds: int64(r.Until.Sub(r.From) / time.Second)}
	if encoded, err := cli.EncodeOutput(out, flags.output, document); encoded {
		return err
	}
	_, err = io.WriteString(out, text)
	return err
}
