package desired

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// defaultMonitor is how long a new replica is monitored before its update counts as successful, as
// in docker stack.
const defaultMonitor = 5 * time.Second

// applyPlacement sets the mode, replica count and placement of s. Settings in jaco.yaml override
// the compose file.
func (b *builder) applyPlacement(s *Service, svc types.ServiceConfig, over *overlayService) {
	at := []string{"services", svc.Name, "deploy"}
	s.Mode, s.Replicas, s.Placement.Strategy, s.NoRebalance = Replicated, 1, Spread, over.noRebalance
	if svc.Scale != nil {
		if s.Replicas = *svc.Scale; s.Replicas < 0 || s.Replicas > MaxReplicas {
			b.failf([]string{"services", svc.Name, "scale"}, "must be a whole number from 0 to %d", MaxReplicas)
		}
	}
	if deploy := svc.Deploy; deploy != nil {
		b.composePlacement(s, deploy, at)
	}
	if over.placement != nil {
		b.noteOverridden(append(at, "mode"), over.placement)
		s.Mode = Replicated
		if strategy := Strategy(over.placement.text); strategy == Strategy(Global) {
			s.Mode = Global
			b.noteOverridden(append(at, "replicas"), over.placement)
		} else {
			s.Placement.Strategy = strategy
		}
	}
	if over.hosts != nil {
		s.Placement.Hosts = sortedTexts(over.hosts)
	}
	if over.replicas != nil {
		b.noteOverridden(append(at, "replicas"), over.replicas)
		s.Replicas, _ = over.replicas.scalar.(int)
		if s.Mode == Global {
			b.failOverlayf(over.replicas, "replicas of %s cannot be set: its deploy.mode is global", quoted(svc.Name))
		}
	}
	if s.Mode == Global {
		s.Replicas = 0
		if s.Placement.Preferences != nil {
			b.notef(append(at, "placement", "preferences"), "ignored: one replica runs on each node")
			s.Placement.Preferences = nil
		}
	}
	if s.Container.hasFixedPort() {
		s.Placement.MaxReplicasPerNode = 1
	}
}

func (b *builder) composePlacement(s *Service, deploy *types.DeployConfig, at []string) {
	switch deploy.Mode {
	case "", string(Replicated):
	case replicatedJob:
		s.Job = true
	case string(Global), globalJob:
		s.Mode, s.Job = Global, deploy.Mode == globalJob
		if deploy.Replicas != nil {
			b.failf(append(at, "replicas"), "cannot be set with mode: %s, which runs one replica on each node", deploy.Mode)
		}
	default:
		b.failf(append(at, "mode"), "%s is not one of replicated, global, replicated-job, global-job", quoted(deploy.Mode))
	}
	if deploy.Replicas != nil {
		s.Replicas = *deploy.Replicas
		if s.Replicas < 0 || s.Replicas > MaxReplicas {
			b.failf(append(at, "replicas"), "must be a whole number from 0 to %d", MaxReplicas)
		}
	}
	if n := deploy.Placement.MaxReplicas; n > MaxReplicas {
		b.failf(append(at, "placement", "max_replicas_per_node"), "must be a whole number from 0 to %d", MaxReplicas)
	} else {
		s.Placement.MaxReplicasPerNode = int(n)
	}
	for i, text := range deploy.Placement.Constraints {
		c, problem := parseConstraint(text)
		if c.Key == "node.role" || c == (Constraint{"node.platform.os", true, "linux"}) {
			b.notef(append(at, "placement", "constraints", strconv.Itoa(i)), "ignored: all nodes have the same role and run Linux")
			continue
		}
		if problem != "" {
			b.failf(append(at, "placement", "constraints", strconv.Itoa(i)), "%s", problem)
			continue
		}
		if !slices.Contains(s.Placement.Constraints, c) {
			s.Placement.Constraints = append(s.Placement.Constraints, c)
		}
	}
	for i, preference := range deploy.Placement.Preferences {
		label, isLabel := strings.CutPrefix(preference.Spread, "node.labels.")
		switch {
		case !isLabel || label == "":
			b.notef(append(at, "placement", "preferences", strconv.Itoa(i)), "ignored: replicas can only be spread over node.labels.NAME")
		case !slices.Contains(s.Placement.Preferences, label):
			s.Placement.Preferences = append(s.Placement.Preferences, label)
		}
	}
}

var constraintForm = regexp.MustCompile(`^\s*([A-Za-z0-9._/-]+)\s*(==|!=)\s*(\S+)\s*$`)

