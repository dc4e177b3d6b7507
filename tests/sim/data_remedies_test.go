package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// remedy is one kind of advice in status.
type remedy struct {
	pattern *regexp.Regexp
	event   event
	// apply edits the compose file or acts directly, and returns a trailer for the commit.
	apply func(d *dataRun, c *composeFile, match []string) (trailer string)
}

// remedies lists the advice that the operator can follow. It omits advice that needs lost hardware.
var remedies = []remedy{
	{regexp.MustCompile("`x-jaco-restore: ([^`]+)`([^;,]*(?:, and remove [^;,]*)?)"), eventRemedyRestore, func(_ *dataRun, c *composeFile, match []string) string {
		c.restore = match[1]
		c.removeSettings(match[2])
		return ""
	}},
	{regexp.MustCompile(`list the backups with jaco status backups`), eventRemedyOther, func(d *dataRun, c *composeFile, _ []string) string {
		for _, b := range d.status().Backups {
			good := slices.IndexFunc(b.Entries, func(e status.BackupEntry) bool { return e.Cluster == "" && e.Verification.Passed() })
			if good < 0 { // the result of a verification may have been lost with its node
				good = slices.IndexFunc(b.Entries, func(e status.BackupEntry) bool {
					return e.Cluster == "" && e.Verification != cluster.VerificationFailed
				})
			}
			if b.Deployment == c.name() && good >= 0 {
				c.restore = fmt.Sprintf("{backup: %q, exact: true}", b.Entries[good].At.UTC().Format(minuteFormat+":05"))
			}
		}
		return ""
	}},
	{regexp.MustCompile("`x-jaco-ignore-backups: ([^`]+)`"), eventRemedyOther, func(_ *dataRun, c *composeFile, match []string) string {
		c.ignoreBackups = match[1]
		return ""
	}},
	{regexp.MustCompile("`x-jaco-home: (\\w+)`"), eventRemedyHome, func(_ *dataRun, c *composeFile, match []string) string {
		c.home, c.node = match[1], ""
		return ""
	}},
	{regexp.MustCompile("(?:in (deployments/\\S+), )?(?:add|write|set) `x-jaco-from: ([^`]+)`(?: and `x-jaco-restore: ([^`]+)`)?([^;]*, and [^;]*)?"), eventRemedyFrom, func(_ *dataRun, c *composeFile, match []string) string {
		if c.environment != "" && match[1] == "deployments/"+c.folder+"/compose.yaml" {
			c.sharedFrom = match[2]
		} else {
			c.from = match[2]
		}
		c.restore = cmp.Or(match[3], c.restore)
		c.removeSettings(match[4])
		return ""
	}},
	{regexp.MustCompile(`add its password to backup\.targets\.main\.previous_passwords|previous_passwords: not encrypted to`), eventRemedyPassword, func(d *dataRun, _ *composeFile, _ []string) string {
		d.addPreviousPasswords()
		return ""
	}},
	{regexp.MustCompile(`Give-Up: [^\s"]+`), eventRemedyOther, func(d *dataRun, _ *composeFile, match []string) string {
		// The trailer discards only the writes that exist nowhere else.
		name, _, _ := strings.Cut(strings.TrimPrefix(match[0], "Give-Up: "), "@")
		node, volume, _ := strings.Cut(name, "/")
		others := d.copies()
		held := others[place{node, volume}]
		delete(others, place{node, volume})
		for _, id := range d.lostWrites(held, others) {
			d.writes[id].discarded = true
		}
		return "\n\n" + match[0]
	}},
	{regexp.MustCompile(`(?:correct|remove) x-jaco-(node|home|from|restore)( and x-jaco-\w+)*`), eventRemedyOther, func(_ *dataRun, c *composeFile, match []string) string {
		c.removeSettings(match[0])
		return ""
	}},
	{regexp.MustCompile(`undo the changes of web since commit`), eventRemedyOther, func(d *dataRun, c *composeFile, _ []string) string {
		for _, deployment := range d.status().Deployments {
			for _, s := range deployment.Services {
				if deployment.Name == c.name() && s.Name == "web" {
					c.web = s.Image
				}
			}
		}
		return ""
	}},
	{regexp.MustCompile(`docker volume rm`), eventRemedyOther, func(d *dataRun, _ *composeFile, _ []string) string {
		d.cleanUp()
		return ""
	}},
}

// removeSettings removes the volume's settings that a text names.
func (c *composeFile) removeSettings(text string) {
	for name, value := range map[string]*string{"node": &c.node, "home": &c.home, "from": &c.from, "restore": &c.restore} {
		if strings.Contains(text, "x-jaco-"+name) {
			*value = ""
		}
	}
}

