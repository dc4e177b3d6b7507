package chaos

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// addPagerSecret gives a node the secret of the webhook channel.
func addPagerSecret(node *rig.Node, config *rig.DaemonConfig) error {
	file := filepath.Join(node.Dir, "pager.secret")
	config.Settings["secret_files"] = map[string]string{"pager": file}
	return os.WriteFile(file, []byte("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n"), 0o600)
}

// pagerChannel returns the part of cluster.yaml that sends faults to a webhook.
func pagerChannel(url string) string {
	const settings = "type: webhook, secret: pager, insecure: true, events: [degraded]"
	return fmt.Sprintf("notifications: {channels: {pager: {url: %q, %s}}}\n", url, settings)
}

// storeOutages returns a letter for each message about an outage of the store: A for an alarm, and R for a recovery. A
// partial outage can become a full one, so the alarm for that step has no letter.
func (c *cluster) storeOutages() string {
	var letters string
	wasPartial := false
	for _, message := range c.pager.Messages("deployment store ") {
		switch {
		case strings.Contains(message, "clients are not served"):
			isPartial := strings.Contains(message, "some clients")
			if isPartial || !wasPartial {
				letters += "A"
			}
			wasPartial = isPartial
		case strings.Contains(message, "the outage of store has ended"):
			letters += "R"
			wasPartial = false
		}
	}
	return letters
}

// expectAlarms waits until the webhook has got the given letters of storeOutages since awaitQuietPager.
func (c *cluster) expectAlarms(desc, want string) {
	c.t.Helper()
	c.expect(desc, func() error {
		if got := strings.TrimPrefix(c.storeOutages(), c.earlierOutages); got != want {
			return fmt.Errorf("the webhook got %q, want %q:\n%s", got, want,
				strings.Join(c.pager.Messages("deployment store "), "\n"))
		}
		return nil
	})
}

// awaitQuietPager waits until the store's last alarm has had its recovery. Otherwise a new outage would continue that
// of an earlier round.
func (c *cluster) awaitQuietPager() {
	c.t.Helper()
	c.expect("the recovery after earlier alarms", func() error {
		if c.earlierOutages = c.storeOutages(); strings.HasSuffix(c.earlierOutages, "A") {
			return fmt.Errorf("the webhook got %q", c.earlierOutages)
		}
		return nil
	})
}

func expectOneRecovery(c *cluster) { c.expectAlarms("one recovery", "AR") }
