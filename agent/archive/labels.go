package archive

import (
	"strconv"
	"time"
)

// Tags of a snapshot. These names are stored in repositories. kopia's CLI shows and filters the
// tags that start with "tag:".
const (
	branchTag      = "tag:branch"
	engineTag      = "tag:engine-volume"
	environmentTag = "tag:environment"
	generationTag  = "tag:generation"
	gapsTag        = "tag:gaps"
	keepUntilTag   = "tag:keep-until"
	pendingTag     = "tag:verification-pending"
	reasonTag      = "tag:reason"
)

// Labels are values that the caller stores with a snapshot. This package does not interpret them.
type Labels struct {
	Engine      string
	Environment string
	Branch      uint64
	Generation  uint64
	KeepUntil   time.Time
	Reason      string
	Gaps        int
	Pending     bool
}

// tags encodes the labels that are set.
func (l Labels) tags() map[string]string {
	tags := map[string]string{}
	if l.Engine != "" {
		tags[engineTag] = l.Engine
	}
	if l.Environment != "" {
		tags[environmentTag] = l.Environment
	}
	if l.Branch != 0 {
		tags[branchTag] = strconv.FormatUint(l.Branch, 10)
	}
	if l.Generation != 0 {
		tags[generationTag] = strconv.FormatUint(l.Generation, 10)
	}
	if !l.KeepUntil.IsZero() {
		tags[keepUntilTag] = l.KeepUntil.UTC().Format(time.RFC3339Nano)
	}
	if l.Reason != "" {
		tags[reasonTag] = l.Reason
	}
	if l.Gaps != 0 {
		tags[gapsTag] = strconv.Itoa(l.Gaps)
	}
	if l.Pending {
		tags[pendingTag] = "true"
	}
	return tags
}

// labelsOf decodes a snapshot's tags. A missing or malformed tag yields the zero value.
func labelsOf(tags map[string]string) Labels {
	l := Labels{Engine: tags[engineTag], Environment: tags[environmentTag], Reason: tags[reasonTag], Pending: tags[pendingTag] != ""}
	if branch, err := strconv.ParseUint(tags[branchTag], 10, 64); err == nil {
		l.Branch = branch
	}
	if generation, err := strconv.ParseUint(tags[generationTag], 10, 64); err == nil {
		l.Generation = generation
	}
	if until, err := time.Parse(time.RFC3339Nano, tags[keepUntilTag]); err == nil {
		l.KeepUntil = until
	}
	if gaps, err := strconv.Atoi(tags[gapsTag]); err == nil {
		l.Gaps = gaps
	}
	return l
}
