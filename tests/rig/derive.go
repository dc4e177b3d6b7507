package rig

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
)

// Derive creates the image ref from the image from, with additional configuration. The keys of
// config are those of the Engine API, such as Env, Volumes and StopSignal. The two images share
// their layers, also on engines that they are copied to.
func (d *Docker) Derive(ctx context.Context, from, ref string, config map[string]any) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("derive image %s: %w", ref, err)
		}
	}()
	in := map[string]any{"Image": from}
	maps.Copy(in, config)
	var made struct{ ID string }
	if err := d.Do(ctx, http.MethodPost, "/containers/create", in, &made); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Remove(ctx, made.ID)) }()
	repo, tag := splitRef(ref)
	return d.Do(ctx, http.MethodPost, "/commit?"+url.Values{"container": {made.ID}, "repo": {repo}, "tag": {tag}}.Encode(), nil, nil)
}
