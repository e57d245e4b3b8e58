FROM --platform=$BUILDPLATFORM golang:1.26 AS build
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

FROM scratch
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
