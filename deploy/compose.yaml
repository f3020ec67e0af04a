# Three data nodes and an application on one machine. See docs/operating/containers.md: `replctl init`
# must first create the directory shop next to this file. To restart or upgrade, do this for one node
# at a time:
#
#   docker-compose exec a replctl drain && docker-compose up -d --force-recreate a
x-node: &node
  image: ${IMAGE:-localhost/repld:0.10.0}
  restart: unless-stopped
  stop_grace_period: 45s # more than stop.timeout, because the active switches over first
  healthcheck: # healthy once the node votes and has caught up
    test: [CMD, /usr/bin/replctl, wait, --timeout, 5s]
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

services:
  a:
    <<: *node
    volumes: ["./shop/a:/etc/repld:ro,z", "a:/var/lib/repld", "./backup:/backup:z", /run/repld]
  b:
    <<: *node
    volumes: ["./shop/b:/etc/repld:ro,z", "b:/var/lib/repld", "./backup:/backup:z", /run/repld]
  c:
    <<: *node
    volumes: ["./shop/c:/etc/repld:ro,z", "c:/var/lib/repld", "./backup:/backup:z", /run/repld]

  # Gives the application a socket that follows the active. Run one for each application.
  agent:
    <<: *node
    command: [agent, --from, /etc/repld, --socket, /run/repld/redis.sock]
    healthcheck: {disable: true} # that of the image is for a node
    volumes: ["./shop/users/app:/etc/repld:ro,z", "socket:/run/repld"]
  # Name your image, and remove the line with profiles.
  app:
    profiles: [app]
    image: ${APP_IMAGE:-localhost/app}
    environment: {REDIS_URL: "unix:///run/repld/redis.sock"}
    volumes: ["socket:/run/repld"]
    group_add: ["10001"] # may open the socket
    depends_on: [agent] # so the agent stops last

volumes:
  socket:
  a:
  b:
  c:
