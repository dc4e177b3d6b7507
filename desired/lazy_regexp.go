package desired

import (
	"regexp"
	"sync"
)

// lazyRegexp compiles an expression at its first use. Use it for large counted repetitions: {1,255}
// compiles to about 100 KiB, which every process would otherwise keep from its start.
func lazyRegexp(expression string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
}
