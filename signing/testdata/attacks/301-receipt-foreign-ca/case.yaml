title: A receipt under another CA
attack: A CA that trust.yaml does not list issues a certificate with staging's cluster ID.
why: Only the CAs in the cluster's entry may issue certificates for receipts.
steps:
  - push: change
    tags: {approve/app@prod/bad: bad}
    accepted: change
    pending: {app: change}
    reasons: {app: does not list the CA}
    runs: {blog: first, shop: base}
