title: A receipt for another image
attack: The same files ran in staging, but with another image.
why: Each service must have the digest that ran.
steps:
  - push: change
    tags: {approve/app@prod/bad: bad}
    accepted: change
    pending: {app: change}
    reasons: {app: another image digest for service web}
    runs: {blog: first, shop: base}
