# The binary is cross-compiled: docker buildx build --platform linux/amd64,linux/arm64 emulates nothing.
FROM --platform=$BUILDPLATFORM golang:1.27.5 AS build
ARG TARGETOS
ARG TARGETARCH
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=
ARG COMMIT=
RUN CGO_ENABLED=0 GOOS=${TARGETOS} GOARCH=${TARGETARCH} go build -trimpath -buildvcs=false -ldflags "-s -w -buildid= -X ottla/internal/cli.Version=${VERSION} -X ottla/internal/cli.Commit=${COMMIT}" -o /out/ottla ./cmd/ottla \
 && mkdir -p /out/data /out/skeleton && mkdir -m 1777 /out/skeleton/tmp

FROM scratch
# For `ottla investigate` of clusters with TLS.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/ottla /ottla
# /tmp is copied with its parent, because COPY keeps the mode only of the entries inside a directory.
COPY --from=build /out/skeleton/ /
# The group of root may write to it, too: OpenShift starts containers as a user that it chooses, in that group.
COPY --from=build --chown=65532:0 --chmod=0775 /out/data /data
USER 65532:65532
VOLUME /data
EXPOSE 9092 9464
# For arguments of your own, such as serve --config FILE: these count less than all else, a properties file too.
# Without settings it asks nobody for a login: see docs/operate/secure.md, or publish the ports to networks that you trust. Clients are told to connect to localhost, as after
#   docker run -v ottla-data:/data -p 127.0.0.1:9092:9092 ottla
# For others say the name by which they reach it: -e OTTLA_ADVERTISED_LISTENERS=NAME:9092.
ENV OTTLA_DEFAULTS="log.dirs=/data listeners=0.0.0.0:9092 advertised.listeners=localhost:0 http.listener=0.0.0.0:9464"
# The check takes its settings from the running broker. The flags after --running apply only if it may not inspect that process.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["/ottla", "ready", "--running", "--preset", "log.dirs=/data", "--preset", "listeners=0.0.0.0:9092", "--preset", "advertised.listeners=localhost:0", "--preset", "http.listener=0.0.0.0:9464"]
ENTRYPOINT ["/ottla"]
# A server.properties of Kafka, named by OTTLA_CONFIG, has the directory and the addresses of another machine: from outside of the container
# its listeners=PLAINTEXT://localhost:9092 could not be reached. So these count more than the file. OTTLA_LISTENERS, OTTLA_LOG_DIRS and
# the like count more than these.
CMD ["serve", "--preset", "log.dirs=/data", "--preset", "listeners=0.0.0.0:9092", "--preset", "advertised.listeners=localhost:0", "--preset", "http.listener=0.0.0.0:9464"]
