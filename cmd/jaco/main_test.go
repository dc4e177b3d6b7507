package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"jaco": main})
}

// TestScripts runs the scripts in testdata/script. They run the real jaco against a real RPC server
// on a socket, backed by an in-memory cluster. In addition to testscript's own commands, they can
// use:
//
//	serve STATE          start the daemon with the cluster in STATE, a key of states
//	serve uninitialized  start the daemon without a cluster
//	change STATE         switch the cluster to another state
//	asked                wait until the status has been requested
//	exits CODE ARGS      run jaco and check its exit code
//	bundle FILE          write the bundle of a cluster with a signed history
//	flip FILE N          flip one bit of byte N; a negative N counts from the end
//	anchor NAME          set the environment variable NAME to that cluster's anchor
//	envfile NAME FILE    set the environment variable NAME to the line in FILE
//	listen               open the control port for remote readers
//
// The listen command sets $SERVER to the port's address and $CA_HASH to the CA's hash. It writes
// read.token, expired.token, revoked.token, foreign.token and join.token.
func TestScripts(t *testing.T) {
	params := scriptParams(t, "testdata/script")
	params.UpdateScripts = *update
	testscript.Run(t, params)
}

// scriptParams returns the settings and commands for the scripts in a directory.
func scriptParams(t *testing.T, dir string) testscript.Params {
	signed := signedlog.New(t)
	return testscript.Params{
		Dir:                 dir,
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("TZ", "UTC")
			env.Setenv("JACO", "jaco --socket jaco.sock")
			env.Values[memberKey{}] = newFakeMember(signed)
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"serve": cmdServe, "change": cmdChange, "exits": cmdExits, "flip": cmdFlip, "listen": cmdListen,
			"asked": func(ts *testscript.TestScript, _ bool, _ []string) { <-memberOf(ts).asked },
			"bundle": func(ts *testscript.TestScript, _ bool, args []string) {
				ts.Check(os.WriteFile(ts.MkAbs(args[0]), signed.Bundle, 0o600))
			},
			"envfile": func(ts *testscript.TestScript, _ bool, args []string) {
				ts.Setenv(args[0], strings.TrimSpace(ts.ReadFile(args[1])))
			},
			"anchor": func(ts *testscript.TestScript, _ bool, args []string) { ts.Setenv(args[0], signed.Anchor.String()) },
		},
	}
}

// memberKey is the key of a script's fakeMember in testscript.Env.Values.
type memberKey struct{}

func memberOf(ts *testscript.TestScript) *fakeMember {
	member, ok := ts.Value(memberKey{}).(*fakeMember)
	if !ok {
		ts.Fatalf("the script has no member")
	}
	return member
}

func cmdServe(ts *testscript.TestScript, _ bool, args []string) {
	member := memberOf(ts)
	server := rpc.NewServer(member, member)
	if args[0] != "uninitialized" {
		ts.Check(member.setState(args[0]))
		server.Attach(member, member, member, member)
	}
	member.server = server
	listener, err := net.Listen("unix", filepath.Join(ts.Getenv("WORK"), "jaco.sock"))
	ts.Check(err)
	member.run(ts, func(ctx context.Context) error { return server.Serve(ctx, listener) })
}

func cmdChange(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(memberOf(ts).setState(args[0]))
}

func cmdExits(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	code := 0
	if failed, ok := errors.AsType[*exec.ExitError](ts.Exec("jaco", append([]string{"--socket", "jaco.sock"}, args[1:]...)...)); ok {
		code = failed.ExitCode()
	}
	if code != want {
		ts.Fatalf("jaco exited with %d, want %d", code, want)
	}
}

func cmdFlip(ts *testscript.TestScript, _ bool, args []string) {
	path := ts.MkAbs(args[0])
	data, err := os.ReadFile(path)
	ts.Check(err)
	at, err := strconv.Atoi(args[1])
	ts.Check(err)
	if at < 0 {
		at += len(data)
	}
	if at < 0 || at >= len(data) {
		ts.Check(fmt.Errorf("flip: %s has %d bytes", args[0], len(data)))
	}
	data[at] ^= 1
	ts.Check(os.WriteFile(path, data, 0o600))
}
