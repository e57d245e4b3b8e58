FROM --platform=$BUILDPLATFORM golang:1.26 AS build
WORKDIR /src
ENV CGO_ENABLED=0 GOTOOLCHAIN=auto
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETOS TARGETARCH
RUN GOOS=$TARGETOS GOARCH=$TARGETARCH go build -trimpath -ldflags=-w -o /out/bin/sextant ./cmd/sextant && mkdir /out/data
RUN for name in redis-server redis-sentinel redis-cli valkey-server valkey-sentinel valkey-cli; do ln -s sextant /out/bin/$name; done

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/bin/ /usr/bin/
COPY --from=build --chown=65532:65532 /out/data /data
USER 65532:65532
ENV HOME=/data
WORKDIR /data
VOLUME /data
EXPOSE 6379 16379
ENTRYPOINT ["/usr/bin/sextant"]
CMD ["server"]
