package backups

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/load"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// guestBook is a service that writes to its volume for each request, as a user other than root. If the write fails, it
// responds with status 500, and keeps running.
const guestBook = `services:
  web:
    image: busybox:1.37
    pull_policy: never
    environment: {RELEASE: %s}
    command:
      - sh
      - -ec
      - |
        mkdir -p /www/cgi-bin
        echo '#!/bin/sh
        printf "%%4096s" entry >>/files/entries || echo "Status: 500 Error"
        echo' >/www/cgi-bin/index.cgi
        echo started >>/files/entries
        chmod 777 /files/entries /www/cgi-bin/index.cgi
        trap 'exit 0' TERM
        httpd -f -p 8080 -h /www -u 65534:65534 &
        wait
    volumes: ["files:/files"]
    deploy: {update_config: {monitor: 1s}}
volumes:
  files:
    x-jaco-backup:
      schedule: "0 0 29 2 *"
      dump: {service: web, command: cat /files/entries}
      verify: {restore: "cat >/files/entries"}
`

// TestRequestsFailOnAFullDisk fills Docker's disk right after a release, except for a part of the space that is
// reserved for root. No container crashes. The first alarm must advise freeing the disk, and that must end the outage.
// A backup on the full disk cannot be verified, and the printed command must replace it.
func TestRequestsFailOnAFullDisk(t *testing.T) {
	stage.Full(t)
	if err := rig.LoopMissing(); err != nil {
		t.Skip("on purpose: ", err)
	}
	image := stage.BusyBoxImage(t)
	for _, applet := range []string{"cat", "chmod", "mkdir"} {
		image.Copies["/bin/"+applet] = image.Copies["/bin/sh"]
	}
	var disk *rig.EngineDisk
	c := stage.NewCluster(t, stage.ClusterConfig{
		Nodes:  1,
		Images: []rig.Image{image},
		Daemon: func(node *rig.Node, _ *rig.DaemonConfig) {
			disk = rig.Must[*rig.EngineDisk](t)(node.Engine.MoveToLoopDisk(t.Context(), 512<<20, 5))
		},
	})
	chat := c.NewChat(t)
	target := fmt.Sprintf("backup: {targets: {nas: {local: true, path: %s}}}\n", filepath.Join(t.TempDir(), "nas"))
	const route = `routes: [{domain: shop.example.com, service: web, port: 8080, tls: "off"}]` + "\n"
	for _, release := range []string{"one", "two"} {
		c.Deploy(map[string]string{
			"cluster.yaml":               notifying(chat) + target,
			"deployments/shop/jaco.yaml": route,
			stage.Path("shop"):           fmt.Sprintf(guestBook, release),
		})
	}

	c.Check(disk.Fill(8 << 20))
	c.Load(load.Config{URL: "http://shop.example.com/", HTTP1: 1})
	alarm := awaitMessage(t, c, chat, `(?s)deployment shop .* clients are not served.*`)[0]
	if !strings.Contains(alarm, "First free some disk space on node n1.\nTo list the disks") {
		t.Errorf("the first alarm does not advise freeing the disk:\n%s", alarm)
	}
	shell := c.NewShell(t, c.Any(), c.Alice, c.Repo)
	out := shell.Run("jaco audit review shop --backup --sign --yes")
	remedy := regexp.MustCompile("the backup of shop/files is not verified: .*`(jaco .*)`").FindStringSubmatch(out)
	if remedy == nil {
		t.Fatalf("the request prints no warning with a remedy:\n%s", out)
	}

	c.Check(disk.Free())
	awaitMessage(t, c, chat, "the outage of web has ended")
	if out := shell.Run(remedy[1] + " --yes"); strings.Contains(out, "not verified") {
		t.Errorf("%s makes no verified backup:\n%s", remedy[1], out)
	}
	awaitMessage(t, c, chat, "backups of shop/files succeed again")
}
