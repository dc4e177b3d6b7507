package approve

import (
	"fmt"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// waitingCommand is a one-off command that needs another approval.
type waitingCommand struct {
	unit       string
	signers    []string
	eligible   []string // nil if the node does not report them
	deployment string   // as the request's tag names it
	service    string
	command    signing.Command
	approval   preparedRequest
}

// waitingCommands returns the one-off commands that still need an approval. An empty unit selects all deployments.
// The description is built from the tag's own name and message, so that a dishonest node cannot get a signature for a
// different command than the user sees.
func waitingCommands(st *status.Status, unit string) (all []waitingCommand) {
	for i := range st.Deployments {
		for _, a := range st.Deployments[i].Actions {
			parts := strings.SplitN(a.Tag, "/", 4)
			isExec := len(parts) == 4 && parts[0] == string(signing.ActionExec)
			if !isExec || a.Review == "" || unit != "" && unit != st.Deployments[i].Name {
				continue
			}
			command, err := signing.NewCommand(a.Command, time.Duration(a.Timeout)*time.Second)
			if err != nil {
				continue // nodes reject this command
			}
			p := commandRequest(parts[1]+"/"+parts[2], command, a.Revision)
			origin := "The tag " + a.Tag + " requests it"
			if a.Reason != "" {
				origin += ", and " + a.Reason
			}
			p.notes = append(p.notes, origin+".")
			p.tag.name = fmt.Sprint(a.Tag, signing.ApprovalSeparator, tagNumber())
			all = append(all, waitingCommand{
				unit: st.Deployments[i].Name, signers: a.Signers, eligible: a.Eligible,
				deployment: parts[1], service: parts[2], command: command, approval: p,
			})
		}
	}
	return all
}

// findWaitingCommand returns the newest waiting command that equals a request to a unit, or nil.
func findWaitingCommand(st *status.Status, unit string, q *request) *waitingCommand {
	if q.action != signing.ActionExec {
		return nil
	}
	for _, c := range waitingCommands(st, unit) {
		named, err := cli.DeploymentIn(st.Cluster.Environments, c.deployment)
		isSameService := err == nil && named == unit && c.service == q.service
		if isSameService && c.command.Message() == q.command.Message() {
			return &c
		}
	}
	return nil
}

// commandLine returns the command line with which a script approves only this command.
func (c *waitingCommand) commandLine() string {
	line := "jaco audit review " + status.ShellQuote(c.deployment+"/"+c.service) + " --exec " + status.ShellQuote(c.command.Line)
	if c.command.Timeout != signing.DefaultCommandTimeout {
		line += " --timeout " + c.command.Timeout.String()
	}
	return line + " --sign --yes"
}

// listCommands shows waiting commands that the command line has not named. Only a person at a terminal can approve
// them, because a script that expects a change would otherwise run any command that a colleague has requested.
func (s *reviewSession) listCommands(commands []waitingCommand) {
	for i := range commands {
		c := &commands[i]
		renderRequest(s.out, &c.approval)
		if s.sign {
			fmt.Fprintf(s.out, "\nA script approves only a command that it names. To approve this command, run: %s\n\n", review.Printable(c.commandLine()))
		} else {
			fmt.Fprint(s.out, "\nTo sign it, add --sign.\n\n")
		}
	}
}
