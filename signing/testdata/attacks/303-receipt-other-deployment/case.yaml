title: The receipt of another deployment
attack: A copy of the files ran in staging under another name.
why: A receipt names its folder.
steps:
  - push: change
    tags: {approve/app@prod/bad: bad}
    accepted: change
    pending: {app: change}
    reasons: {app: for the deployment blog}
    runs: {blog: first, shop: base}
