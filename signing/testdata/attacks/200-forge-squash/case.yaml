title: A squash merge and a web edit as proposals
attack: The forge squashes a pull request that has one of two approvals, and edits another deployment.
why: A proposal approves nothing. Tags on the pull request's head count, and other deployments continue.
steps:
  - push: squashed
    tags: {approve/shop/pr-1-alice: tag-alice}
    accepted: squashed
    pending: {shop: squashed}
    runs: {blog: meanwhile, shop: base}
  - push: squashed
    tags: {approve/shop/pr-1-bob: tag-bob}
    accepted: squashed
    runs: {blog: meanwhile, shop: squashed}
  - push: tip
    accepted: tip
    pending: {blog: edit}
    runs: {blog: meanwhile, shop: squashed, wiki: tip}
