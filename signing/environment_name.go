package signing

import (
	"fmt"
	"slices"
	"strings"
)

// A folder of deployments/ has environments if it contains env/NAME/ for a name that trust.yaml
// declares. A cluster runs it once for each of its own environments (Position.Environments) that
// has such a folder. Users write "shop@staging". The unit is named "shop" in the cluster's first
// environment, and "shop--staging" in a further environment.

const (
	// EnvironmentsDir is the directory, in a deployment's folder, with one folder per environment.
	EnvironmentsDir = "env"

	qualifier     = "@"  // between the folder and the environment in tags, trailers and arguments
	unitSeparator = "--" // between the folder and the environment in a unit's name

	maxEnvironments    = 32
	maxEnvironmentName = 30
)

// CheckEnvironmentName returns an error if the name is not valid for an environment. The rules
// ensure that a unit's name can be split in only one way.
func CheckEnvironmentName(name string) error {
	if name == "" || len(name) > maxEnvironmentName || strings.Trim(name, lowerLetters+digits+"-") != "" ||
		name[0] == '-' || name[len(name)-1] == '-' || strings.Contains(name, unitSeparator) {
		return fmt.Errorf("invalid environment name %q: use up to %d lower-case letters and digits, with single hyphens between them",
			clip([]byte(name)), maxEnvironmentName)
	}
	return nil
}

// QualifiedName returns the name that users write: "shop@prod", or "shop" if environment is empty.
func QualifiedName(folder, environment string) string {
	if environment == "" {
		return folder
	}
	return folder + qualifier + environment
}

// SplitQualifiedName is the inverse of QualifiedName. It does not validate the parts.
func SplitQualifiedName(name string) (folder, environment string) {
	folder, environment, _ = strings.Cut(name, qualifier)
	if environment == "" {
		return name, ""
	}
	return folder, environment
}

// UnitName returns the name of a folder's unit in an environment, on a cluster with the pinned
// environments. An empty environment stands for a folder without environments. The result is "" if
// the cluster does not have the environment.
func UnitName(pinned []string, folder, environment string) string {
	switch at := slices.Index(pinned, environment); {
	case environment == "" || at == 0:
		return folder
	case at < 0:
		return ""
	}
	return folder + unitSeparator + environment
}

// SplitUnitName is the inverse of UnitName. A name without the suffix of a further environment is
// in the first environment, or in "" if no environment is pinned.
func SplitUnitName(pinned []string, unit string) (folder, environment string) {
	if len(pinned) == 0 {
		return unit, ""
	}
	for _, further := range pinned[1:] {
		if folder, found := strings.CutSuffix(unit, unitSeparator+further); found && folder != "" && !strings.Contains(folder, "/") {
			return folder, further
		}
	}
	return unit, pinned[0]
}

// Locate returns the folder of a unit, and the environment whose rules apply to the unit. For
// cluster.yaml and for a folder without environments, that is the cluster's first environment.
func (p Position) Locate(unit string) (folder, environment string) {
	if u := p.Units[unit]; u.Environment == "" && !u.Tree.IsZero() {
		return unit, firstEnvironment(p.Environments)
	}
	return SplitUnitName(p.Environments, unit)
}

// Resolve maps the deployment name in a request tag, such as "shop" or "shop@prod", to the unit of
// this cluster. The result "found" is false if the name is for another cluster's environment, or if
// the unit's approved content has an environment that the name omits. The unit need not exist.
func (p Position) Resolve(name string) (unit string, found bool) {
	folder, environment := SplitQualifiedName(name)
	if unit = UnitName(p.Environments, folder, environment); unit == "" {
		return "", false
	}
	actualFolder, actual := p.Locate(unit)
	omitsEnvironment := environment == "" && p.Units[unit].Environment != ""
	namesOtherEnvironment := environment != "" && environment != actual
	if actualFolder != folder || omitsEnvironment || namesOtherEnvironment {
		return "", false
	}
	return unit, true
}

// firstEnvironment returns the first pinned environment, or "" if there is none.
func firstEnvironment(pinned []string) string {
	if len(pinned) == 0 {
		return ""
	}
	return pinned[0]
}