// firstRemedy returns the remedy that comes first in a text, and its match.
// The target is always available and a node that is down returns, so advice about them means to wait.
func firstRemedy(text string) (first *remedy, match []string) {
	text, _, _ = strings.Cut(text, "make the target available")
	text, _, _ = strings.Cut(text, "bring the node back")
	position := len(text)
	for i := range remedies {
		if at := remedies[i].pattern.FindStringIndex(text); at != nil && at[0] < position {
			first, position, match = &remedies[i], at[0], remedies[i].pattern.FindStringSubmatch(text)
		}
	}
	return first, match
}

const (
	// maxRemedies is how many remedies in a row the operator applies.
	maxRemedies = 4
	// readingTime is how long a remedy must stay in status before the operator applies it.
	readingTime = 10 * time.Second
	// remedyTimeout is how long the service may be down without a remedy in status.
	remedyTimeout = 3 * time.Minute
)

// obey applies the first remedy in status until the service runs. It reports whether the service does.
func (d *dataRun) obey() bool {
	d.obeying = true
	defer func() { d.obeying = false }()
	for applied := 0; d.failed() == ""; applied++ {
		first, match := d.awaitRemedy()
		switch {
		case d.runs():
			return true
		case first == nil:
			d.fail("no remedy: the database is not running, and status prints nothing that the operator can do: %q", d.reasons())
		case applied == maxRemedies:
			d.fail("useless remedies: the database is not running after %d remedies: %q", applied, d.reasons())
		default:
			d.say("operator: applies %q from %q", match[0], d.reasons())
			d.count(first.event)
			d.announceSkippedBackup(d.reasons())
			c := d.withWorkingWeb(d.file())
			if trailer := first.apply(d, &c, match); !d.submit(c, "Follow the advice"+trailer) {
				d.fail("useless remedy: the plan refuses %q", match[0])
			}
		}
	}
	return false
}

// skippingRestore matches advice that restores one backup and skips another. It captures the chosen backup's time.
var skippingRestore = regexp.MustCompile(`restore the backup of ([\d-]+ [\d:]+) UTC.*?this skips the backup of`)

// announceSkippedBackup excuses the writes that the chosen backup lacks, if the advice names a backup that it skips.
func (d *dataRun) announceSkippedBackup(advice string) {
	match := skippingRestore.FindStringSubmatch(advice)
	if match == nil {
		return
	}
	var chosen []int // backups of other data may have started in the same second
	d.archive.set(func() {
		for i := range d.archive.saved {
			if b := &d.archive.saved[i]; b.At.UTC().Format(time.DateTime) == match[1] {
				chosen = append(chosen, b.holds)
			}
		}
	})
	if len(chosen) == 0 {
		d.fail("useless remedy: no backup started at %s", match[1])
	}
	d.announced = append(d.announced, announcement{holds: d.live.holds, except: chosen})
}

func TestSkippedBackupExcusesOnlyMissingWrites(t *testing.T) {
	d := &dataRun{world: &world{archive: &archive{}}, writes: newHistory()}
	saved := d.writes.add(write{})
	d.live.holds = d.writes.add(write{parent: saved})
	chosen := savedBackup{holds: saved}
	chosen.At = time.Date(2000, 1, 1, 0, 5, 0, 0, time.UTC)
	d.archive.saved = []savedBackup{chosen}

	d.announceSkippedBackup("to restore the backup of 2000-01-01 00:05:00 UTC, add the line; this skips the backup of 2000-01-01 00:06:00 UTC")
	if got := d.uncovered([]int{d.live.holds, saved}, d.announced[0]); !slices.Equal(got, []int{saved}) {
		t.Errorf("the writes %v must survive, want only %d", got, saved)
	}
}

// runs reports whether the deployment at the head of the branch serves clients.
func (d *dataRun) runs() bool { return d.serving && d.live.deployment == d.file().name() }

// awaitRemedy waits until the service runs, or status has shown the same first remedy for readingTime.
func (d *dataRun) awaitRemedy() (first *remedy, match []string) {
	shown, since := "", time.Now()
	if !d.await(remedyTimeout, func() bool {
		if d.runs() {
			return true
		}
		if first, match = firstRemedy(d.reasons()); first == nil {
			shown = ""
			return false
		}
		if match[0] != shown {
			shown, since = match[0], time.Now()
		}
		return time.Since(since) >= readingTime
	}) {
		return nil, nil
	}
	return first, match
}

// addPreviousPasswords lists every stored password in cluster.yaml.
func (d *dataRun) addPreviousPasswords() {
	text, err := d.console.recipient()
	if err != nil {
		d.fail("status recipient: %v", err)
		return
	}
	recipient := rig.Must[*age.X25519Recipient](d.t)(age.ParseX25519Recipient(text))
	d.git.previousPasswords = nil
	d.archive.set(func() {
		for _, password := range d.archive.passwords {
			var encrypted bytes.Buffer
			armored := armor.NewWriter(&encrypted)
			w := rig.Must[io.WriteCloser](d.t)(age.Encrypt(armored, recipient))
			io.WriteString(w, password)
			w.Close()
			armored.Close()
			d.git.previousPasswords = append(d.git.previousPasswords, strconv.Quote(encrypted.String()))
		}
	})
}
