package node

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	nodeaddress "github.com/jaco-sh/jaco/cmd/jacod/node/address"
	"github.com/jaco-sh/jaco/cmd/preflight"
)

// maxTokenFileBytes is the maximum number of bytes read from a token file.
const maxTokenFileBytes = 4 << 10

// ProbeServer checks that this machine can reach the cluster member at the address server. If
// tokenFile names a file with a join token, ProbeServer also runs the connection tests of
// a join. It returns nil if no server is given.
func ProbeServer(ctx context.Context, config config.Config, server, tokenFile string, stdin io.Reader) (*preflight.Server, error) {
	switch {
	case server == "" && tokenFile == "":
		return nil, nil
	case server == "":
		return nil, errors.New("--token-file requires --server")
	}
	if err := rpc.CheckServer(server); err != nil {
		return nil, fmt.Errorf("--server: %w", err)
	}
	met := &preflight.Server{Address: server}
	if tokenFile == "" {
		connection, err := (&net.Dialer{Timeout: serverDialTimeout}).DialContext(ctx, "tcp", server)
		if err != nil {
			met.Problem = fmt.Errorf("cannot connect to %s: check that jacod is running there and that no firewall blocks this machine (%w)", server, err)
			return met, nil
		}
		return met, connection.Close()
	}
	token, err := readJoinToken(tokenFile, stdin)
	if err != nil {
		return nil, fmt.Errorf("--token-file: %w", err)
	}
	met.Problem = probeWithToken(ctx, config, token, met)
	return met, nil
}

// probeWithToken fills in the fields of met that need a token.
func probeWithToken(ctx context.Context, config config.Config, token rpc.Token, met *preflight.Server) error {
	paths := pathCheck{server: met.Address, token: token, clock: time.Now, name: config.Name}
	port, portErr := rpc.OpenPort(ctx, config.Listen, nil)
	if portErr == nil {
		defer port.Close()
		paths.greeting = rpc.Greet(port)
	}
	client := rpc.NewJoinClient(met.Address, time.Now)
	client.Port = config.ControlPort()
	hello, err := client.Hello(ctx, token)
	if err != nil {
		return err
	}
	met.Asked, met.Behind = true, hello.Way.Behind
	if portErr != nil {
		met.Warnings = []string{"the connection back to this machine was not tested: " + portErr.Error()}
		return nil
	}
	chooser, err := nodeaddress.NewChooser(config, host.Addresses, rpc.AddressChoice{Command: "jaco bootstrap join --server " + met.Address + " --token-file -"})
	if err != nil {
		return err
	}
	if met.Advertised, err = chooser.Choose(hello.Way.Seen); err != nil {
		return err
	}
	paths.address = nodeaddress.ControlPort(config, met.Advertised)
	met.Warnings, met.PathProblem = paths.run(ctx)
	return nil
}

// serverDialTimeout bounds the attempt to connect to the member.
const serverDialTimeout = 5 * time.Second

func readJoinToken(path string, stdin io.Reader) (rpc.Token, error) {
	from := stdin
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return rpc.Token{}, err
		}
		defer file.Close()
		from = file
	}
	text, err := bufio.NewReader(io.LimitReader(from, maxTokenFileBytes)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return rpc.Token{}, err
	}
	token, err := rpc.ParseToken(text)
	if err != nil {
		return token, err
	}
	return token, token.WantKind(cluster.TokenJoin)
}
