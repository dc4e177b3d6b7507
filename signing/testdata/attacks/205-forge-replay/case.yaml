title: The forge squashes a reverted pull request again
attack: An approved pull request was reverted. Its tag still exists, and the forge merges it again.
why: The deployment has changed on the branch since the pull request forked, although its content is the same again.
steps:
  - push: squashed
    tags: {approve/blog/pr-1: tag-head}
    accepted: squashed
    runs: {blog: squashed, shop: base}
  - push: tip
    tags: {approve/blog/pr-1: tag-head}
    accepted: tip
    pending: {blog: tip}
    runs: {blog: reverted, shop: base}
