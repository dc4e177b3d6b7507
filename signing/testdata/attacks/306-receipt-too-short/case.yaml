title: A receipt that is too short
attack: Alice promotes after 29 minutes, and again after an hour.
why: The first receipt does not count, and does not block the second.
steps:
  - push: change
    tags: {approve/app@prod/bad: bad}
    accepted: change
    pending: {app: change}
    reasons: {app: covers only 29m0s}
    runs: {blog: first, shop: base}
  - push: change
    tags: {approve/app@prod/bad: bad, approve/app@prod/good: good}
    accepted: change
    runs: {app: change, blog: first, shop: base}
