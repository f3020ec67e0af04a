#!/bin/bash
# Configures Podman for a machine without systemd and creates the image localhost/pause.
# Run it below isolate.sh.
set -euo pipefail
cat >/etc/containers/containers.conf <<END
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
pids_limit = 0
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
[network]
network_backend = "netavark"
END
cat >/etc/containers/storage.conf <<END
[storage]
driver = "overlay"
graphroot = "/var/lib/containers/storage"
runroot = "/run/containers/storage"
END
tar -C "$(dirname "$(command -v catatonit)")" -ch catatonit |
	podman import --quiet --change 'ENTRYPOINT ["/catatonit", "-P"]' - localhost/pause