// parseConstraint parses a constraint such as "node.labels.zone == eu". The second result is an
// error message, or "" if the constraint is valid.
func parseConstraint(text string) (c Constraint, problem string) {
	m := constraintForm.FindStringSubmatch(text)
	if m == nil {
		return c, quoted(text) + ` is not of the form "node.labels.NAME == VALUE"`
	}
	c = Constraint{Key: m[1], Equal: m[2] == "==", Value: m[3]}
	label, isLabel := strings.CutPrefix(c.Key, "node.labels.")
	switch {
	case isLabel && label != "", c.Key == "node.hostname":
		return c, ""
	case c.Key == "node.role":
		return c, ""
	case c.Key == "node.platform.os", c.Key == "node.platform.arch":
		return c, refused(planned, "use a node label")
	case c.Key == "node.id", strings.HasPrefix(c.Key, "engine.labels."):
		return c, refused(notPlanned, quoted(c.Key)+" is specific to Docker Swarm; use node.hostname or a node label")
	}
	return c, "unknown constraint " + quoted(c.Key) + ": use node.hostname or node.labels.NAME"
}

// has reports whether the compose file sets a field.
func (b *builder) has(steps []string) bool {
	return locate(b.tree, steps).found
}

// restart returns a service's restart policy. deploy.restart_policy takes precedence over the
// restart field. The default is Swarm's "any", which replaces every replica that exits.
func (b *builder) restart(svc types.ServiceConfig) Restart {
	r := b.plainRestart(svc)
	if svc.Deploy == nil || svc.Deploy.RestartPolicy == nil {
		return r
	}
	at := []string{"services", svc.Name, "deploy", "restart_policy"}
	policy := svc.Deploy.RestartPolicy
	r = Restart{Condition: RestartAny}
	switch condition := RestartCondition(policy.Condition); condition {
	case "":
	case RestartAny, RestartOnFailure, RestartNone:
		r.Condition = condition
	case types.RestartPolicyAlways, types.RestartPolicyUnlessStopped: // Docker Compose also accepts these here
	default:
		b.failf(append(at, "condition"), "%s is not one of any, on-failure, none", quoted(policy.Condition))
	}
	if policy.Delay != nil {
		r.Delay = time.Duration(*policy.Delay)
	}
	if policy.Window != nil {
		r.Window = time.Duration(*policy.Window)
	}
	if policy.MaxAttempts != nil {
		if *policy.MaxAttempts > math.MaxInt32 {
			b.failf(append(at, "max_attempts"), "the number is too large")
		} else {
			r.MaxAttempts = int(*policy.MaxAttempts)
		}
	}
	return r
}

// plainRestart reads the restart field: no, always, unless-stopped or on-failure[:max].
func (b *builder) plainRestart(svc types.ServiceConfig) Restart {
	policy, maximum, hasMaximum := strings.Cut(svc.Restart, ":")
	r := Restart{Condition: RestartAny}
	ok := true
	switch policy {
	case "":
	case types.RestartPolicyAlways, types.RestartPolicyUnlessStopped:
		ok = !hasMaximum
	case types.RestartPolicyNo:
		r.Condition = RestartNone
		ok = !hasMaximum
	case types.RestartPolicyOnFailure:
		r.Condition = RestartOnFailure
		if hasMaximum {
			n, err := strconv.ParseUint(maximum, 10, 31)
			r.MaxAttempts, ok = int(n), err == nil
		}
	default:
		ok = false
	}
	if !ok {
		b.failf([]string{"services", svc.Name, "restart"}, "%s is not one of no, always, unless-stopped, on-failure[:max]", quoted(svc.Restart))
	}
	return r
}

// Allows reports whether the constraints and the list of hosts allow a node with the given name and labels.
func (p *Placement) Allows(node string, labels map[string]string) bool {
	listed := p.Strategy != Hosts || slices.Contains(p.Hosts, node)
	return listed && !slices.ContainsFunc(p.Constraints, func(c Constraint) bool { return !c.Allows(node, labels) })
}

// Allows reports whether a node with the given name and labels satisfies the constraint.
func (c Constraint) Allows(node string, labels map[string]string) bool {
	if c.Key == "node.hostname" {
		return (node == c.Value) == c.Equal
	}
	label, ok := strings.CutPrefix(c.Key, "node.labels.")
	if !ok {
		return false // Compile rejects other keys
	}
	value, has := labels[label]
	return (has && value == c.Value) == c.Equal
}
