package cli

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// WithClient calls fn with a client for the selected endpoint.
func WithClient(global *Flags, fn func(*rpc.Client) error) (err error) {
	client, err := global.dial()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	client.OnVersion = global.checkVersion
	return global.withContextHint(fn(client))
}

// withContextHint explains how to correct a context's server, if that server is unreachable and has never named other nodes.
func (g *Flags) withContextHint(err error) error {
	if !errors.Is(err, rpc.ErrUnreachable) {
		return err
	}
	selected, selectErr := g.SelectEndpoint()
	if selectErr != nil || selected.context == "" || len(selected.nodes) > 0 {
		return err
	}
	return WithHint(err, "If the address is wrong, run: jaco bootstrap context create "+selected.context+" --force --server HOST:PORT")
}

// WithLocalClient is like WithClient but fails if a remote server is selected. It is for commands
// that only the local daemon accepts.
func WithLocalClient(global *Flags, fn func(*rpc.Client) error) error {
	if err := global.RequireLocal(); err != nil {
		return err
	}
	return WithClient(global, fn)
}

func (g *Flags) dial() (*rpc.Client, error) {
	selected, err := g.SelectEndpoint()
	if err != nil {
		return nil, err
	}
	if selected.Server == "" {
		if g.tokenFile != "" || g.CAHash != "" {
			return nil, Usagef("--token-file and --ca-hash require --server")
		}
		if err := g.checkSocket(runtime.GOOS); err != nil {
			return nil, err
		}
		return rpc.DialSocket(g.Socket)
	}
	token, err := g.checkRemote(selected)
	if err != nil {
		return nil, err
	}
	if selected.context == "" || rpc.IsURL(selected.Server) {
		return rpc.DialServer(selected.Server, token, time.Now)
	}
	client, err := rpc.DialServer(strings.Join(append([]string{selected.Server}, selected.nodes...), ","), token, time.Now)
	if err == nil {
		var once sync.Once
		client.OnStatus = func(st *status.Status) { once.Do(func() { rememberNodes(selected, st) }) }
	}
	return client, err
}

// checkSocket returns an error that explains remote access if this machine has no local daemon, as on
// a laptop or in CI. An explicit --socket may be forwarded from a node, so it is not checked.
func (g *Flags) checkSocket(goos string) error {
	_, err := os.Stat(g.Socket)
	if g.Changed("socket") || goos == "linux" && !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	hint := remoteAccessHint()
	if goos != "linux" {
		return WithHint(errors.New("no server is selected, and this machine is not a node: jacod runs only on Linux"),
			hint+"\nRun commands that set up a node on that node.")
	}
	return WithHint(fmt.Errorf("no server is selected, and jaco cannot reach jacod at %s: the socket does not exist",
		g.Socket),
		hint+"\nIf this machine is a node, check that jacod is running (systemctl status jacod).")
}

// remoteAccessHint explains how to select a cluster, with a stored context if there is one.
func remoteAccessHint() string {
	stored, err := loadContexts()
	if err != nil || len(stored.Contexts) == 0 {
		return "To read from a cluster, set " + envServer + " and " + envToken + ", or run `jaco bootstrap context create`."
	}
	var commands []string
	for _, name := range slices.Sorted(maps.Keys(stored.Contexts)) {
		commands = append(commands, "`jaco bootstrap context use "+name+"`")
	}
	return "To read from a cluster, run " + strings.Join(commands, " or ") + "."
}

// checkRemote validates a remote endpoint and --ca-hash, and returns the endpoint's read token.
func (g *Flags) checkRemote(e Endpoint) (rpc.Token, error) {
	if _, err := rpc.ParseToken(e.Server); err == nil {
		return rpc.Token{}, Usagef("%s: the server is a token: it must be an address", e.origin)
	}
	if err := rpc.CheckReadServer(e.Server); err != nil {
		return rpc.Token{}, Usagef("%s: %v", e.origin, err)
	}
	want, err := ParseHash(g.CAHash)
	if err != nil {
		return rpc.Token{}, err
	}
	token, err := g.tokenFor(e)
	if err != nil {
		return rpc.Token{}, err
	}
	if want != nil && *want != token.Authority {
		return rpc.Token{}, WithHint(fmt.Errorf("--ca-hash does not match the CA in the token, which is sha256:%x", token.Authority),
			"Check that the token belongs to the right cluster. If the CA was rotated, issue a new token or omit --ca-hash.")
	}
	return token, nil
}

// ParseHash parses --ca-hash: 64 hexadecimal digits with an optional "sha256:" prefix. It returns
// nil for "".
func ParseHash(text string) (*[32]byte, error) {
	if text == "" {
		return nil, nil
	}
	var hash [32]byte
	raw, err := hex.DecodeString(strings.TrimPrefix(text, "sha256:"))
	if err != nil || copy(hash[:], raw) != len(hash) || len(raw) != len(hash) {
		return nil, WithHint(Usagef("invalid --ca-hash: must be 64 hexadecimal digits"), "To print the hash, run `jaco status keys` on a node.")
	}
	return &hash, nil
}

// maxTokenFile limits how many bytes of a token file are read. A token is a single line.
const maxTokenFile = 4 << 10

// ReadToken reads a token of the given kind from a file. If path is "-", it reads one line from
// stdin, so that a pasted token needs no end-of-file.
func ReadToken(path string, stdin io.Reader, kind cluster.TokenKind) (rpc.Token, error) {
	var text []byte
	var err error
	if path == "-" {
		text, err = bufio.NewReader(io.LimitReader(stdin, maxTokenFile)).ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			err = nil
		}
	} else {
		text, err = ReadLimited(path, maxTokenFile)
	}
	if err != nil {
		return rpc.Token{}, fmt.Errorf("--token-file: %w", err)
	}
	return ParseToken(string(yamlhint.UTF8(text)), "--token-file "+path, kind)
}

// ReadLimited reads at most limit bytes from the start of a file.
func ReadLimited(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, limit))
}

// NodeTimeout limits how long a command that also works without a cluster waits for the node's state.
const NodeTimeout = 5 * time.Second

// NodePosition returns the state of the selected cluster, or nil if no node provides it in time. It fails only
// if the node is too old.
func NodePosition(ctx context.Context, global *Flags) (node *rpc.Position, err error) {
	ctx, cancel := context.WithTimeout(ctx, NodeTimeout)
	defer cancel()
	err = WithClient(global, func(client *rpc.Client) (err error) {
		node, err = client.Position(ctx)
		return err
	})
	if errors.Is(err, errOldNode) {
		return nil, err
	}
	return node, nil // callers state what they cannot know without a node
}
