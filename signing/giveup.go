package signing

import (
	"fmt"
	"slices"
	"strings"
)

// GiveUp identifies a copy of a volume that a signed commit discards with the trailer "Give-Up:
// NODE/VOLUME".
type GiveUp struct {
	Commit Hash
	Node   string
	// Volume is the Docker volume name, such as jaco_shop_data.
	Volume string
}

// String returns the value of a Give-Up trailer that identifies this copy.
func (g GiveUp) String() string {
	if giveUpName(g.Volume) == g.Volume {
		return g.Node + "/" + g.Volume
	}
	return g.Node + "/" + literalNamePrefix + g.Volume
}

// GiveUpProblem describes a Give-Up trailer that has no effect.
type GiveUpProblem struct {
	Commit Hash
	Reason string // human-readable
}

const (
	giveUpTrailer = "Give-Up"
	// volumePrefix starts the Docker name of a volume that has no explicit name in its compose
	// file.
	volumePrefix = "jaco_"
	// literalNamePrefix marks a Docker volume name that must not be expanded, as in the privilege
	// "volume:NAME".
	literalNamePrefix = "volume:"
	// MaxGiveUps limits the number of volume copies that one commit can discard. It also limits the
	// number of invalid Give-Up trailers that are reported.
	MaxGiveUps = 100
)

// recordGiveUps records the Give-Up trailers of a verified commit. The trailers take effect only if
// a root signer signed the commit. An ineffective trailer is recorded as a GiveUpProblem, because
// its author expects it to work.
func (s *step) recordGiveUps(c *Commit, who Approval) {
	found := &s.verifier.giveUps
	problem := func(format string, args ...any) {
		if len(found.problems) < MaxGiveUps {
			found.problems = append(found.problems, GiveUpProblem{Commit: c.ID, Reason: fmt.Sprintf(format, args...)})
		}
	}
	values := c.Trailers(giveUpTrailer)
	if len(values) == 0 {
		if hasLine(c.Message, giveUpTrailer+":") {
			problem("the trailer must be in the last paragraph of the commit message, alone or with other trailers")
		}
		return
	}
	if !s.verifier.hasOwnMessage(c) {
		problem("the commit is a merge, or was rebased or amended, so its message may be another person's: push a new commit with the trailer")
		return
	}
	if !s.verifier.trust.isRoot(who.Signer) {
		problem("the commit is signed by %s, but needs a root signer (%s)", who.Signer, strings.Join(s.verifier.trust.Root, ", "))
		return
	}
	given, wrong := parseGiveUps(s.ownGiveUps(values, problem))
	for _, text := range wrong {
		problem("expected NODE/VOLUME, such as node-3/jaco_shop_data, got %s", text)
	}
	if len(given) > MaxGiveUps {
		problem("the commit lists %d volumes, the limit is %d", len(given), MaxGiveUps)
		return
	}
	for _, g := range given {
		g.Commit = c.ID
		found.given = append(found.given, g)
	}
}

// ownGiveUps returns the items of Give-Up trailers that are meant for this cluster, without their
// environment. Clusters of different environments can have nodes and volumes with the same names, so
// a cluster with environments needs the form NODE/VOLUME@ENVIRONMENT.
func (s *step) ownGiveUps(values []string, problem func(format string, args ...any)) []string {
	trust, pinned := s.verifier.trust, s.verifier.environments
	if len(trust.Environments) == 0 && len(pinned) == 0 {
		return values
	}
	var own []string
	for _, value := range values {
		items := strings.FieldsFunc(value, isGiveUpSeparator)
		if len(items) == 0 {
			own = append(own, value) // parseGiveUps reports it
		}
		for _, item := range items {
			switch copyName, environment := SplitQualifiedName(item); {
			case environment == "" && len(pinned) > 0:
				problem("%q names no environment: if it is for this cluster, append %s", clip([]byte(item)), qualifier+pinned[0])
			case environment == "", slices.Contains(pinned, environment):
				own = append(own, copyName)
			case !trust.Declares(environment):
				problem("%q names an environment that trust.yaml does not declare", clip([]byte(item)))
			}
		}
	}
	return own
}

func isGiveUpSeparator(r rune) bool { return r == ' ' || r == '\t' || r == '\r' || r == ',' }

// hasLine reports whether a line of the message starts with the given text, ignoring case.
func hasLine(message, begin string) bool {
	for line := range strings.SplitSeq(message, "\n") {
		if len(line) >= len(begin) && strings.EqualFold(line[:len(begin)], begin) {
			return true
		}
	}
	return false
}

// parseGiveUps parses the values of Give-Up trailers. Each value may list several NODE/VOLUME
// items, separated by spaces or commas. The second result holds the invalid items, quoted for
// display.
func parseGiveUps(values []string) (given []GiveUp, wrong []string) {
	for _, value := range values {
		texts := strings.FieldsFunc(value, isGiveUpSeparator)
		if len(texts) == 0 {
			wrong = append(wrong, "an empty value")
		}
		for _, text := range texts {
			node, name, _ := strings.Cut(text, "/")
			volume := giveUpName(name)
			if !isNodeName(node) || !isEngineName(volume) {
				wrong = append(wrong, fmt.Sprintf("%q", clip([]byte(text))))
				continue
			}
			if g := (GiveUp{Node: node, Volume: volume}); !slices.Contains(given, g) {
				given = append(given, g)
			}
		}
	}
	return given, wrong[:min(len(wrong), MaxGiveUps)]
}

// giveUpName expands a volume name from a trailer to its Docker name. For example, shop_data is
// short for jaco_shop_data.
func giveUpName(text string) string {
	if name, marked := strings.CutPrefix(text, literalNamePrefix); marked {
		return name
	}
	deployment, volume, short := strings.Cut(text, "_")
	if short && volume != "" && !strings.HasPrefix(text, volumePrefix) && deploymentNameProblem(deployment) == notBlocked {
		return volumePrefix + text
	}
	return text
}

// isNodeName reports whether s is a valid node name in cluster.yaml.
func isNodeName(s string) bool {
	const first = lowerLetters + upperLetters + digits
	return s != "" && len(s) <= 63 && strings.IndexByte(first, s[0]) >= 0 && strings.Trim(s, first+".-") == ""
}

// giveUps collects the Give-Up trailers that one verification finds.
type giveUps struct {
	given    []GiveUp
	problems []GiveUpProblem
}

// filter returns the Give-Up trailers and problems that belong to the given accepted commits. The
// remaining entries come from commits that were accepted provisionally and then rolled back, for
// example after a trust change with too few approvals.
func (g giveUps) filter(commits []SignedCommit) (given []GiveUp, problems []GiveUpProblem) {
	accepted := make(map[Hash]bool, len(commits))
	for i := range commits {
		accepted[commits[i].Commit] = true
	}
	for _, one := range g.given {
		if accepted[one.Commit] {
			given = append(given, one)
		}
	}
	for _, one := range g.problems {
		if accepted[one.Commit] {
			problems = append(problems, one)
		}
	}
	return given, problems
}
