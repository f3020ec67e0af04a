# Three data nodes on one machine. See docs/operating/platforms.md: `replctl init` must first
# create the directory shop next to this file.
x-node: &node
  image: ${IMAGE:-localhost/repld:0.4.0}
  restart: unless-stopped
  stop_grace_period: 45s # more than stop.timeout, because the active switches over first
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

services:
  a:
    <<: *node
    volumes: ["./shop/a:/etc/repld:ro,z", "a:/var/lib/repld", /run/repld]
  b:
    <<: *node
    volumes: ["./shop/b:/etc/repld:ro,z", "b:/var/lib/repld", /run/repld]
  c:
    <<: *node
    volumes: ["./shop/c:/etc/repld:ro,z", "c:/var/lib/repld", /run/repld]

volumes:
  a:
  b:
  c:
