# A network of three organisations and North's gateway on one machine, for trials: `docker compose up --detach`.
# Each organisation's keys and ledger stay in its volumes. See docs/src/operate/kubernetes.md.
name: synod

x-synod: &synod
  # Only the build that created the nodes can read their keys.
  image: ${SYNOD_IMAGE:-localhost/synod:0.4.0}
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *synod
  command: [node, run, --dir, /data/node]
  environment: {SYNOD_NODES: /data/network.json}
  # The exit statuses 74, 76 and 77 need an operator, so the restarts must end.
  restart: on-failure:5
  stop_grace_period: 1m
  ulimits: {core: 0}

# At later starts, `apply` and `found` refuse to replace what exists, and fail. `accept` then decides whether all is there.
x-ended: &ended {condition: service_completed_successfully, required: false}
x-succeeded: &succeeded {condition: service_completed_successfully}

services:
  north-apply:
    <<: *synod
    command: [network, apply, --name, north, --host, north, --safe, /safe]
    volumes: ["north:/data", "north-safe:/safe"]
  south-apply:
    <<: *synod
    command: [network, apply, --name, south, --host, south, --safe, /safe]
    volumes: ["south:/data", "south-safe:/safe"]
  east-apply:
    <<: *synod
    command: [network, apply, --name, east, --host, east, --safe, /safe]
    volumes: ["east:/data", "east-safe:/safe"]

  found:
    <<: *synod
    command: [network, found, --name, harbours, /south/south.application.toml, /east/east.application.toml]
    volumes: ["north:/data", "south:/south:ro", "east:/east:ro"]
    depends_on: {north-apply: *ended, south-apply: *ended, east-apply: *ended}

  north-accept:
    <<: *synod
    command: [network, accept, --yes, --no-run, /data/harbours.invitation.toml]
    volumes: ["north:/data"]
    depends_on: {found: *ended}
  south-accept:
    <<: *synod
    command: [network, accept, --yes, --no-run, /north/harbours.invitation.toml]
    volumes: ["south:/data", "north:/north:ro"]
    depends_on: {found: *ended}
  east-accept:
    <<: *synod
    command: [network, accept, --yes, --no-run, /north/harbours.invitation.toml]
    volumes: ["east:/data", "north:/north:ro"]
    depends_on: {found: *ended}

  north:
    <<: *node
    volumes: ["north:/data"]
    depends_on: {north-accept: *succeeded}
  south:
    <<: *node
    volumes: ["south:/data"]
    depends_on: {south-accept: *succeeded}
  east:
    <<: *node
    volumes: ["east:/data"]
    depends_on: {east-accept: *succeeded}

  # `docker compose cp gateway:/data/gateway.token .` gets its token.
  gateway:
    <<: *synod
    command:
      - gateway
      - --nodes=/north/network.json
      - --listen=0.0.0.0
      # The engine forwards the port from loopback only. To publish it to other machines, replace this option with --tls.
      - --behind-proxy
      - --rpc-port=8545
      - --allow-host=gateway
      - --token-file=/data/gateway.token
      - --api
      - --console
      - --console-token-file=/data/console.token
    # Older engines cannot mount single files of a volume. So empty mounts cover all of North's secrets but gateway.key.
    volumes:
      - gateway:/data
      - north:/north:ro
      - /dev/null:/north/desk.key:ro
      - /dev/null:/north/platform.key:ro
      - empty:/north/node:ro,nocopy
    ports: ["127.0.0.1:${SYNOD_PORT:-8545}:8545"]
    # It starts only while a node responds.
    restart: on-failure
    depends_on: [north, south, east]

volumes:
  north:
  south:
  east:
  # The gateway's tokens.
  gateway:
  empty:
  # The keys of the CAs and the share keys, which no node or gateway mounts.
  north-safe:
  south-safe:
  east-safe:
