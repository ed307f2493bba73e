# Three servers with JetStream, for development. docs/install.md says how to use this file.
# The servers ask applications for no password, so their ports are published on this machine's loopback address only.
name: midge

x-server: &server
  image: ${MIDGE_IMAGE:-localhost/midge}
  environment:
    SYS_PASSWORD: '"${SYS_PASSWORD:?choose a password for the user sys}"'
  read_only: true
  cap_drop: [ALL]
  restart: unless-stopped
  healthcheck:
    test: ["CMD", "/nats-server", "health", "http://127.0.0.1:8222"]
    interval: 10s
    start_period: 1m

services:
  n1:
    <<: *server
    command: --name n1 -c /etc/nats/nats-server.conf --client_advertise 127.0.0.1:4222
    ports: ["127.0.0.1:4222:4222", "127.0.0.1:8222:8222"]
    volumes: ["n1:/data", "./compose.conf:/etc/nats/nats-server.conf:ro,z"]
  n2:
    <<: *server
    command: --name n2 -c /etc/nats/nats-server.conf --client_advertise 127.0.0.1:4223
    ports: ["127.0.0.1:4223:4222", "127.0.0.1:8223:8222"]
    volumes: ["n2:/data", "./compose.conf:/etc/nats/nats-server.conf:ro,z"]
  n3:
    <<: *server
    command: --name n3 -c /etc/nats/nats-server.conf --client_advertise 127.0.0.1:4224
    ports: ["127.0.0.1:4224:4222", "127.0.0.1:8224:8222"]
    volumes: ["n3:/data", "./compose.conf:/etc/nats/nats-server.conf:ro,z"]

volumes:
  n1:
  n2:
  n3:
