package main

import (
	"bufio"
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

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
)

// withClient calls fn with a client for the selected endpoint.
func withClient(global *globalFlags, fn func(*rpc.Client) error) (err error) {
	client, err := global.dial()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	return fn(client)
}

// withLocalClient is like withClient but fails if a remote server is selected. It is for commands
// that only the local daemon accepts.
func withLocalClient(global *globalFlags, fn func(*rpc.Client) error) error {
	if err := global.requireLocal(); err != nil {
		return err
	}
	return withClient(global, fn)
}

func (g *globalFlags) dial() (*rpc.Client, error) {
	selected, err := g.selectEndpoint()
	if err != nil {
		return nil, err
	}
	if selected.server == "" {
		if g.tokenFile != "" || g.caHash != "" {
			return nil, usagef("--token-file and --ca-hash require --server")
		}
		if err := g.checkSocket(runtime.GOOS); err != nil {
			return nil, err
		}
		return rpc.DialSocket(g.socket)
	}
	token, err := g.checkRemote(selected)
	if err != nil {
		return nil, err
	}
	if selected.context == "" || rpc.IsURL(selected.server) {
		return rpc.DialServer(selected.server, token, time.Now)
	}
	client, err := rpc.DialServer(strings.Join(append([]string{selected.server}, selected.nodes...), ","), token, time.Now)
	if err == nil {
		var once sync.Once
		client.OnStatus = func(st *status.Status) { once.Do(func() { rememberNodes(selected, st) }) }
	}
	return client, err
}

// checkSocket returns an error that explains remote access if this machine has no local daemon, as on
// a laptop or in CI. An explicit --socket may be forwarded from a node, so it is not checked.
func (g *globalFlags) checkSocket(goos string) error {
	_, err := os.Stat(g.socket)
	if g.changed("socket") || goos == "linux" && !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	hint := remoteAccessHint()
	if goos != "linux" {
		return withHint(errors.New("no server is selected, and this machine is not a node: jacod runs only on Linux"),
			hint+"\nRun commands that set up a node on that node.")
	}
	return withHint(fmt.Errorf("cannot reach jacod at %s: the socket does not exist", g.socket),
		"On a node, check that jacod is running (systemctl status jacod).\n"+hint)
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
func (g *globalFlags) checkRemote(e endpoint) (rpc.Token, error) {
	if _, err := rpc.ParseToken(e.server); err == nil {
		return rpc.Token{}, usagef("%s: the server is a token: it must be an address", e.origin)
	}
	if err := rpc.CheckReadServer(e.server); err != nil {
		return rpc.Token{}, usagef("%s: %v", e.origin, err)
	}
	want, err := parseHash(g.caHash)
	if err != nil {
		return rpc.Token{}, err
	}
	token, err := g.tokenFor(e)
	if err != nil {
		return rpc.Token{}, err
	}
	if want != nil && *want != token.Authority {
		return rpc.Token{}, withHint(fmt.Errorf("--ca-hash does not match the CA in the token, which is sha256:%x", token.Authority),
			"Check that the token belongs to the right cluster. If the CA was rotated, issue a new token or omit --ca-hash.")
	}
	return token, nil
}

// parseHash parses --ca-hash: 64 hexadecimal digits with an optional "sha256:" prefix. It returns
// nil for "".
func parseHash(text string) (*[32]byte, error) {
	if text == "" {
		return nil, nil
	}
	var hash [32]byte
	raw, err := hex.DecodeString(strings.TrimPrefix(text, "sha256:"))
	if err != nil || copy(hash[:], raw) != len(hash) || len(raw) != len(hash) {
		return nil, withHint(usagef("invalid --ca-hash: must be 64 hexadecimal digits"), "To print the hash, run `jaco status keys` on a node.")
	}
	return &hash, nil
}

// maxTokenFile limits how many bytes of a token file are read. A token is a single line.
const maxTokenFile = 4 << 10

// readToken reads a token of the given kind from a file. If path is "-", it reads one line from
// stdin, so that a pasted token needs no end-of-file.
func readToken(path string, stdin io.Reader, kind cluster.TokenKind) (rpc.Token, error) {
	var text []byte
	var err error
	if path == "-" {
		text, err = bufio.NewReader(io.LimitReader(stdin, maxTokenFile)).ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			err = nil
		}
	} else {
		text, err = readLimited(path, maxTokenFile)
	}
	if err != nil {
		return rpc.Token{}, fmt.Errorf("--token-file: %w", err)
	}
	return parseToken(string(decodeText(text)), "--token-file "+path, kind)
}

func readLimited(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, limit))
}

// decodeText converts text with a byte order mark to plain UTF-8. Windows PowerShell writes
// redirected output as UTF-16, and Notepad may add a byte order mark.
func decodeText(text []byte) []byte {
	if decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), text); err == nil {
		return decoded
	}
	return text
}
