package data

import (
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program database ./tests/e2e/data/database

// Images, each with the tags "1" and "2".
const (
	// plainImage declares no volume, so the compose file must declare one.
	plainImage = "jaco-data/postgres"
	// volumeImage declares a volume, like the official image.
	volumeImage = "jaco-data/postgres-volume"
)

// movedTag is a further tag of volumeImage, which keeps its data in /moved instead of /data.
const movedTag = "moved"

// buildImages builds the images on the first engine and copies them to the other engines.
func buildImages(c *stage.Cluster) {
	ctx := c.T.Context()
	first := c.Rig.Node().Engine
	image := rig.Must[rig.Image](c.T)(stage.Postgres(ctx, plainImage+":1"))
	rig.Must[string](c.T)(first.Build(ctx, image))
	refs := []string{plainImage + ":1", plainImage + ":2", volumeImage + ":1", volumeImage + ":2", volumeImage + ":" + movedTag}
	version := map[string]any{"Env": []string{"VERSION=2"}}
	// With SIGINT, PostgreSQL shuts down without waiting for clients to disconnect.
	c.Check(first.Derive(ctx, image.Ref, refs[0], map[string]any{"StopSignal": "SIGINT", "Env": []string{"PGDATA=/data"}}))
	c.Check(first.Derive(ctx, refs[0], refs[1], version))
	c.Check(first.Derive(ctx, refs[0], refs[2], map[string]any{"Volumes": map[string]any{"/data": struct{}{}}}))
	c.Check(first.Derive(ctx, refs[2], refs[3], version))
	c.Check(first.Derive(ctx, refs[0], refs[4], map[string]any{"Env": []string{"PGDATA=/moved"}, "Volumes": map[string]any{"/moved": struct{}{}}}))
	var others []*rig.Docker
	for _, node := range c.Rig.Nodes[1:] {
		others = append(others, node.Engine.Docker)
	}
	c.Check(first.CopyImages(ctx, refs, others...))
}
