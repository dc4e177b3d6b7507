package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/natefinch/atomic"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// localContext is the name of the built-in context, which selects the local socket.
const localContext = "local"

// contextFile is the user's file of named contexts.
type contextFile struct {
	// Current is the context that applies when no flag or variable selects a server. It is empty
	// for localContext.
	Current  string                   `json:"current,omitempty"`
	Contexts map[string]storedContext `json:"contexts"`
}

// storedContext is a server together with the read token for that server.
type storedContext struct {
	Server string `json:"server"`
	Token  string `json:"token"`
	// Nodes lists the addresses of other members, which are tried if the server does not answer.
	Nodes []string `json:"nodes,omitempty"`
}

// rememberNodes stores the addresses of a cluster's members in a context, unless its server has changed. Failing
// to store them does not matter to the command that runs.
func rememberNodes(e Endpoint, st *status.Status) {
	var nodes []string
	for i := range st.Nodes {
		if address := st.Nodes[i].Address; address != e.Server && rpc.CheckServer(address) == nil && !strings.Contains(address, ",") {
			nodes = append(nodes, address)
		}
	}
	if len(nodes) == 0 || slices.Equal(nodes, e.nodes) {
		return
	}
	_ = updateContexts(func(f *contextFile) error {
		if stored := f.Contexts[e.context]; stored.Server == e.Server && stored.Token == e.token {
			stored.Nodes = nodes
			f.Contexts[e.context] = stored
		}
		return nil
	})
}

// contextFilePath returns the path of the context file, which need not exist.
func contextFilePath() (string, error) {
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("find the configuration directory: %w", err)
	}
	return filepath.Join(dir, "jaco", "contexts.json"), nil
}

// findContextFile returns the path of the context file, and whether the file's directory exists. A
// service account may have no home directory, or one that it cannot search.
func findContextFile() (string, bool) {
	path, err := contextFilePath()
	if err != nil {
		return "", false
	}
	_, err = os.Stat(filepath.Dir(path))
	return path, err == nil
}

// loadContexts reads the context file. A missing file has no contexts. An unreadable file is an
// error, because its current context might select another server than the local node.
func loadContexts() (*contextFile, error) {
	contexts := &contextFile{}
	path, found := findContextFile()
	if !found {
		return contexts, nil
	}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return contexts, nil
	}
	// Windows has no mode bits. There, the file inherits the access list of the user's profile.
	if err == nil && runtime.GOOS != "windows" && info.Mode().Perm()&0o077 != 0 {
		return nil, WithHint(fmt.Errorf("%s contains tokens, but other users can access it", path), "Run `chmod 600` on the file.")
	}
	data, err := os.ReadFile(path)
	if err == nil {
		err = contexts.parse(data)
	}
	if err != nil {
		return nil, WithHint(fmt.Errorf("read the contexts in %s: %w", path, err), "Repair or delete the file.")
	}
	return contexts, nil
}

// parse decodes the content of the context file into f. A syntax error names its line.
func (f *contextFile) parse(data []byte) error {
	data = yamlhint.UTF8(data)
	if len(bytes.TrimSpace(data)) == 0 {
		return errors.New("the file is empty")
	}
	err := json.Unmarshal(data, f)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		before := data[:min(max(int(syntax.Offset)-1, 0), len(data))]
		return fmt.Errorf("line %d is not valid JSON: %w", bytes.Count(before, []byte("\n"))+1, err)
	}
	return err
}

// updateContexts applies change to the context file, and writes the file with mode 0600.
func updateContexts(change func(*contextFile) error) error {
	path, err := contextFilePath()
	if err != nil {
		return err
	}
	contexts, err := loadContexts()
	if err != nil {
		return err
	}
	if contexts.Contexts == nil {
		contexts.Contexts = map[string]storedContext{}
	}
	if err := change(contexts); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	data, err := json.MarshalIndent(contexts, "", "  ")
	if err != nil {
		return err
	}
	_ = os.Chmod(path, 0o600) // the file holds tokens, and WriteFile keeps the mode of a file that exists
	if err := atomic.WriteFile(path, bytes.NewReader(append(data, '\n'))); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// find returns the stored context with the given name.
func (f *contextFile) find(name string) (storedContext, error) {
	stored, found := f.Contexts[name]
	if !found {
		return stored, WithHint(Usagef("context %q does not exist", name), "Run `jaco bootstrap context ls` to list the contexts.")
	}
	if stored.Server == "" {
		return stored, WithHint(fmt.Errorf("context %s has no server", name), "Replace it with `jaco bootstrap context create --force`.")
	}
	return stored, nil
}
