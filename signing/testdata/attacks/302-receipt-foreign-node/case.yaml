title: A foreign node next to the real CA
attack: The receipt holds staging's public CA certificate, and a node certificate from another CA.
why: The listed CA must have issued the node's certificate.
steps:
  - push: change
    tags: {approve/app@prod/bad: bad}
    accepted: change
    pending: {app: change}
    reasons: {app: signature or certificate is invalid}
    runs: {blog: first, shop: base}
