package teams

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// The files with the image tags.
const (
	stagingImages    = "deployments/shop/env/staging/images.env"
	productionImages = "deployments/shop/env/prod/images.env"
)

// mergePullRequest merges the previewed pull request, which starts two runs.
func mergePullRequest(tm *team) {
	closePreview(tm, tm.pullRequest)
	mergeBuild(tm)
}

// mergeBuild runs the pipeline for a new commit on the default branch. It must end at staging, unless the bot releases.
func mergeBuild(tm *team) {
	tm.T.Helper()
	e := tm.app.merge()
	tm.runPipeline(e)
	tm.expectInStaging(e)
	if tm.botReleases {
		tm.expectInProduction()
	}
	tm.checkServed()
}

func (tm *team) expectInStaging(build event) {
	tm.builds = append(tm.builds, build)
	tm.staging.version = build.version
}

// expectInProduction records that production must now serve staging's build.
func (tm *team) expectInProduction() {
	tm.previous = tm.production
	tm.production.version = tm.staging.version
}

// signRelease runs the guide's command as the first approver. The second approver runs the command that status prints.
// Only the last approver may change the branch. The result is the last output.
func signRelease(tm *team) (out string) {
	tm.T.Helper()
	command := stage.SectionCommands(tm.T, guide, "Release to production")[0]
	head := tm.fleet.head()
	for i, approver := range tm.fleet.approvers(tm.bob, tm.alice) {
		if tm.fleet.head() != head {
			tm.t().Fatal("the release has reached the branch before its last approval")
		}
		if i == 0 {
			out = approver.run(command + " --yes")
			continue
		}
		approver.Run("jaco audit review") // makes the cluster poll
		shown := approver.Run("jaco status shop@prod")
		review := regexp.MustCompile(`shop@prod: a release is approved by bob.*\s+To approve it, run: (.*)`).FindStringSubmatch(shown)
		if review == nil {
			tm.t().Fatal("status does not list the release:\n" + shown)
		}
		wantText(tm.T, approver.run("jaco audit review"), "waits for you")
		out = approver.confirmAtTerminal(review[1])
	}
	return out
}

// releaseStaging lets people release the build that runs in staging.
func releaseStaging(tm *team) {
	signRelease(tm)
	tm.alice.Run("jaco status shop@prod --wait")
	if shown := tm.alice.Run("jaco status"); strings.Contains(shown, "has not reached the branch") {
		tm.t().Fatal("status still lists the release:\n" + shown)
	}
	tm.expectInProduction()
}

// releaseNextBuild gives production a newer build.
func releaseNextBuild(tm *team) {
	if tm.botReleases || tm.staging.version == tm.production.version {
		mergeBuild(tm)
	}
	if !tm.botReleases {
		releaseStaging(tm)
	}
}

// releaseByPullRequest releases while the forge refuses people's pushes. Gitea's exception for the bots applies to
// everyone, so the step limits it to staging.
func releaseByPullRequest(tm *team) {
	tm.fleet.protect(stagingImages)
	out := signRelease(tm)
	branch := regexp.MustCompile(`release/[\w@/.-]*\w`).FindString(out)
	if branch == "" {
		tm.t().Fatalf("the command names no branch for a pull request:\n%s", out)
	}
	wantText(tm.T, out, "Not allowed to push to protected branch main")
	tm.fleet.gitea.Merge(tm.fleet.gitea.OpenPullRequest(branch), string(tm.merges))
	tm.expectInProduction()
	tm.fleet.protect(botFiles)
}

// shipUrgentChange changes a setting after a merge. If people release, production must get the setting without that build.
func shipUrgentChange(tm *team) {
	mergeBuild(tm)
	tm.alice.pull()
	tm.alice.commitMessage("urgent")
	tm.fleet.ship(tm.alice, tm.bob, func(p proposal) {
		wantText(tm.T, tm.gitHub().plan(p, "alice"), "MESSAGE: hello → urgent")
	})
	tm.staging.message = "urgent"
	tm.production.message = "urgent"
}

// commitMessage commits a new message for all environments.
func (p *person) commitMessage(message string) {
	p.cluster.T.Helper()
	p.edit(stage.Path("shop"), `MESSAGE: .*`, "MESSAGE: "+message)
	p.Run(`git commit -qa -m "Change the message"`)
}

// rerunWorkflows repeats all jobs of the run that production serves, and then of an older run. The first rerun must leave
// production's images their tags, because registries delete untagged images. The second must not deploy its old build.
func rerunWorkflows(tm *team) {
	mergeBuild(tm)
	if !tm.botReleases {
		releaseStaging(tm)
	}
	running := stage.Deployment(tm.Member(0).Status(), "shop").Services
	for _, e := range []event{tm.builds[len(tm.builds)-1], tm.builds[0]} {
		e.attempt++
		tm.runPipeline(e)
	}
	for _, s := range running {
		tagged, digest, _ := strings.Cut(s.Image, "@")
		if now := lookUpDigest(tm, tagged); now != digest || digest == "" {
			tm.t().Errorf("production ran %s, but the tag now has the digest %q", s.Image, now)
		}
	}
}

// lookUpDigest returns the digest that the registry has for an image's tag.
func lookUpDigest(tm *team, image string) string {
	tm.T.Helper()
	host, name, _ := strings.Cut(image, "/")
	url := "http://" + host + "/v2/" + strings.Replace(name, ":", "/manifests/", 1)
	request := rig.Must[*http.Request](tm.T)(http.NewRequestWithContext(tm.T.Context(), http.MethodHead, url, nil))
	request.SetBasicAuth(registryUser, registryPassword)
	request.Header.Set("Accept", "application/vnd.docker.distribution.manifest.v2+json, application/vnd.oci.image.manifest.v1+json")
	response := rig.Must[*http.Response](tm.T)(tm.httpClient().Do(request))
	defer response.Body.Close()
	return response.Header.Get("Docker-Content-Digest")
}

// renameWorkflow merges after GitHub has restarted the run number.
func renameWorkflow(tm *team) {
	g := tm.gitHub()
	g.workflow = newWorkflow("renamed.yaml", g.workflow.text)
	mergeBuild(tm)
}
