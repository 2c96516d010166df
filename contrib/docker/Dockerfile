# Builds an aegislb image. In a clone:  docker build -t aegislb -f contrib/docker/Dockerfile .
# BASE can be any Debian 12 or 13 image.
ARG BASE=debian:13-slim

FROM $BASE AS build
WORKDIR /src
COPY contrib/packages contrib/quietly contrib/
RUN sh contrib/packages build deb && sh contrib/packages --optional http3
COPY . .
# Add "noopt" for a faster build of a slower program.
ARG DEB_BUILD_OPTIONS=nocheck
RUN sh contrib/build-deb /packages && mv /packages/aegislb_*.deb /aegislb.deb

# The package names the libraries that it needs. The user's ID is fixed, because it owns the state volume.
FROM $BASE
COPY --from=build /aegislb.deb /tmp/
RUN groupadd --gid 10443 aegislb && \
    useradd --uid 10443 --gid aegislb --home-dir /var/lib/aegislb --shell /usr/sbin/nologin aegislb && \
    apt-get -qq update && \
    DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends \
        ca-certificates systemd-standalone-sysusers systemd-standalone-tmpfiles /tmp/aegislb.deb && \
    rm -rf /tmp/aegislb.deb /etc/aegislb.conf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb
COPY contrib/docker/welcome.conf /etc/aegislb/aegislb.conf

USER 10443:10443
VOLUME /var/lib/aegislb
EXPOSE 80 443
# The check passes while the daemon responds. A failed backend is no reason to restart the load balancer.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["aegisctl", "show", "version"]
ENTRYPOINT ["aegislb"]
CMD ["-f", "/etc/aegislb/aegislb.conf"]
