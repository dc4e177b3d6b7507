package month

import (
	"context"
	"encoding/json"
	"regexp"
	"slices"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// readJSON runs a jaco command as alice, and decodes its JSON output.
func readJSON[T any](m *month, command string) (result T) {
	m.t.Helper()
	out := m.alice.Run(command + " -o json")
	if err := json.Unmarshal([]byte(out), &result); err != nil {
		m.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return result
}

// mustPrint runs a command as alice, and returns the first match of a regular expression in its output,
// followed by the submatches.
func (m *month) mustPrint(command, pattern string) []string {
	m.t.Helper()
	out := m.alice.Run(command)
	match := regexp.MustCompile(pattern).FindStringSubmatch(out)
	if match == nil {
		m.t.Fatalf("%s does not print %q:\n%s", command, pattern, out)
	}
	m.t.Logf("$ %s\n%s", command, out)
	return match
}

// waitUntilPrinted is like mustPrint, but repeats the command until its output matches.
func (m *month) waitUntilPrinted(command, pattern string) (match []string) {
	m.t.Helper()
	var out string
	rig.Eventually(m.t, waitTimeout, command+" to print "+pattern, func(context.Context) (bool, string) {
		out = m.alice.Run(command)
		match = regexp.MustCompile(pattern).FindStringSubmatch(out)
		return match != nil, out
	}, m)
	m.t.Logf("$ %s\n%s", command, out)
	return match
}

// waitForRemedies waits until every node reports that the deployment waits for its data with the given code, and
// offers a remedy that sets key. It returns all remedies, after checking that jaco status prints them.
func (d *deployment) waitForRemedies(code verified.VerdictCode, key string) (remedies []verified.Remedy) {
	d.m.t.Helper()
	d.waitForStatus("to wait with "+string(code), func(found *status.Deployment) bool {
		if len(found.DataWaits) != 1 || found.DataWaits[0].Code != code {
			return false
		}
		remedies = found.DataWaits[0].Remedies
		return slices.ContainsFunc(remedies, func(r verified.Remedy) bool { return len(r.Set) > 0 && r.Set[0].Key == key })
	})
	d.m.waitUntilPrinted("jaco status -o wide "+d.name, regexp.QuoteMeta(verified.Verdict{Remedies: remedies}.String()))
	return remedies
}

// apply makes the edit of a remedy in alice's clone.
func (m *month) apply(r verified.Remedy) {
	m.t.Helper()
	if r.File == "" || r.Overlay != "" {
		m.t.Fatalf("the remedy is no edit of an existing file: %s", r)
	}
	file := m.openYAML(r.File)
	for _, path := range []string{"volumes", "volumes." + r.Volume} { // an override file may lack the volume
		if _, _, i := file.find(path); i < 0 {
			file.set(path, "{}")
		}
	}
	for _, key := range r.Remove {
		file.cut("volumes." + r.Volume + "." + key)
	}
	for _, s := range r.Set {
		file.set("volumes."+r.Volume+"."+s.Key, s.Value)
	}
}
