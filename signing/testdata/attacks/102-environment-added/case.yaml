title: A folder for staging is added to remove a deployment from production
attack: Carol gives app its first environment, so that it has no folder for prod.
why: A deployment that runs without environments stays on the shared files, and its signers can still change it.
steps:
  - push: staging
    accepted: staging
    pending: {app--staging: staging}
    runs: {blog: first, shop: base, app: app}
  - push: update
    accepted: update
    pending: {app--staging: update}
    runs: {blog: first, shop: base, app: update}
