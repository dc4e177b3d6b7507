package teams

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// person is a signer with a clone of the fleet repository.
type person struct {
	*stage.Shell
	key     *rig.Key
	repo    *rig.Repo
	cluster *stage.Cluster
}

// run is like Shell.Run, but also logs the command and its output.
func (p *person) run(line string) string {
	p.cluster.T.Helper()
	start := time.Now()
	out := p.Run(line)
	p.cluster.T.Log(fmt.Sprintf("%s$ %s # %.1fs\n%s", p.key.Name, line, time.Since(start).Seconds(), out))
	return out
}

// confirmAtTerminal runs a command at a terminal, and answers one question with yes.
func (p *person) confirmAtTerminal(line string) string {
	p.cluster.T.Helper()
	out := p.run("echo y | NO_COLOR=1 script -qec " + status.ShellQuote(line) + " /dev/null")
	return strings.ReplaceAll(out, "\r\n", "\n")
}

func (p *person) pull() {
	p.cluster.T.Helper()
	p.Run("git pull -q --ff-only")
}

// revertLast commits the revert of the last commit that changed a file.
func (p *person) revertLast(file string) {
	p.cluster.T.Helper()
	p.pull()
	p.run("git revert --no-edit -S $(git log -1 --format=%H -- " + file + ")")
}

// edit replaces the matches of a regular expression in a file of the clone.
func (p *person) edit(file, pattern, replacement string) {
	t := p.cluster.T
	t.Helper()
	path := filepath.Join(p.repo.Dir, file)
	text := string(rig.Must[[]byte](t)(os.ReadFile(path)))
	p.cluster.Check(os.WriteFile(path, []byte(replace(t, text, pattern, replacement)), 0o644))
}

// replace replaces the matches of a regular expression, and fails the test if there are none.
func replace(t rig.TB, text, pattern, replacement string) string {
	t.Helper()
	expression := regexp.MustCompile(pattern)
	if !expression.MatchString(text) {
		t.Fatal(fmt.Sprintf("nothing matches %q in:\n%s", pattern, text))
	}
	return expression.ReplaceAllString(text, replacement)
}

// fleet is the fleet repository, with the rules that are in force. Until the team is formed, alice pushes directly.
type fleet struct {
	cluster *stage.Cluster
	gitea   *stage.Gitea

	approvals int
	merges    mergeStyle
	protected bool
	branches  int // the number of branches that were pushed
}

// clone returns a person with a new clone, who signs every commit.
func (f *fleet) clone(t *testing.T, key *rig.Key, token string) *person {
	t.Helper()
	c := f.cluster
	repo := rig.Must[*rig.Repo](t)(c.Git.Clone(t.Context(), f.gitea.PushURL(key.Name, token), c.Rig.LAN.NetNS))
	p := &person{Shell: c.NewShell(t, c.Member(0), key, repo), key: key, repo: repo, cluster: c}
	c.Check(repo.SignWith(t.Context(), key))
	p.Run("chmod 600 ~/.ssh/id_ed25519 && git config user.name " + key.Name + " && git config commit.gpgsign true")
	return p
}

// protect protects the branch. The pushers may still push, and everyone may push changes of the unprotected files.
func (f *fleet) protect(unprotectedFiles string, pushers ...string) {
	f.cluster.T.Helper()
	method, path := http.MethodPost, stage.GiteaFleet+"/branch_protections"
	if f.protected {
		method, path = http.MethodPatch, path+"/main"
	}
	f.gitea.Call(method, path, stage.Object{
		"rule_name":                 "main",
		"enable_push":               len(pushers) > 0,
		"enable_push_whitelist":     len(pushers) > 0,
		"push_whitelist_usernames":  pushers,
		"unprotected_file_patterns": unprotectedFiles,
	})
	f.protected = true
}

// head returns the commit at the head of the branch.
func (f *fleet) head() string {
	f.cluster.T.Helper()
	branch := f.gitea.Call(http.MethodGet, stage.GiteaFleet+"/branches/main", nil)
	return stage.Decode[struct{ Commit struct{ ID string } }](f.cluster.T, branch).Commit.ID
}

// proposal is an open pull request of the fleet repository.
type proposal struct {
	author *person
	branch string
	path   string // in Gitea's API
}

func (f *fleet) newBranch() string {
	f.branches++
	return fmt.Sprint("change-", f.branches)
}

// propose opens a pull request for the author's commits.
func (f *fleet) propose(author *person) proposal {
	f.cluster.T.Helper()
	branch := f.newBranch()
	author.Run("git push -q origin HEAD:refs/heads/" + branch)
	return proposal{author: author, branch: branch, path: f.gitea.OpenPullRequest(branch)}
}

