// Command database is the entrypoint of the suite's PostgreSQL image. Like the entrypoint of the
// official image, it initializes a data set on an empty volume and then execs the server as PID 1.
//
// Initialization runs the SQL files in /docker-entrypoint-initdb.d, which must have one statement
// per line.
//
// The command also detects two servers writing to one volume. It takes a file lock that all server
// processes inherit and hold until the last of them exits. Each data set has a random ID, so that a
// new, empty data set is never mistaken for an existing one.
//
// Usage:
//
//	database         run the server
//	database backup  simulate a job that reads the volume while the server runs
//	database look    print the ID of the data set on the volume
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// owner is the UID that runs the server.
const owner = 999

// Paths in the image.
var (
	volume   = cmp.Or(os.Getenv("DATADIR"), os.Getenv("PGDATA"), "/data")
	cluster  = volume + "/pgdata"
	identity = volume + "/identity" // the data set's ID, readable without the server
)

// schema creates the tables of a new data set: one for its ID and one for the clients' rows.
const schema = `CREATE TABLE identity (id text NOT NULL);
INSERT INTO identity VALUES ('%s');
CREATE TABLE rows (n bigint PRIMARY KEY);
`

// settings limit the server's resource use, but keep commits durable.
const settings = `listen_addresses = '*'
unix_socket_directories = ''
shared_buffers = 16MB
max_connections = 20
jit = off
fsync = on
full_page_writes = on
synchronous_commit = on
`

func main() {
	run := serve
	if len(os.Args) > 1 {
		run = map[string]func() error{"backup": backup, "look": look}[os.Args[1]]
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "database:", err)
		os.Exit(1)
	}
}

// serve returns only when the server could not be started.
func serve() error {
	if err := os.MkdirAll(volume, 0o755); err != nil {
		return fmt.Errorf("create the data directory: %w", err)
	}
	if err := lock(); err != nil {
		return err
	}
	if err := os.Chown(volume, owner, owner); err != nil {
		return fmt.Errorf("chown the volume: %w", err)
	}
	if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(owner), syscall.Setuid(owner)); err != nil {
		return fmt.Errorf("switch to the server's user: %w", err)
	}
	if _, err := os.Stat(cluster); errors.Is(err, fs.ErrNotExist) {
		if err := create(); err != nil {
			return err
		}
	}
	server, err := exec.LookPath("postgres")
	if err != nil {
		return err
	}
	return fmt.Errorf("start the server: %w", syscall.Exec(server, []string{"postgres", "-D", cluster}, os.Environ()))
}

// lock takes an exclusive lock on the volume, which is held across exec. If the volume is already
// locked, lock records the conflict in writers.log on the volume, where the record outlives the
// container.
func lock() error {
	// os.OpenFile would set O_CLOEXEC, which releases the lock on exec.
	fd, err := syscall.Open(volume+"/lock", syscall.O_RDWR|syscall.O_CREAT, 0o600)
	if err != nil {
		return fmt.Errorf("open the lock: %w", err)
	}
	if err := syscall.Flock(fd, syscall.LOCK_EX|syscall.LOCK_NB); err == nil {
		return nil
	} else if !errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("take the lock: %w", err)
	}
	host, _ := os.Hostname()
	said := fmt.Sprintf("SECOND WRITER: container %s of %s at %s", host, os.Getenv("DEPLOYMENT"), time.Now().UTC().Format(time.RFC3339Nano))
	log, err := os.OpenFile(volume+"/writers.log", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err == nil {
		_, err = log.WriteString(said + "\n")
		err = errors.Join(err, log.Close())
	}
	return errors.Join(errors.New(said), err)
}

// create initializes a new data set. It uses a temporary directory and a rename, so the data set
// appears atomically.
func create() error {
	id := rand.Text()
	fmt.Println("database: the volume is empty, making data set", id)
	unfinished := cluster + ".new"
	if err := os.RemoveAll(unfinished); err != nil {
		return fmt.Errorf("remove the incomplete data set: %w", err)
	}
	if err := execute("", "initdb", "-D", unfinished, "-U", "postgres", "-E", "UTF8", "--locale=C", "--auth=trust", "--wal-segsize=1"); err != nil {
		return err
	}
	for name, text := range map[string]string{"postgresql.conf": settings, "pg_hba.conf": "host all postgres 0.0.0.0/0 trust\n"} {
		if err := appendTo(filepath.Join(unfinished, name), text); err != nil {
			return err
		}
	}
	if err := execute(fmt.Sprintf(schema, id), "postgres", "--single", "-D", unfinished, "postgres"); err != nil {
		return err
	}
	scripts, err := filepath.Glob("/docker-entrypoint-initdb.d/*.sql")
	if err != nil {
		return err
	}
	for _, script := range scripts {
		text, err := os.ReadFile(script)
		if err != nil {
			return fmt.Errorf("read initialization script: %w", err)
		}
		if err := execute(string(text), "postgres", "--single", "-D", unfinished, "postgres"); err != nil {
			return err
		}
	}
	if err := os.WriteFile(identity, []byte(id), 0o644); err != nil {
		return fmt.Errorf("write the identity: %w", err)
	}
	if err := os.Rename(unfinished, cluster); err != nil {
		return fmt.Errorf("finish the data set: %w", err)
	}
	return nil
}

func appendTo(path, text string) error {
	file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("configure the server: %w", err)
	}
	_, err = file.WriteString(text)
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("configure the server: %w", err)
	}
	return nil
}

func execute(input, name string, args ...string) error {
	cmd := exec.CommandContext(context.Background(), name, args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("run %s: %w\n%s", name, err, out)
	}
	return nil
}

// backup reads the volume every 10 seconds until it is stopped.
func backup() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	for {
		if err := look(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(10 * time.Second):
		}
	}
}

func look() error {
	data, err := os.ReadFile(identity)
	if err != nil {
		return fmt.Errorf("read the data set's identity: %w", err)
	}
	fmt.Println("data set", string(data))
	return nil
}
