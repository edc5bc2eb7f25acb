# One Ballast node. Run `docker compose up -d`, then `docker compose logs init` for the setup code.
x-node: &node
  image: ${BALLAST_IMAGE:-ballast:0.3.0}
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  volumes:
    - ./node.toml:/etc/ballast/node.toml:ro,z
    - state:/var/lib/ballast

services:
  init:
    <<: *node
    command: [ballastd, init, --if-needed, --cluster-name=ballast]
    network_mode: none

  ballast:
    <<: *node
    depends_on:
      init: {condition: service_completed_successfully}
    restart: unless-stopped
    # Must be longer than data_plane.drain_timeout_s.
    stop_grace_period: 60s
    cap_add: [NET_BIND_SERVICE]
    tmpfs: [/tmp]
    ports:
      - 127.0.0.1:7443:7443
      - 80:80
      - 443:443
      - 443:443/udp

volumes:
  state:
