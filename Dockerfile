FROM --platform=$BUILDPLATFORM golang:1.27 AS build
WORKDIR /src
ENV CGO_ENABLED=0 GOTOOLCHAIN=auto
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETOS TARGETARCH TAG
RUN GOOS=$TARGETOS GOARCH=$TARGETARCH go build -trimpath -ldflags="-w -X github.com/sextantdb/sextant/cluster/node/internal/config.tag=$TAG" \
    -o /out/bin/sextant ./cmd/sextant
RUN for name in redis-server redis-sentinel redis-cli valkey-server valkey-sentinel valkey-cli; do ln -s sextant /out/bin/$name; done
# A new volume gets the mode of /data, so any --user can write to it. COPY keeps a directory's mode only if it copies the parent.
RUN mkdir /out/root && mkdir -m 1777 /out/root/data
RUN mkdir -p /out/common/usr/share/doc/sextant && mkdir -m 1777 /out/common/tmp && cp LICENSE /out/common/usr/share/doc/sextant/ && \
    GOOS=$TARGETOS GOARCH=$TARGETARCH sh scripts/notices.sh >/out/common/usr/share/doc/sextant/THIRD_PARTY_NOTICES
# The paths and user names of the official images. They are made here, so that a build for another platform needs no emulator.
WORKDIR /out/compat
RUN mkdir -p etc run var usr/local/bin usr/share/doc/busybox && ln -s /run var/run && \
    cp /src/scripts/image/docker-entrypoint.sh usr/local/bin/ && chmod 755 usr/local/bin/* && \
    for name in server sentinel cli check-aof check-rdb; do \
      ln -s /usr/bin/sextant usr/local/bin/redis-$name && ln -s /usr/bin/sextant usr/local/bin/valkey-$name; done && \
    printf '%s:x:%s::%s:/bin/sh\n' root 0:0 /root redis 999:999 /data valkey 999:999 /data nobody 65534:65534 / >etc/passwd && \
    printf '%s:x:%s:\n' root 0 redis 999 valkey 999 nobody 65534 nogroup 65534 >etc/group && \
    cp /src/scripts/image/BUSYBOX_NOTICE /usr/share/common-licenses/GPL-2 /usr/share/common-licenses/LGPL-2.1 usr/share/doc/busybox/

# Replaces the official Redis and Valkey images: docker build --target compat -t sextant:compat .
FROM busybox:1.37-glibc AS compat
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/bin/ /usr/bin/
COPY --from=build /out/common/ /out/compat/ /
COPY --from=build --chown=999:999 /out/root/ /
ENV PATH=/usr/local/bin:/usr/bin:/bin container=oci SEXTANT_COMPAT=image
WORKDIR /data
VOLUME /data
EXPOSE 6379
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]

# The last stage is the default image.
FROM scratch
COPY --from=build /out/common/ /
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/bin/ /usr/bin/
COPY --from=build --chown=65532:65532 /out/root/ /
USER 65532:65532
# With "container" set, the server words its advice for a container.
ENV HOME=/data container=oci
WORKDIR /data
VOLUME /data
EXPOSE 6379 16379
ENTRYPOINT ["/usr/bin/sextant"]
CMD ["server"]
