// Package cutover writes the script that switches a node from Docker Compose to the imported deployments, and
// implements the script's check.
//
// The script has three phases. It records the [Answers] of the node's domains and ports. It then stops the old
// containers, which lets the node start the new replicas. Only when the node gives the same answers again does
// it remove the old containers. Until then, "cutover.sh undo" returns to them.
package cutover

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// Plan describes the cutover of one node.
type Plan struct {
	// Socket is the path of jacod's socket, or "" for the default.
	Socket string
	// Deployments lists the deployments that replace the projects and stacks.
	Deployments []string
	// Awaited lists the deployments that must become healthy, because their projects run now.
	Awaited  []string
	Projects []Project
	// ComposeFiles lists the absolute paths of the projects' compose files, which the script disables.
	ComposeFiles []string
	// Stacks lists the Swarm stacks. Swarm cannot keep a stack stopped, so the script removes them.
	Stacks []string
	// StopOrder lists the names of the old containers in groups. A service stops before its dependencies.
	StopOrder [][]string
	// Networks lists the old networks. JACO may need their names.
	Networks []Network
	// Targets lists the domains and ports that must answer as before.
	Targets []Target
	// ProxyPorts is set if the ingress replaces a proxy. It lists the proxy's ports.
	ProxyPorts []Target
}

// Project is a Compose project.
type Project struct {
	Name string
	// ContainerIDs is empty if the import did not see the project's engine.
	ContainerIDs []string
}

// Network holds the settings with which an old network can be created again.
type Network struct {
	Name    string
	Overlay bool
	// Flags are the flags for "docker network create".
	Flags   []string
	Members []Member
}

// Member is a container on a Network.
type Member struct {
	Container string
	// Flags are the flags for "docker network connect".
	Flags []string
}

//go:embed script.sh.tmpl
var scriptText string

var scriptTemplate = template.Must(template.New("cutover.sh").Funcs(template.FuncMap{
	"quote":  status.ShellQuote,
	"words":  shellWords,
	"marker": cluster.CutoverVolume,
}).Parse(scriptText))

// ID identifies the script's saved state. Another import must not find it, because it would start containers whose
// replacements it does not know.
func (p *Plan) ID() string {
	sum := sha256.Sum256(fmt.Append(nil, p.Deployments, p.Projects))
	return hex.EncodeToString(sum[:6])
}

var deploymentsLine = regexp.MustCompile(`(?m)^# Deployments:(.*)$`)

// DeploymentsOf returns the deployments that a script cuts over to.
func DeploymentsOf(script []byte) []string {
	if m := deploymentsLine.FindSubmatch(script); m != nil {
		return strings.Fields(string(m[1]))
	}
	return nil
}

// StartOrder returns the groups of StopOrder in reverse.
func (p *Plan) StartOrder() [][]string {
	order := slices.Clone(p.StopOrder)
	slices.Reverse(order)
	return order
}

// Script returns the text of cutover.sh.
func (p *Plan) Script() ([]byte, error) {
	var out bytes.Buffer
	err := scriptTemplate.Execute(&out, p)
	return out.Bytes(), err
}

// shellWords returns the arguments, each quoted and preceded by a space.
func shellWords(arguments []string) string {
	var out strings.Builder
	for _, argument := range arguments {
		out.WriteString(" " + status.ShellQuote(argument))
	}
	return out.String()
}
