package audit

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/signing"
)

// showBundleReport prints a report whose claims are in a separate list. It holds one claim in
// memory at a time.
func showBundleReport(out io.Writer, report *proof.BundleReport, claims *claimList, output string) error {
	buffered := bufio.NewWriter(out)
	if output == "json" || output == "yaml" {
		return errors.Join(encodeBundleReport(buffered, report, claims, output), buffered.Flush())
	}
	printBundleSummary(buffered, report, claims.Len())
	t := terminal.NewTable(out, "CLAIM", "RAFT INDEX", "COMMIT", "COMMITS", "SIGNED BY")
	header := t.Rows[0]
	widths := terminal.Widen(nil, header)
	for c, err := range claims.All() {
		if err != nil {
			return err
		}
		widths = terminal.Widen(widths, claimRow(c))
	}
	fmt.Fprint(buffered, t.Line(header, widths))
	for c, err := range claims.All() {
		if err != nil {
			return err
		}
		fmt.Fprint(buffered, t.Line(claimRow(c), widths))
	}
	for c, err := range claims.All() {
		if err != nil {
			return err
		}
		for _, p := range c.Promotions {
			fmt.Fprintf(buffered, "claim %d promoted %s to %s: %s\n", c.Number, terminal.Sanitize(p.Unit), p.Revision.Short(), terminal.Sanitize(strings.Join(p.Describe(), "; ")))
		}
	}
	for i := range report.Requests {
		fmt.Fprintln(buffered, terminal.Sanitize(requestLine(&report.Requests[i])))
	}
	return buffered.Flush()
}

// requestLine describes the result for one request tag.
func requestLine(r *proof.BundleRequest) string {
	if !r.Verified {
		return fmt.Sprintf("entry %d: tag %s is NOT verified: %s", r.Entry, r.Tag, r.Problem)
	}
	line := fmt.Sprintf("entry %d: tag %s is signed by %s under policy version %d", r.Entry, r.Tag, r.Signer, r.PolicyVersion)
	if r.Command != "" {
		line += ": " + r.Command
	}
	return line
}

func printBundleSummary(out io.Writer, report *proof.BundleReport, claims int) {
	verdict := "verified"
	if !report.RootChecked {
		verdict = "consistent, but the anchor was not checked (use --anchor)"
	}
	fmt.Fprintf(out, "%s: %d entries, %d claims, %d objects, up to raft index %d\n", verdict, report.Entries, claims, report.Objects, report.Index)
	fmt.Fprintf(out, "cluster %s, anchor %s, accepted %s\n", report.Cluster, report.Anchor.Short(), report.Accepted.Short())
	if len(report.Environments) > 0 {
		fmt.Fprintf(out, "environments %s\n", strings.Join(report.Environments, ", "))
	}
	for _, s := range report.Signatures {
		fmt.Fprintf(out, "last entry signed by node %s (key %s)\n", s.Node, s.Key)
	}
	for _, w := range report.Warnings {
		fmt.Fprintf(out, "warning: %s\n", w)
	}
}

func claimRow(c proof.BundleClaim) []terminal.Cell {
	names := slices.Clone(c.Signers)
	for _, tag := range c.Tags {
		switch {
		case tag.Signer == "":
		case strings.HasPrefix(tag.Name, "approve/"+signing.WithdrawalScope+"/"):
			names = append(names, tag.Signer+" (withdrawal)")
		default:
			names = append(names, tag.Signer+" (tag)")
		}
	}
	slices.Sort(names)
	signers := strings.Join(slices.Compact(names), ", ")
	signed := terminal.TextCell(signers)
	if len(c.Reapproved) > 0 {
		signed = terminal.TextCell(strings.TrimSpace(signers + " (reapproved: " + strings.Join(c.Reapproved, ", ") + ")"))
	}
	if c.Refused != "" {
		signed = terminal.Cell{Text: terminal.Sanitize("refused: " + c.Refused), Colour: terminal.Red}
	}
	return []terminal.Cell{
		terminal.TextCell(strconv.FormatUint(c.Number, 10)),
		terminal.TextCell(strconv.FormatUint(c.Index, 10)),
		terminal.TextCell(c.Commit.Short()),
		terminal.TextCell(strconv.Itoa(c.Commits)),
		signed,
	}
}

// claimsLayout is the text around the items of the top-level list "claims" in an output format.
type claimsLayout struct {
	empty                  string // the key with an empty list
	open, separator, close string
	end                    string // follows the list if it is the last value of the document
}

var claimsLayouts = map[string]claimsLayout{
	"json": {empty: "\n  \"claims\": []", open: "\n  \"claims\": [\n", separator: ",\n", close: "\n  ]", end: "\n}\n"},
	"yaml": {empty: "\nclaims: []", open: "\nclaims:\n", separator: "\n", end: "\n"},
}

// encodeBundleReport writes the same text as cli.EncodeOutput would for the report with its claims. The
// caller must check out for write errors.
func encodeBundleReport(out *bufio.Writer, report *proof.BundleReport, claims *claimList, format string) error {
	if claims.Len() == 0 {
		_, err := cli.EncodeOutput(out, format, report)
		return err
	}
	var text bytes.Buffer
	if _, err := cli.EncodeOutput(&text, format, report); err != nil {
		return err
	}
	layout := claimsLayouts[format]
	before, after, _ := strings.Cut(text.String(), layout.empty)
	lead := before + layout.open
	for claim, err := range claims.All() {
		if err != nil {
			return err
		}
		if claim.Tags == nil { // the list does not keep empty slices
			claim.Tags = []proof.BundleTag{}
		}
		text.Reset()
		if _, err := cli.EncodeOutput(&text, format, map[string][]proof.BundleClaim{"claims": {claim}}); err != nil {
			return err
		}
		_, item, _ := strings.Cut("\n"+text.String(), layout.open)
		fmt.Fprint(out, lead, strings.TrimSuffix(item, layout.close+layout.end))
		lead = layout.separator
	}
	fmt.Fprint(out, layout.close, after)
	return nil
}
