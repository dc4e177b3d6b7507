package stopfirst

import (
	"context"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/load"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program peer ./tests/harness/rig/cmd/peer

func TestMain(m *testing.M) { rig.Main(m, "bench/stopfirst") }

const (
	updates = 20
	clients = 4
	timeout = time.Minute
	// pause separates the updates. Traefik applies at most one change in 2 s, which must not count against it.
	pause = 3 * time.Second
	// tools is where build/deps.sh installs the programs of conda-forge.
	tools = "/usr/local/lib/jaco-tools/bin/"
)

// webFile is the compose file of both sides. The service finishes its requests in flight when it stops.
const webFile = `volumes: {data: {}}
services:
  web:
    image: ` + stage.PeerImage + `
    pull_policy: never
    hostname: round-%d
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, /peer, -probe, "http://127.0.0.1:8080/healthz"], interval: 1s}
`

// traefikLines continues webFile.
const traefikLines = `    labels:
      traefik.enable: "true"
      traefik.http.routers.web.rule: Host("shop.test")
      traefik.http.services.web.loadbalancer.server.port: "8080"
  traefik:
    image: traefik:3
    pull_policy: never
    command: [--providers.docker.exposedbydefault=false, "--entrypoints.web.address=:8000", --global.checknewversion=false]
    ports: ["80:8000"]
    volumes: ["%s:/var/run/docker.sock:ro"]
`

func BenchmarkStopFirst(b *testing.B) {
	c := stage.NewCluster(b, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{stage.NewPeerImage(b)}})
	measure(b, c.Rig, c.Member(0).Node, func(round int) {
		c.Deploy(map[string]string{
			stage.Path("shop"):           fmt.Sprintf(webFile, round),
			"deployments/shop/jaco.yaml": "routes:\n  - {domain: shop.test, tls: off, service: web, port: 8080}\n",
		})
	})
}

func BenchmarkCompose(b *testing.B) {
	traefik, err := exec.LookPath(tools + "traefik")
	if err != nil {
		b.Fatalf("%v; install micromamba, and run build/deps.sh bench", err)
	}
	r := rig.Start(b, rig.Config{})
	engine := r.Node().Engine
	loader := rig.Must[map[string]string](b)(rig.SharedFiles(b.Context(), "/bin/sh")) // Traefik needs the dynamic loader
	for _, image := range []rig.Image{stage.NewPeerImage(b), {Ref: "traefik:3", Binary: traefik, Copies: loader}} {
		rig.Must[string](b)(engine.Build(b.Context(), image))
	}
	measure(b, r, r.Node(), func(round int) {
		up := exec.CommandContext(b.Context(), tools+"docker-compose", "-p", "shop", "-f", "-", "up", "--wait")
		up.Env = []string{"HOME=" + r.Dir, "DOCKER_HOST=" + engine.Host()}
		up.Stdin = strings.NewReader(fmt.Sprintf(webFile+traefikLines, round, engine.Socket()))
		if out, err := up.CombinedOutput(); err != nil {
			b.Fatalf("docker compose up: %v\n%s", err, out)
		}
	})
}

// measure deploys round 0, and then the other rounds under load.
func measure(b *testing.B, r *rig.Rig, node *rig.Node, deploy func(round int)) {
	deploy(0)
	l := rig.Must[*load.Load](b)(load.Start(b.Context(), load.Config{
		URL: "http://shop.test/", HTTP1: clients, Patience: timeout, Dial: r.LAN.NetNS.DialContext,
		Nodes: []load.Node{{Name: node.Name, Address: netip.AddrPortFrom(node.Address, 80)}},
	}))
	defer l.Stop()
	awaitRound := func(round int) {
		rig.Eventually(b, timeout, fmt.Sprint("responses from round ", round), func(context.Context) (bool, string) {
			steady, state := l.Steady()
			return steady && len(l.Report().Replicas) > round, state
		})
		wait.Sleep(b.Context(), pause)
	}
	awaitRound(0)
	before := l.Report().Kinds[load.HTTP1]
	watching, stop := context.WithCancel(b.Context())
	defer stop()
	longest := make(chan time.Duration, 1)
	go func() { longest <- longestWait(watching, l) }()
	for round := 1; round <= updates; round++ {
		deploy(round)
		awaitRound(round)
	}
	stop()
	after := l.Report().Kinds[load.HTTP1]
	b.ReportMetric(float64(after.Failed-before.Failed), "failed")
	b.ReportMetric(float64(after.Answered-before.Answered), "answered")
	b.ReportMetric((<-longest).Seconds(), "s-longest-wait")
}

// longestWait returns the longest time without a correct response, once ctx is done.
func longestWait(ctx context.Context, l *load.Load) (longest time.Duration) {
	answered, since := 0, time.Now()
	for wait.Sleep(ctx, 20*time.Millisecond) {
		longest = max(longest, time.Since(since))
		if now := l.Report().Kinds[load.HTTP1].Answered; now > answered {
			answered, since = now, time.Now()
		}
	}
	return longest
}
