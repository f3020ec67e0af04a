# Contents of the deb and rpm that `make packages` builds from the `make install` tree in bin/root.
name: repld
arch: ${ARCH}
platform: linux
version: ${PACKAGE_VERSION}
version_schema: none
section: database
maintainer: the repld developers <root@localhost>
description: |
  Redis-compatible database with synchronous replication and automatic failover.
  Every write goes to a log that standbys copy. When the active dies another node takes over, and nothing that was
  acknowledged is lost. To get started, see /usr/share/doc/repld and run replctl init.
license: Apache-2.0
overrides:
  deb:
    depends: [passwd]
    recommends: [time-daemon]
  rpm:
    depends: [shadow-utils]
    recommends: [chrony]
contents:
  - {src: bin/root/usr/bin/*, dst: /usr/bin/}
  - {src: bin/root/usr/lib/systemd/system/*, dst: /usr/lib/systemd/system/}
  - {src: bin/root/usr/share/man/man8/*, dst: /usr/share/man/man8/}
  - {src: bin/root/usr/share/bash-completion/completions/*, dst: /usr/share/bash-completion/completions/}
  - {src: bin/root/usr/share/zsh/site-functions/*, dst: /usr/share/zsh/site-functions/}
  - {src: bin/root/usr/share/fish/vendor_completions.d/*, dst: /usr/share/fish/vendor_completions.d/}
  - {src: bin/root/usr/share/licenses/repld, dst: /usr/share/licenses/repld, type: tree}
  - {src: deploy/package/needrestart.conf, dst: /etc/needrestart/conf.d/repld.conf, type: config|noreplace}
  - {src: LICENSE, dst: /usr/share/doc/repld/copyright}
  - {src: CHANGELOG.md, dst: /usr/share/doc/repld/CHANGELOG.md}
  - {src: repld.yml, dst: /usr/share/doc/repld/repld.yml}
  - {src: docs/*.md, dst: /usr/share/doc/repld/}
  - {src: docs/reference/*.md, dst: /usr/share/doc/repld/reference/}
  - {src: docs/operating/*.md, dst: /usr/share/doc/repld/operating/}
  - {src: deploy/alert-rules.yml, dst: /usr/share/doc/repld/alert-rules.yml}
  - {src: deploy/grafana.json, dst: /usr/share/doc/repld/grafana.json}
  - {src: deploy/redis-server.conf, dst: /usr/share/repld/redis-server.conf}
  - {src: deploy/hooks/point-here, dst: /usr/share/doc/repld/point-here}
scripts:
  postinstall: deploy/package/postinstall.sh
  preremove: deploy/package/preremove.sh
  postremove: deploy/package/postremove.sh
