package month

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// baseImage has the application's binary. Each build adds its own tag as a variable.
const baseImage = "app:base"

// buildImage pushes the application's next image to the registry, and returns its tag.
func (m *month) buildImage() string {
	m.t.Helper()
	m.builds++
	tag, engine := fmt.Sprint("build-", m.builds), m.Member(0).Node.Engine
	m.Check(engine.Derive(m.t.Context(), baseImage, "app:"+tag, map[string]any{"Env": []string{"BUILD=" + tag}}))
	rig.Must[string](m.t)(m.Registry.Push(m.t.Context(), engine.Docker, "app:"+tag))
	return tag
}

// edit replaces the matches of a regular expression in a file of alice's clone.
func (m *month) edit(file, pattern, replacement string) {
	m.t.Helper()
	path, expression := filepath.Join(m.Repo.Dir, file), regexp.MustCompile(pattern)
	text := rig.Must[[]byte](m.t)(os.ReadFile(path))
	if !expression.Match(text) {
		m.t.Fatalf("%s does not match %q:\n%s", file, pattern, text)
	}
	m.Check(os.WriteFile(path, expression.ReplaceAll(text, []byte(replacement)), 0o644))
}

// push commits and pushes the changes in alice's clone.
func (m *month) push(message string) {
	m.t.Helper()
	m.alice.Run("git add -A && git commit -qS -m '" + message + "' && git push -q")
}

// pushAllApproved pushes alice's changes, and bob approves all of them at once.
func (m *month) pushAllApproved(message string) {
	m.t.Helper()
	m.push(message)
	m.bob.Run("jaco audit review --sign --yes")
	m.Deliver(m.Any())
}

// pushTrust pushes alice's changes of trust.yaml as the next version, and waits until they are in force.
func (m *month) pushTrust(message string) {
	m.t.Helper()
	m.alice.Run(`v=$(sed -n 's/^version: //p' trust.yaml) && sed -i "s/^version: .*/version: $((v+1))/" trust.yaml`)
	m.alice.Run("git commit -qS -m '" + message + "' trust.yaml && git push -q && jaco status --wait")
}

// file returns the repository path of a file that the deployment's environments share.
func (d *deployment) file(name string) string { return "deployments/" + d.folder() + "/" + name }

// ownFile returns the repository path of a file that only the deployment's environment uses.
func (d *deployment) ownFile(name string) string {
	if d.environment == "" {
		return d.file(name)
	}
	return d.file("env/" + d.environment + "/" + name)
}

// configure edits the application's settings in alice's clone.
func (s *site) configure(message, fault string) {
	s.m.t.Helper()
	s.m.edit(s.file("compose.yaml"), `MESSAGE: .*(\s+)FAULT: .*`, "MESSAGE: "+message+"${1}FAULT: "+fault)
	s.committed.message = message
}

// pushApproved pushes alice's changes of the deployment, and bob approves them.
func (d *deployment) pushApproved(message string) {
	d.m.t.Helper()
	d.m.push(message)
	d.m.bob.Run("jaco audit review " + d.qualifiedName() + " --sign --yes")
}

// pushBuild builds an image, and the image bot commits its tag.
func (s *site) pushBuild() {
	m := s.m
	m.t.Helper()
	s.committed.build = m.buildImage()
	m.runBot(fmt.Sprintf("--set %s/WEB_TAG=%s --order %d", s.qualifiedName(), s.committed.build, m.builds))
}

// runBot runs the image bot as CI does, and updates alice's clone.
func (m *month) runBot(arguments string) {
	m.t.Helper()
	m.ci.Run("jaco bootstrap images --repo " + m.RepositoryURL() + " --token-file ~/token --signing-key ~/.ssh/id_ed25519 " + arguments)
	m.alice.Run("git pull -q --ff-only")
}

// pushNotes pushes an approved commit that adds a file to the deployment's folder, and changes no setting.
func (s *site) pushNotes() {
	s.m.t.Helper()
	s.m.Check(s.m.Repo.Write(map[string]string{s.file("notes/" + s.m.Head() + ".md"): "Notes on this commit.\n"}))
	s.pushApproved("Add notes")
}

// deploy releases a working version with a new message.
func (s *site) deploy(message string) {
	s.m.t.Helper()
	s.configure(message, "none")
	s.pushApproved("Release " + message)
	s.waitForRollout()
}

// waitForRollout waits as a pipeline does. Each node must then serve the committed release.
func (s *site) waitForRollout() {
	s.m.t.Helper()
	s.m.alice.Run("jaco status " + s.qualifiedName() + " --wait")
	s.expected = s.committed
	s.checkServed()
}
