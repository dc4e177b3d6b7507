package show

import (
	"fmt"
	"io"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// renderTokens prints the tokens, and a warning if an active token has no owner.
func renderTokens(out io.Writer, st *status.Status, wide bool) error {
	if len(st.Tokens) == 0 {
		_, err := fmt.Fprintln(out, "No tokens. To issue one, run `jaco bootstrap token`.")
		return err
	}
	t := terminal.NewTable(out, "NAME", "ID", "KIND", "OWNER", "ISSUED VIA", "ISSUED", "EXPIRES", "READS", "STATE")
	t.MayOmit(wide, "EXPIRES", "OWNER", "READS", "KIND", "ISSUED", "ISSUED VIA")
	ownerless := false
	for i := range st.Tokens {
		k := &st.Tokens[i]
		owner, issued := terminal.TextCell(k.Owner), ""
		if k.Owner == "" {
			owner = terminal.Cell{Text: "(no owner)", Colour: terminal.Yellow}
			ownerless = ownerless || k.State == cluster.TokenActive
		}
		reads := ""
		if k.Kind == cluster.TokenRead {
			reads = k.String()
		}
		if k.IssuedAt != nil {
			issued = k.IssuedAt.UTC().Format(time.DateTime)
		}
		t.Add(
			terminal.TextCell(k.Name),
			terminal.TextCell(k.ID),
			terminal.TextCell(string(k.Kind)),
			owner,
			terminal.TextCell(k.Node),
			terminal.TextCell(issued),
			terminal.TextCell(k.ExpiresAt.UTC().Format(time.DateTime)),
			terminal.TextCell(reads),
			tokenStateCell(k),
		)
	}
	if err := t.Flush(); err != nil || !ownerless {
		return err
	}
	_, err := fmt.Fprint(out, "\nA token without an owner stays valid when a signer is removed. To replace it, issue a new token\n"+
		"with --owner SIGNER and run `jaco bootstrap token --revoke ID`.\n")
	return err
}

func tokenStateCell(k *status.Token) terminal.Cell {
	switch k.State {
	case cluster.TokenActive:
		return terminal.Cell{Text: string(k.State), Colour: terminal.Green}
	case cluster.TokenUsed:
		return terminal.TextCell("used by " + k.UsedBy)
	case cluster.TokenRevoked:
		return terminal.Cell{Text: terminal.Sanitize("revoked: " + k.RevokeReason), Colour: terminal.Red}
	default:
		return terminal.TextCell(string(k.State))
	}
}
