package upgrade

import (
	"strings"
	"testing"
)

func TestOlder(t *testing.T) {
	for _, test := range []struct {
		a, b string
		want bool
	}{
		{"v1.4.0", "v1.5.0", true},
		{"v1.5.0", "v1.4.9", false},
		{"v1.5.0", "v1.5.0", false},
		{"v1.5.0-rc.1", "v1.5.0", true},
		{"v1.5.0", "v1.5.0-3-g0a1b2c3", true},
		{"v1.5.0-3-g0a1b2c3", "v1.5.0", false},
		{"v1.5.0-3-g0a1b2c3-dirty", "v1.5.1", true},
		{"v1.4.0", "v1.5.0-pre.20260102030405.gffffffff", true},
		{"v1.5.0-pre.20260102030405.gffffffff", "v1.5.0-pre.20260102030406.g00000000.dirty", true},
		{"v1.5.0-pre.20260102030405.g0a1b2c3d", "v1.5.0-rc.1", true},
		{"v1.5.0", "v1.5.0-pre.20260102030405.g0a1b2c3d", false},
		{"0a1b2c3", "v1.5.0", false},
		{"v1.5.0", "devel", false},
	} {
		if got := older(test.a, test.b); got != test.want {
			t.Errorf("older(%s, %s) is %v", test.a, test.b, got)
		}
	}
}

// TestPackages starts with v1 installed and v2 selected, and then installs various packages.
func TestPackageEndsAFailedUpgrade(t *testing.T) {
	var c Choice
	c.Ask("v2.0.0", "v1.0.0")
	c.Try("v2.0.0", "")
	c.GiveUp("install the package instead")
	if c.Begin("v1.0.0"); c.GivenUp == nil {
		t.Errorf("a restart ends the failure: %+v", c)
	}
	if c.Begin("v2.0.0"); c.GivenUp != nil || !c.done("v2.0.0") {
		t.Errorf("with the package: %+v", c)
	}
}

func TestPackages(t *testing.T) {
	for _, test := range []struct {
		installed, runs string // "" means the installed binary
		done            bool
	}{
		{"v1.0.0", "v2.0.0", true},
		{"v1.5.0", "v2.0.0", true},
		{"v2.0.0", "", true},
		{"v3.0.0", "", true},
		{"0a1b2c3", "", true}, // not comparable, so the newly installed package wins
	} {
		var c Choice
		c.Ask("v2.0.0", "v1.0.0")
		c.Try("v2.0.0", "")
		c.Begin("v1.0.0")
		c.Settle()
		c.Begin(test.installed)
		running := c.Version
		if running == "" {
			running = test.installed
		}
		if c.Version != test.runs || c.done(running) != test.done {
			t.Errorf("with package %s: %+v", test.installed, c)
		}
		c.Ask("v1.5.0", test.installed) // a commit deliberately requests an older version
		if c.done(running) || c.Overruled {
			t.Errorf("a later commit had no effect: %+v", c)
		}
	}
}

func TestTrialIsGivenUp(t *testing.T) {
	var c Choice
	c.Ask("v2.0.0", "v1.0.0")
	c.Try("v2.0.0", "")
	c.Begin("v1.0.0")
	c.Settle()
	c.Ask("v3.0.0", "v1.0.0")
	c.Try("v3.0.0", "v2.0.0")
	for range maxStarts {
		if c.Begin("v1.0.0"); c.Version != "v3.0.0" || c.Settled() != "v2.0.0" {
			t.Fatalf("on trial: %+v", c)
		}
		c.Trial.Problem = "no such file"
	}
	if c.Begin("v1.0.0"); c.Version != "v2.0.0" || c.Trial != nil || c.GivenUp == nil || !strings.HasSuffix(c.GivenUp.Reason, "no such file") {
		t.Fatalf("after %d starts: %+v", maxStarts, c)
	}
	if c.Ask("v3.0.0", "v1.0.0"); c.GivenUp == nil {
		t.Error("the same version gets another chance")
	}
	if c.Ask("v3.0.1", "v1.0.0"); c.GivenUp != nil || c.done("v2.0.0") {
		t.Errorf("another version is not tried: %+v", c)
	}
}
