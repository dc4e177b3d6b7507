package ingress

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"golang.org/x/crypto/bcrypt"

	"github.com/jaco-sh/jaco/desired/yamlhint"
)

const (
	// maxUsers is the maximum number of users in an htpasswd file.
	maxUsers = 1000
	// maxBcryptCost is the highest accepted cost. A check at this cost takes about a second.
	maxBcryptCost = 14
)

// bcryptHash matches a complete bcrypt hash. bcrypt.Cost checks only the prefix.
var bcryptHash = regexp.MustCompile(`^\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}$`)

// htpasswd is a parsed htpasswd file. It has at least one user.
type htpasswd struct {
	hashes [][]byte
	index  map[string]int    // position in hashes, by user name
	key    [sha256.Size]byte // a secret that is the same on all nodes
}

// parseHtpasswd parses lines of the form NAME:HASH. It omits every user who is named in an invalid line,
// and returns an error for the first such line. The file is nil if no user remains. Errors never quote
// the file.
func parseHtpasswd(data []byte) (*htpasswd, error) {
	var names []string
	var problem error
	hashes, number := map[string]string{}, 0 // the hash is "" for an omitted user
	for line := range strings.Lines(string(yamlhint.UTF8(data))) {
		number++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if len(names) == maxUsers {
			return nil, fmt.Errorf("line %d: more than the limit of %d users", number, maxUsers)
		}
		name, hash, _ := strings.Cut(line, ":")
		err := checkPasswordLine(line)
		if _, duplicate := hashes[name]; duplicate && err == nil {
			err = errors.New("duplicate user name; remove one of the lines")
		}
		if err != nil {
			hash, problem = "", cmp.Or(problem, fmt.Errorf("line %d: %w", number, err))
		}
		names, hashes[name] = append(names, name), hash
	}
	file := &htpasswd{index: map[string]int{}, key: sha256.Sum256(data)}
	for _, name := range names {
		if hash := hashes[name]; hash != "" {
			file.index[name], file.hashes = len(file.hashes), append(file.hashes, []byte(hash))
		}
	}
	if len(file.hashes) == 0 {
		return nil, cmp.Or(problem, errors.New("the file has no users; add a line from htpasswd -nB NAME"))
	}
	return file, problem
}

func checkPasswordLine(line string) error {
	name, hash, found := strings.Cut(line, ":")
	cost, err := bcrypt.Cost([]byte(hash))
	switch {
	case !found || name == "" || name != strings.TrimSpace(name) || strings.ContainsFunc(name, unicode.IsControl):
		return errors.New("expected NAME:HASH; create the line with htpasswd -nB NAME")
	case err != nil || !bcryptHash.MatchString(hash):
		return errors.New("the password is not hashed with bcrypt; create the line with htpasswd -nB NAME")
	case cost > maxBcryptCost:
		return fmt.Errorf("the bcrypt cost is above the limit of %d; create the line with htpasswd -nB -C 10 NAME", maxBcryptCost)
	}
	return nil
}

// digest returns a keyed hash of text.
func (f *htpasswd) digest(text string) [sha256.Size]byte {
	mac := hmac.New(sha256.New, f.key[:])
	mac.Write([]byte(text))
	return [sha256.Size]byte(mac.Sum(nil))
}

// hashFor returns a user's hash. For an unknown name it returns the hash of some user, always the
// same one. The time of a check therefore does not reveal whether a name exists, even if the users'
// hashes have different costs.
func (f *htpasswd) hashFor(name string) (hash []byte, known bool) {
	digest := f.digest(name)
	decoy := f.hashes[binary.BigEndian.Uint64(digest[:])%uint64(len(f.hashes))]
	if i, known := f.index[name]; known {
		return f.hashes[i], true
	}
	return decoy, false
}

// verify reports whether a user's password is correct. It always runs bcrypt once.
func (f *htpasswd) verify(name, password string) bool {
	hash, known := f.hashFor(name)
	return bcrypt.CompareHashAndPassword(hash, []byte(password)) == nil && known
}
