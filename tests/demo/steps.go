package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// play runs the steps of the demo.
func (d *demo) play(ctx context.Context) error {
	for _, act := range []func(context.Context) error{
		d.initialise, d.signedPush, d.unsignedPush, d.approve, d.prove,
	} {
		if err := act(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (d *demo) initialise(ctx context.Context) error {
	d.printHeading("Create a cluster that trusts alice's key")
	public := filepath.Join(d.host.Dir, "alice.pub")
	if err := os.WriteFile(public, []byte(d.key.Public), 0o600); err != nil {
		return err
	}
	if err := d.jaco(ctx, "bootstrap", "init", "--cluster", "demo", "--signer", "alice="+public); err != nil {
		return err
	}
	url := filepath.Join(d.daemon.DataDir, "repo.git")
	repo, err := d.git.Clone(ctx, url, "")
	if err != nil {
		return err
	}
	d.repo = repo
	return d.repo.SignWith(ctx, d.key)
}

func (d *demo) signedPush(ctx context.Context) error {
	d.printHeading("Push a signed commit that adds a deployment")
	if err := d.repo.Write(d.files("1", "Hello from a signed commit")); err != nil {
		return err
	}
	if err := d.show(filepath.Join("deployments", "web", "compose.yaml")); err != nil {
		return err
	}
	if err := d.commitAndPush(ctx, "Deploy web", d.key); err != nil {
		return err
	}
	if err := d.jaco(ctx, "status", "--wait", "--timeout", "60s"); err != nil {
		return err
	}
	return d.checkService(ctx, "Hello from a signed commit")
}

func (d *demo) unsignedPush(ctx context.Context) error {
	d.printHeading("Push an unsigned commit")
	if err := d.repo.Write(d.files("2", "Hello from an unsigned commit")); err != nil {
		return err
	}
	if err := d.commitAndPush(ctx, "Deploy something else", nil); err != nil {
		return err
	}
	if _, err := d.awaitCommand(ctx); err != nil {
		return err
	}
	// Exit code 3 means that the cluster does not run the newest commit.
	err := d.jaco(ctx, "status", "--exit-code")
	if code := rig.ExitCode(err); code != 3 {
		return fmt.Errorf("after an unsigned commit, jaco status --exit-code exited with %d, want 3: %w", code, err)
	}
	if err := d.jaco(ctx, "status", "sync"); err != nil {
		return err
	}
	fmt.Fprintln(d.out, "\n  The service still runs the revision that alice signed:")
	return d.checkService(ctx, "Hello from a signed commit")
}

// awaitCommand waits until status lists a pending change, and returns the command that reviews it.
func (d *demo) awaitCommand(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		var status struct {
			Sync struct {
				Pending []struct{ Review string }
			}
		}
		if err := d.daemon.Status(ctx, &status); err != nil {
			return "", fmt.Errorf("wait for a pending change: %w", err)
		}
		if len(status.Sync.Pending) > 0 {
			return status.Sync.Pending[0].Review, nil
		}
		select {
		case <-ctx.Done():
			return "", fmt.Errorf("wait for a pending change: %w", ctx.Err())
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// approve runs the command that status printed, and confirms the review.
func (d *demo) approve(ctx context.Context) error {
	d.printHeading("Review the unsigned commit, and approve it with a signed tag")
	command, err := d.awaitCommand(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(d.out, "$", command)
	out, err := d.repo.Shell(ctx, fmt.Sprintf(`jaco() { %q --socket %q "$@"; }; %s --yes 2>&1`, d.cli,
		d.daemon.Socket, command))
	fmt.Fprintln(d.out, out)
	if err != nil {
		return err
	}
	if err := d.jaco(ctx, "status", "--wait", "--timeout", "60s"); err != nil {
		return err
	}
	return d.checkService(ctx, "Hello from an unsigned commit")
}

func (d *demo) prove(ctx context.Context) error {
	d.printHeading("Prove who approved the running container")
	containers, err := d.engine.Containers(ctx, "sh.jaco.cluster="+d.clusterID(ctx))
	if err != nil {
		return err
	}
	if len(containers) == 0 {
		return errors.New("no container is running")
	}
	if err := d.jaco(ctx, "audit", "trace", containers[0].ID[:12]); err != nil {
		return err
	}
	bundle := filepath.Join(d.host.Dir, "audit.bundle")
	if err := d.jaco(ctx, "audit", "export", "--output", bundle); err != nil {
		return err
	}
	root, err := d.repo.Git(ctx, "rev-list", "--max-parents=0", "HEAD")
	if err != nil {
		return err
	}
	return d.jaco(ctx, "audit", "verify", "--bundle", bundle, "--anchor", strings.TrimSpace(root))
}

// files returns the files of the demo's deployment.
func (d *demo) files(version, message string) map[string]string {
	return map[string]string{
		"deployments/web/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %s:%s
    pull_policy: never   # built by the demo, in no registry
    environment:
      MESSAGE: %s
    ports:
      - "127.0.0.1:%d:8080"
    healthcheck:
      test: ["CMD", "/web", "-probe", "http://127.0.0.1:8080/healthz"]
      interval: 1s
      retries: 3
`, image, version, message, d.port),
	}
}

func (d *demo) commitAndPush(ctx context.Context, message string, key *rig.Key) error {
	sign := "-S "
	if key == nil {
		sign = "--no-gpg-sign "
	}
	fmt.Fprintf(d.out, "$ git add -A && git commit %s-m %q && git push\n", sign, message)
	if _, err := d.repo.Git(ctx, "add", "-A"); err != nil {
		return err
	}
	if _, err := d.repo.Commit(ctx, rig.CommitOptions{Message: message, Key: key}); err != nil {
		return err
	}
	return d.repo.Push(ctx)
}

// checkService sends a request to the service's published port and checks that the response
// contains want.
func (d *demo) checkService(ctx context.Context, want string) error {
	address := fmt.Sprintf("http://127.0.0.1:%d/", d.port)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 4096))
	if err != nil {
		return err
	}
	fmt.Fprintf(d.out, "$ curl %s\n%s\n", address, strings.TrimSpace(string(body)))
	if !strings.Contains(string(body), want) {
		return fmt.Errorf("the service answered %q, want %q in it", body, want)
	}
	return nil
}

// jaco runs the CLI and prints the command and its output.
func (d *demo) jaco(ctx context.Context, args ...string) error {
	fmt.Fprintln(d.out, "$ jaco", strings.Join(args, " "))
	out, err := d.daemon.Run(ctx, args...)
	fmt.Fprintln(d.out, out)
	if failed, ok := errors.AsType[*rig.CommandError](err); ok {
		fmt.Fprintln(d.out, strings.TrimSpace(failed.Stderr))
	}
	return err
}

// show prints a file of the clone.
func (d *demo) show(name string) error {
	out, err := os.ReadFile(filepath.Join(d.repo.Dir, name))
	if err != nil {
		return err
	}
	fmt.Fprintf(d.out, "$ cat %s\n%s", name, out)
	return nil
}

func (d *demo) printHeading(line string) { fmt.Fprintf(d.out, "\n== %s\n", line) }
