package cutover

import (
	"context"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// stallTimeout is how long Await continues without progress. Certificates arrive one after the other.
	stallTimeout = time.Minute
	pollInterval = time.Second
)

// Await repeats a check until it finds no problem, or the number of problems has stopped falling. It returns
// the remaining problems.
func Await(ctx context.Context, check func() []string) []string {
	problems := check()
	fewest, progressAt := len(problems), time.Now()
	for len(problems) > 0 && time.Since(progressAt) < stallTimeout && wait.Sleep(ctx, pollInterval) {
		if problems = check(); len(problems) < fewest {
			fewest, progressAt = len(problems), time.Now()
		}
	}
	return problems
}
