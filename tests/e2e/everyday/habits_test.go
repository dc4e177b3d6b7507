package everyday

// habit is a common git workflow. The deployments blog and shop both start with the message "one"
// and the color "white".
type habit struct {
	name string
	// script has one line per step, in the form "person: commands". Markers such as $A and $B name
	// the places where a test case can leave a commit unsigned.
	script string
	// want is the expected content if all commits are signed, or once the unsigned change is approved.
	want string
	// waits maps each place to the changes that are pending after the repair of an unsigned commit at
	// that place.
	waits map[string]string
	// waitsIfPolledOnce overrides waits for a node that sees only the final head.
	waitsIfPolledOnce map[string]string
	// waitsIfSigned lists the changes that need an approval tag although every commit is signed.
	waitsIfSigned string
	// refused is true if the habit is refused even without an unsigned commit, because git or the
	// forge creates a commit that no person signed.
	refused bool
	// live is the place that TestTeam leaves unsigned. TestTeam skips the habit if live is "".
	live string
}

var habits = []habit{
	{
		name: "pull with a merge, then push",
		script: `
			alice: say blog two; git commit -q $A -am "Blog says two"; git push -q
			bob: say shop two; git commit -q $B -am "Shop says two"; ! git push -q
			bob: git pull -q --no-rebase --no-edit $C; git push -q`,
		live:  "B",
		want:  "blog two white, shop two white",
		waits: map[string]string{"A": "blog", "B": "shop", "C": ""},
	},
	{
		name: "pull with a merge of one file",
		script: `
			alice: say shop two; git commit -q $A -am "Shop says two"; git push -q
			bob: paint shop red; git commit -q $B -am "Shop is red"; ! git push -q
			bob: git pull -q --no-rebase --no-edit $C; git push -q`,
		want:  "blog one white, shop two red",
		waits: map[string]string{"A": "shop", "B": "shop", "C": "shop"},
	},
	{
		name: "pull with rebase, then push",
		script: `
			alice: say shop two; git commit -q $A -am "Shop says two"; git push -q
			bob: paint shop red; git commit -q $B -am "Shop is red"; git pull -q --rebase $B; git push -q`,
		want:  "blog one white, shop two red",
		waits: map[string]string{"A": "shop", "B": "shop"},
	},
	{
		name: "a conflict that was solved",
		script: `
			alice: say shop two; git commit -q $A -am "Shop says two"; git push -q
			bob: say shop three; git commit -q $B -am "Shop says three"; ! git pull -q --no-rebase
			bob: git checkout -q --ours .; say shop four; git commit -q $C -am "Merge, and shop says four"; git push -q`,
		live:  "C",
		want:  "blog one white, shop four white",
		waits: map[string]string{"A": "shop", "B": "shop", "C": "shop"},
	},
	{
		name: "more work on top of a line",
		script: `
			carol: say shop two; paint blog red; git commit -q $A -am "Shop says two, blog is red"; git push -q
			bob: git pull -q --ff-only; say shop three; git commit -q $B -am "Shop says three"; git push -q
			alice: git pull -q --ff-only; say shop four; git commit -q -am "Shop says four"; git push -q`,
		live:  "A",
		want:  "blog one red, shop four white",
		waits: map[string]string{"A": "blog shop", "B": "shop"},
	},
	{
		name: "a feature branch that merged main, fast-forwarded",
		script: `
			carol: git switch -q -c feature; say shop two; git commit -q $A -am "Shop says two"
			alice: say blog two; git commit -q $B -am "Blog says two"; git push -q
			carol: git fetch -q; git merge -q --no-edit $C origin/main; paint shop red; git commit -q $D -am "Shop is red"
			carol: git switch -q main; git pull -q --ff-only; git merge -q feature; git push -q`,
		live:  "A",
		want:  "blog two white, shop two red",
		waits: map[string]string{"A": "shop", "B": "blog", "C": "", "D": "shop"},
	},
	{
		name: "a long-lived branch, merged twice",
		script: `
			carol: git switch -q -c next; say shop two; git commit -q $A -am "Shop says two"; git push -q origin next
			alice: say blog two; git commit -q -am "Blog says two"; git push -q
			carol: git fetch -q; git merge -q --no-edit $B origin/main; git push -q origin next
			bob: git pull -q --ff-only; git merge -q --no-ff --no-edit $C origin/next; git push -q
			carol: paint shop red; git commit -q $D -am "Shop is red"; git push -q origin next
			alice: git pull -q --ff-only; paint blog red; git commit -q -am "Blog is red"; git push -q
			bob: git pull -q --ff-only; git merge -q --no-ff --no-edit $E origin/next; git push -q`,
		want:  "blog two red, shop two red",
		waits: map[string]string{"A": "shop", "B": "", "C": "", "D": "shop", "E": ""},
	},
	{
		name: "a merge that is reverted, and comes back",
		script: `
			carol: git switch -q -c feature; say shop two; git commit -q $A -am "Shop says two"; git push -q origin feature
			bob: git fetch -q; git merge -q --no-ff --no-edit $B origin/feature; git push -q
			alice: git pull -q --ff-only; git revert --no-edit $C -m 1 HEAD; git push -q
			bob: git pull -q --ff-only; paint blog red; git commit -q -am "Blog is red"; git revert --no-edit $D HEAD~; git push -q`,
		want:  "blog one red, shop two white",
		waits: map[string]string{"A": "", "B": "", "C": "", "D": "shop"},
	},
	{
		name: "a merge that is reverted",
		script: `
			carol: git switch -q -c feature; say shop two; git commit -q $A -am "Shop says two"; git push -q origin feature
			bob: git fetch -q; git merge -q --no-ff --no-edit $B origin/feature; git push -q
			alice: git pull -q --ff-only; git revert --no-edit $C -m 1 HEAD; git push -q`,
		live:  "C",
		want:  "blog one white, shop one white",
		waits: map[string]string{"A": "", "B": "", "C": "shop"},
	},
	{
		name: "an octopus",
		script: `
			carol: git switch -q -c words; say shop two; git commit -q $A -am "Shop says two"; git push -q origin words
			bob: git switch -q -c colours; paint blog red; git commit -q $B -am "Blog is red"; git push -q origin colours
			alice: say blog two; git commit -q -am "Blog says two"; git fetch -q; git switch -q -c third HEAD~; echo more >>README; git add -A; git commit -q -m "A file"
			alice: git switch -q main; git merge -q --no-edit $C origin/words third; git merge -q --no-edit origin/colours; git push -q`,
		live:  "A",
		want:  "blog two red, shop two white",
		waits: map[string]string{"A": "shop", "B": "blog", "C": ""},
	},
	{
		name: "cherry-picked, and merged later",
		script: `
			carol: git switch -q -c feature; say shop two; git commit -q $A -am "Shop says two"; paint shop red; git commit -q $B -am "Shop is red"; git push -q origin feature
			bob: git fetch -q; git cherry-pick $C origin/feature~; git push -q
			alice: git pull -q --ff-only; say blog two; git commit -q -am "Blog says two"; git merge -q --no-ff --no-edit origin/feature; git push -q`,
		want:  "blog two white, shop two red",
		waits: map[string]string{"A": "shop", "B": "shop", "C": "shop"},
	},
	{
		name: "squashed",
		script: `
			carol: git switch -q -c feature; say shop two; git commit -q --no-gpg-sign -am "wip"; paint shop red; git commit -q --no-gpg-sign -am "wip"
			carol: git switch -q main; git merge -q --squash feature; git commit -q $A -m "Shop says two and is red"; git push -q
			bob: git pull -q --ff-only; say blog two; git commit -q -am "Blog says two"; git push -q`,
		want:  "blog two white, shop two red",
		waits: map[string]string{"A": "shop"},
	},
	{
		name: "amended after the push",
		script: `
			carol: say shop two; git commit -q $A -am "Shop says two"; git push -q
			carol: say shop three; git commit -q $B -a --amend -m "Shop says three"; ! git push -q
			carol: ! git pull -q --no-rebase; git checkout -q --ours .; git commit -q $C -a --no-edit; git push -q`,
		want:  "blog one white, shop three white",
		waits: map[string]string{"A": "", "B": "shop", "C": "shop"},
		// The merge keeps the files of its first parent, which carol signed.
		waitsIfPolledOnce: map[string]string{"C": ""},
	},
	{
		name: "a branch that is retired",
		script: `
			carol: git switch -q -c old; say shop old; git commit -q $A -am "Shop says old"; paint blog grey; git commit -q $B -am "Blog is grey"; git push -q origin old
			alice: say shop two; git commit -q -am "Shop says two"; git fetch -q; git merge -q -s ours --no-edit $C origin/old; git push -q
			bob: git pull -q --ff-only; paint shop red; git commit -q -am "Shop is red"; git push -q`,
		live:  "A",
		want:  "blog one white, shop two red",
		waits: map[string]string{"A": "", "B": "", "C": ""},
	},
	{
		name: "merged by the forge's button",
		script: `
			carol: git switch -q -c feature; say shop two; git commit -q $A -am "Shop says two"; git push -q origin feature
			bob: paint blog red; git commit -q $B -am "Blog is red"; git push -q
			forge: git pull -q --ff-only; git fetch -q; git merge -q --no-ff -m "Merge pull request #7" $C origin/feature; git push -q`,
		live:  "A",
		want:  "blog one red, shop two white",
		waits: map[string]string{"A": "shop", "B": "blog", "C": ""},
	},
	{
		name: "edited on the forge's page",
		script: `
			forge: say shop two; git commit -q $A -am "Update compose.yaml"; git push -q
			carol: git pull -q --ff-only; paint shop red; git commit -q -am "Shop is red"; git push -q`,
		live:    "forge",
		want:    "blog one white, shop two red",
		waits:   map[string]string{"forge": "shop", "A": "shop"},
		refused: true,
	},
	{
		name: "squashed by the forge's button",
		script: `
			carol: git switch -q -c feature; say shop two; git commit -q -am "Shop says two"; git push -q origin feature
			forge: git fetch -q; git merge -q --squash origin/feature; git commit -q -m "Shop says two (#8)"; git push -q
			bob: git pull -q --ff-only; paint blog red; git commit -q -am "Blog is red"; git push -q
			carol: git switch -q main; git pull -q --ff-only; git merge -q --no-edit feature; git push -q`,
		want:    "blog one red, shop two white",
		waits:   map[string]string{"forge": "shop"},
		refused: true,
	},
	{
		name: "a new deployment, renamed later",
		script: `
			carol: cp -r deployments/shop deployments/wiki; git add -A; git commit -q $A -m "A wiki"; git push -q
			bob: git pull -q --ff-only; say wiki two; git commit -q $B -am "The wiki says two"; git push -q
			alice: git pull -q --ff-only; git mv deployments/wiki deployments/docs; git commit -q $C -m "The wiki is called docs"; git push -q`,
		live:  "A",
		want:  "blog one white, docs two white, shop one white",
		waits: map[string]string{"A": "docs", "B": "docs wiki", "C": "docs wiki"},
	},
	{
		name: "a deployment that is removed",
		script: `
			carol: git rm -q -r deployments/blog; git commit -q $A -m "No more blog"; git push -q
			bob: git pull -q --ff-only; say shop two; git commit -q $B -am "Shop says two"; git push -q`,
		want:  "shop two white",
		waits: map[string]string{"A": "blog", "B": "shop"},
	},
	{
		name: "a patch by mail",
		script: `
			carol: say shop two; git commit -q -am "Shop says two"; git format-patch -q -1 -o ..; git reset -q --hard HEAD~
			bob: git am -q $A ../0001-Shop-says-two.patch; git push -q`,
		want:  "blog one white, shop two white",
		waits: map[string]string{"A": "shop"},
	},
	{
		name: "a feature branch pushed as main",
		script: `
			carol: git switch -q -c feature; say shop two; git commit -q $A -am "Shop says two"
			alice: say blog two; git commit -q $B -am "Blog says two"; git push -q
			carol: git fetch -q; git merge -q --no-edit $C origin/main; git push -q origin feature:main`,
		want:  "blog two white, shop two white",
		waits: map[string]string{"A": "shop", "B": "blog", "C": ""},
	},
	{
		name: "a subtree with a history of its own",
		script: `
			carol: git switch -q --orphan wiki; cp ../bob/deployments/shop/compose.yaml .; git add compose.yaml; git commit -q $A -m "Wiki"; git push -q origin wiki
			bob: git fetch -q; git merge -q -s ours --no-commit --allow-unrelated-histories origin/wiki; git read-tree --prefix=deployments/wiki/ -u origin/wiki; git commit -q $B -m "The wiki moves in"; git push -q
			carol: sed -i "s/one/two/" compose.yaml; git commit -q $C -am "Two"; git push -q origin wiki
			bob: git fetch -q; git merge -q -X subtree=deployments/wiki --no-edit $D origin/wiki; git push -q`,
		want:  "blog one white, shop one white, wiki two white",
		waits: map[string]string{"A": "wiki", "B": "wiki", "C": "wiki", "D": "wiki"},
		// The second merge forks from a commit that is older than the deployment's first approval.
		waitsIfSigned: "wiki",
	},
	{
		name: "another policy",
		script: `
			alice: version; git commit -q $A -am "Another version"; git push -q
			bob: git pull -q --ff-only; say shop two; git commit -q -am "Shop says two"; git push -q`,
		want:  "blog one white, shop two white",
		waits: map[string]string{"A": "trust"},
	},
}
