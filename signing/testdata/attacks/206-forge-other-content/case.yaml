title: The pull request changes after its approval
attack: Another commit is pushed to the tagged pull request, and the forge squashes both.
why: The tag counts only for identical content.
steps:
  - push: tip
    tags: {approve/all/pr-1: tag-head}
    accepted: tip
    pending: {blog: tip}
    runs: {blog: first, shop: base}
