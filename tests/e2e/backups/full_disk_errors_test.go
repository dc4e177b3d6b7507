package backups

import (
	"fmt"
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
        chmod 777 /files /www/cgi-bin/index.cgi
        httpd -f -p 8080 -h /www -u 65534:65534
    stop_grace_period: 1s
    volumes: ["files:/files"]
    deploy: {update_config: {monitor: 1s}}
volumes:
  files: {}
`

// TestRequestsFailOnAFullDisk fills Docker's disk right after a release, except for a part of the space that is
// reserved for root. No container crashes. The first alarm must advise freeing the disk, and that must end the outage.
func TestRequestsFailOnAFullDisk(t *testing.T) {
	stage.Full(t)
	if err := rig.LoopMissing(); err != nil {
		t.Skip("on purpose: ", err)
	}
	image := stage.BusyBoxImage(t)
	for _, applet := range []string{"mkdir", "chmod"} {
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
	const route = `routes: [{domain: shop.example.com, service: web, port: 8080, tls: "off"}]` + "\n"
	for _, release := range []string{"one", "two"} {
		c.Deploy(map[string]string{
			"cluster.yaml":               notifying(chat),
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
	c.Check(disk.Free())
	awaitMessage(t, c, chat, "the outage of web has ended")
}
