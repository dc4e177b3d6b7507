package docker

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/docker/guard"
	"github.com/jaco-sh/jaco/agent/engine"
)

// owner is the numeric user and group of a file. The zero value is root.
type owner struct{ uid, gid int }

// lookupUser returns the IDs for a container's user, which has the form USER[:GROUP]. An empty user
// means the image's USER. Names are looked up in the image.
func (e *Engine) lookupUser(ctx context.Context, image, user string) (owner, error) {
	if user == "" {
		res, err := e.api().ImageInspect(ctx, image)
		if err != nil || res.Config == nil {
			return owner{}, translate(err)
		}
		user = res.Config.User
	}
	if user == "" || user == "root" {
		return owner{}, nil
	}
	if found, err := resolveUser(user, "", ""); err == nil {
		return found, nil
	}
	passwd, group, err := e.readAccounts(ctx, image)
	if err != nil {
		return owner{}, fmt.Errorf("look up user %s in image %s: %w", user, image, err)
	}
	return resolveUser(user, passwd, group)
}

// The columns of /etc/passwd and /etc/group.
const (
	idColumn           = 2
	primaryGroupColumn = 3
)

// resolveUser resolves USER[:GROUP] with the contents of /etc/passwd and /etc/group.
func resolveUser(text, passwd, groups string) (owner, error) {
	user, group, _ := strings.Cut(text, ":")
	uid, ok := accountID(passwd, cmp.Or(user, "0"), idColumn)
	if !ok {
		return owner{}, fmt.Errorf("user %s is not in the image's /etc/passwd: set `user` to a number", user)
	}
	if group == "" {
		gid, _ := findAccount(passwd, user, primaryGroupColumn)
		return owner{uid, gid}, nil
	}
	gid, ok := accountID(groups, group, idColumn)
	if !ok {
		return owner{}, fmt.Errorf("group %s is not in the image's /etc/group: use a number in `user`", group)
	}
	return owner{uid, gid}, nil
}

// accountID returns name if it is a number, and otherwise looks it up.
func accountID(table, name string, column int) (int, bool) {
	if id, ok := parseID(name); ok {
		return id, true
	}
	return findAccount(table, name, column)
}

// findAccount returns the ID in one column of the named account's line.
func findAccount(table, name string, column int) (int, bool) {
	for line := range strings.Lines(table) {
		if fields := strings.Split(strings.TrimSpace(line), ":"); len(fields) > column && fields[0] == name {
			return parseID(fields[column])
		}
	}
	return 0, false
}

func parseID(text string) (int, bool) {
	id, err := strconv.ParseUint(text, 10, 31)
	return int(id), err == nil
}

// readAccounts returns an image's /etc/passwd and /etc/group. The engine reads files only from
// containers, so readAccounts creates a container that never starts. Its name is fixed, so the next
// call removes a container that a crash left behind.
func (e *Engine) readAccounts(ctx context.Context, image string) (passwd, group string, err error) {
	e.accountsMu.Lock()
	defer e.accountsMu.Unlock()
	options := client.ContainerCreateOptions{
		Name:       "jaco-accounts_" + e.cluster,
		Config:     &container.Config{Image: image, Entrypoint: []string{"/never-started"}, Labels: engine.MaskImageLabels(map[string]string{})},
		HostConfig: &container.HostConfig{NetworkMode: "none"},
	}
	remove := func() error {
		_, err := e.api().ContainerRemove(ctx, options.Name, client.ContainerRemoveOptions{RemoveVolumes: true})
		if cerrdefs.IsNotFound(err) {
			return nil
		}
		return translate(err)
	}
	if err := errors.Join((&guard.Grant{}).CheckCreate(options), remove()); err != nil {
		return "", "", err
	}
	created, err := e.api().ContainerCreate(ctx, options)
	if err != nil {
		return "", "", translate(err)
	}
	if passwd, err = e.readContainerFile(ctx, created.ID, "/etc/passwd"); err == nil {
		group, err = e.readContainerFile(ctx, created.ID, "/etc/group")
	}
	return passwd, group, errors.Join(err, remove())
}

// maxAccountsBytes limits how much of /etc/passwd or /etc/group is read.
const maxAccountsBytes = 4 << 20

// readContainerFile returns the content of a container's file, or "" if the file does not exist.
func (e *Engine) readContainerFile(ctx context.Context, id, path string) (string, error) {
	res, err := e.api().CopyFromContainer(ctx, id, client.CopyFromContainerOptions{SourcePath: path})
	if target := res.Stat.LinkTarget; err == nil && target != "" { // the engine has resolved all links in the target
		_ = res.Content.Close() // nothing was read
		res, err = e.api().CopyFromContainer(ctx, id, client.CopyFromContainerOptions{SourcePath: target})
	}
	if cerrdefs.IsNotFound(err) {
		return "", nil
	}
	if err != nil {
		return "", translate(err)
	}
	defer res.Content.Close()
	archive := tar.NewReader(res.Content)
	if _, err := archive.Next(); err != nil {
		return "", fmt.Errorf("read %s: %w", path, err)
	}
	data, err := io.ReadAll(io.LimitReader(archive, maxAccountsBytes))
	return string(data), translate(err)
}
