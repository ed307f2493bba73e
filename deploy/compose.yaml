# Three servers with JetStream, for development. docs/containers.md says how to use this file.
# The servers ask for no password, so their ports are published on this machine's loopback address only.
name: midge

x-server: &server
  image: ${MIDGE_IMAGE:-localhost/midge}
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
    command: --name n1 -js -sd /data -m 8222 --cluster_name midge --cluster nats://0.0.0.0:6222 --routes nats://n2:6222,nats://n3:6222 --client_advertise 127.0.0.1:4222
    ports: ["127.0.0.1:4222:4222", "127.0.0.1:8222:8222"]
    volumes: ["n1:/data"]
  n2:
    <<: *server
    command: --name n2 -js -sd /data -m 8222 --cluster_name midge --cluster nats://0.0.0.0:6222 --routes nats://n1:6222,nats://n3:6222 --client_advertise 127.0.0.1:4223
    ports: ["127.0.0.1:4223:4222", "127.0.0.1:8223:8222"]
    volumes: ["n2:/data"]
  n3:
    <<: *server
    command: --name n3 -js -sd /data -m 8222 --cluster_name midge --cluster nats://0.0.0.0:6222 --routes nats://n1:6222,nats://n2:6222 --client_advertise 127.0.0.1:4224
    ports: ["127.0.0.1:4224:4222", "127.0.0.1:8224:8222"]
    volumes: ["n3:/data"]

volumes:
  n1:
  n2:
  n3:
