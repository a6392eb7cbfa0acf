# Three nodes on one machine, for clients on it (127.0.0.1:19092) and in its network (node1:9092).
# Linted, and its settings are tested, but no test runs it: docs/start/containers.md.
name: chronik

x-node: &node
  # Built or loaded once, beforehand.
  image: chronik:0.6.0
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 90s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  secrets: [admin-token]

x-settings: &settings
  CHRONIK_PEERS: 1@node1:5001,2@node2:5001,3@node3:5001
  CHRONIK_RAFT_ADDR: 0.0.0.0:5001
  CHRONIK_LISTEN_ADDR: INSIDE://0.0.0.0:9092,HOST://0.0.0.0:9093
  CHRONIK_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,HOST:PLAINTEXT
  CHRONIK_ADMIN_ADDR: 0.0.0.0:9644
  CHRONIK_ADMIN_TOKEN_FILE: /run/secrets/admin-token
  # The schema registry, at http://node1:8081. It takes over the topic _schemas, so stop any other
  # registry first. Other names for a node, such as schema-registry, must be listed.
  # CHRONIK_SCHEMA_REGISTRY_ADDR: 0.0.0.0:8081
  # CHRONIK_ADMIN_ALLOWED_HOSTS: schema-registry
  # Records and jobs over HTTP, at http://node1:8082.
  # CHRONIK_HTTP_ADDR: 0.0.0.0:8082

services:
  node1:
    <<: *node
    environment:
      <<: *settings
      CHRONIK_NODE_ID: "1"
      CHRONIK_ADVERTISED_ADDR: INSIDE://node1:9092,HOST://127.0.0.1:19092
    ports: ["127.0.0.1:19092:9093", "127.0.0.1:19644:9644"]
    volumes: ["node1:/var/lib/chronik"]
  node2:
    <<: *node
    environment:
      <<: *settings
      CHRONIK_NODE_ID: "2"
      CHRONIK_ADVERTISED_ADDR: INSIDE://node2:9092,HOST://127.0.0.1:29092
    ports: ["127.0.0.1:29092:9093", "127.0.0.1:29644:9644"]
    volumes: ["node2:/var/lib/chronik"]
  node3:
    <<: *node
    environment:
      <<: *settings
      CHRONIK_NODE_ID: "3"
      CHRONIK_ADVERTISED_ADDR: INSIDE://node3:9092,HOST://127.0.0.1:39092
    ports: ["127.0.0.1:39092:9093", "127.0.0.1:39644:9644"]
    volumes: ["node3:/var/lib/chronik"]

volumes:
  node1:
  node2:
  node3:

secrets:
  admin-token:
    # It keeps its owner and mode, and user 964 must read it: chmod 644.
    file: admin-token
