package ingress

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// passwordFileTimeout limits one attempt to fetch an htpasswd file, and how long a request waits for
// the first attempt.
const passwordFileTimeout = 5 * time.Second

// PasswordSource supplies the content of htpasswd files.
type PasswordSource struct {
	// Open returns a file's plaintext.
	Open func(ctx context.Context, file edgestate.PasswordFile) ([]byte, error)
	// Cache stores the files, by edgestate.PasswordFile.Key, for use while Open fails.
	Cache SecretCache
}

// passwordFile is one version of an htpasswd file. Its mutable fields are guarded by passwordFiles.mu.
type passwordFile struct {
	id        edgestate.PasswordFile
	attempted chan struct{} // closed after the first attempt to load the file
	fetched   bool
	checker   *passwordChecker // nil unless the file has a valid user
	problem   error
}

// passwordFiles holds the htpasswd files that the routes use. A replaced file is dropped at once, so
// that a removed user is locked out even if the new file is unusable.
type passwordFiles struct {
	source  *PasswordSource // nil if the Server has none
	log     *slog.Logger
	changed func()        // called when the result of problems may have changed
	wake    chan struct{} // capacity 1; signaled when a file is missing

	mu    sync.RWMutex
	files map[secretID]*passwordFile
}

// want sets the required files, and loads new files from the cache if possible.
func (p *passwordFiles) want(wanted []edgestate.PasswordFile) {
	p.mu.Lock()
	defer p.mu.Unlock()
	files, keys := make(map[secretID]*passwordFile, len(wanted)), make(map[string]bool, len(wanted))
	changed := p.files == nil || len(wanted) != len(p.files)
	for _, id := range wanted {
		at := secretID{id.Deployment, id.Secret}
		file := p.files[at]
		if file == nil || file.id != id {
			file, changed = p.newFileLocked(id), true
		}
		files[at], keys[id.Key()] = file, true
	}
	p.files = files
	if changed && p.source != nil {
		p.source.Cache.Retain(keys)
	}
}

func (p *passwordFiles) newFileLocked(id edgestate.PasswordFile) *passwordFile {
	file := &passwordFile{id: id, attempted: make(chan struct{})}
	if p.source == nil {
		p.recordLocked(file, nil, errors.New("the ingress has no source of password files"))
	} else if data, found := p.source.Cache.Load(id.Key()); found {
		p.recordLocked(file, data, nil)
	} else {
		wait.Wake(p.wake)
	}
	return file
}

// recordLocked stores the result of an attempt to load a file.
func (p *passwordFiles) recordLocked(file *passwordFile, data []byte, err error) {
	if file.fetched = err == nil; file.fetched {
		var users *htpasswd
		if users, err = parseHtpasswd(data); users != nil {
			file.checker = newPasswordChecker(users)
		}
	}
	if errorText(err) != errorText(file.problem) {
		if file.problem = err; err != nil {
			p.log.Warn("a password file has a problem; only its valid users can log in", "deployment", file.id.Deployment, "secret", file.id.Secret, "error", err)
		}
		p.changed()
	}
	select {
	case <-file.attempted:
	default:
		close(file.attempted)
	}
}

// run fetches missing files until ctx is done.
func (p *passwordFiles) run(ctx context.Context) {
	fetchSecrets(ctx, p.wake, func() (missing bool) {
		for _, file := range p.missing() {
			missing = !p.fetch(ctx, file) || missing
		}
		return missing
	})
}

// missing returns the files that have not been fetched. Files that have already failed come last.
func (p *passwordFiles) missing() []*passwordFile {
	p.mu.RLock()
	defer p.mu.RUnlock()
	var fresh, failed []*passwordFile
	for _, file := range p.files {
		switch {
		case file.fetched:
		case file.problem == nil:
			fresh = append(fresh, file)
		default:
			failed = append(failed, file)
		}
	}
	return append(fresh, failed...)
}

// fetch tries to fetch a file, and reports whether it succeeded.
func (p *passwordFiles) fetch(ctx context.Context, file *passwordFile) bool {
	ctx, cancel := context.WithTimeout(ctx, passwordFileTimeout)
	defer cancel()
	data, err := p.source.Open(ctx, file.id)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil && p.files[secretID{file.id.Deployment, file.id.Secret}] == file {
		p.source.Cache.Keep(file.id.Key(), data)
	}
	p.recordLocked(file, data, err)
	return err == nil
}

// checker returns the checker for a file, or nil if the file is unusable. It waits for the first
// attempt to load the file, so that a change of the file fails no requests.
func (p *passwordFiles) checker(ctx context.Context, at secretID) *passwordChecker {
	for waited := false; ; waited = true {
		var checker *passwordChecker
		p.mu.RLock()
		file := p.files[at]
		if file != nil {
			checker = file.checker
		}
		p.mu.RUnlock()
		if file == nil || checker != nil || waited {
			return checker
		}
		select {
		case <-file.attempted:
		case <-time.After(passwordFileTimeout):
		case <-ctx.Done():
		}
	}
}

// problems returns the files that are unusable or have invalid lines, sorted by deployment and secret.
func (p *passwordFiles) problems() []edgestate.PasswordProblem {
	p.mu.RLock()
	defer p.mu.RUnlock()
	var out []edgestate.PasswordProblem
	for at, file := range p.files {
		if file.problem != nil {
			out = append(out, edgestate.PasswordProblem{Deployment: at.deployment, Secret: at.secret, Reason: file.problem.Error(), Partial: file.checker != nil})
		}
	}
	slices.SortFunc(out, func(a, b edgestate.PasswordProblem) int {
		return cmp.Or(strings.Compare(a.Deployment, b.Deployment), strings.Compare(a.Secret, b.Secret))
	})
	return out[:min(len(out), edgestate.MaxPasswordProblems)]
}
