// Command demo demonstrates JACO on this machine. A signed push is deployed, an unsigned push
// waits for a signed tag, and the audit log proves both. The demo runs real commands and prints them
// with their output. On exit it removes everything that it created.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// cleanUpTimeout limits the cleanup.
const cleanUpTimeout = time.Minute

func main() {
	bin := flag.String("bin", "bin", "directory that contains jacod and jaco")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *bin, os.Getenv("DEMO_EXIT") == "1")
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "\ndemo:", err)
		os.Exit(1)
	}
}

// run sets up the demo, plays it, and always cleans up.
func run(ctx context.Context, bin string, exit bool) (err error) {
	bin, err = filepath.Abs(bin)
	if err != nil {
		return err
	}
	d := &demo{out: os.Stdout}
	defer func() {
		// Ctrl-C has canceled ctx, so the cleanup needs its own context.
		clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout)
		defer cancel()
		if e := d.cleanUp(clean); e != nil {
			err = errors.Join(err, fmt.Errorf("clean up: %w", e))
		}
	}()
	if err := d.prepare(ctx, bin); err != nil {
		return err
	}
	if err := d.play(ctx); err != nil {
		if d.daemon != nil {
			fmt.Fprintf(os.Stderr, "\nlast lines of the daemon's log:\n%s\n", d.daemon.Tail(30))
		}
		return err
	}
	if exit {
		d.printHeading("Done. The demo now removes everything that it created.")
		return nil
	}
	d.printHeading("The cluster is still running. Explore it in a browser or from another terminal:")
	fmt.Fprintf(d.out, "  %s\n  %s --socket %s status -w\n  cd %s   # a clone of the fleet repository, from which you can push\n\n  Ctrl-C ends the demo and removes everything that it created.\n",
		d.page, filepath.Join(bin, "jaco"), d.daemon.Socket, d.repo.Dir)
	<-ctx.Done()
	return nil
}

// demo holds the resources that the demo created, in order of creation.
type demo struct {
	out    *os.File
	host   *rig.Host
	engine *rig.Docker
	git    *rig.Git
	key    *rig.Key
	images []string
	daemon *rig.Daemon
	cli    string // the absolute path of jaco
	page   string // URL of the dashboard
	repo   *rig.Repo
	port   int
}
