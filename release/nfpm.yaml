# The contents of the Debian and RPM packages. Source paths are relative to the root of the repository, and packages.go
# sets the variables.
name: ottla
version: ${VERSION}
version_schema: none
arch: ${ARCH}
section: net
maintainer: Ottla <ottla@localhost>
license: Apache-2.0
umask: 0o022
description: |-
  Kafka-protocol broker that remembers every idempotent producer
  Ottla is a Kafka broker for a single machine. It remembers the state of every
  idempotent producer, in bounded memory, so that a batch that is sent again is
  not written twice. Its other commands find producer leaks on any Kafka cluster.
rpm:
  buildhost: localhost # the default is the host name, which is not reproducible
contents:
  - {src: "${BINARY}", dst: /usr/bin/ottla, expand: true, file_info: {mode: 0o755}}
  - {src: "${UNIT}", dst: /usr/lib/systemd/system/ottla.service, expand: true, file_info: &file {mode: 0o644}}
  - {src: release/server.properties, dst: /etc/ottla/server.properties, type: config|noreplace, file_info: *file}
  - {src: "${MANUAL}/man1/*", dst: /usr/share/man/man1, expand: true, file_info: *file}
  - {src: "${MANUAL}/ottla.bash", dst: /usr/share/bash-completion/completions/ottla, expand: true, file_info: *file}
  - {src: "${MANUAL}/ottla.fish", dst: /usr/share/fish/vendor_completions.d/ottla.fish, expand: true, file_info: *file}
  - {src: "${MANUAL}/ottla.zsh", dst: /usr/share/zsh/vendor-completions/_ottla, expand: true, file_info: *file, packager: deb}
  - {src: "${MANUAL}/ottla.zsh", dst: /usr/share/zsh/site-functions/_ottla, expand: true, file_info: *file, packager: rpm}
  - {src: LICENSE, dst: /usr/share/doc/ottla/copyright, file_info: *file}
  - {src: README.md, dst: /usr/share/doc/ottla/README.md, file_info: *file}
  - {src: "docs/*.md", dst: /usr/share/doc/ottla/docs, file_info: *file}
  - {src: "docs/**/*.md", dst: /usr/share/doc/ottla/docs, file_info: *file}
overrides:
  deb:
    depends: [adduser]
    scripts: {postinstall: release/deb/postinst, preremove: release/deb/prerm, postremove: release/deb/postrm}
  rpm:
    depends: [/usr/sbin/useradd]
    scripts: {postinstall: release/rpm/post, preremove: release/rpm/preun}
