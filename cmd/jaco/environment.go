package main

import (
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// qualifiedName returns the name of a deployment as users write it, such as shop@staging.
func qualifiedName(deployment, environment string) string {
	folder, _ := signing.SplitUnitName([]string{"", environment}, deployment)
	return signing.QualifiedName(folder, environment)
}

// describeEnvironments returns "environment prod" or "environments prod, staging".
func describeEnvironments(names []string) string {
	if len(names) == 1 {
		return "environment " + names[0]
	}
	return "environments " + strings.Join(names, ", ")
}

// environmentPrefix returns the start of a line that applies to one environment, or "" for none.
func environmentPrefix(environment string) string {
	if environment == "" {
		return ""
	}
	return environment + ": "
}
