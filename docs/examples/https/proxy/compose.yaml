# Traefik on the nodes with the label edge=true, behind a floating VIP. docs/guides/https.md deploys it.
name: proxy

services:
  traefik:
    image: traefik:v3.7
    restart: always
    deploy:
      mode: global
      placement:
        constraints: [node.labels.edge == true]
    command:
      - --providers.consulcatalog.endpoint.address=169.254.53.53:8500
      - --providers.consulcatalog.watch=true
      - --providers.consulcatalog.exposedbydefault=false
      - --entrypoints.web.address=:80
      - --entrypoints.web.http.redirections.entrypoint.to=websecure
      - --entrypoints.websecure.address=:443
      - --entrypoints.websecure.http.tls.certresolver=acme
      - --certificatesresolvers.acme.acme.email=${ACME_EMAIL:?set it in .env}
      - --certificatesresolvers.acme.acme.caserver=${ACME_SERVER:-https://acme-v02.api.letsencrypt.org/directory}
      - --certificatesresolvers.acme.acme.dnschallenge.provider=${DNS_PROVIDER:?set it in .env}
      - --certificatesresolvers.acme.acme.storage=/acme/acme.json
      # A backend on a dead host stays in the catalog for a few seconds.
      - --serverstransport.forwardingtimeouts.dialtimeout=2s
      - --global.checknewversion=false
      - --ping=true
    environment:
      CONSUL_HTTP_TOKEN: ${CONSUL_HTTP_TOKEN:?create one with overlaynet catalog-token create}
    # The credentials for the DNS provider.
    env_file: .env
    expose: ["80", "443"]
    volumes:
      - acme:/acme
    networks: [edge]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8080/ping"]
      interval: 2s
    x-overlaynet:
      # The holder of the floating VIP uses its own Traefik, so a dead host's is never tried.
      publish-policy: local

networks:
  edge:
    external: true

volumes:
  acme:

x-overlaynet:
  vips:
    edge:
      address: 192.0.2.100/24
      interface: eth0
      vrid: 51
      node-labels: {edge: "true"}
      service: traefik
      ports: ["80", "443"]
