# Fields that no other valid example in the repository uses; see TestSchemasAgreeWithParsers.
routes:
  - {domain: unifi.example.com, service: unifi, port: 8443, scheme: https}
