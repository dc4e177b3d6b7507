# The jaco CLI for CI jobs. The build context is dist/; see docs/develop/release.md.
FROM debian:13-slim

# A CI runner may check out the repository as another user than the job's user. git would refuse
# that checkout, and "jaco status plan" could not compare the files with HEAD or verify commits.
RUN apt-get update \
 && apt-get install -y --no-install-recommends ca-certificates curl git jq openssh-client \
 && rm -rf /var/lib/apt/lists/* \
 && git config --system safe.directory '*'

ARG TARGETARCH
COPY jaco-linux-$TARGETARCH /usr/local/bin/jaco
COPY LICENSE THIRD_PARTY_NOTICES.txt /usr/share/doc/jaco/

LABEL org.opencontainers.image.source=https://github.com/jaco-sh/jaco \
      org.opencontainers.image.description="The JACO CLI, with git and ssh" \
      org.opencontainers.image.licenses=Apache-2.0

# GitLab CI passes its script to a shell, so there is no ENTRYPOINT. GitHub Actions needs the
# default user to be root.
CMD ["bash"]
