package month

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// startComposeHost runs the projects in testdata under Docker Compose, on a host with jacod but no cluster,
// and starts the customer.
func startComposeHost(t *testing.T) *month {
	ctx := t.Context()
	loader := rig.Must[map[string]string](t)(rig.SharedFiles(ctx, "/bin/sh")) // Traefik needs the dynamic loader
	traefik := rig.Image{Ref: "traefik:3", Binary: rig.Tool(t, "traefik"), Copies: loader}
	postgres := rig.Must[rig.Image](t)(stage.Postgres(ctx, "postgres:test"))
	m := &month{root: t, t: t}
	c := stage.NewCluster(t, stage.ClusterConfig{
		Nodes: 1, NoInit: true, Transport: stage.HTTP, Registry: true, Images: []rig.Image{postgres},
		Daemon: func(node *rig.Node, config *rig.DaemonConfig) {
			config.Settings["name"] = nil // as packaged
			config.HostName, m.nextNodeName = cmp.Or(m.nextNodeName, node.Name), ""
		},
	})
	host := c.Member(0)
	for _, image := range []rig.Image{traefik, stage.BusyBoxImage(t), {Ref: baseImage, Binary: rig.Must[string](t)(rig.Bin("app"))}} {
		rig.Must[string](t)(host.Node.Engine.Build(ctx, image))
	}

	m.Cluster, m.alice = c, c.NewShell(t, host, c.Alice, c.Repo)
	first := release{build: m.buildImage(), message: "hello"}
	m.shop = &site{deployment: deployment{m: m, name: "shop"}, committed: first, expected: first}
	m.blog = &site{deployment: deployment{m: m, name: "blog"}, committed: first, expected: first}
	m.database = &m.shop.deployment
	c.Check(os.CopyFS(filepath.Join(m.alice.Home, "srv"), os.DirFS("testdata")))
	variables := "REGISTRY=" + c.Registry.Addr + "\nWEB_TAG=" + first.build + "\n"
	m.alice.Write(map[string]string{
		"srv/proxy/.env": "SOCKET=" + host.Node.Engine.Socket() + "\n",
		"srv/shop/.env":  variables + "DB_PASSWORD=s3cr3t-of-the-shop\n",
		"srv/blog/.env":  variables,
	})
	m.alice.Run("set -e; docker network create proxy; for p in proxy blog shop; do cd ~/srv/$p; docker compose up -d; done")
	m.shop.waitUntilServed()
	m.blog.waitUntilServed()
	m.customer = newCustomer(t, m.shop)
	m.customer.orderThrough(host.Node)
	checkOrders(m)
	return m
}
