package docker

import (
	"context"
	"errors"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

var errSecretProgram = errors.New("the first word of the command contains an encrypted variable, and the container has no entrypoint, " +
	"so the variable would choose the program; start the command with the program's name")

// checkProgram refuses a container whose program is named by an encrypted variable. Approvers could not see what runs, and
// Docker repeats the name in its errors. The compiler cannot check a command, because the image may have an entrypoint.
func (e *Engine) checkProgram(ctx context.Context, c *desired.Container) error {
	if !c.SecretFields.Command.InFirstWord {
		return nil
	}
	entrypoint := c.Entrypoint
	if entrypoint == nil {
		res, err := e.api().ImageInspect(ctx, c.Image)
		if err != nil {
			return translate(err)
		}
		if res.Config != nil {
			entrypoint = res.Config.Entrypoint
		}
	}
	if len(entrypoint) == 0 || slices.Equal(entrypoint, []string{""}) {
		return errSecretProgram
	}
	return nil
}
