// Command fixture saves a directory, and one of its files as a stream. See generate.sh.
package main

import (
	"context"
	"log"
	"os"
	"path/filepath"

	"github.com/jaco-sh/jaco/agent/archive"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, args []string) error {
	if args[0] == archive.Command {
		return archive.ServeAtOnce(ctx, os.Stdin, os.Stdout)
	}
	place, directory := archive.Place{Path: args[0], Password: "correct horse"}, args[2]
	client := archive.New("/proc/self/exe", args[1], archive.Config{})
	source := archive.Source{Cluster: "abe5734fce27b525", Deployment: "shop", Volume: "data"}
	if _, err := client.SaveFiles(ctx, place, source, directory); err != nil {
		return err
	}
	dump, err := os.Open(filepath.Join(directory, "app.db"))
	if err != nil {
		return err
	}
	source.Volume = "dump"
	if _, err := client.SaveStream(ctx, place, source, dump); err != nil {
		return err
	}
	_, err = client.Forget(ctx, place, source, archive.Keep{Last: 1}) // also runs maintenance
	return err
}
