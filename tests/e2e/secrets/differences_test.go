package secrets

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestStatusNamesChangedValues encrypts an ordinary env file with the real sops. Every node must warn of
// the variables whose values change, and of a value that stays in plaintext, until the remedies are applied.
func TestStatusNamesChangedValues(t *testing.T) {
	program, dir := rig.Tool(t, "sops"), t.TempDir()
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2})
	person := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity())
	recipients := recipientOf(t, c, "shop") + "," + person.Recipient().String()
	// sops writes text to the file named input, runs sops on the encrypted file, and returns that file.
	sops := func(input, text, file string, args ...string) string {
		c.Check(os.WriteFile(filepath.Join(dir, input), []byte(text), 0o600))
		cmd := exec.CommandContext(t.Context(), program, append(args, file)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "SOPS_AGE_KEY="+person.String(), "SOPS_EDITOR=cp "+input)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("sops %q: %v: %s", args, err, out)
		}
		return read(t, filepath.Join(dir, file))
	}
	encrypted := func(file, text string) string {
		return sops(file, text, file, "encrypt", "--in-place", "--age", recipients)
	}
	wantMessage := func(want string) {
		t.Helper()
		placed := c.Containers()
		i := slices.IndexFunc(placed, func(p stage.Placed) bool { return p.Labels["sh.jaco.deployment"] == "shop" && p.State == "running" })
		node := c.Named(placed[i].Node).Node
		for _, network := range rig.Must[rig.Details](t)(node.Engine.Inspect(t.Context(), placed[i].ID)).NetworkSettings.Networks {
			if got := get(t, node, "http://"+network.IPAddress+":8080/"); !strings.HasPrefix(got, want+"\n") {
				t.Errorf("the container has %q, want %q", got, want)
			}
		}
	}
	service := func(files string) string {
		return stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 1, Extra: "    env_file: [" + files + "]\n"})
	}
	const file, account = "deployments/shop/app.sops.env", `{"pem":"sample\nsample"}`

	c.Commit(map[string]string{"trust.yaml": trust})
	c.Deploy(map[string]string{
		stage.Path("shop"): service("app.sops.env"),
		file:               encrypted("app.sops.env", "FINE=sample\nDOUBLED=sample$$\nMESSAGE='"+account+"'\nPIN_unencrypted=sample\n"),
	})
	c.Settle(patience)
	wantMessage(strings.ReplaceAll(account, `\n`, "\n"))
	for _, m := range c.Members() {
		c.Eventually(patience, "both warnings", func(st *status.Status) (bool, string) {
			notes := stage.Deployment(st, "shop").Ignored
			return len(notes) == 2 && notes[0].Warning && notes[0].File == file && notes[0].Field == "DOUBLED, MESSAGE", fmt.Sprint(notes)
		}, m)
		page := m.Jaco("status", "shop")
		named := strings.Contains(page, "Warning  "+file+": DOUBLED, MESSAGE: ") && strings.Contains(page, "not encrypted (PIN_unencrypted)")
		if !named || strings.Contains(page+m.Jaco("status", "-o", "json"), "sample") {
			t.Errorf("%s: want the names without the values in:\n%s", m.Name(), page)
		}
	}

	c.Deploy(map[string]string{
		stage.Path("shop"):               service("app.sops.env, app.sops.yaml"),
		file:                             sops("edited", "FINE=sample\nDOUBLED='sample$'\nPIN=sample\n", "app.sops.env", "edit"),
		"deployments/shop/app.sops.yaml": encrypted("app.sops.yaml", "MESSAGE: '"+account+"'\n"),
	})
	c.Settle(patience)
	wantMessage(account)
	c.Eventually(patience, "the warnings to end", func(st *status.Status) (bool, string) {
		notes := stage.Deployment(st, "shop").Ignored
		return len(notes) == 0, fmt.Sprint(notes)
	}, c.Any())
}
