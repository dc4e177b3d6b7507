title: A receipt for other files
attack: The same image ran in staging, but with another compose file.
why: A receipt holds a digest of the shared files.
steps:
  - push: change
    tags: {approve/app@prod/bad: bad}
    accepted: change
    pending: {app: change}
    reasons: {app: for other shared files}
    runs: {blog: first, shop: base}
