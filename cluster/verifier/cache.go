package verifier

import (
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// compileCache returns content that was compiled earlier, or nil.
type compileCache func(contentKey) *compiled

// cache returns a compileCache that searches the map "fresh", which holds newly compiled content, and then
// the content of the current view.
func (v *Verifier) cache(fresh map[contentKey]*compiled) compileCache {
	return func(key contentKey) *compiled {
		if result := fresh[key]; result != nil {
			return result
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		return v.compiled[key]
	}
}

// deployment returns the compiled content of a revision, or nil if the content is not cached or is invalid.
// A deployment's volumes are not pruned if the result is nil.
func (c compileCache) deployment(name string, pin *Pin) *desired.Deployment {
	if pin == nil || name == signing.ClusterUnit {
		return nil
	}
	if result := c(pin.key(name)); result != nil && result.invalid == nil {
		return result.deployment
	}
	return nil
}
