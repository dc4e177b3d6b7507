package main

import (
	"fmt"
	"io"
	"strconv"

	"github.com/jaco-sh/jaco/cluster/status"
)

// renderKeys prints the cluster's own keys, and the files that need re-encrypting.
func renderKeys(out io.Writer, st *status.Status, _ bool) error {
	keys := &st.Keys
	if keys.CA.Generation == 0 {
		_, err := fmt.Fprintln(out, "This node does not report the cluster's keys: its jacod is too old, or has not loaded the cluster's state yet.")
		return err
	}
	t := newTable(out, "KEY", "GENERATION", "STATE", "REASON")
	for _, key := range []struct {
		name string
		status.Key
	}{{"ca", keys.CA.Key}, {"secret", keys.Secret.Key}} {
		state := cell{"current", green}
		if key.Rotating {
			state = cell{"rotating", yellow}
		}
		t.add(textCell(key.name), textCell(strconv.FormatUint(uint64(key.Generation), 10)), state, t.reason(key.name, key.Reason))
	}
	if err := t.flush(); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nCA hash: %s\n", keys.CA.Hash)
	if keys.ClustersEntry != "" {
		fmt.Fprintf(out, "\nTo let this cluster sign receipts, add it to trust.yaml:\nclusters:\n  %s\n", sanitize(keys.ClustersEntry))
	}
	if keys.Secret.StaleCount == 0 {
		return nil
	}
	fmt.Fprint(out, "\nRun these commands in the repository, replace the old recipients in .sops.yaml, and commit:\n")
	for _, file := range keys.Secret.StaleFiles {
		if file.Field != "" {
			fmt.Fprintf(out, "  # Set SECRET to the plaintext of %s in %s, and paste the output there:\n  %s\n",
				sanitize(file.Field), sanitize(file.Path), sanitize(file.Command))
		} else {
			fmt.Fprintf(out, "  %s\n", sanitize(file.Command))
		}
	}
	if more := keys.Secret.StaleCount - len(keys.Secret.StaleFiles); more > 0 {
		fmt.Fprintf(out, "%d more will be listed when these are committed.\n", more)
	}
	return nil
}
