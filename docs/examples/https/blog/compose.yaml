# An application behind the Traefik of ../proxy.
name: blog

services:
  web:
    image: traefik/whoami
    restart: always
    deploy:
      replicas: 3
    environment:
      WHOAMI_NAME: blog ${VERSION:-1}
    networks: [edge]
    labels:
      - traefik.enable=true
      - traefik.http.routers.blog.rule=Host(`blog.example.com`)
      - traefik.http.services.blog.loadbalancer.server.port=80

networks:
  edge:
    external: true
