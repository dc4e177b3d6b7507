title: A receipt from the future
attack: A staging node states a period that has not passed yet.
why: The period must end before the claim, give or take five minutes.
steps:
  - push: change
    tags: {approve/app@prod/bad: bad}
    accepted: change
    pending: {app: change}
    reasons: {app: dated in the future}
    runs: {blog: first, shop: base}