// merge presses the team's button. The author returns to the branch, and keeps any uncommitted edits.
func (f *fleet) merge(p proposal) {
	f.cluster.T.Helper()
	f.gitea.Merge(p.path, string(f.merges))
	p.author.Run("git fetch -q && git reset -q --keep origin/main")
}

// push stands for "git push" in a guide. A team that uses pull requests opens and merges one instead.
func (f *fleet) push(author *person) {
	f.cluster.T.Helper()
	if f.merges == directPush {
		author.Run("git push -q")
		return
	}
	f.merge(f.propose(author))
}

// pushTrust is like push for a root signer's change of the trust policy. On a protected branch, it follows the manual.
func (f *fleet) pushTrust(root *person) {
	f.cluster.T.Helper()
	if f.merges == directPush || !f.protected {
		root.Run("git push -q")
		return
	}
	commands := stage.SectionCommands(f.cluster.T, "docs/approve/git-hosts.md", "Protected branches")
	commands = slices.DeleteFunc(commands, func(line string) bool { return strings.HasPrefix(line, "#") })
	push, pull, review := commands[0], commands[1], commands[2]
	branch := f.newBranch()
	root.run(strings.Replace(push, "BRANCH", branch, 1))
	f.gitea.Merge(f.gitea.OpenPullRequest(branch), string(f.merges))
	root.run(pull)
	root.run(review + " --yes")
}

// approvers returns as many of the people as a change needs.
func (f *fleet) approvers(people ...*person) []*person { return people[:f.approvals] }

// reviewers returns the approvers who must sign a tag for the author's signed commit. A squash drops the author's signature,
// unless the pull request has a tag.
func (f *fleet) reviewers(author, colleague *person) []*person {
	if f.merges == squash && f.approvals == 1 {
		return f.approvers(author, colleague)
	}
	return f.approvers(author, colleague)[1:]
}

// ship takes the author's commit to the branch with its approvals, and follows docs/approve/approvals.md. If the team
// uses pull requests, it calls each check before the merge.
func (f *fleet) ship(author, colleague *person, checks ...func(proposal)) {
	f.cluster.T.Helper()
	if f.merges == directPush {
		f.push(author)
		for _, reviewer := range f.reviewers(author, colleague) {
			reviewer.run("jaco audit review --sign --yes")
		}
		return
	}
	p := f.propose(author)
	for _, reviewer := range f.reviewers(author, colleague) {
		reviewer.run("git fetch -q origin && jaco audit review --head origin/" + p.branch + " --sign --yes")
	}
	for _, check := range checks {
		check(p)
	}
	f.merge(p)
}

// The lines in which a review names the next step.
var (
	pushedBranch    = regexp.MustCompile(`Pushed \w+ to the branch (\S+)`)
	beforeMerge     = regexp.MustCompile(`To approve it, .* runs: (.*)`)
	afterMerge      = regexp.MustCompile(`After the merge, each approver runs: (.*)`)
	repeatedReview  = regexp.MustCompile(`After the merge, run: (.*)`)
	nextApproval    = regexp.MustCompile(`Next, .* runs: (.*)`)
	remainingReview = regexp.MustCompile(`Once the policy is in force, run: (.*)`)
)

// follow runs a root signer's command that edits the fleet, and then the steps that it prints.
func (f *fleet) follow(root, colleague *person, command string) {
	f.cluster.T.Helper()
	var out string
	if strings.Contains(command, " --sign") {
		out = f.sign(root, colleague, command)
	} else {
		out = root.run(command)
	}
	for _, line := range stage.StepCommands(out) {
		f.follow(root, colleague, line)
	}
}

// sign runs a root signer's command that has --sign, and the reviews that it asks for. It merges each branch that the
// command pushes. It returns the command's output.
func (f *fleet) sign(root, colleague *person, command string) string {
	f.cluster.T.Helper()
	out, _ := root.Sign(command)
	f.cluster.T.Log(fmt.Sprintf("%s$ %s\n%s", root.key.Name, command, out))
	if branch := pushedBranch.FindStringSubmatch(out); branch != nil {
		request := f.gitea.OpenPullRequest(branch[1])
		review := colleague.approve(beforeMerge, out)
		f.gitea.Merge(request, string(f.merges))
		for _, approver := range f.approvers(root, colleague) {
			approver.approve(afterMerge, out)
		}
		colleague.approve(repeatedReview, review)
	}
	colleague.approve(nextApproval, out)
	root.Run("jaco status --wait") // later steps need the policy in force
	if remaining := remainingReview.FindStringSubmatch(out); remaining != nil {
		f.sign(root, colleague, remaining[1])
	}
	return out
}

// approve runs each command that a pattern finds in a review, and returns their output.
func (p *person) approve(step *regexp.Regexp, review string) (out string) {
	p.cluster.T.Helper()
	for _, match := range step.FindAllStringSubmatch(review, -1) {
		out += p.run(match[1] + " --yes")
	}
	return out
}
