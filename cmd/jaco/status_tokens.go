package main

import (
	"fmt"
	"io"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// renderTokens prints the tokens, and a warning if an active token has no owner.
func renderTokens(out io.Writer, st *status.Status, _ bool) error {
	if len(st.Tokens) == 0 {
		_, err := fmt.Fprintln(out, "No tokens. To issue one, run `jaco bootstrap token`.")
		return err
	}
	t := newTable(out, "NAME", "ID", "KIND", "OWNER", "ISSUED VIA", "ISSUED", "EXPIRES", "READS", "STATE")
	ownerless := false
	for i := range st.Tokens {
		k := &st.Tokens[i]
		owner, issued := textCell(k.Owner), ""
		if k.Owner == "" {
			owner = cell{"(no owner)", yellow}
			ownerless = ownerless || k.State == cluster.TokenActive
		}
		reads := ""
		if k.Kind == cluster.TokenRead {
			reads = k.String()
		}
		if k.IssuedAt != nil {
			issued = k.IssuedAt.UTC().Format(time.DateTime)
		}
		t.add(textCell(k.Name), textCell(k.ID), textCell(string(k.Kind)), owner, textCell(k.Node), textCell(issued),
			textCell(k.ExpiresAt.UTC().Format(time.DateTime)), textCell(reads), tokenStateCell(k))
	}
	if err := t.flush(); err != nil || !ownerless {
		return err
	}
	_, err := fmt.Fprint(out, "\nA token without an owner stays valid when a signer is removed. To replace it, issue a new token\n"+
		"with --owner SIGNER and run `jaco bootstrap token --revoke ID`.\n")
	return err
}

func tokenStateCell(k *status.Token) cell {
	switch k.State {
	case cluster.TokenActive:
		return cell{string(k.State), green}
	case cluster.TokenUsed:
		return textCell("used by " + k.UsedBy)
	case cluster.TokenRevoked:
		return cell{sanitize("revoked: " + k.RevokeReason), red}
	default:
		return textCell(string(k.State))
	}
}
