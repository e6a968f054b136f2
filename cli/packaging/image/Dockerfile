# An image with memberd and memberctl, built from these sources:
#     docker build -t memberd -f cli/packaging/image/Dockerfile .
ARG BASE=debian:13-slim

FROM $BASE AS build
COPY --from=docker.io/mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
COPY cli/install-tools /memberd/cli/
COPY cli/packaging/tools.sh /memberd/cli/packaging/
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates \
    && /memberd/cli/install-tools /opt/tools
COPY . /memberd
RUN PATH=/opt/tools/bin:$PATH /memberd/cli/package /packages

FROM $BASE
RUN --mount=type=bind,from=build,source=/packages,target=/packages \
    apt-get update \
    && apt-get install -y --no-install-recommends /packages/memberd_*.deb \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o memberd -g memberd /run/memberd /var/lib/memberd
USER memberd
ENTRYPOINT ["memberd", "--runtime-dir", "/run/memberd", "--data-dir", "/var/lib/memberd"]
