package dryrun

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/status"
)

// Warn adds a warning for each message.
func (p *Plan) Warn(code status.Code, messages ...string) {
	for _, message := range messages {
		p.Warnings, p.WarningDetails = append(p.Warnings, message), append(p.WarningDetails, status.Warning{Code: code, Message: message})
	}
}

// Warnf adds a formatted warning.
func (p *Plan) Warnf(code status.Code, format string, args ...any) {
	p.Warn(code, fmt.Sprintf(format, args...))
}

// CodedWarnings returns a new list of the plan's Warnings, in their order, with their codes. A warning without
// an entry in WarningDetails gets status.CodeOther.
func (p *Plan) CodedWarnings() []status.Warning {
	coded := make([]status.Warning, len(p.Warnings))
	for i, message := range p.Warnings {
		coded[i] = status.Warning{Code: status.CodeOther, Message: message}
		if at := slices.IndexFunc(p.WarningDetails, func(w status.Warning) bool { return w.Message == message }); at >= 0 {
			coded[i] = p.WarningDetails[at]
		}
	}
	return coded
}

// SetWarnings replaces the plan's warnings.
func (p *Plan) SetWarnings(warnings []status.Warning) {
	p.Warnings, p.WarningDetails = []string{}, nil
	for _, w := range warnings {
		p.Warn(w.Code, w.Message)
	}
}
